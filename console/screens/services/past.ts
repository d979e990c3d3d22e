/**
 * What happened to one service, from the history of the store: when its instances failed and came back, what operators
 * decided, and who changed the keys that it reads.
 */
import { useEffect, useState } from 'preact/hooks';
import { FAILURES_PREFIX } from '../../../model/services/failure.ts';
import { OVERRIDES_PREFIX, type Override } from '../../../model/services/override.ts';
import { valuesOf } from '../../fleet/change-details.ts';
import { type Change, changesByPeople, readChanges } from '../../fleet/changes.ts';
import { prefixes, type Service } from '../../fleet/services.ts';
import { type Bytes, fromText, toText } from '../../store/bytes.ts';
import { readEffectiveOverride } from '../../store/overrides.ts';
import { type FailureChange, markRecoveries } from './recoveries.ts';

/** A decision of an operator, with what applied before and afterwards. */
export interface Decided {
  readonly change: Change;
  readonly id: string;
  readonly before: Override;
  readonly after: Override;
}

export interface Past {
  /** Changes of the keys with which the instances are registered. All lists begin with the newest. */
  readonly registered: readonly Change[];
  /** A record begins when an instance fails, and ends when it passes or its agent stops. */
  readonly failures: readonly FailureChange[];
  /** From this time on, `registered` and `failures` have every change. */
  readonly completeSince: number;
  readonly decided: readonly Decided[];
  /** The last change of each key that the service reads. */
  readonly reads: readonly Change[];
  /** There are more such keys. */
  readonly readsMore: boolean;
}

const NEVER = Number.POSITIVE_INFINITY;
const NOTHING: Past = { registered: [], failures: [], completeSince: NEVER, decided: [], reads: [], readsMore: false };
/** Changes of one kind that are read. */
const LIMIT = 200;
/** Decisions whose values are read, and entries of `reads` that are followed. */
const DECIDED_MAX = 10;
const PREFIXES_MAX = 10;
/** Several instances often change together. */
const SETTLE_MS = 300;

/** `keys`: what the service reads; with a slash at the end, all keys below. */
export function usePast(name: string, service: Service | undefined, keys: readonly string[]): Past {
  const [past, setPast] = useState(NOTHING);
  const newest = changesByPeople.value.find(({ key }) => isBelow(toText(key) ?? '', keys))?.revision;
  useEffect(() => {
    let over = false;
    const timer = setTimeout(() => {
      void readPast(name, keys).then((found) => {
        if (!over) setPast(found);
      });
    }, SETTLE_MS);
    return () => {
      over = true;
      clearTimeout(timer);
    };
  }, [name, service, keys.join('\n'), newest]);
  return past;
}

const isBelow = (key: string, all: readonly string[]) =>
  all.some((each) => key === each || (each.endsWith('/') && key.startsWith(each)));

async function readPast(name: string, keys: readonly string[]): Promise<Past> {
  const below = (root: string) => changesOf(fromText(`${root.replace(/\/+$/, '')}/${name}/`));
  const [registered, failures, overrides, reads] = await Promise.all([
    Promise.all(prefixes.value.map(below)),
    below(FAILURES_PREFIX),
    below(OVERRIDES_PREFIX),
    Promise.all(keys.slice(0, PREFIXES_MAX).map((key) => changesOf(fromText(key), !key.endsWith('/')))),
  ]);
  const decided = await Promise.all(overrides.changes.slice(0, DECIDED_MAX).map(decidedBy));
  const last = new Map<Bytes, Change>();
  for (const change of newestFirst(reads)) if (!last.has(change.key)) last.set(change.key, change);
  return {
    registered: newestFirst(registered),
    failures: await markRecoveries(name, failures.changes, newestFirst(registered)),
    completeSince: Math.max(...[...registered, failures].map((page) => page.completeSince)),
    decided: decided.filter((each) => each !== undefined),
    reads: [...last.values()].filter(({ type }) => type === 'put'),
    readsMore: reads.some(({ next }) => next !== '') || keys.length > PREFIXES_MAX,
  };
}

type Page = Awaited<ReturnType<typeof readChanges>> & Pick<Past, 'completeSince'>;

const newestFirst = (pages: readonly Page[]): Change[] =>
  pages.flatMap(({ changes }) => changes).sort((a, b) => b.revision - a.revision);

/** Nothing where this user may not read, and where the store keeps no history. */
async function changesOf(prefix: Bytes, isKey = false): Promise<Page> {
  return readChanges(prefix, { limit: LIMIT }, isKey).then(
    (page) => ({ ...page, completeSince: page.next === '' ? 0 : (page.changes.at(-1)?.time ?? NEVER) }),
    () => ({ changes: [], next: '', completeSince: NEVER }),
  );
}

async function decidedBy(change: Change): Promise<Decided | undefined> {
  try {
    const [before, after] = await valuesOf(change);
    const key = toText(change.key) ?? '';
    return {
      change,
      id: key.slice(key.lastIndexOf('/') + 1),
      before: readEffectiveOverride(before),
      after: readEffectiveOverride(after),
    };
  } catch {
    // The earlier value was compacted.
    return undefined;
  }
}
