/**
 * The `diff` command: compares two prefixes, one prefix at two revisions, or a directory with a prefix. Exit codes
 * match diff(1).
 */
import type { Command } from 'commander';
import type { KeyValue } from '../../../client/index.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { type ByteString, fromByteString } from '../../../core/util/bytes.ts';
import { byteStringToText, textToByteString } from '../../../lib/text/byte-text.ts';
import { isOwnRecord } from '../../../model/records/system-keys.ts';
import { changeJson, changeLines, signOf } from '../../changes/change-text.ts';
import { changesBetween, type Step, type Wanted } from '../../changes/changes.ts';
import { widthOf } from '../../changes/plan.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { textPrefix } from '../../input/key-range.ts';
import { integer } from '../../input/numbers.ts';
import { takesBytes } from '../../input/raw-input.ts';
import { unsupported } from '../../output/print.ts';
import { AT_HELP, revisionFor } from '../../reading/at.ts';
import { folderOf } from '../../reading/children.ts';
import { explainedPages } from '../../reading/past-pages.ts';
import { pairsOf, releaseAt } from '../releases/releases.ts';
import { diffRevisions } from './diff-revisions.ts';
import { addMappingFlags, type MappingFlags, readPairs } from './mapping.ts';

interface DiffFlags extends MappingFlags {
  rev1: number;
  rev2: number;
  dir?: string;
  at?: string;
  own?: boolean;
  keysOnly?: boolean;
  from?: number;
  to: number;
}

const DIFFERENT = 1;

