/**
 * Tracks whether this replica's Kubernetes cache includes every change that a leader has written. If so, the replica
 * can take over without reverting any of them, even while the API server is unreachable.
 */
import type { LastWrite } from './shared-state.ts';

export class WriteCoverage {
  /** The newest write observed. Retained across a restore, like the instances that readers hold. */
  #latestWrite: LastWrite | undefined;
  #highestRevision = 0;
  #isComplete = false;
  #isStoreBehind = false;

  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** Whether a restore or rebuild has erased the latest write. */
  get isStoreBehind(): boolean {
    return this.#isStoreBehind;
  }

  /**
   * Compares the store's last write with this replica's digest. The cache only moves forward, so a match with
   * `ownDigest` remains valid until the next write.
   */
  observe(stored: LastWrite | undefined, ownDigest: string | undefined): void {
    const advanceMs = (stored?.writtenMs ?? 0) - (this.#latestWrite?.writtenMs ?? 0);
    const revision = stored?.revision ?? 0;
    // Neither value is reliable alone: a restore rewinds revisions, and a new leader's clock may be behind.
    const isNewer = advanceMs > 0 || revision > this.#highestRevision;
    this.#highestRevision = Math.max(this.#highestRevision, revision);
    this.#isStoreBehind = !isNewer && advanceMs < 0;
    if (isNewer) {
      this.#latestWrite = stored;
      this.#isComplete = false;
    }
    this.#isComplete ||= ownDigest !== undefined && ownDigest === this.#latestWrite?.digest;
  }
}
