/** The `du` command: reports key counts and sizes under a prefix. */
import type { Command } from 'commander';
import { prefixRange } from '../../../client/kv/key.ts';
import { readPages } from '../../../client/kv/pages.ts';
import { type ByteString, fromByteString } from '../../../core/util/bytes.ts';
import { byteStringToText, textToByteString } from '../../../lib/text/byte-text.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { goQuote } from '../../input/go-text.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { printListing } from '../../output/print.ts';
import { encodeJsonKey, humanizeBytes } from '../../output/text.ts';
import { AT_FLAG_DESCRIPTION, resolveRevision } from '../../queries/at.ts';
import { ensureTrailingSeparator } from '../../queries/children.ts';

export function addDuCommand(program: Command, context: Context): void {
  allowBinaryArgs(program.command('du [args...]'))
    .usage('[options] [prefix]')
    .description('Shows key counts and sizes under a prefix, grouped by child')
    .option('--separator <text>', 'separator between key segments', '/')
    .option('--rev <n>', 'revision to read at', createIntegerParser('rev'), 0)
    .option('--at <time>', AT_FLAG_DESCRIPTION)
    .addHelpText('after', '\nExamples:\n  $ rosterctl du\n  $ rosterctl du /services -w table')
    .action((args: string[], flags: DuFlags) => du(context, args, flags));
}

interface DuFlags {
  separator: string;
  rev: number;
  at?: string;
}

interface Usage {
  name: string;
  keys: number;
  keyBytes: number;
  valueBytes: number;
}

async function du(context: Context, args: readonly string[], flags: DuFlags): Promise<void> {
  if (args.length > 1) throw new CommandError('du accepts at most one prefix', Exit.BAD_ARGUMENTS);
  const prefix = ensureTrailingSeparator({ prefix: args[0] ?? '', separator: flags.separator });
  const separator = textToByteString(flags.separator);
  const revision = await resolveRevision(context, flags.at, flags.rev);
  const sums = new Map<ByteString, Usage>();
  const total: Usage = { name: 'total', keys: 0, keyBytes: 0, valueBytes: 0 };
  for await (const { kvs } of readPages(context.client, prefixRange(fromByteString(prefix)), {
    ...context.call,
    revision,
  })) {
    for (const { key, value } of kvs) {
      const end = separator === '' ? -1 : key.indexOf(separator, prefix.length);
      const child = end === -1 ? key : key.slice(0, end + separator.length);
      let sum = sums.get(child);
      if (sum === undefined) {
        sum = { name: byteStringToText(child), keys: 0, keyBytes: 0, valueBytes: 0 };
        sums.set(child, sum);
      }
      for (const usage of [sum, total]) {
        usage.keys++;
        usage.keyBytes += key.length;
        usage.valueBytes += value.length;
      }
    }
  }
  const rows = [...sums.values(), total];
  printListing(context, {
    head: ['prefix', 'keys', 'key size', 'value size'],
    rows: rows.map(({ name, keys, keyBytes, valueBytes }) => [
      name,
      String(keys),
      humanizeBytes(keyBytes),
      humanizeBytes(valueBytes),
    ]),
    fields: () =>
      rows.flatMap(({ name, keys, keyBytes, valueBytes }) => [
        `"Prefix" : ${goQuote(name)}`,
        `"Keys" : ${keys}`,
        `"KeysSize" : ${keyBytes}`,
        `"ValuesSize" : ${valueBytes}`,
        '',
      ]),
    json: () => JSON.stringify(rows.map((row) => ({ ...row, name: encodeJsonKey(row.name) }))),
  });
}
