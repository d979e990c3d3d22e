/** Key history for applications: change attribution and point-in-time reads. */
import { GrpcStatus, otherError, RosterError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import type { KeyValue } from '../../core/wire/messages.ts';
import { fetchAuthors, isHistoryUnsupported } from '../history/authors.ts';
import { listPastChanges } from '../history/past-changes.ts';
import type { CallOptions } from '../kv/api.ts';
import { CALL_OPTION_NAMES, createOptionNameCheck, invalidOption } from '../kv/call-options.ts';
import { keyBytes, prefixRange } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import type { Author } from '../options/authorship.ts';
import { type Entry, toEntry } from './entry.ts';

/** Options for reading a single value. */
export interface GetOptions extends CallOptions {
  /**
   * Read the store's state as of this time. Rejects if that state is unavailable: history only goes back to the last
   * compaction, and etcd does not record timestamps.
   */
  at?: Date;
}

/** Options for reads that return entries, such as `getEntry`. */
export interface EntryOptions extends GetOptions {
  /** Include the write's author, time and reason. */
  authors?: boolean;
}

/** Options for `RosterClient.history`. */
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
  /** Whether the key was written or deleted. */
  readonly type: 'put' | 'delete';
  /** The key that changed. */
  readonly key: string;
  /** The store revision of the change. */
  readonly revision: number;
  /** Whether the change created the key. */
  readonly created: boolean;
  /** The change's author, time and reason. */
  readonly author: Author;
}

const checkHistoryOptions = createOptionNameCheck<HistoryOptions & { endpoint?: string }>({
  prefix: 'call',
  pageSize: 'call',
  own: 'call',
  ...CALL_OPTION_NAMES,
});

export async function* readHistory(
  client: KeyCalls,
  key: string,
  options: HistoryOptions = {},
): AsyncGenerator<PastChange, void, void> {
  checkHistoryOptions('history', options);
  const { prefix = false, pageSize, own = false, ...callOptions } = options;
  const range = prefix ? prefixRange(key) : { key: keyBytes(key), range_end: '' };
  for await (const { changes } of listPastChanges(client, range, { own, ...(pageSize && { pageSize }) }, callOptions)) {
    for (const { type, key: changedKey, revision, createdRevision, author } of changes) {
      yield { type, key: byteStringToUtf8(changedKey), revision, created: createdRevision === revision, author };
    }
  }
}

/** Returns the store's revision as of `time`. */
export async function resolveRevisionAt(client: KeyCalls, time: Date, callOptions?: CallOptions): Promise<number> {
  if (!(time instanceof Date) || Number.isNaN(time.getTime())) throw invalidOption('at', 'a valid Date', time);
  const response = await client.revisionAt(time.getTime(), callOptions).catch((error: unknown) => {
    if (!isHistoryUnsupported(error)) throw error;
    throw otherError(GrpcStatus.UNIMPLEMENTED, 'this cluster does not record timestamps; read at a revision instead', {
      cause: error,
    });
  });
  if (response.revision > 0) return response.revision;
  const first = response.first_time_ms;
  const start = first === 0 ? 'with the next change' : `at ${new Date(first).toISOString()}`;
  const text = `no history is available for ${time.toISOString()}: timestamped history starts ${start}`;
  throw new RosterError('Compacted', GrpcStatus.OUT_OF_RANGE, text);
}

/** Converts key-value pairs to entries, optionally looking up their authors. */
export async function buildEntries(
  includeAuthors: boolean,
  client: KeyCalls,
  kvs: readonly KeyValue[],
  callOptions?: CallOptions,
): Promise<Entry[]> {
  if (!includeAuthors) return kvs.map(toEntry);
  const authorList = await fetchAuthors(client, kvs, callOptions);
  return kvs.map((pair, index) => ({ ...toEntry(pair), author: authorList[index]! }));
}
