/** Maintains an up-to-date view of services and nodes. */
import { prefixRange } from '../../../client/kv/key.ts';
import { type Freshness, FreshnessTracker } from '../../../client/mirror/freshness.ts';
import { mirror } from '../../../client/mirror/mirror.ts';
import { describeFreshness } from '../../../client/mirror/report.ts';
import { EventType, type KeyValue } from '../../../core/wire/messages.ts';
import { sleep, waitForAbort } from '../../../lib/async/wait.ts';
import type { Context } from '../../context/context.ts';
import {
  buildView,
  type FleetReadScope,
  type FleetView,
  parseStoredRecord,
  resolveLayoutRoots,
  type StoredFleetRecord,
} from './read-fleet.ts';

/** The keys for a single change arrive on separate watches. This delay coalesces them into one update. */
const DEBOUNCE_MS = 50;

/**
 * Yields a view once all `prefixes` have been listed, then again after every change, until `signal` aborts. Prints a
 * warning when the view is stale.
 */
export async function* watchFleet(
  context: Context,
  scope: FleetReadScope,
  prefixes: ReadonlySet<string>,
  signal: AbortSignal,
): AsyncGenerator<FleetView, void, void> {
  const stop = new AbortController();
  const combinedSignal = AbortSignal.any([signal, stop.signal]);
  const warn = (freshness: Freshness) =>
    context.warn(
      freshness.state === 'current'
        ? 'This view is current again.'
        : `Warning: ${describeFreshness('this view', freshness)}`,
    );
  const tracker = new FreshnessTracker(warn, () => context.warn('Warning: the store was restored or rebuilt'));
  const roots = resolveLayoutRoots(scope);
  const copies = new Map<string, Map<string, StoredFleetRecord>>();
  let changed = new AbortController();
  const watchPrefix = async (prefix: string): Promise<void> => {
    let copy = new Map<string, StoredFleetRecord>();
    const set = (pair: KeyValue, isDeleted = false): void => {
      const record = isDeleted ? undefined : parseStoredRecord(pair, roots);
      if (record === undefined) copy.delete(pair.key);
      else copy.set(pair.key, record);
    };
    for await (const update of mirror(context.client, prefixRange(prefix), {
      signal: combinedSignal,
      tracker,
      source: prefix,
    })) {
      if (update.kind === 'progress') continue;
      if (update.kind === 'list') {
        copy = new Map();
        copies.set(prefix, copy);
        for (const pair of update.kvs) set(pair);
      } else for (const { type, kv } of update.events) set(kv, type === EventType.values.DELETE);
      changed.abort();
    }
  };
  const watches = Promise.all(Array.from(prefixes, watchPrefix));
  // Wake the loop when `signal` aborts or a mirror fails. Any failure is rethrown in the finally block.
  const wake = (): void => {
    stop.abort();
    changed.abort();
  };
  void watches.then(wake, wake);
  try {
    while (!combinedSignal.aborted) {
      await waitForAbort(changed.signal);
      await sleep(DEBOUNCE_MS, combinedSignal);
      changed = new AbortController();
      if (combinedSignal.aborted || copies.size < prefixes.size) continue;
      const records = [...copies.values()].flatMap((copy) => [...copy.values()]);
      yield buildView({ records, prefixes }, scope);
    }
  } finally {
    stop.abort();
    tracker.close();
    await watches;
  }
}
