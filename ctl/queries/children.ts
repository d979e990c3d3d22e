/**
 * Lists the direct children of a prefix with a skip scan: each read requests the first key after the previous child's
 * subtree. Works with any etcd version and takes one read per child rather than one per key.
 */
import { prefixRange } from '../../client/kv/key.ts';
import { type ByteString, prefixEnd } from '../../core/util/bytes.ts';
import { byteStringToText, textToByteString } from '../../lib/text/byte-text.ts';
import type { Context } from '../context/context.ts';
import { unsupportedFormatError } from '../output/print.ts';
import { encodeJsonKey } from '../output/text.ts';

export interface ChildQuery {
  /** The separator is appended if the prefix does not already end with it. */
  prefix: string;
  separator: string;
  /** 0 for the current revision. */
  revision: number;
}

interface Child {
  /** The full key, or a branch's common prefix including the trailing separator. */
  key: ByteString;
  isBranch: boolean;
}

/** Yields the children in key order, all at the same revision. */
export async function* listChildren(context: Context, query: ChildQuery): AsyncGenerator<Child & { revision: number }> {
  const separator = textToByteString(query.separator);
  const prefix = ensureTrailingSeparator(query);
  const { key, range_end } = prefixRange(Buffer.from(prefix, 'latin1'));
  let { revision } = query;
  for (let from = key; ;) {
    const page = await context.client.range(
      { key: from, range_end, limit: 1, keys_only: true, revision },
      context.call,
    );
    if (revision === 0) revision = page.header?.revision ?? 0;
    const found = page.kvs[0]?.key;
    if (found === undefined) return;
    const end = separator === '' ? -1 : found.indexOf(separator, prefix.length);
    const branch = end !== -1;
    const child = branch ? found.slice(0, end + separator.length) : found;
    yield { key: child, isBranch: branch, revision };
    from = branch ? prefixEnd(child) : `${found}\0`;
    // This was the last possible key.
    if (from === '\0') return;
  }
}

/** Appends the separator to the prefix if it is missing, so that /app does not match /apple. */
export function ensureTrailingSeparator({ prefix, separator }: Pick<ChildQuery, 'prefix' | 'separator'>): ByteString {
  return textToByteString(prefix === '' || prefix.endsWith(separator) ? prefix : prefix + separator);
}

export async function printChildren(context: Context, query: ChildQuery): Promise<void> {
  const { format } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupportedFormatError(format);
  const children: { key: string; branch: boolean }[] = [];
  let listedRevision = query.revision;
  for await (const { key, isBranch, revision } of listChildren(context, query)) {
    listedRevision = revision;
    if (format === 'simple') context.print(Buffer.from(key, 'latin1'));
    else children.push({ key: encodeJsonKey(byteStringToText(key)), branch: isBranch });
  }
  if (format === 'json') context.print(JSON.stringify({ revision: listedRevision, children }));
}
