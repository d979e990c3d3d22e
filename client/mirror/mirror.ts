/**
 * The shared list, watch and recover loop. Every long-running reader uses it, with a {@link FreshnessTracker} that
 * reports whether the reader's data is current.
 */

import { isTransient, RosterError } from '../../core/errors.ts';
import { fromByteString } from '../../core/util/bytes.ts';
import type { KeyValue, TxnResponse } from '../../core/wire/messages.ts';
import { Backoff, sleep, waitForAbort, withChildSignal } from '../../lib/async/wait.ts';
import type { EtcdClient, HeartbeatGroup, WatchHeartbeat, WatchItem } from '../kv/api.ts';
import { annotateDenial, isDenial } from '../kv/denial.ts';
import type { RequestRange } from '../kv/key.ts';
import { readAll } from '../kv/pages.ts';
import { Checkpoint } from '../watch/checkpoint.ts';
import type { FreshnessTracker } from './freshness.ts';

export const RETRY_MIN_MS = 100;
export const RETRY_MAX_MS = 5_000;
/** A list that is older than this when its watch starts is verified first, because the store may have been replaced. */
const UNWATCHED_MS_MAX = 1_000;

export type MirrorClient = Pick<EtcdClient, 'range' | 'watch'>;

/** All key-value pairs in a range at one revision. */
export interface RangeList {
  readonly revision: number;
  readonly kvs: readonly KeyValue[];
}

/** `gap`: the store has compacted changes that were not delivered. `reset`: it was restored or rebuilt. */
export type ListCause = 'start' | 'gap' | 'reset';

export type MirrorUpdate =
  | (RangeList & { readonly kind: 'list'; readonly cause: ListCause; readonly checkpoint: Checkpoint })
  | Exclude<WatchItem, { kind: 'compacted' }>;

export interface TailOptions {
  /** Ends the iteration. */
  readonly signal: AbortSignal;
  readonly tracker: FreshnessTracker;
  /** Identifies the range to the tracker. */
  readonly source?: unknown;
  /** Whether to throw an error returned by the store instead of retrying. Outages and overload are always retried. */
  readonly isFatal?: (error: RosterError) => boolean;
  /**
   * For readers whose permission is optional: a denial counts as a failure only if the range was previously readable.
   * Returns the delay before the next attempt, in milliseconds.
   */
  readonly onDenied?: (error: RosterError) => number;
  /** Called whenever no endpoint could be reached, or a request has failed and will be retried. */
  readonly onError?: ((error: RosterError) => void) | undefined;
  /** Called whenever the store confirms that the reader is up to date. */
  readonly onConfirmed?: (() => void) | undefined;
  /** Called before each heartbeat. Return undefined to use the default interval. */
  readonly heartbeatIntervalMs?: () => number | undefined;
  /**
   * For readers with thousands of ranges on one client: confirms idle ranges as a group, without calling `onConfirmed`.
   */
  readonly isGrouped?: boolean;
}

interface MirrorOptions extends TailOptions {
  /** Start from a list that the caller has already fetched. */
  readonly from?: Checkpoint | undefined;
  /** Start with the keys as they were at this revision. */
  readonly revision?: number;
  /** Omit values from the first list, or from every list. */
  readonly keysOnly?: 'first' | 'all' | undefined;
}

/** Yields the key-value pairs in `range`, then every change. Yields a new list if changes were missed. */
export async function* mirror(
  client: MirrorClient,
  range: RequestRange,
  options: MirrorOptions,
): AsyncGenerator<MirrorUpdate, void, void> {
  const { signal, tracker } = options;
  let cause: ListCause = 'start';
  for (let checkpoint = options.from; !signal.aborted; checkpoint = undefined) {
    checkpoint ??= yield* listRange(client, range, options, cause);
    if (checkpoint === undefined) return;
    cause = 'gap';
    // A caller with thousands of ranges is slow to start their watches, but that should not force it to reread them
    // all.
    const isRecent = checkpoint === options.from || isRecentlyListed(checkpoint);
    for await (const item of tail(client, checkpoint, options, isRecent)) {
      if (item.kind !== 'compacted') yield item;
      else if (item.reset) cause = 'reset';
    }
    if (cause === 'reset') tracker.noteReset();
  }
}

/** A separate generator, so that the list is not retained while the range is watched. Returns undefined if aborted. */
async function* listRange(
  client: MirrorClient,
  range: RequestRange,
  options: MirrorOptions,
  cause: ListCause,
): AsyncGenerator<MirrorUpdate, Checkpoint | undefined, void> {
  const { signal, keysOnly } = options;
  const isFirst = cause === 'start';
  const revision = isFirst ? (options.revision ?? 0) : 0;
  const request = { signal, revision, keysOnly: keysOnly === 'all' || (keysOnly === 'first' && isFirst) };
  const list = await readAndConfirm(options, () => readAll(client, range, request));
  if (list === undefined) return undefined;
  const checkpoint = new Checkpoint(client, range, list);
  yield { kind: 'list', cause, checkpoint, ...list };
  return checkpoint;
}

