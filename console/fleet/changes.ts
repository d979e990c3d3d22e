/**
 * Recent store changes, with author, time and reason. User changes are tracked separately because automated changes far
 * outnumber them.
 */
import { computed, signal, untracked } from '@preact/signals';
import { isUserChange } from '../../model/records/authors.ts';
import { isReportKey } from '../../model/records/system-keys.ts';
import { CONFIGURATIONS_PREFIX, RELEASES_PREFIX } from '../../model/releases/prefixes.ts';
import { type Bytes, prefixEnd } from '../store/bytes.ts';
import { revision, watch } from '../store/live.ts';
import { listReadablePrefixes } from '../store/permissions.ts';
import { withRefCount } from '../store/ref-count.ts';
import { rpc } from '../store/session.ts';

export interface RecordedChange {
  readonly type: 'put' | 'delete';
  readonly key: Bytes;
  readonly revision: number;
  readonly created: boolean;
  /** Unix milliseconds, or undefined if the store did not record it. */
  readonly time: number | undefined;
  /** Empty if no name was given. */
  readonly author: string;
  /** Whether the name is client-supplied and unverified. */
  readonly claimed: boolean;
  /** The name of the token that the author used, if any. */
  readonly token?: string | undefined;
  readonly reason: string;
  /** Whether the change is automated: made by an agent, a lease expiry or an anonymous client. */
  readonly byProgram: boolean;
}

interface WireAuthor {
  readonly time_ms?: string;
  readonly name?: string;
  readonly kind?: string;
  readonly reason?: string;
  readonly automated?: boolean;
  readonly token?: string;
}

export interface WireChange {
  readonly type?: string;
  readonly key: string;
  readonly revision: string;
  readonly create_revision?: string;
  readonly author?: WireAuthor;
}

/** Maximum number of changes retained per kind (user or automated). */
const RETAINED_MAX = 100;
/** Changes per request, and the maximum number of pages read to find enough user changes. */
export const PAGE_SIZE = 500;
const PAGES_MAX = 4;
/** Each watch message contains at most this many of the latest changes, plus as many user changes. */
const WATCH_BATCH_MAX = 40;
/** Maximum number of changes per author lookup. */
const AUTHOR_BATCH_MAX = 1000;
/** Minimum interval between author lookups. */
const AUTHOR_LOOKUP_INTERVAL_MS = 1000;

const allChanges = signal<readonly RecordedChange[]>([]);
export const changesState = signal<'reading' | 'ready' | 'failed'>('reading');
/** Newest first. */
export const changes = computed(() => allChanges.value.filter(({ key }) => !isReportKey(key)).slice(0, RETAINED_MAX));
export const userChanges = computed(() =>
  allChanges.value.filter(({ byProgram }) => !byProgram).slice(0, RETAINED_MAX),
);

const isRelease = (key: Bytes): boolean => key.startsWith(RELEASES_PREFIX);

/** Publishing writes several records in addition to the keys. Only the new release is of interest to users. */
const isBookkeeping = (key: Bytes, isNew: boolean): boolean =>
  key.startsWith(CONFIGURATIONS_PREFIX) || (isRelease(key) && !isNew);

function parseChange({
  type,
  key: name64,
  revision: at,
  create_revision: created,
  author = {},
}: WireChange): RecordedChange {
  const { name = '', kind = 'UNKNOWN', reason = '', automated = false, time_ms: ms = '0' } = author;
  const key = atob(name64);
  const isNew = created === at;
  const claimed = kind === 'CLAIMED';
  return {
    type: type === 'DELETE' ? 'delete' : 'put',
    key,
    revision: Number(at),
    created: isNew,
    time: Number(ms) === 0 ? undefined : Number(ms),
    author: name,
    claimed,
    token: author.token,
    reason,
    byProgram: !isUserChange(key, { name, claimed, automated }) || isBookkeeping(key, isNew),
  };
}

interface ChangesQuery {
  readonly limit: number;
  /** The first revision. */
  readonly from?: number;
  readonly cursor?: string;
}

