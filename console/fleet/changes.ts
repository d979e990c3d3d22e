/**
 * Recent store changes, with author, time and reason. User changes are tracked separately because automated changes far
 * outnumber them.
 */
import { computed, signal, untracked } from '@preact/signals';
import { isUserChange } from '../../model/records/authors.ts';
import { isReport } from '../../model/records/system-keys.ts';
import { CONFIGURATIONS_PREFIX, RELEASES_PREFIX } from '../../model/releases/prefixes.ts';
import { type Bytes, prefixEnd } from '../store/bytes.ts';
import { revision, watch } from '../store/live.ts';
import { listReadable } from '../store/permissions.ts';
import { rpc } from '../store/session.ts';
import { shared } from '../store/shared.ts';

export interface Change {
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
}

interface WireChange {
  readonly type?: string;
  readonly key: string;
  readonly revision: string;
  readonly create_revision?: string;
  readonly author?: WireAuthor;
}

/** Maximum number of changes retained per kind (user or automated). */
const KEPT_MAX = 100;
/** Changes per request, and the maximum number of pages read to find enough user changes. */
export const PAGE = 500;
const PAGES_MAX = 4;
/** Each watch message contains at most this many of the latest changes, plus as many user changes. */
const NEWEST = 40;
/** Maximum number of changes per author lookup. */
const ASKED_MAX = 1000;
/** Minimum interval between author lookups. */
const ASK_MS = 1000;

const all = signal<readonly Change[]>([]);
export const changesState = signal<'reading' | 'ready' | 'failed'>('reading');
/** Newest first. */
export const changes = computed(() => all.value.filter(({ key }) => !isReport(key)).slice(0, KEPT_MAX));
export const changesByPeople = computed(() => all.value.filter(({ byProgram }) => !byProgram).slice(0, KEPT_MAX));

export const isRelease = (key: Bytes): boolean => key.startsWith(RELEASES_PREFIX);

/** Publishing writes several records in addition to the keys. Only the new release is of interest to users. */
const isBookkeeping = (key: Bytes, isNew: boolean): boolean =>
  key.startsWith(CONFIGURATIONS_PREFIX) || (isRelease(key) && !isNew);

function changeOf({ type, key: name64, revision: at, create_revision: created, author = {} }: WireChange): Change {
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
    reason,
    byProgram: !isUserChange(key, { name, claimed, automated }) || isBookkeeping(key, isNew),
  };
}

export interface ChangesQuery {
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
): Promise<{ readonly changes: readonly Change[]; readonly next: string }> {
  const answer = await rpc<{ changes?: readonly WireChange[]; next?: string }>('history/changes', {
    key: btoa(prefix === '' ? '\0' : prefix),
    range_end: isKey ? '' : btoa(prefixEnd(prefix)),
    limit: String(limit),
    min_revision: String(from),
    cursor,
  });
  return { changes: (answer.changes ?? []).map(changeOf), next: answer.next ?? '' };
}

async function readEarlier(prefix: Bytes): Promise<void> {
  const found: Change[] = [];
  let people = 0;
  let cursor = '';
  for (let page = 0; page < PAGES_MAX && people < KEPT_MAX; page++) {
    const answer = await readChanges(prefix, { limit: PAGE, cursor });
    for (const change of answer.changes) if (!change.byProgram) people++;
    found.push(...answer.changes);
    cursor = answer.next;
    if (cursor === '') break;
  }
  add(found);
}

/** Merges changes into the list, ignoring duplicates. */
export function add(found: readonly Change[]): void {
  const known = new Map([...all.peek(), ...found].map((each) => [`${each.revision} ${each.key}`, each]));
  const sorted = [...known.values()].sort((a, b) => b.revision - a.revision);
  let people = 0;
  let others = 0;
  all.value = sorted.filter(({ byProgram }) => (byProgram ? ++others : ++people) <= KEPT_MAX);
}

/** Watches the changes that the user may read. Returns a function that stops watching. */
export const followChanges = shared(() => {
  let over = false;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let waiting: readonly {
    readonly key: Bytes;
    readonly at: number;
    readonly type: 'put' | 'delete';
    created: boolean;
  }[] = [];
  const ask = async () => {
    const asked = waiting;
    waiting = [];
    const answer = await rpc<{ authors?: readonly WireAuthor[] }>('history/authors', {
      changes: asked.map(({ key, at }) => ({ key: btoa(key), revision: String(at) })),
    });
    const { authors = [] } = answer;
    add(
      asked.map(({ key, at, type, created }, i) =>
        changeOf({
          type: type === 'delete' ? 'DELETE' : 'PUT',
          key: btoa(key),
          revision: String(at),
          create_revision: created ? String(at) : '0',
          author: authors[i] ?? {},
        }),
      ),
    );
  };
  const prefixes = untracked(() => listReadable('')).filter((prefix) => !isReport(prefix));
  const follow = (key: Bytes) =>
    watch({
      key,
      end: prefixEnd(key),
      from: revision.peek() + 1,
      newest: NEWEST,
      people: true,
      onChanges: (list) => {
        const found = list
          .filter(({ pair }) => !isReport(pair.key))
          .map(({ type, pair }) => ({
            key: pair.key,
            at: pair.modRevision,
            type,
            created: pair.createRevision === pair.modRevision,
          }));
        waiting = [...waiting, ...found].slice(-ASKED_MAX);
        timer ??= setTimeout(() => {
          timer = undefined;
          void ask().catch(() => {});
        }, ASK_MS);
      },
      onRefused: () => {
        changesState.value = 'failed';
      },
    });
  const stops = prefixes.map(follow);
  Promise.all(prefixes.map(readEarlier)).then(
    () => {
      if (!over) changesState.value = 'ready';
    },
    () => {
      if (!over) changesState.value = 'failed';
    },
  );
  return () => {
    over = true;
    clearTimeout(timer);
    for (const stop of stops) stop();
  };
});
