/**
 * The latest changes of the store with who made them, when and why. Those of people are kept apart, because programs write
 * far more.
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
  /** In milliseconds since 1970; undefined if the store does not know. */
  readonly time: number | undefined;
  /** '': nobody gave a name. */
  readonly author: string;
  /** Whether the name is only what the client said. */
  readonly claimed: boolean;
  readonly reason: string;
  /** A program: an agent, an expired lease, or a client that gives no name. */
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

/** Changes of one kind that are kept. */
const KEPT_MAX = 100;
/** Changes that one request reads, and requests to find enough of people. */
export const PAGE = 500;
const PAGES_MAX = 4;
/** Of later changes, each message has at most this number, and as many by people. */
const NEWEST = 40;
/** Changes whose authors one request asks for. */
const ASKED_MAX = 1000;
/** Shortest interval between two questions for authors. */
const ASK_MS = 1000;

const all = signal<readonly Change[]>([]);
export const changesState = signal<'reading' | 'ready' | 'failed'>('reading');
/** The newest first. */
export const changes = computed(() => all.value.filter(({ key }) => !isReport(key)).slice(0, KEPT_MAX));
export const changesByPeople = computed(() => all.value.filter(({ byProgram }) => !byProgram).slice(0, KEPT_MAX));

export const isRelease = (key: Bytes): boolean => key.startsWith(RELEASES_PREFIX);

/** Of what a publication writes beside the keys, people want to see the new release. */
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

/** Lists the changes of the keys that begin with `prefix`, or of one key if `isKey`; the newest first. */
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

/** Adds changes that were not known. */
export function add(found: readonly Change[]): void {
  const known = new Map([...all.peek(), ...found].map((each) => [`${each.revision} ${each.key}`, each]));
  const sorted = [...known.values()].sort((a, b) => b.revision - a.revision);
  let people = 0;
  let others = 0;
  all.value = sorted.filter(({ byProgram }) => (byProgram ? ++others : ++people) <= KEPT_MAX);
}

/** Follows the changes that the user may read until the returned function is called. */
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
