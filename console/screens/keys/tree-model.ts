/** The loaded levels of the key tree, and the rows derived from them. */
import { computed, effect, signal } from '@preact/signals';
import { createSetting } from '../../preferences/settings.ts';
import { buildHref, route } from '../../routing/route.ts';
import { type Bytes, fromText } from '../../store/bytes.ts';
import { type LevelEntry, readChildren } from '../../store/children.ts';
import { readPrefix } from '../../store/keys.ts';
import { revision as liveRevision } from '../../store/live.ts';
import { mayRead, type PermissionRange, readableRanges } from '../../store/permissions.ts';
import { readRevisionAt } from '../../store/point-in-time.ts';

export interface Level {
  readonly children: readonly LevelEntry[];
  /** Cursor for the next page. */
  readonly next: string | undefined;
  readonly busy: boolean;
  readonly error?: unknown;
}

export type KeyTreeRow =
  | {
      readonly kind: 'group' | 'key';
      readonly depth: number;
      readonly name: Bytes;
      readonly child: LevelEntry;
      readonly open: boolean;
    }
  /** `level` is the prefix to load the next page of, or to search when it has many keys. */
  | {
      readonly kind: 'more' | 'busy' | 'empty' | 'error' | 'find';
      readonly depth: number;
      readonly level: Bytes;
      readonly error?: unknown;
    };

/** Levels keyed by prefix. */
export type Levels = ReadonlyMap<Bytes, Level>;

const LOADING_LEVEL: Level = { children: [], next: undefined, busy: true };

/** Base interval for refreshing expanded levels while the store is changing, and the extra delay per entry. */
const REFRESH_MS = 2000;
const REFRESH_ENTRY_MS = 1;
/** Levels with more entries than this show a search row. */
const SEARCH_ROW_THRESHOLD = 50;
/** Maximum number of levels to refresh. The most recently expanded levels take priority. */
const REFRESH_LEVELS_MAX = 12;

const savedSeparator = createSetting('separator');

export const separator = signal(savedSeparator.read() ?? '/');
/** The time or revision at which to show keys, taken from the URL. Empty means now. */
export const pointInTime = computed(() => (route.value.screen === 'keys' ? (route.value.query.get('at') ?? '') : ''));
/**
 * The revision for {@link pointInTime}. Undefined when showing current keys or while the revision is being resolved.
 */
export const viewedRevision = signal<number | undefined>(undefined);
export const pointInTimeError = signal<unknown>(undefined);
/** Whether the list of deleted keys replaces the tree. */
export const showsDeleted = computed(() => route.value.query.get('list') === 'deleted');
export const levels = signal<Levels>(new Map());
export const expandedPrefixes = signal<ReadonlySet<Bytes>>(new Set());

export function setSeparator(text: string): void {
  if (text === '') return;
  savedSeparator.write(text);
  separator.value = text;
  resetTree();
}

effect(() => {
  const requested = pointInTime.value;
  pointInTimeError.value = undefined;
  const applyRevision = (revision: number | undefined) => {
    if (requested !== pointInTime.value || revision === viewedRevision.value) return;
    viewedRevision.value = revision;
    resetTree();
  };
  if (requested === '') applyRevision(undefined);
  else if (/^\d+$/.test(requested)) applyRevision(Number(requested));
  else {
    readRevisionAt(new Date(requested)).then(applyRevision, (error: unknown) => {
      if (requested === pointInTime.value) pointInTimeError.value = error;
    });
  }
});

/** Builds a key's URL, preserving the point in time and the deleted-keys view. */
export function buildKeyUrl(key?: Bytes, extraQuery: Readonly<Record<string, string | number>> = {}): string {
  const query = {
    ...(pointInTime.value === '' ? {} : { at: pointInTime.value }),
    ...(showsDeleted.value ? { list: 'deleted' } : {}),
    ...extraQuery,
  };
  return buildHref('keys', key, Object.keys(query).length === 0 ? undefined : query);
}

function resetTree(): void {
  levels.value = new Map();
  expandedPrefixes.value = new Set();
  void readLevel('');
}

export function toggleExpanded(prefix: Bytes, expand = !expandedPrefixes.value.has(prefix)): void {
  const next = new Set(expandedPrefixes.value);
  if (expand) next.add(prefix);
  else next.delete(prefix);
  expandedPrefixes.value = next;
  if (expand) void readLevel(prefix);
}

/** Expands every group that contains `key`. */
export function expandToKey(key: Bytes): void {
  const delimiter = fromText(separator.value);
  const next = new Set(expandedPrefixes.value);
  for (let end = key.indexOf(delimiter); end >= 0; end = key.indexOf(delimiter, end + delimiter.length)) {
    const prefix = key.slice(0, end + delimiter.length);
    if (prefix.length === key.length || next.has(prefix) || !mayRead(prefix)) continue;
    next.add(prefix);
    if (prefix !== delimiter) void readLevel(prefix);
  }
  if (next.size > expandedPrefixes.value.size) expandedPrefixes.value = next;
}

