/**
 * Reads the records that agents, renderers and applications store under a prefix. The records are untrusted, since any
 * client could have written them.
 */
import { prefixRange } from '../../client/kv/key.ts';
import { readPages } from '../../client/kv/pages.ts';
import { type ByteString, byteStringToUtf8 } from '../../core/util/bytes.ts';
import { formatDisplayKey } from '../changes/change-format.ts';
import type { Context } from '../context/context.ts';

/** `read` returns undefined for an invalid record, which is skipped with a warning. */
export async function readRecords<T>(
  context: Context,
  prefix: string,
  read: (key: string, text: string) => T | undefined,
): Promise<T[]> {
  const records: T[] = [];
  for await (const { kvs } of readPages(context.client, prefixRange(prefix), context.call)) {
    for (const { key, value } of kvs) {
      const record = read(byteStringToUtf8(key), Buffer.from(value).toString());
      if (record === undefined) warnInvalidRecord(context, key);
      else records.push(record);
    }
  }
  return records;
}

export function warnInvalidRecord(context: Context, key: ByteString): void {
  context.warnOnce(`Warning: skipped invalid record ${formatDisplayKey(key)}`);
}
