/** Whether a replica's copy of Kubernetes has every change that a leader has written, so that it would undo none. */
import type { WriterRecord } from '../../../model/services/hold-marker.ts';

export class Coverage {
  /** Survives a restore, like the instances that readers hold. */
  #latest: WriterRecord | undefined;
  #isComplete = false;
  #isStoreBehind = false;

  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** A restore or rebuild has erased the latest write. */
  get isStoreBehind(): boolean {
    return this.#isStoreBehind;
  }

  /** A copy only moves forward, so one match with `ownDigest` lasts until the next write. */
  note(stored: WriterRecord | undefined, ownDigest: string | undefined): void {
    const advanceMs = (stored?.writtenMs ?? 0) - (this.#latest?.writtenMs ?? 0);
    this.#isStoreBehind = advanceMs < 0;
    if (advanceMs > 0) {
      this.#latest = stored;
      this.#isComplete = false;
    }
    this.#isComplete ||= ownDigest !== undefined && ownDigest === this.#latest?.digest;
  }
}
