/** Reads the past changes to a key range by watching from the oldest revision that the store retains. */
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { type ByteString, fromByteString } from '../../core/util/bytes.ts';
import { EventType, type KeyValue, SortOrder, SortTarget } from '../../core/wire/messages.ts';
import type { CallTarget, WatchItem } from '../kv/api.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { UNKNOWN_AUTHOR } from '../options/authorship.ts';
import type { HistoryPage, HistoryRecord } from './history-record.ts';

/** Interval between watch progress requests. */
const PROGRESS_MS = 50;
/**
 * etcd before 3.5 may report progress before it has sent earlier events, so also require a quiet period with no events.
 */
const QUIET_MS = 1_000;
/** Maximum number of changes to buffer. The newest are kept. */
export const REPLAYED_CHANGES_MAX = 100_000;

interface Range {
  readonly key: ByteString;
  readonly range_end: ByteString;
}

export async function* replayChanges(
  client: KeyCalls,
  range: Range,
  { pageSize, minRevision, cursor }: { pageSize: number; minRevision: number; cursor: string },
  callOptions: CallTarget = {},
): AsyncGenerator<HistoryPage, void, void> {
  const all = await readAllChanges(client, range, minRevision, callOptions);
  const [main, sub] = parseCursor(cursor);
  const first = all.findIndex(({ revision }) => revision >= main);
  let end = first < 0 ? all.length : Math.min(first + sub, all.length);
  do {
    const start = Math.max(end - pageSize, 0);
    const next = start === 0 ? '' : formatCursor(all, start);
    yield { changes: all.slice(start, end).reverse(), next };
    end = start;
  } while (end > 0);
}

/** Returns the cursor for the position just before `all[index]`: its revision and its offset within that revision. */
function formatCursor(all: readonly HistoryRecord[], index: number): string {
  const { revision } = all[index]!;
  return `${revision}.${index - all.findIndex((change) => change.revision === revision)}`;
}

function parseCursor(cursor: string): [main: number, sub: number] {
  if (cursor === '') return [Infinity, 0];
  const [, main, sub] = /^([1-9]\d{0,15})\.(\d{1,10})$/.exec(cursor) ?? [];
  if (main !== undefined) return [Number(main), Number(sub)];
  throw otherError(GrpcStatus.INVALID_ARGUMENT, `invalid cursor "${cursor}": use a cursor from a previous response`);
}

/** Returns the changes, oldest first. */
async function readAllChanges(
  client: KeyCalls,
  range: Range,
  minRevision: number,
  callOptions: CallTarget,
): Promise<HistoryRecord[]> {
  const current = await client.range({ ...range, keys_only: true, limit: 1 }, callOptions);
  const last = current.header?.revision ?? 0;
  // For a single existing key, the replay can stop at its last modification.
  const end = (range.range_end === '' && current.kvs[0]?.mod_revision) || last;
  const start = Math.max(minRevision, 1);
  for (let from = start; ;) {
    const found = end < from ? [] : await collectEvents(client, range, { from, end, last }, callOptions);
    if (typeof found !== 'number') return from > start ? [...(await readCompactedKeys(from)), ...found] : found;
    from = found;
  }

  /** Returns the latest change to each existing key whose history has been compacted. */
  async function readCompactedKeys(before: number): Promise<HistoryRecord[]> {
    const { kvs } = await client.range(
      {
        ...range,
        keys_only: true,
        revision: last,
        limit: REPLAYED_CHANGES_MAX,
        min_mod_revision: minRevision,
        max_mod_revision: before - 1,
        sort_target: SortTarget.values.MOD,
        sort_order: SortOrder.values.DESCEND,
      },
      callOptions,
    );
    return kvs.map((kv) => toPastChange('put', kv)).reverse();
  }
}

/** Returns the events, or the compact revision if the history has been compacted. */
async function collectEvents(
  client: KeyCalls,
  range: Range,
  { from, end, last: currentRevision }: { from: number; end: number; last: number },
  { signal }: CallTarget,
): Promise<HistoryRecord[] | number> {
  const changes: HistoryRecord[] = [];
  let quietSince = performance.now();
  const timer = setInterval(() => client.requestProgress(), PROGRESS_MS);
  const items: AsyncIterable<WatchItem> = client.watch(fromByteString(range.key), {
    rangeEnd: fromByteString(range.range_end),
    start_revision: from,
    ...(signal && { signal }),
  });
  try {
    for await (const item of items) {
      if (item.kind === 'compacted') return item.compactRevision;
      if (item.kind === 'events') {
        quietSince = performance.now();
        if (item.revision > currentRevision) break;
        for (const { type, kv } of item.events) {
          changes.push(toPastChange(type === EventType.values.DELETE ? 'delete' : 'put', kv));
        }
        if (changes.length > 2 * REPLAYED_CHANGES_MAX) changes.splice(0, changes.length - REPLAYED_CHANGES_MAX);
        if (item.revision >= end) break;
      } else if (item.revision >= currentRevision && performance.now() - quietSince >= QUIET_MS) break;
    }
  } finally {
    clearInterval(timer);
  }
  return changes;
}

function toPastChange(type: HistoryRecord['type'], { key, mod_revision, create_revision }: KeyValue): HistoryRecord {
  const createdRevision = type === 'put' ? create_revision : 0;
  return { type, key, revision: mod_revision, createdRevision, author: UNKNOWN_AUTHOR };
}
