/**
 * The `restore` command: resets a key or prefix to its state at an earlier, uncompacted revision. Shows the differences
 * before applying them.
 */
import type { Command } from 'commander';
import type { KeyValue } from '../../../client/index.ts';
import type { RequestRange } from '../../../client/kv/key.ts';
import { textToByteString } from '../../../lib/text/byte-text.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { computeChanges, type DesiredEntry } from '../../changes/changes.ts';
import { executePlan, type PlanFlags } from '../../changes/plan.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { toPrefixRange } from '../../input/key-range.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { AT_FLAG_HELP, resolveRevision } from '../../queries/at.ts';
import { explainRevisionError, readPagesAtRevision } from '../../queries/historical-reads.ts';

interface RestoreFlags extends PlanFlags {
  prefix?: string;
  rev: number;
  at?: string;
  withoutLease?: boolean;
}

export function addRestoreCommand(program: Command, context: Context): void {
  allowBinaryArgs(program.command('restore [args...]'), { args: [0, 1], options: ['prefix'] })
    .usage('--at <time> (<key> | --prefix <prefix>) [options]')
    .description('Restores a key or prefix to an earlier revision or time')
    .option('--at <time>', 'time to restore to, such as "yesterday 18:00" or "2h ago"')
    .option('--prefix <prefix>', 'restore all keys with this prefix')
    .option('--rev <n>', 'revision to restore to (the last known good revision)', createIntegerParser('rev'), 0)
    .option('--plan', 'preview the changes; exit with code 2 if there are any')
    .option('--dry-run', 'like --plan, but exit with code 0')
    .option('--yes', 'skip the confirmation prompt')
    .option('--all', 'show all changes instead of the first 50')
    .option('--without-lease', 'also restore keys whose leases have expired; these keys become permanent')
    .option(
      '--max-txn-ops <n>',
      'maximum number of operations per transaction',
      createIntegerParser('max-txn-ops'),
      128,
    )
    .addHelpText(
      'after',
      `
Shows the planned changes and asks for confirmation. Keys that another client
changes in the meantime are skipped (exit code 1). Compacted revisions cannot be
restored.
${AT_FLAG_HELP}

Examples:
  $ rosterctl history /app/port                  # find the revision
  $ rosterctl restore --prefix /app/ --at "yesterday 18:00"
  $ rosterctl restore /app/port --rev 1234 --yes`,
    )
    .action((args: string[], flags: RestoreFlags) => restore(context, args, flags));
}

async function restore(context: Context, args: readonly string[], flags: RestoreFlags): Promise<void> {
  if (context.globals.format !== 'simple') throw unsupportedFormatError(context.globals.format);
  const range = resolveRange(args, flags.prefix);
  if (flags.at === undefined && flags.rev < 1) {
    const failure = new CommandError(
      'restore requires --at, or --rev with a revision of 1 or higher',
      Exit.BAD_ARGUMENTS,
    );
    failure.hint = 'run rosterctl history to find a time or revision';
    throw failure;
  }
  const targetRevision = await resolveRevision(context, flags.at, flags.rev);
  context.setDefaultReason(`restored to revision ${targetRevision}`);
  const { client, call } = context;
  const current = await client.range({ ...range, count_only: true }, call);
  const revision = current.header?.revision ?? 0;
  const pastRequest = { ...range, count_only: true, revision: targetRevision };
  const historical = await client.range(pastRequest, call).catch(async (error: unknown) => {
    throw await explainRevisionError(context, range, error, targetRevision, revision);
  });
  if (flags.prefix === undefined && current.count + historical.count === 0) {
    context.warn(
      `key ${formatDisplayKey(range.key)} does not exist at either revision; to restore a prefix, use --prefix`,
    );
  }
  const live = new Set((await client.leases(call)).leases.map(({ ID }) => ID));
  let expired = 0;
  const toDesired = (pairs: KeyValue[]): DesiredEntry[] =>
    pairs.map(({ key, value, lease }) => {
      if (lease === 0n || live.has(lease)) return { key, value, lease };
      expired++;
      return { key, value, lease: 0n, untouched: flags.withoutLease !== true };
    });
  context.print(`Changes to restore revision ${targetRevision} (current revision: ${revision}):\n`);
  await executePlan(
    context,
    {
      keys: Math.max(current.count, historical.count),
      steps: () => computeChanges(readDesired(), readCurrent()),
      notes: () => (expired === 0 ? [] : [formatExpiredLeaseNote(expired, flags.withoutLease === true)]),
    },
    flags,
  );

  async function* readDesired(): AsyncGenerator<DesiredEntry[]> {
    for await (const { kvs } of readPagesAtRevision(context, range, targetRevision, revision)) yield toDesired(kvs);
  }
  async function* readCurrent(): AsyncGenerator<KeyValue[]> {
    for await (const { kvs } of readPagesAtRevision(context, range, revision, revision)) yield kvs;
  }
}

function resolveRange(args: readonly string[], prefix: string | undefined): RequestRange {
  if (prefix !== undefined && args.length === 0) return toPrefixRange(prefix);
  if (prefix === undefined && args.length === 1 && args[0] !== '') {
    return { key: textToByteString(args[0]!), range_end: '' };
  }
  throw new CommandError(
    'restore requires one key or --prefix (use --prefix "" for the entire store)',
    Exit.BAD_ARGUMENTS,
  );
}

function formatExpiredLeaseNote(count: number, restored: boolean): string {
  const keys = count === 1 ? '1 key whose lease has expired' : `${count} keys whose leases have expired`;
  return restored
    ? `Restoring ${keys}. Keys restored without a lease never expire.`
    : `Skipping ${keys}. Use --without-lease to restore such keys.`;
}