/** Loads a level from the beginning or, if `more` is set, loads its next page. */
export async function readLevel(prefix: Bytes, more = false): Promise<void> {
  const previous = levels.value.get(prefix);
  if (previous === undefined || more) setLevel(prefix, { ...(previous ?? LOADING_LEVEL), busy: true });
  const [by, revision] = [separator.value, viewedRevision.value];
  const options = { separator: by, ...(revision === undefined ? {} : { revision }) };
  const isCurrent = () => by === separator.value && revision === viewedRevision.value;
  try {
    if (prefix === '' && !mayRead('')) {
      const children = (
        await Promise.all(readableRanges.value.map((range) => readRangeChildren(range, revision)))
      ).flat();
      if (!isCurrent()) return;
      setLevel('', { children, next: undefined, busy: false });
      // Expand the only group automatically.
      if (previous === undefined && children.length === 1 && children[0]!.keys !== undefined)
        toggleExpanded(children[0]!.at, true);
      return;
    }
    const page = await readChildren(prefix, {
      ...options,
      cursor: more ? previous?.next : undefined,
      // The page size doubles each time, so even a long level needs only a few requests.
      atLeast: previous?.children.length ?? 0,
    });
    if (!isCurrent()) return;
    const children = more ? [...(previous?.children ?? []), ...page.children] : page.children;
    setLevel(prefix, { children, next: page.next, busy: false });
    // Keys that start with the separator are shown at the top level instead of in their own group.
    if (prefix === '' && children.some(({ name }) => name === fromText(by))) await readLevel(fromText(by));
  } catch (error) {
    if (isCurrent()) setLevel(prefix, { ...(previous ?? LOADING_LEVEL), busy: false, error });
  }
}

/** Maximum number of keys listed for a range that does not map to a group. */
const UNGROUPED_KEYS_MAX = 1000;

/** Returns the tree entries for a readable range: either a single group or the individual keys. */
async function readRangeChildren({ from, to, prefix }: PermissionRange, revision = 0): Promise<LevelEntry[]> {
  const range = { range_end: btoa(to ?? '\0'), revision: String(revision) };
  if (prefix?.endsWith(fromText(separator.value)) === true) {
    const { count } = await readPrefix(prefix, { ...range, count_only: true });
    return [{ name: prefix, at: prefix, keys: count }];
  }
  const { pairs } = await readPrefix(from, { ...range, keys_only: true, limit: String(UNGROUPED_KEYS_MAX) });
  return pairs.map(({ key }) => ({ name: key, at: key, keys: undefined }));
}

function setLevel(prefix: Bytes, level: Level): void {
  levels.value = new Map(levels.value).set(prefix, level);
}

let refreshing = false;

const listRefreshedLevels = (): Bytes[] => ['', ...[...expandedPrefixes.value].slice(-REFRESH_LEVELS_MAX)];

/** Schedules a throttled refresh of the expanded levels. */
export function scheduleRefresh(): void {
  if (refreshing || viewedRevision.value !== undefined) return;
  refreshing = true;
  const entries = listRefreshedLevels().reduce((sum, at) => sum + (levels.value.get(at)?.children.length ?? 0), 0);
  setTimeout(
    async () => {
      const before = liveRevision.value;
      if (!document.hidden) {
        for (const prefix of listRefreshedLevels())
          if (levels.value.get(prefix)?.busy === false) await readLevel(prefix);
      }
      refreshing = false;
      if (liveRevision.value !== before) scheduleRefresh();
    },
    REFRESH_MS + entries * REFRESH_ENTRY_MS,
  );
}

/** Unlike its index, a row's ID survives a refresh. */
export function getRowId(row: KeyTreeRow): string {
  return `${row.kind} ${'child' in row ? row.child.at : row.level}`;
}

export function buildRows(all: Levels, opened: ReadonlySet<Bytes>, delimiter: Bytes): KeyTreeRow[] {
  const rows: KeyTreeRow[] = [];
  const add = (prefix: Bytes, depth: number, namePrefix: Bytes) => {
    const level = all.get(prefix) ?? LOADING_LEVEL;
    if (prefix !== '' && level.children.length > SEARCH_ROW_THRESHOLD)
      rows.push({ kind: 'find', depth, level: prefix });
    for (const child of level.children) {
      const name = namePrefix + child.name;
      if (prefix === '' && child.name === delimiter && child.keys !== undefined) add(delimiter, depth, delimiter);
      else if (child.keys === undefined) rows.push({ kind: 'key', depth, name, child, open: false });
      else {
        const isOpen = opened.has(child.at);
        rows.push({ kind: 'group', depth, name, child, open: isOpen });
        if (isOpen) add(child.at, depth + 1, '');
      }
    }
    if (level.error !== undefined) rows.push({ kind: 'error', depth, level: prefix, error: level.error });
    else if (level.busy) rows.push({ kind: 'busy', depth, level: prefix });
    else if (level.next !== undefined) rows.push({ kind: 'more', depth, level: prefix });
    else if (level.children.length === 0) rows.push({ kind: 'empty', depth, level: prefix });
  };
  add('', 1, '');
  return rows;
}
