/**
 * The `diff` command: compares two prefixes, one prefix at two revisions, or a directory with a prefix. Exit codes
 * match diff(1).
 */
import type { Command } from 'commander';
import type { KeyValue } from '../../../client/index.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { type ByteString, fromByteString } from '../../../core/util/bytes.ts';
import { byteStringToText, textToByteString } from '../../../lib/text/byte-text.ts';
import { isInternalRecord } from '../../../model/records/system-keys.ts';
import { changeToJson, formatChangeLines, getChangeSign } from '../../changes/change-format.ts';
import { computeChanges, type DesiredEntry, type DiffBatch } from '../../changes/changes.ts';
import { getTerminalWidth } from '../../changes/plan.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { toPrefixRange } from '../../input/key-range.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { AT_FLAG_HELP, resolveRevision } from '../../queries/at.ts';
import { ensureTrailingSeparator } from '../../queries/children.ts';
import { readPagesAtRevision } from '../../queries/historical-reads.ts';
import { releaseToPairs, resolveRelease } from '../releases/releases.ts';
import { addMappingFlags, type MappingFlags, readPairs } from './mapping.ts';

interface DiffFlags extends MappingFlags {
  rev1: number;
  rev2: number;
  dir?: string;
  at?: string;
  own?: boolean;
  keysOnly?: boolean;
}

const EXIT_DIFFERENT = 1;

export function addDiffCommand(program: Command, context: Context): void {
  const command = allowBinaryArgs(program.command('diff [args...]'))
    .usage('[options] <prefix> [prefix]')
    .description('Compares a prefix with another prefix, an earlier revision or a directory')
    .option('--rev1 <n>', 'revision of the first prefix; 0 for the latest', createIntegerParser('rev1'), 0)
    .option('--rev2 <n>', 'revision of the second prefix; 0 for the latest', createIntegerParser('rev2'), 0)
    .option('--dir <directory>', 'compare with a directory; files map to keys as in rosterctl apply')
    .option('--at <time>', 'read the first prefix as of this time, such as "yesterday 18:00" or "2h ago"');
  addMappingFlags(command)
    .option('--own', "include Roster's internal keys when comparing a single prefix")
    .option('--keys-only', 'hide values, which may contain secrets')
    .addHelpText(
      'after',
      `
Exit codes: 0 if there are no differences, 1 if there are, 2 on error.
${AT_FLAG_HELP}

Examples:
  $ rosterctl diff /config/staging/ /config/prod/
  $ rosterctl diff /config/prod/ --at "yesterday 18:00"
  $ rosterctl diff /config/prod/ --rev1 1200
  $ rosterctl diff /config/web/@1 /config/web/@2                # releases
  $ rosterctl diff --dir config/prod /config/prod/`,
    )
    .action((args: string[], flags: DiffFlags) => diff(context, args, flags));
}

async function diff(context: Context, args: readonly string[], flags: DiffFlags): Promise<void> {
  const { format } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupportedFormatError(format);
  // A release given as the only argument is compared with the current keys.
  const soleRelease =
    args.length === 1 && flags.dir === undefined ? await resolveRelease(context, args[0]!) : undefined;
  const operands = soleRelease === undefined ? args : [...args, byteStringToText(soleRelease.prefix)];
  const { left, right } = await resolveSources(context, operands, flags);
  const steps = computeChanges(right.pairs, left.pairs);
  const keysOnly = flags.keysOnly === true;
  if (format === 'json') await printJson(context, steps, keysOnly);
  else await printChanges(context, steps, { from: left.name, to: right.name, keysOnly });
}

interface DiffSource<T> {
  name: string;
  /** Keys are relative when two different locations are compared. */
  pairs: AsyncIterable<T[]>;
}

