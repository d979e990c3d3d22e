/**
 * Tracks whether a reader's data is current. That requires a confirmation from the store; an absence of errors is not
 * enough.
 */
import { RosterError } from '../../core/errors.ts';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import type { HeartbeatGroup } from '../kv/api.ts';
import { isMaskedRejection } from '../transport/login.ts';
import { LagError } from '../watch/lag-error.ts';

/** Shorter failures are not reported, because they may just be a leader election or a restart. */
export const STALE_AFTER_MS = 3_000;

/** Three missed heartbeats. This catches a reader that has stopped without an error. */
export const CONFIRMATION_TTL_MS = 12_000;

/** Why the store has not confirmed that the data is current. */
export type StaleCause = 'starting' | 'unreachable' | 'no-leader' | 'rejected' | 'lagging' | 'failed';

/**
 * Whether the store has recently confirmed that the data is current. Data becomes stale 3 seconds after a failure, or
 * after 12 seconds without a confirmation.
 */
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

interface Source {
  /** `Date.now()` at the last confirmation, or 0 if there has been none. */
  confirmedMs: number;
  /** The latest error since the last confirmation. */
  error: unknown;
  /** When the source becomes stale, on the `performance.now()` clock. */
  deadlineMs: number;
}

const newSource = (): Source => ({ confirmedMs: 0, error: undefined, deadlineMs: Number.POSITIVE_INFINITY });

const UNCONFIRMED_ERROR = new LagError(`no confirmation from the store for ${CONFIRMATION_TTL_MS / 1_000} s`);

/** Combines the sources of one reader, such as its ranges. The reader is stale if any of them is. */
export class FreshnessTracker {
  /** Confirms all grouped sources. */
  readonly group: HeartbeatGroup = { onConfirmed: () => this.#renew(this.#group, CONFIRMATION_TTL_MS) };
  /** Grouped sources map to `#group`. */
  readonly #sources = new Map<unknown, Source>();
  readonly #group = newSource();
  readonly #onChange: (freshness: Freshness) => void;
  readonly #onReset: () => void;
  #reportedCause: StaleCause | undefined;
  /** A single timer serves all sources, because a renderer can have thousands. */
  readonly #reportTask = new ScheduledTask(() => this.#report(), { unref: true });
  #lastResetMs = Number.NEGATIVE_INFINITY;
  #savedAt: Date | undefined;

  /** `onChange` is called when the reader becomes stale, when the cause changes, and when it recovers. */
  constructor(onChange: (freshness: Freshness) => void = () => {}, onReset: () => void = () => {}) {
    this.#onReset = onReset;
    this.#onChange = onChange;
  }

  /** Whether any source has been confirmed or has failed. */
  get isActive(): boolean {
    return this.#sources.size > 0;
  }

  wasConfirmed(key: unknown): boolean {
    return Boolean(this.#sources.get(key)?.confirmedMs);
  }

  get freshness(): Freshness {
    const nowMs = performance.now();
    let oldestMs = Number.POSITIVE_INFINITY;
    let error: unknown;
    for (const source of this.#sources.values()) {
      if (source.confirmedMs > 0) oldestMs = Math.min(oldestMs, source.confirmedMs);
      if (source.deadlineMs <= nowMs && (error ?? UNCONFIRMED_ERROR) === UNCONFIRMED_ERROR)
        error = source.error ?? UNCONFIRMED_ERROR;
    }
    const confirmedAt = Number.isFinite(oldestMs) ? new Date(oldestMs) : undefined;
    if (error !== undefined)
      return {
        state: 'stale',
        cause: classifyStaleCause(error),
        reason: toErrorMessage(error),
        confirmedAt: confirmedAt ?? this.#savedAt,
      };
    if (confirmedAt !== undefined) return { state: 'current', confirmedAt };
    return { state: 'stale', cause: 'starting', reason: 'no response yet', confirmedAt: this.#savedAt };
  }

  /** Records when the store last confirmed the saved data that the reader starts from. Pass 0 if unknown. */
  resumeFrom(confirmedMs: number): void {
    if (confirmedMs > 0) this.#savedAt = new Date(confirmedMs);
  }

  /** The confirmation expires after `ttlMs`, which can be infinite. */
  confirm(key: unknown, ttlMs = CONFIRMATION_TTL_MS): void {
    this.#renew(this.#findOrAdd(key), ttlMs);
  }

  /** A grouped source shares the confirmations of {@link group} until it fails or is confirmed individually. */
  setGrouped(key: unknown, isGrouped: boolean): void {
    if (this.#sources.has(key)) this.#sources.set(key, isGrouped ? this.#group : this.#findOrAdd(key));
  }

  fail(key: unknown, error: unknown): void {
    const source = this.#findOrAdd(key);
    // A source that has never been read gets no grace period, because it has no data to serve in the meantime.
    const graceMs = source.confirmedMs === 0 ? 0 : STALE_AFTER_MS;
    source.error = error;
    source.deadlineMs = Math.min(source.deadlineMs, performance.now() + graceMs);
    this.#scheduleReport(source.deadlineMs);
  }

  /**
   * Records that the store was restored or rebuilt. All sources detect this at about the same time, so it is reported
   * only once.
   */
  noteReset(): void {
    if (performance.now() - this.#lastResetMs > STALE_AFTER_MS) this.#onReset();
    this.#lastResetMs = performance.now();
  }

  /** Stops tracking a source. A closed tracker keeps the source so that its confirmation time can still be saved. */
  forget(key: unknown): void {
    if (!this.#reportTask.isClosed && this.#sources.delete(key) && this.#reportedCause !== undefined)
      this.#scheduleReport(0);
  }

  /** Stops reporting changes. */
  close(): void {
    void this.#reportTask.close();
  }

  /** Returns a record that no other source shares. */
  #findOrAdd(key: unknown): Source {
    const found = this.#sources.get(key);
    if (found !== undefined && found !== this.#group) return found;
    const source = Object.assign(newSource(), found);
    this.#sources.set(key, source);
    return source;
  }

  #renew(source: Source, ttlMs: number): void {
    source.confirmedMs = Date.now();
    source.error = undefined;
    source.deadlineMs = performance.now() + ttlMs;
    this.#scheduleReport(this.#reportedCause === undefined ? source.deadlineMs : 0);
  }

  #scheduleReport(dueMs: number): void {
    this.#reportTask.runIn(dueMs - performance.now());
  }

  #report(): void {
    const nowMs = performance.now();
    let nextMs = Number.POSITIVE_INFINITY;
    for (const { deadlineMs } of this.#sources.values()) if (deadlineMs > nowMs) nextMs = Math.min(nextMs, deadlineMs);
    this.#scheduleReport(nextMs);
    const { freshness } = this;
    const cause = freshness.state === 'stale' ? freshness.cause : undefined;
    if (cause === this.#reportedCause || cause === 'starting') return;
    this.#reportedCause = cause;
    this.#onChange(freshness);
  }
}

function classifyStaleCause(error: unknown): StaleCause {
  if (error instanceof LagError) return 'lagging';
  if (!(error instanceof RosterError)) return 'failed';
  if (error.code === 'NoLeader') return 'no-leader';
  return error.kind === 'refused' || isMaskedRejection(error) ? 'rejected' : 'unreachable';
}
