/** The latest store revision seen in any response. */
import type { WithHeader } from '../../api/rpc/context.ts';

export class RevisionTracker {
  #latestRevision = 0;

  get latest(): number {
    return this.#latestRevision;
  }

  /** Resets to `revision` after the store was restored or rebuilt. */
  rewind(revision: number): void {
    this.#latestRevision = revision;
  }

  /** Records the revision in the header of `response`, and returns the response. */
  observe<T extends WithHeader>(response: T): T {
    const revision = response.header?.revision ?? 0;
    if (revision > this.#latestRevision) this.#latestRevision = revision;
    return response;
  }
}
