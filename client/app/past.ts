/** Key history for applications: change attribution and point-in-time reads. */
import { GrpcStatus, otherError, RosterError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import type { KeyValue } from '../../core/wire/messages.ts';
import { authorsOf, keepsNoHistory } from '../history/authors.ts';
import { pastChanges } from '../history/past-changes.ts';
import type { CallOptions } from '../kv/api.ts';
import { CALL_NAMES, namesCheck, wrong } from '../kv/call-options.ts';
import { keyBytes, prefixRange } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import type { Author } from '../options/authorship.ts';
import { type Entry, entryOf } from './entry.ts';

export interface GetOptions extends CallOptions {
  /**
   * Read the store's state as of this time. Rejects if that state is unavailable: history only goes back to the last
   * compaction, and etcd does not record timestamps.
   */
  at?: Date;
}

export interface EntryOptions extends GetOptions {
  /** Include the write's author, time and reason. */
  authors?: boolean;
}

export interface HistoryOptions extends CallOptions {
  /** Treat the key as a prefix and include changes to all keys under it. */
  prefix?: boolean;
  /** Maximum number of changes per response. Default 100. */
  pageSize?: number;
  /** Include changes to Roster's internal records under `/_roster/`. */
  own?: boolean;
}

/** A past change, with its author, time and reason. */
export interface PastChange {
  readonly type: 'put' | 'delete';
  readonly key: string;
  readonly revision: number;
  /** Whether the change created the key. */
  readonly created: boolean;
  readonly author: Author;
}

const checkHistory = namesCheck<HistoryOptions & { endpoint?: string }>({
  prefix: 'call',
  pageSize: 'call',
  own: 'call',
  ...CALL_NAMES,
});

export async function* historyOf(
  client: KeyCalls,
  key: string,
  options: HistoryOptions = {},
): AsyncGenerator<PastChange, void, void> {
  checkHistory('history', options);
  const { prefix = false, pageSize, own = false, ...call } = options;
  const range = prefix ? prefixRange(key) : { key: keyBytes(key), range_end: '' };
  for await (const { changes } of pastChanges(client, range, { own, ...(pageSize && { pageSize }) }, call)) {
    for (const { type, key: changed, revision, createdRevision, author } of changes) {
      yield { type, key: byteStringToUtf8(changed), revision, created: createdRevision === revision, author };
    }
  }
}

/** Returns the store's revision as of `time`. */
export async function revisionAt(client: KeyCalls, time: Date, call?: CallOptions): Promise<number> {
  if (!(time instanceof Date) || Number.isNaN(time.getTime())) throw wrong('at', 'a valid Date', time);
  const answer = await client.revisionAt(time.getTime(), call).catch((error: unknown) => {
    if (!keepsNoHistory(error)) throw error;
    throw otherError(GrpcStatus.UNIMPLEMENTED, 'this cluster does not record timestamps; read at a revision instead', {
      cause: error,
    });
  });
  if (answer.revision > 0) return answer.revision;
  const first = answer.first_time_ms;
  const start = first === 0 ? 'with the next change' : `at ${new Date(first).toISOString()}`;
  const text = `no history is available for ${time.toISOString()}: timestamped history starts ${start}`;
  throw new RosterError('Compacted', GrpcStatus.OUT_OF_RANGE, text);
}

/** Converts key-value pairs to entries, optionally looking up their authors. */
export async function entriesWith(
  authors: boolean,
  client: KeyCalls,
  kvs: readonly KeyValue[],
  call?: CallOptions,
): Promise<Entry[]> {
  if (!authors) return kvs.map(entryOf);
  const found = await authorsOf(client, kvs, call);
  return kvs.map((pair, index) => ({ ...entryOf(pair), author: found[index]! }));
}
