/**
 * The leader's record of the batches that other members have forwarded during its term. Ensures that no batch is
 * proposed twice, however often it arrives, and that duplicates get the same reply.
 */
import type { RosterError } from '../errors.ts';
import type { Forward } from './peer-message.ts';

/**
 * Maximum number of batches tracked per member, far above the member's own limit on unacknowledged batches. Beyond it,
 * the member's batches are ignored.
 */
export const TRACKED_FORWARDS_MAX = 10_000;

/**
 * Maximum number of process runs tracked per member in a term. Messages from runs older than these are no longer in
 * flight.
 */
export const TRACKED_RUNS_MAX = 16;

export type BatchOutcome = 'pending' | 'taken' | RosterError;

interface Sender {
  floor: bigint;
  readonly known: Map<bigint, BatchOutcome>;
}

export class ForwardInbox {
  #term = 0;
  /**
   * Sender state by member, then by run. The clock may have gone backward between runs, so batch numbers from different
   * runs are not comparable.
   */
  readonly #senders = new Map<bigint, Map<bigint, Sender>>();

  /**
   * Looks up `forward` in `term`, in which this node is the leader. Returns the recorded outcome, 'new', or 'ignore' if
   * no reply must be sent.
   */
  lookup(from: bigint, forward: Forward, term: number): BatchOutcome | 'new' | 'ignore' {
    if (forward.term !== term) return 'ignore';
    if (term !== this.#term) {
      this.#term = term;
      this.#senders.clear();
    }
    const sender = this.#getOrCreateSender(from, forward.run);
    if (forward.batch < sender.floor) return 'ignore';
    if (forward.floor > sender.floor) this.#raiseFloor(sender, forward.floor);
    const outcome = sender.known.get(forward.batch);
    if (outcome !== undefined) return outcome;
    return sender.known.size < TRACKED_FORWARDS_MAX ? 'new' : 'ignore';
  }

  /** Records the outcome of a batch that `lookup` reported as new in the same term. */
  record(from: bigint, { term, run, batch }: Pick<Forward, 'term' | 'run' | 'batch'>, outcome: BatchOutcome): void {
    if (term === this.#term) this.#senders.get(from)?.get(run)?.known.set(batch, outcome);
  }

  #getOrCreateSender(from: bigint, run: bigint): Sender {
    let runs = this.#senders.get(from);
    if (runs === undefined) {
      runs = new Map();
      this.#senders.set(from, runs);
    }
    let sender = runs.get(run);
    if (sender !== undefined) return sender;
    sender = { floor: 0n, known: new Map() };
    runs.set(run, sender);
    if (runs.size > TRACKED_RUNS_MAX) runs.delete(runs.keys().next().value!);
    return sender;
  }

  #raiseFloor(sender: Sender, floor: bigint): void {
    sender.floor = floor;
    for (const batch of sender.known.keys()) if (batch < floor) sender.known.delete(batch);
  }
}
