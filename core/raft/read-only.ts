/**
 * ReadIndex (dissertation 6.4): linearizable reads without a log entry. The leader records its commit index, confirms
 * with a quorum that it is still the leader, and then releases the read. Each request gets its own round, and rounds
 * are never reused within a term, so a response to an old heartbeat cannot confirm a newer read.
 */
import { assert } from '../util/assert.ts';
import type { ReadState } from './ready.ts';

interface PendingRead extends ReadState {
  round: number;
}

export class ReadOnly {
  /**
   * Requests received before this term's first commit, when the leader does not yet know what is committed (6.4, step
   * 1).
   */
  #deferredReads: bigint[] = [];
  #pendingReads: PendingRead[] = [];
  #round = 0;

  /** Called on a term or role change. Pending reads must be requested again. */
  reset(): void {
    this.#deferredReads = [];
    this.#pendingReads = [];
    this.#round = 0;
  }

  get count(): number {
    return this.#deferredReads.length + this.#pendingReads.length;
  }

  /**
   * The round that heartbeats carry while reads are pending, or 0. Every heartbeat repeats it, so a lost heartbeat is
   * harmless.
   */
  get openRound(): number {
    return this.#pendingReads.length === 0 ? 0 : this.#round;
  }

  defer(context: bigint): void {
    this.#deferredReads.push(context);
  }

  takeDeferred(): bigint[] {
    const contexts = this.#deferredReads;
    if (contexts.length > 0) this.#deferredReads = [];
    return contexts;
  }

  /** Starts a round for a read at `index`. */
  add(context: bigint, index: number): void {
    assert(
      this.#pendingReads.length === 0 || this.#pendingReads.at(-1)!.index <= index,
      'read-only: commit index went back',
    );
    this.#pendingReads.push({ context, index, round: ++this.#round });
  }

  /** Returns the reads confirmed by a quorum's acknowledgment of `round`, which also covers every earlier round. */
  takeConfirmed(round: number): ReadState[] {
    let done = 0;
    while (done < this.#pendingReads.length && this.#pendingReads[done]!.round <= round) done++;
    return this.#pendingReads.splice(0, done).map(({ context, index }) => ({ context, index }));
  }
}
