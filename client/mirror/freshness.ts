/** Whether a reader's data is current. Only a confirmation from the store makes it so; silence does not. */
import { RosterError } from '../../core/errors.ts';
import { messageOf } from '../../lib/host/log.ts';

/** A shorter failure is not reported, because it may be a leader election or a restart. */
export const STALE_AFTER_MS = 3_000;

export type StaleCause = 'starting' | 'unreachable' | 'no-leader' | 'rejected' | 'lagging' | 'failed';

export type Freshness =
  | { readonly state: 'current'; readonly confirmedAt: Date }
  | {
      readonly state: 'stale';
      readonly cause: StaleCause;
      /** The latest error message. */
      readonly reason: string;
      /** When the data was last known to be current; undefined if it never was. */
      readonly confirmedAt: Date | undefined;
    };

/** The store is healthy, but its changes arrive more slowly than they are made. */
export class LagError extends Error {}

interface Source {
  confirmedMs: number | undefined;
  failure: { error: unknown; isOverdue: boolean; readonly timer: NodeJS.Timeout } | undefined;
}

/** Combines the sources of one reader, such as its ranges. The reader is stale if any of them is. */
export class FreshnessTracker {
  readonly #sources = new Map<unknown, Source>();
  readonly #onChange: (freshness: Freshness) => void;
  readonly #onReset: () => void;
  #reported: StaleCause | undefined;
  #resetMs = Number.NEGATIVE_INFINITY;

  /** `onChange` is called when the reader becomes stale, when the cause changes, and when it recovers. */
  constructor(onChange: (freshness: Freshness) => void = () => {}, onReset: () => void = () => {}) {
    this.#onReset = onReset;
    this.#onChange = onChange;
  }

  /** Whether any source has been confirmed or has failed. */
  get isActive(): boolean {
    return this.#sources.size > 0;
  }

  get freshness(): Freshness {
    let oldestMs = Number.POSITIVE_INFINITY;
    let stale: Source['failure'];
    for (const { confirmedMs, failure } of this.#sources.values()) {
      oldestMs = Math.min(oldestMs, confirmedMs ?? oldestMs);
      if (failure?.isOverdue) stale ??= failure;
    }
    const confirmedAt = Number.isFinite(oldestMs) ? new Date(oldestMs) : undefined;
    if (stale !== undefined) {
      return { state: 'stale', cause: classify(stale.error), reason: messageOf(stale.error), confirmedAt };
    }
    if (confirmedAt !== undefined) return { state: 'current', confirmedAt };
    return { state: 'stale', cause: 'starting', reason: 'no response yet', confirmedAt };
  }

  confirm(source: unknown): void {
    this.#settle(source, { confirmedMs: Date.now(), failure: undefined });
  }

  fail(source: unknown, error: unknown): void {
    const state = this.#sources.get(source) ?? { confirmedMs: undefined, failure: undefined };
    this.#sources.set(source, state);
    if (state.failure !== undefined) {
      const isNewCause = classify(error) !== classify(state.failure.error);
      state.failure.error = error;
      if (isNewCause && state.failure.isOverdue) this.#report();
      return;
    }
    const expire = (): void => {
      failure.isOverdue = true;
      if (this.#reported === undefined) this.#report();
    };
    // A source that has never been read has no data that could outlast a short failure.
    const graceMs = state.confirmedMs === undefined ? 0 : STALE_AFTER_MS;
    const failure = { error, isOverdue: false, timer: setTimeout(expire, graceMs).unref() };
    state.failure = failure;
  }

  /** The store was restored or rebuilt. All sources notice that at about the same time, and it is reported once. */
  noteReset(): void {
    if (performance.now() - this.#resetMs > STALE_AFTER_MS) this.#onReset();
    this.#resetMs = performance.now();
  }

  /** The source is no longer read. */
  forget(source: unknown): void {
    this.#settle(source, undefined);
  }

  /** Stops the reports. */
  close(): void {
    for (const { failure } of this.#sources.values()) clearTimeout(failure?.timer);
  }

  #settle(source: unknown, state: Source | undefined): void {
    const failure = this.#sources.get(source)?.failure;
    clearTimeout(failure?.timer);
    if (state === undefined) this.#sources.delete(source);
    else this.#sources.set(source, state);
    if (failure?.isOverdue) this.#report();
  }

  #report(): void {
    const { freshness } = this;
    const cause = freshness.state === 'stale' ? freshness.cause : undefined;
    if (cause === this.#reported) return;
    this.#reported = cause === 'starting' ? undefined : cause;
    if (cause !== 'starting') this.#onChange(freshness);
  }
}

function classify(error: unknown): StaleCause {
  if (error instanceof LagError) return 'lagging';
  if (!(error instanceof RosterError)) return 'failed';
  if (error.code === 'NoLeader') return 'no-leader';
  return error.kind === 'refused' ? 'rejected' : 'unreachable';
}
