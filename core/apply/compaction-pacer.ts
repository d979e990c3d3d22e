/**
 * Paces compaction. Old revisions are removed in small slices, with a limit per backend commit, and never while a
 * reader needs them. Notifies callers that are waiting for completion. core/mvcc decides which rows to remove.
 */
import type { CommitUrgency } from '../machine/machine.ts';
import type { State } from './state.ts';

/** Revisions removed per slice. A slice takes well under a millisecond, so it barely delays requests. */
export const COMPACTION_SLICE_REVISIONS = 200;
/**
 * After this many removals, compaction waits for the next commit, because it would otherwise outpace any disk. Handing
 * this many removals to the backend takes about a millisecond.
 */
export const COMPACTION_REMOVALS_PER_COMMIT = 1000;
/** The limit that applies while a caller is waiting for the compaction, which then commits without pausing. */
export const AWAITED_REMOVALS_PER_COMMIT = 20_000;
/** Removals per write, so that compaction keeps up with a high write rate. */
const REMOVALS_PER_WRITE = 2;

type DoneCallback = (error?: Error) => void;

export interface CompactionPacerOptions {
  /** The current state. */
  readonly state: () => Pick<State, 'backend' | 'store'>;
  /** Commits the backend. */
  readonly commit: (done: DoneCallback) => void;
  /** Called when {@link CompactionPacer.work} has more work to do. */
  readonly onWork: () => void;
  /** Called when a compaction starts removing revisions and when it finishes. */
  readonly onInProgressChange: (underWay: boolean) => void;
}

export class CompactionPacer {
  readonly #options: CompactionPacerOptions;
  #inProgress = false;
  /** Number of removals waiting for the next commit. */
  #pendingRemovals = 0;
  #pinCount = 0;
  #waiters: DoneCallback[] = [];

  constructor(options: CompactionPacerOptions) {
    this.#options = options;
  }

  /** Whether a compaction still has revisions to remove. */
  get inProgress(): boolean {
    return this.#inProgress;
  }

  /** Whether {@link work} has anything to do now. */
  get hasWork(): boolean {
    return this.#inProgress && this.#pinCount === 0 && !this.#isAtLimit;
  }

  /** See {@link Machine.pendingRemovals}. */
  get pendingRemovals(): number {
    return this.#pendingRemovals;
  }

  /** See {@link Machine.commitWish}. */
  get commitWish(): CommitUrgency {
    if (!this.#inProgress || this.#pinCount > 0 || !this.#isAtLimit) return 'none';
    return this.#waiters.length > 0 ? 'now' : 'due';
  }

  /** Called after a compaction entry is applied. */
  begin(): void {
    const idle = !this.#inProgress;
    this.#inProgress = true;
    this.#options.onInProgressChange(true);
    if (idle) this.#options.onWork();
  }

  /**
   * Called after the state is replaced. Resumes an interrupted compaction; if it had already finished, this costs one
   * lookup.
   */
  resume(): void {
    this.#inProgress = true;
    this.#pendingRemovals = 0;
  }

  /** Called when the pending removals are being committed. */
  onCommit(): void {
    this.#pendingRemovals = 0;
    if (this.hasWork) this.#options.onWork();
  }

  /** Pauses removal until the returned function is called. Call that function only once. */
  pin(): () => void {
    this.#pinCount++;
    return () => {
      this.#pinCount--;
      if (this.#pinCount === 0 && this.#inProgress) this.#options.onWork();
    };
  }

  /** Speeds up the compaction and calls `done` once all of its removals are durable. */
  whenDone(done: DoneCallback): void {
    if (this.#inProgress) {
      this.#waiters.push(done);
      this.#options.onWork();
    } else this.#options.commit(done);
  }

  /** Removes one slice. */
  work(): void {
    const { backend, store } = this.#options.state();
    const before = backend.pendingWrites;
    const done = store.compactSlice(COMPACTION_SLICE_REVISIONS);
    this.#pendingRemovals += backend.pendingWrites - before;
    if (!done) return;
    this.#inProgress = false;
    this.#options.onInProgressChange(false);
    const waiters = this.#waiters;
    if (waiters.length === 0) return;
    this.#waiters = [];
    this.#options.commit((error) => {
      for (const notify of waiters) notify(error);
    });
  }

  get #isAtLimit(): boolean {
    const writes = this.#options.state().backend.pendingWrites - this.#pendingRemovals;
    const minLimit = this.#waiters.length > 0 ? AWAITED_REMOVALS_PER_COMMIT : COMPACTION_REMOVALS_PER_COMMIT;
    return this.#pendingRemovals >= Math.max(minLimit, REMOVALS_PER_WRITE * writes);
  }
}