/** Lists changes to the keys under `prefix`, or to a single key if `isKey` is set, newest first. */
export async function readChanges(
  prefix: Bytes,
  { limit, from = 0, cursor = '' }: ChangesQuery,
  isKey = false,
): Promise<{ readonly changes: readonly RecordedChange[]; readonly next: string }> {
  const response = await rpc<{ changes?: readonly WireChange[]; next?: string }>('history/changes', {
    key: btoa(prefix === '' ? '\0' : prefix),
    range_end: isKey ? '' : btoa(prefixEnd(prefix)),
    limit: String(limit),
    min_revision: String(from),
    cursor,
  });
  return { changes: (response.changes ?? []).map(parseChange), next: response.next ?? '' };
}

async function loadHistory(prefix: Bytes): Promise<void> {
  const found: RecordedChange[] = [];
  let userCount = 0;
  let cursor = '';
  for (let page = 0; page < PAGES_MAX && userCount < RETAINED_MAX; page++) {
    const response = await readChanges(prefix, { limit: PAGE_SIZE, cursor });
    for (const change of response.changes) if (!change.byProgram) userCount++;
    found.push(...response.changes);
    cursor = response.next;
    if (cursor === '') break;
  }
  addChanges(found);
}

/** Merges changes into the list, ignoring duplicates. */
export function addChanges(found: readonly RecordedChange[]): void {
  const known = new Map([...allChanges.peek(), ...found].map((each) => [`${each.revision} ${each.key}`, each]));
  const sorted = [...known.values()].sort((a, b) => b.revision - a.revision);
  let userCount = 0;
  let automatedCount = 0;
  allChanges.value = sorted.filter(({ byProgram }) => (byProgram ? ++automatedCount : ++userCount) <= RETAINED_MAX);
}

/** Watches the changes that the user may read. Returns a function that stops watching. */
export const watchChanges = withRefCount(() => {
  let isStopped = false;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let pending: readonly {
    readonly key: Bytes;
    readonly at: number;
    readonly type: 'put' | 'delete';
    created: boolean;
  }[] = [];
  const fetchAuthors = async () => {
    const batch = pending;
    pending = [];
    const response = await rpc<{ authors?: readonly WireAuthor[] }>('history/authors', {
      changes: batch.map(({ key, at }) => ({ key: btoa(key), revision: String(at) })),
    });
    const { authors = [] } = response;
    addChanges(
      batch.map(({ key, at, type, created }, i) =>
        parseChange({
          type: type === 'delete' ? 'DELETE' : 'PUT',
          key: btoa(key),
          revision: String(at),
          create_revision: created ? String(at) : '0',
          author: authors[i] ?? {},
        }),
      ),
    );
  };
  const prefixes = untracked(() => listReadablePrefixes('')).filter((prefix) => !isReportKey(prefix));
  const watchPrefix = (key: Bytes) =>
    watch({
      key,
      end: prefixEnd(key),
      from: revision.peek() + 1,
      newest: WATCH_BATCH_MAX,
      people: true,
      onChanges: (list) => {
        const found = list
          .filter(({ pair }) => !isReportKey(pair.key))
          .map(({ type, pair }) => ({
            key: pair.key,
            at: pair.modRevision,
            type,
            created: pair.createRevision === pair.modRevision,
          }));
        pending = [...pending, ...found].slice(-AUTHOR_BATCH_MAX);
        timer ??= setTimeout(() => {
          timer = undefined;
          void fetchAuthors().catch(() => {});
        }, AUTHOR_LOOKUP_INTERVAL_MS);
      },
      onRefused: () => {
        changesState.value = 'failed';
      },
    });
  const stops = prefixes.map(watchPrefix);
  Promise.all(prefixes.map(loadHistory)).then(
    () => {
      if (!isStopped) changesState.value = 'ready';
    },
    () => {
      if (!isStopped) changesState.value = 'failed';
    },
  );
  return () => {
    isStopped = true;
    clearTimeout(timer);
    for (const stop of stops) stop();
  };
});
