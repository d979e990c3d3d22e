/**
 * The legacy `diff --from REV --to REV` form, kept because scripts depend on its output and exit code. The current form
 * is in diff.ts.
 */
import type { KeyValue } from '../../../client/index.ts';
import { readPages } from '../../../client/kv/pages.ts';
import { type ByteString, bytesEqual } from '../../../core/util/bytes.ts';
import { formatTableLines } from '../../../core/util/text-table.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { toPrefixRange } from '../../input/key-range.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { encodeJsonKey, previewValue } from '../../output/text.ts';

export async function diffRevisions(
  context: Context,
  args: readonly string[],
  flags: { from: number; to: number },
): Promise<void> {
  if (args.length > 1) throw new CommandError('diff --from accepts at most one prefix', Exit.BAD_ARGUMENTS);
  if (flags.from < 1 || (flags.to > 0 && flags.to < flags.from)) {
    throw new CommandError(
      '--from must be at least 1, and --to must not be earlier than --from (0 means the current revision)',
      Exit.BAD_ARGUMENTS,
    );
  }
  const pages = (at: number) =>
    readPages(context.client, toPrefixRange(args[0] ?? ''), { ...context.call, revision: at });
  const before = new Map<ByteString, KeyValue>();
  for await (const { kvs } of pages(flags.from)) for (const pair of kvs) before.set(pair.key, pair);
  const rows: string[][] = [];
  for await (const { kvs } of pages(flags.to)) {
    for (const pair of kvs) {
      const old = before.get(pair.key);
      before.delete(pair.key);
      const name = byteStringToText(pair.key);
      if (old === undefined) rows.push(['+', name, '', previewValue(pair.value)]);
      else if (!bytesEqual(old.value, pair.value))
        rows.push(['~', name, previewValue(old.value), previewValue(pair.value)]);
    }
  }
  for (const pair of before.values()) rows.push(['-', byteStringToText(pair.key), previewValue(pair.value), '']);
  rows.sort((a, b) => (a[1]! < b[1]! ? -1 : 1));
  printDiff(context, rows);
}

function printDiff(context: Context, rows: readonly string[][]): void {
  const { format } = context.globals;
  if (format === 'json') {
    context.print(
      JSON.stringify(rows.map(([sign, key, from, to]) => ({ change: sign, key: encodeJsonKey(key!), from, to }))),
    );
  } else if (format === 'table')
    for (const line of formatTableLines(['', 'key', 'from', 'to'], rows)) context.print(line);
  else if (format !== 'simple') throw unsupportedFormatError(format);
  else {
    for (const [sign, key, from, to] of rows) {
      context.print(`${sign} ${key} ${[from, to].filter((text) => text !== '').join(' -> ')}`);
    }
  }
}
