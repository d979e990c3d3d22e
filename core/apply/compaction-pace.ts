/**
 * The pace of compaction: old revisions are removed in small slices, a limited number per commit of the backend, and
 * none while a reader needs them. Notifies callers that wait for the end. Which rows to remove is decided in core/mvcc.
 */
import type { CommitWish } from '../machine/machine.ts';
import type { State } from './state.ts';

/** Revisions removed per slice: well under a millisecond, so that requests are hardly delayed. */
export const COMPACTION_SLICE_REVISIONS = 200;
/**
 * After this many removals, compaction waits for the next commit, because it is much faster than any disk. Passing them
 * to the backend takes about a millisecond.
 */
export const COMPACTION_REMOVALS_PER_COMMIT = 1000;
/** The limit while a caller waits for the compaction, which then commits without pauses. */
export const AWAITED_REMOVALS_PER_COMMIT = 20_000;
/** Removals per write, so that compaction keeps up with a high write rate. */
const REMOVALS_PER_WRITE = 2;

type Done = (error?: Error) => void;

export interface CompactionPaceOptions {
  /** The current state. */
  readonly state: () => Pick<State, 'backend' | 'store'>;
  /** Commits the backend. */
  readonly commit: (done: Done) => void;
  /** Called when {@link CompactionPace.work} has work again. */
  readonly onWork: () => void;
  /** Called when a compaction starts to remove revisions, and when it has finished. */
  readonly onUnderWay: (underWay: boolean) => void;
}

export class CompactionPace {
  readonly #options: CompactionPaceOptions;
  #underWay = false;
  /** Removals that wait for the next commit. */
  #pendingRemovals = 0;
  #holds = 0;
  #whenDone: Done[] = [];

  constructor(options: CompactionPaceOptions) {
    this.#options = options;
  }

  /** Whether a compaction still has revisions to remove. */
  get underWay(): boolean {
    return this.#underWay;
  }

  /** Whether {@link work} has anything to do now. */
  get waiting(): boolean {
    return this.#underWay && this.#holds === 0 && !this.#isAtLimit;
  }

  /** See {@link Machine.pendingRemovals}. */
  get pendingRemovals(): number {
    return this.#pendingRemovals;
  }

  /** See {@link Machine.commitWish}. */
  get commitWish(): CommitWish {
    if (!this.#underWay || this.#holds > 0 || !this.#isAtLimit) return 'none';
    return this.#whenDone.length > 0 ? 'now' : 'due';
  }

  /** A compaction has been applied. */
  begin(): void {
    const idle = !this.#underWay;
    this.#underWay = true;
    this.#options.onUnderWay(true);
    if (idle) this.#options.onWork();
  }

  /** Another state is in force. Continues an interrupted compaction; a finished one costs one lookup. */
  resume(): void {
    this.#underWay = true;
    this.#pendingRemovals = 0;
  }

  /** The removals so far are being committed. */
  committing(): void {
    this.#pendingRemovals = 0;
    if (this.waiting) this.#options.onWork();
  }

  /** Pauses removal until the returned function is called, once. */
  hold(): () => void {
    this.#holds++;
    return () => {
      this.#holds--;
      if (this.#holds === 0 && this.#underWay) this.#options.onWork();
    };
  }

  /** Speeds up the compaction, and calls `done` when everything that it removes is gone from the disk. */
  whenDone(done: Done): void {
    if (this.#underWay) {
      this.#whenDone.push(done);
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
    this.#underWay = false;
    this.#options.onUnderWay(false);
    const waiting = this.#whenDone;
    if (waiting.length === 0) return;
    this.#whenDone = [];
    this.#options.commit((error) => {
      for (const tell of waiting) tell(error);
    });
  }

  get #isAtLimit(): boolean {
    const writes = this.#options.state().backend.pendingWrites - this.#pendingRemovals;
    const least = this.#whenDone.length > 0 ? AWAITED_REMOVALS_PER_COMMIT : COMPACTION_REMOVALS_PER_COMMIT;
    return this.#pendingRemovals >= Math.max(least, REMOVALS_PER_WRITE * writes);
  }
}