export function addDiffCommand(program: Command, context: Context): void {
  const command = takesBytes(program.command('diff [args...]'))
    .usage('[options] <prefix> [prefix]')
    .description('Compares a prefix with another prefix, an earlier revision or a directory')
    .option('--rev1 <n>', 'revision of the first prefix; 0 for the latest', integer('rev1'), 0)
    .option('--rev2 <n>', 'revision of the second prefix; 0 for the latest', integer('rev2'), 0)
    .option('--dir <directory>', 'compare with a directory; files map to keys as in rosterctl apply')
    .option('--at <time>', 'read the first prefix as of this time, such as "yesterday 18:00" or "2h ago"');
  addMappingFlags(command)
    .option('--own', "include Roster's internal keys when comparing a single prefix")
    .option('--keys-only', 'hide values, which may contain secrets')
    .option(
      '--from <rev>',
      'start revision to compare with --to (legacy; differences do not affect the exit code)',
      integer('from'),
    )
    .option('--to <rev>', 'end revision for --from; 0 for the latest', integer('to'), 0)
    .addHelpText(
      'after',
      `
Exit codes: 0 if there are no differences, 1 if there are, 2 on error.
${AT_HELP}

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
  if (flags.from !== undefined) return diffRevisions(context, args, { from: flags.from, to: flags.to });
  const { format } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupported(format);
  // A release given as the only argument is compared with the current keys.
  const alone = args.length === 1 && flags.dir === undefined ? await releaseAt(context, args[0]!) : undefined;
  const places = alone === undefined ? args : [...args, byteStringToText(alone.prefix)];
  const { left, right } = await sidesOf(context, places, flags);
  const steps = changesBetween(right.pairs, left.pairs);
  const keysOnly = flags.keysOnly === true;
  if (format === 'json') await printJson(context, steps, keysOnly);
  else await printChanges(context, steps, { from: left.name, to: right.name, keysOnly });
}

interface Side<T> {
  name: string;
  /** Keys are relative when two different locations are compared. */
  pairs: AsyncIterable<T[]>;
}

async function sidesOf(
  context: Context,
  args: readonly string[],
  flags: DiffFlags,
): Promise<{ left: Side<KeyValue>; right: Side<Wanted> }> {
  const { rev2, dir, at } = flags;
  const places = args.length + (dir === undefined ? 0 : 1);
  if (args.length === 0 || places > 2 || (places === 1 && at === undefined && flags.rev1 + rev2 === 0)) {
    throw new CommandError('diff requires two prefixes, or one prefix and --at, --rev1 or --dir', Exit.BAD_ARGUMENTS);
  }
  const rev1 = await revisionFor(context, at, flags.rev1);
  const { header } = await context.client.range({ ...textPrefix(args[0]!), count_only: true }, context.call);
  const now = header?.revision ?? 0;
  // When two locations are compared, Roster's internal keys are always included.
  const own = flags.own === true || places === 2 || isOwnRecord(textToByteString(args[0]!));
  const inStore = (prefix: ByteString, revision: number, cut: number): Side<KeyValue> => ({
    name: `${byteStringToText(prefix)}${revision === 0 ? '' : ` at revision ${revision}`}`,
    pairs: storePairs(context, prefix, { at: revision || now, now, cut, own }),
  });
  const sideOf = async (place: string, revision: number): Promise<Side<KeyValue>> => {
    const release = await releaseAt(context, place);
    const prefix = asFolder(place);
    if (release === undefined) return inStore(prefix, revision, prefix.length);
    const pairs = pairsOf(release.record, '');
    return { name: `${byteStringToText(release.prefix)}@${release.number}`, pairs: once(pairs) };
  };
  if (dir !== undefined) {
    const pairs = await readPairs(context, dir, '', flags);
    return { left: await sideOf(args[0]!, rev1), right: { name: dir, pairs: once(pairs) } };
  }
  if (args.length === 2) return { left: await sideOf(args[0]!, rev1), right: asWanted(await sideOf(args[1]!, rev2)) };
  const prefix = textToByteString(args[0]!);
  return { left: inStore(prefix, rev1, 0), right: asWanted(inStore(prefix, rev2, 0)) };
}

const asFolder = (prefix: string): ByteString => folderOf({ prefix, separator: '/' });

/** `cut` is the number of bytes to strip from the start of each key. */
async function* storePairs(
  context: Context,
  prefix: ByteString,
  { at, now, cut, own }: { at: number; now: number; cut: number; own: boolean },
): AsyncGenerator<KeyValue[], void> {
  for await (const { kvs } of explainedPages(context, prefixRange(fromByteString(prefix)), at, now)) {
    const wanted = own ? kvs : kvs.filter(({ key }) => !isOwnRecord(key));
    yield wanted.map((pair) => ({ ...pair, key: pair.key.slice(cut) }));
  }
}

async function* once<T>(item: T): AsyncGenerator<T, void> {
  yield item;
}

/** Drops leases, which are not compared. */
function asWanted({ name, pairs }: Side<KeyValue>): Side<Wanted> {
  async function* converted(): AsyncGenerator<Wanted[], void> {
    for await (const page of pairs) yield page.map(({ key, value }) => ({ key, value, lease: undefined }));
  }
  return { name, pairs: converted() };
}

async function printChanges(
  context: Context,
  steps: AsyncIterable<Step>,
  { from, to, keysOnly }: { from: string; to: string; keysOnly: boolean },
): Promise<void> {
  const width = widthOf(context);
  const counts = { '+': 0, '-': 0, '~': 0 };
  let equal = 0;
  for await (const { changes, unchanged } of steps) {
    equal += unchanged;
    if (changes.length > 0 && context.exitCode === undefined) {
      context.exitCode = DIFFERENT;
      context.print(`--- ${from}\n+++ ${to}\n`);
    }
    for (const change of changes) {
      counts[signOf(change)]++;
      for (const line of changeLines(change, width, keysOnly)) context.print(line);
    }
  }
  if (context.exitCode === DIFFERENT) {
    context.print(`\n${counts['+']} added, ${counts['~']} changed, ${counts['-']} removed, ${equal} unchanged`);
  } else if (equal === 0) context.warn('no keys found on either side');
}

async function printJson(context: Context, steps: AsyncIterable<Step>, keysOnly: boolean): Promise<void> {
  const rows: object[] = [];
  for await (const { changes } of steps) {
    for (const change of changes) rows.push(changeJson(change, keysOnly));
  }
  context.print(JSON.stringify(rows));
  if (rows.length > 0) context.exitCode = DIFFERENT;
}
