/**
 * restore: resets a key or prefix to its content at an older revision that is not compacted. Shows the differences,
 * then writes them.
 */
import type { Command } from 'commander';
import type { KeyValue } from '../../client/index.ts';
import type { KeyRange } from '../../client/key.ts';
import { textToByteString } from '../../lib/text/byte-text.ts';
import { CommandError, type Context, Exit } from '../context.ts';
import { takesBytes } from '../input.ts';
import { unsupported } from '../output/print.ts';
import { AT_HELP, revisionFor } from '../past/at.ts';
import { textPrefix } from '../v3/key-range.ts';
import { integer } from '../v3/numbers.ts';
import { shownKey } from './change-text.ts';
import { changesBetween, type Wanted } from './changes.ts';
import { explained, explainedPages } from './past-pages.ts';
import { carryOut, type PlanFlags } from './plan.ts';

interface RestoreFlags extends PlanFlags {
  prefix?: string;
  rev: number;
  at?: string;
  withoutLease?: boolean;
}

export function addRestoreCommand(program: Command, context: Context): void {
  takesBytes(program.command('restore [args...]'), { args: [0, 1], options: ['prefix'] })
    .usage('--at <time> (<key> | --prefix <prefix>) [options]')
    .description('Resets a key or a prefix to an older revision or time')
    .option('--at <time>', 'restore the state at a time: "yesterday 18:00", "2h ago"')
    .option('--prefix <prefix>', 'restore all keys with this prefix')
    .option('--rev <n>', 'revision to restore: the last one before the mistake', integer('rev'), 0)
    .option('--plan', 'show the changes and make none; exit code 2 if there are any')
    .option('--dry-run', 'the same, with exit code 0')
    .option('--yes', 'make the changes without asking')
    .option('--all', 'show all changes, not only the first 50')
    .option('--without-lease', 'also restore keys whose lease has ended, as keys that never expire')
    .option('--max-txn-ops <n>', 'limit on the operations in a transaction', integer('max-txn-ops'), 128)
    .addHelpText(
      'after',
      `
Shows the planned changes first, and asks. Keys that another client
changes in the meantime are left alone (exit code 1).
Revisions that have been compacted cannot be restored.
${AT_HELP}

Examples:
  $ rosterctl history /app/port                  # which revision was right?
  $ rosterctl restore --prefix /app/ --at "yesterday 18:00"
  $ rosterctl restore /app/port --rev 1234 --yes`,
    )
    .action((args: string[], flags: RestoreFlags) => restore(context, args, flags));
}

async function restore(context: Context, args: readonly string[], flags: RestoreFlags): Promise<void> {
  if (context.globals.format !== 'simple') throw unsupported(context.globals.format);
  const range = rangeOf(args, flags.prefix);
  if (flags.at === undefined && flags.rev < 1) {
    const failure = new CommandError(
      'restore needs --at, or --rev: a revision of the store, 1 or more',
      Exit.BAD_ARGUMENTS,
    );
    failure.hint = 'rosterctl history shows who changed what when, and the revisions';
    throw failure;
  }
  const wantedRevision = await revisionFor(context, flags.at, flags.rev);
  context.because(`restored to revision ${wantedRevision}`);
  const { client, call } = context;
  const now = await client.range({ ...range, count_only: true }, call);
  const revision = now.header?.revision ?? 0;
  const past = { ...range, count_only: true, revision: wantedRevision };
  const then = await client.range(past, call).catch(async (error: unknown) => {
    throw await explained(context, range, error, wantedRevision, revision);
  });
  if (flags.prefix === undefined && now.count + then.count === 0) {
    context.warn(`there is no key ${shownKey(range.key)}, now or then; --prefix restores the keys that begin with it`);
  }
  const live = new Set((await client.leases(call)).leases.map(({ ID }) => ID));
  let ended = 0;
  const asWanted = (pairs: KeyValue[]): Wanted[] =>
    pairs.map(({ key, value, lease }) => {
      if (lease === 0n || live.has(lease)) return { key, value, lease };
      ended++;
      return { key, value, lease: 0n, untouched: flags.withoutLease !== true };
    });
  context.print(`From revision ${revision} back to ${wantedRevision}:\n`);
  await carryOut(
    context,
    {
      keys: Math.max(now.count, then.count),
      steps: () => changesBetween(wanted(), present()),
      notes: () => (ended === 0 ? [] : [endedNote(ended, flags.withoutLease === true)]),
    },
    flags,
  );

  async function* wanted(): AsyncGenerator<Wanted[]> {
    for await (const { kvs } of explainedPages(context, range, wantedRevision, revision)) yield asWanted(kvs);
  }
  async function* present(): AsyncGenerator<KeyValue[]> {
    for await (const { kvs } of explainedPages(context, range, revision, revision)) yield kvs;
  }
}

function rangeOf(args: readonly string[], prefix: string | undefined): KeyRange {
  if (prefix !== undefined && args.length === 0) return textPrefix(prefix);
  if (prefix === undefined && args.length === 1 && args[0] !== '') {
    return { key: textToByteString(args[0]!), range_end: '' };
  }
  throw new CommandError('restore needs one key, or --prefix (--prefix "" is the whole store)', Exit.BAD_ARGUMENTS);
}

function endedNote(count: number, restored: boolean): string {
  const keys = count === 1 ? '1 key had a lease that has' : `${count} keys had leases that have`;
  return restored
    ? `${keys} ended since. Restored without a lease, never to expire.`
    : `${keys} ended since. Left as is; --without-lease restores what was there.`;
}
