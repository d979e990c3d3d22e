/** Reads the configuration and canary records that concern a renderer's scopes. */
import type { EtcdClient } from '../../client/kv/api.ts';
import { filterReadable, isDenial } from '../../client/kv/denial.ts';
import { keyBytes, prefixRange, type RequestRange } from '../../client/kv/key.ts';
import { get } from '../../client/kv/txn.ts';
import { toLists } from '../../client/mirror/mirror.ts';
import { type ByteString, byteStringToUtf8, toByteString } from '../../core/util/bytes.ts';
import { CANARY_NAME } from '../../model/releases/key-layout.ts';
import { CONFIGURATIONS_PREFIX } from '../../model/releases/prefixes.ts';
import { inScope } from './scope.ts';

/** Maximum number of watches. Beyond this, a single watch on all configurations' records is cheaper. */
const RANGES_MAX = 20;
/** etcd's limit on operations per transaction. */
export const READS_MAX = 128;

export interface RecordListing {
  readonly lists: ReturnType<typeof toLists>;
  /** Indexed by key, relative to {@link CONFIGURATIONS_PREFIX}. */
  readonly records: ReadonlyMap<string, ByteString>;
  readonly revision: number;
}

/** Whether a configuration's prefix and a scope can have a key in common. */
export function overlapsScope(prefix: string, scope: string): boolean {
  const path = prefix.slice(0, -1);
  return inScope(scope, path) || inScope(path, scope);
}

/**
 * Returns the record ranges for every configuration that includes a key in `scopes`. Watching all other configurations
 * too would multiply the store's load on each release.
 */
export function listRecordRanges(scopes: readonly string[]): RequestRange[] {
  const descendants = new Set(scopes.map((scope) => `${CONFIGURATIONS_PREFIX}${scope}/`));
  const ancestors = new Set(
    scopes.flatMap((scope) => {
      const parts = scope.split('/').slice(0, -1);
      const directories = parts.map((_, i) => `${CONFIGURATIONS_PREFIX}${parts.slice(0, i + 1).join('/')}/`);
      return directories.slice(1).flatMap((directory) => [directory, directory + CANARY_NAME]);
    }),
  );
  return [
    ...[...descendants].map(prefixRange),
    ...Array.from(ancestors, (key) => ({ key: keyBytes(key), range_end: '' })),
  ];
}

/** Skips ranges that the user cannot read, such as the records of parent prefixes. Rejects if none is readable. */
export async function readRecords(
  client: Pick<EtcdClient, 'txn'>,
  separate: readonly RequestRange[],
  signal: AbortSignal,
): Promise<RecordListing> {
  const list = async (ranges: readonly RequestRange[]): Promise<RecordListing> => {
    const response = await client.txn({ success: ranges.map((range) => get(range)) }, { signal });
    const lists = toLists(ranges, response);
    const pairs = lists.flatMap(({ kvs }) => kvs);
    const records = new Map(pairs.map(({ key, value }) => [toRecordName(key), toByteString(value)]));
    return { lists, records, revision: response.header?.revision ?? 0 };
  };
  try {
    return await list(separate.length > RANGES_MAX ? [prefixRange(CONFIGURATIONS_PREFIX)] : separate);
  } catch (error) {
    const readable = isDenial(error) ? await filterReadable(client, separate, { signal }) : [];
    if (readable.length === 0 || readable.length > READS_MAX) throw error;
    return list(readable);
  }
}

const toRecordName = (key: ByteString): string => byteStringToUtf8(key).slice(CONFIGURATIONS_PREFIX.length);
