/** Whether a replica's copy of Kubernetes covers the registered instances, so that writing it would undo no change. */
import type { Freshness } from '../../../client/mirror/freshness.ts';

/** Times of writes are by the leaders' clocks, and are never compared with this replica's. */
export class Coverage {
  #storedMs: number | undefined;
  /** The latest write that was seen before the API server confirmed the copy. */
  #confirmedMs = Number.NEGATIVE_INFINITY;
  /** The latest write that was seen while the copy was current, which it stays for a few seconds after a failure. */
  #currentMs = 0;
  #unconfirmed: { readonly writtenMs: number; readonly seenMs: number } | undefined;

  /** A store that has lost a write is outdated for certain, so the copy then needs no confirmation. */
  get isComplete(): boolean {
    return this.#storedMs !== undefined && (this.#storedMs <= this.#confirmedMs || this.#storedMs < this.#currentMs);
  }

  /** `writtenMs` is the last write in the store: 0 for none, and undefined if it is unknown. */
  note(writtenMs: number | undefined, { state, confirmedAt }: Freshness, nowMs: number): void {
    this.#storedMs = writtenMs;
    if (this.#unconfirmed !== undefined && this.#unconfirmed.seenMs < (confirmedAt?.getTime() ?? 0)) {
      this.#confirmedMs = this.#unconfirmed.writtenMs;
      this.#unconfirmed = undefined;
    }
    if (state !== 'current' || !writtenMs) return;
    this.#currentMs = Math.max(this.#currentMs, writtenMs);
    if (writtenMs > this.#confirmedMs) this.#unconfirmed ??= { writtenMs, seenMs: nowMs };
  }
}
