/**
 * A service's history, read from the store: instance failures and recoveries, operator overrides, and changes to the
 * keys that the service reads.
 */
import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import { useEffect, useState } from 'preact/hooks';
import { FAILURES_PREFIX } from '../../../model/services/failure.ts';
import { OVERRIDES_PREFIX, type Override } from '../../../model/services/override.ts';
import { readChangeValues } from '../../fleet/change-details.ts';
import { type RecordedChange, readChanges, userChanges } from '../../fleet/changes.ts';
import { prefixes } from '../../fleet/services.ts';
import { type Bytes, fromText, toText } from '../../store/bytes.ts';
import { parseEffectiveOverride } from '../../store/overrides.ts';
import { type FailureChange, markRecoveries } from './recoveries.ts';

/** An operator's change to an override, with the effective override before and after it. */
export interface OverrideTransition {
  readonly change: RecordedChange;
  readonly id: string;
  readonly before: Override;
  readonly after: Override;
}

export interface ServiceHistory {
  /** Changes to the instances' registration keys. All lists are ordered newest first. */
  readonly registered: readonly RecordedChange[];
  /**
   * A failure record is created when an instance becomes unhealthy, and deleted when it recovers or its agent stops.
   */
  readonly failures: readonly FailureChange[];
  /** `registered` and `failures` are complete from this time onward. */
  readonly completeSince: number;
  readonly decided: readonly OverrideTransition[];
  /** The latest change to each key that the service reads. */
  readonly reads: readonly RecordedChange[];
  /** Whether `reads` was truncated. */
  readonly readsMore: boolean;
}

const NEVER = Number.POSITIVE_INFINITY;
const EMPTY_HISTORY: ServiceHistory = {
  registered: [],
  failures: [],
  completeSince: NEVER,
  decided: [],
  reads: [],
  readsMore: false,
};
/** Maximum number of changes to read of each kind. */
const CHANGES_PER_KIND_MAX = 200;
/** Maximum number of override changes to load values for, and of `reads` entries to track. */
const OVERRIDE_CHANGES_MAX = 10;
const PREFIXES_MAX = 10;
/** Debounce delay, because several instances often change together. */
const SETTLE_MS = 300;

/** `keys` lists the keys that the service reads. An entry with a trailing slash is a prefix. */
export function useServiceHistory(
  name: string,
  service: ServiceStatus | undefined,
  keys: readonly string[],
): ServiceHistory {
  const [history, setHistory] = useState(EMPTY_HISTORY);
  const newest = userChanges.value.find(({ key }) => matchesAnyKey(toText(key) ?? '', keys))?.revision;
  useEffect(() => {
    let canceled = false;
    const timer = setTimeout(() => {
      void readServiceHistory(name, keys).then((found) => {
        if (!canceled) setHistory(found);
      });
    }, SETTLE_MS);
    return () => {
      canceled = true;
      clearTimeout(timer);
    };
  }, [name, service, keys.join('\n'), newest]);
  return history;
}

const matchesAnyKey = (key: string, all: readonly string[]) =>
  all.some((each) => key === each || (each.endsWith('/') && key.startsWith(each)));

async function readServiceHistory(name: string, keys: readonly string[]): Promise<ServiceHistory> {
  const readUnder = (root: string) => readChangePage(fromText(`${root.replace(/\/+$/, '')}/${name}/`));
  const [registered, failures, overrides, reads] = await Promise.all([
    Promise.all(prefixes.value.map(readUnder)),
    readUnder(FAILURES_PREFIX),
    readUnder(OVERRIDES_PREFIX),
    Promise.all(keys.slice(0, PREFIXES_MAX).map((key) => readChangePage(fromText(key), !key.endsWith('/')))),
  ]);
  const decided = await Promise.all(overrides.changes.slice(0, OVERRIDE_CHANGES_MAX).map(readOverrideChange));
  const last = new Map<Bytes, RecordedChange>();
  for (const change of mergeNewestFirst(reads)) if (!last.has(change.key)) last.set(change.key, change);
  return {
    registered: mergeNewestFirst(registered),
    failures: await markRecoveries(name, failures.changes, mergeNewestFirst(registered)),
    completeSince: Math.max(...[...registered, failures].map((page) => page.completeSince)),
    decided: decided.filter((each) => each !== undefined),
    reads: [...last.values()].filter(({ type }) => type === 'put'),
    readsMore: reads.some(({ next }) => next !== '') || keys.length > PREFIXES_MAX,
  };
}

type Page = Awaited<ReturnType<typeof readChanges>> & Pick<ServiceHistory, 'completeSince'>;

const mergeNewestFirst = (pages: readonly Page[]): RecordedChange[] =>
  pages.flatMap(({ changes }) => changes).sort((a, b) => b.revision - a.revision);

/** Returns an empty page if the user lacks read permission or the store keeps no history. */
async function readChangePage(prefix: Bytes, isKey = false): Promise<Page> {
  return readChanges(prefix, { limit: CHANGES_PER_KIND_MAX }, isKey).then(
    (page) => ({ ...page, completeSince: page.next === '' ? 0 : (page.changes.at(-1)?.time ?? NEVER) }),
    () => ({ changes: [], next: '', completeSince: NEVER }),
  );
}

async function readOverrideChange(change: RecordedChange): Promise<OverrideTransition | undefined> {
  try {
    const [before, after] = await readChangeValues(change);
    const key = toText(change.key) ?? '';
    return {
      change,
      id: key.slice(key.lastIndexOf('/') + 1),
      before: parseEffectiveOverride(before),
      after: parseEffectiveOverride(after),
    };
  } catch {
    // The earlier value was compacted.
    return undefined;
  }
}
