/** Whether a replica's copy of Kubernetes has every change that a leader has written, so that it would undo none. */
import type { LastWrite } from './shared-state.ts';

export class Coverage {
  /** Survives a restore, like the instances that readers hold. */
  #latest: LastWrite | undefined;
  #highestRevision = 0;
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
  note(stored: LastWrite | undefined, ownDigest: string | undefined): void {
    const advanceMs = (stored?.writtenMs ?? 0) - (this.#latest?.writtenMs ?? 0);
    const revision = stored?.revision ?? 0;
    // A restore sets revisions back, and the clock of a new leader may be behind.
    const isNewer = advanceMs > 0 || revision > this.#highestRevision;
    this.#highestRevision = Math.max(this.#highestRevision, revision);
    this.#isStoreBehind = !isNewer && advanceMs < 0;
    if (isNewer) {
      this.#latest = stored;
      this.#isComplete = false;
    }
    this.#isComplete ||= ownDigest !== undefined && ownDigest === this.#latest?.digest;
  }
}