async function resolveSources(
  context: Context,
  args: readonly string[],
  flags: DiffFlags,
): Promise<{ left: DiffSource<KeyValue>; right: DiffSource<DesiredEntry> }> {
  const { rev2, dir, at } = flags;
  const operandCount = args.length + (dir === undefined ? 0 : 1);
  if (args.length === 0 || operandCount > 2 || (operandCount === 1 && at === undefined && flags.rev1 + rev2 === 0)) {
    throw new CommandError('diff requires two prefixes, or one prefix and --at, --rev1 or --dir', Exit.BAD_ARGUMENTS);
  }
  const rev1 = await resolveRevision(context, at, flags.rev1);
  const { header } = await context.client.range({ ...toPrefixRange(args[0]!), count_only: true }, context.call);
  const currentRevision = header?.revision ?? 0;
  // When two locations are compared, Roster's internal keys are always included.
  const own = flags.own === true || operandCount === 2 || isInternalRecord(textToByteString(args[0]!));
  const createStoreSource = (prefix: ByteString, revision: number, cut: number): DiffSource<KeyValue> => ({
    name: `${byteStringToText(prefix)}${revision === 0 ? '' : ` at revision ${revision}`}`,
    pairs: readStorePairs(context, prefix, { at: revision || currentRevision, now: currentRevision, cut, own }),
  });
  const resolveSource = async (operand: string, revision: number): Promise<DiffSource<KeyValue>> => {
    const release = await resolveRelease(context, operand);
    const prefix = toDirectoryPrefix(operand);
    if (release === undefined) return createStoreSource(prefix, revision, prefix.length);
    const pairs = releaseToPairs(release.record, '');
    return { name: `${byteStringToText(release.prefix)}@${release.number}`, pairs: yieldOnce(pairs) };
  };
  if (dir !== undefined) {
    const pairs = await readPairs(context, dir, '', flags);
    return { left: await resolveSource(args[0]!, rev1), right: { name: dir, pairs: yieldOnce(pairs) } };
  }
  if (args.length === 2)
    return { left: await resolveSource(args[0]!, rev1), right: toDesiredSource(await resolveSource(args[1]!, rev2)) };
  const prefix = textToByteString(args[0]!);
  return { left: createStoreSource(prefix, rev1, 0), right: toDesiredSource(createStoreSource(prefix, rev2, 0)) };
}

const toDirectoryPrefix = (prefix: string): ByteString => ensureTrailingSeparator({ prefix, separator: '/' });

/** `cut` is the number of bytes to strip from the start of each key. */
async function* readStorePairs(
  context: Context,
  prefix: ByteString,
  {
    at: revision,
    now: currentRevision,
    cut: stripBytes,
    own: includeInternal,
  }: { at: number; now: number; cut: number; own: boolean },
): AsyncGenerator<KeyValue[], void> {
  for await (const { kvs } of readPagesAtRevision(
    context,
    prefixRange(fromByteString(prefix)),
    revision,
    currentRevision,
  )) {
    const included = includeInternal ? kvs : kvs.filter(({ key }) => !isInternalRecord(key));
    yield included.map((pair) => ({ ...pair, key: pair.key.slice(stripBytes) }));
  }
}

async function* yieldOnce<T>(item: T): AsyncGenerator<T, void> {
  yield item;
}

/** Drops leases, which are not compared. */
function toDesiredSource({ name, pairs }: DiffSource<KeyValue>): DiffSource<DesiredEntry> {
  async function* convertPages(): AsyncGenerator<DesiredEntry[], void> {
    for await (const page of pairs) yield page.map(({ key, value }) => ({ key, value, lease: undefined }));
  }
  return { name, pairs: convertPages() };
}

async function printChanges(
  context: Context,
  steps: AsyncIterable<DiffBatch>,
  { from, to, keysOnly }: { from: string; to: string; keysOnly: boolean },
): Promise<void> {
  const width = getTerminalWidth(context);
  const counts = { '+': 0, '-': 0, '~': 0 };
  let equal = 0;
  for await (const { changes, unchanged } of steps) {
    equal += unchanged;
    if (changes.length > 0 && context.exitCode === undefined) {
      context.exitCode = EXIT_DIFFERENT;
      context.print(`--- ${from}\n+++ ${to}\n`);
    }
    for (const change of changes) {
      counts[getChangeSign(change)]++;
      for (const line of formatChangeLines(change, width, keysOnly)) context.print(line);
    }
  }
  if (context.exitCode === EXIT_DIFFERENT) {
    context.print(`\n${counts['+']} added, ${counts['~']} changed, ${counts['-']} removed, ${equal} unchanged`);
  } else if (equal === 0) context.warn('no keys found on either side');
}

async function printJson(context: Context, steps: AsyncIterable<DiffBatch>, keysOnly: boolean): Promise<void> {
  const rows: object[] = [];
  for await (const { changes } of steps) {
    for (const change of changes) rows.push(changeToJson(change, keysOnly));
  }
  context.print(JSON.stringify(rows));
  if (rows.length > 0) context.exitCode = EXIT_DIFFERENT;
}