/** Yields every change after `checkpoint`, for readers that keep no copy. Ends with a `compacted` item if changes are lost. */
export async function* tail(
  client: MirrorClient,
  checkpoint: Checkpoint,
  options: TailOptions,
  isRecent = isRecentlyListed(checkpoint),
): AsyncGenerator<WatchItem, void, void> {
  const { signal, onError } = options;
  const backoff = new Backoff(RETRY_MIN_MS, RETRY_MAX_MS);
  for (let mustVerify = !isRecent; ; mustVerify = true) {
    try {
      const current = mustVerify ? await checkpoint.findReset(signal) : undefined;
      if (current !== undefined) return yield { kind: 'compacted', compactRevision: current, reset: true };
      const { unverifiedAt } = checkpoint;
      if (unverifiedAt !== undefined) return yield { kind: 'compacted', compactRevision: unverifiedAt };
      return yield* client.watch(fromByteString(checkpoint.range.key), {
        rangeEnd: fromByteString(checkpoint.range.range_end),
        start_revision: checkpoint.revision + 1,
        progress_notify: true,
        signal,
        history: checkpoint,
        onUnreachable: onError,
        heartbeat: new TrackedHeartbeat(options, backoff, !mustVerify),
      });
    } catch (error) {
      await backOffAfterError(
        isDenial(error) ? annotateDenial(error, 'read', checkpoint.range) : error,
        backoff,
        options,
      );
      if (signal.aborted) return;
    }
  }
}

/** A class, because V8 gives each object literal with a getter its own shape, and a reader can have thousands. */
class TrackedHeartbeat implements WatchHeartbeat {
  readonly isConfirmed: boolean;
  readonly #options: TailOptions;
  readonly #backoff: Backoff;

  constructor(options: TailOptions, backoff: Backoff, isConfirmed: boolean) {
    this.isConfirmed = isConfirmed;
    this.#options = options;
    this.#backoff = backoff;
  }

  get intervalMs(): number | undefined {
    return this.#options.heartbeatIntervalMs?.();
  }

  get group(): HeartbeatGroup | undefined {
    return this.#options.isGrouped ? this.#options.tracker.group : undefined;
  }

  onGrouped(isGrouped: boolean): void {
    this.#options.tracker.setGrouped(this.#options.source, isGrouped);
  }

  onConfirmed(): void {
    this.#backoff.reset();
    confirmFreshness(this.#options);
  }

  onUnconfirmed(error: Error): void {
    this.#options.tracker.fail(this.#options.source, error);
  }
}

class UnverifiedCheckpoint extends Checkpoint {
  override async findReset(): Promise<number> {
    return this.revision;
  }
}

/** Pairs the ranges of a read-only transaction with their results. */
export function toLists(
  ranges: readonly RequestRange[],
  { header, responses }: TxnResponse,
): (RangeList & RequestRange)[] {
  const revision = header?.revision ?? 0;
  return responses.flatMap(({ response_range: response }, index) => {
    const range = ranges[index];
    return range && response ? [{ key: range.key, range_end: range.range_end, revision, kvs: response.kvs }] : [];
  });
}

/**
 * Resolves when any of the ranges may have changed since it was listed, or when `signal` aborts. Intended for readers
 * that fetch several ranges at one revision in a transaction. `endsOnReconnect` suits many small ranges, which are
 * cheaper to reread together than to verify individually.
 */
export async function waitForChange(
  client: MirrorClient,
  lists: readonly (RangeList & RequestRange)[],
  options: TailOptions & { readonly endsOnReconnect?: boolean },
): Promise<void> {
  const History = options.endsOnReconnect ? UnverifiedCheckpoint : Checkpoint;
  await withChildSignal(options.signal, (signal) => {
    const watch = async (list: RangeList & RequestRange): Promise<void> => {
      const items = tail(client, new History(client, list, list), { ...options, signal });
      for await (const { kind } of items) if (kind !== 'progress') return;
    };
    return Promise.race([waitForAbort(signal), ...lists.map(watch)]);
  });
}

/**
 * Retries a linearizable read with backoff and reports each outcome to the tracker. Resolves with undefined when
 * `signal` aborts.
 */
export async function readAndConfirm<T>(options: TailOptions, read: () => Promise<T>): Promise<T | undefined> {
  const backoff = new Backoff(RETRY_MIN_MS, RETRY_MAX_MS);
  while (!options.signal.aborted) {
    try {
      const result = await read();
      confirmFreshness(options);
      return result;
    } catch (error) {
      await backOffAfterError(error, backoff, options);
    }
  }
  return undefined;
}

const isRecentlyListed = ({ createdMs }: Checkpoint): boolean => performance.now() - createdMs <= UNWATCHED_MS_MAX;

function confirmFreshness({ tracker, source, onConfirmed }: TailOptions): void {
  tracker.confirm(source);
  onConfirmed?.();
}

async function backOffAfterError(error: unknown, backoff: Backoff, options: TailOptions): Promise<void> {
  const { signal, tracker, source, isFatal, onDenied, onError } = options;
  if (signal.aborted) return;
  if (!(error instanceof RosterError)) throw error;
  if (onDenied !== undefined && isDenial(error) && !tracker.wasConfirmed(source)) {
    tracker.forget(source);
    return sleep(onDenied(error), signal);
  }
  tracker.fail(source, error);
  if (!isTransient(error) && isFatal?.(error)) throw error;
  onError?.(error);
  await sleep(backoff.next(), signal);
}
