/**
 * The `migrate` command: copies a running store to another store, replicates subsequent changes, and verifies that the
 * two match. It never writes to the source.
 */
import type { Command } from 'commander';
import type { FreshnessTracker } from '../../../client/mirror/freshness.ts';
import { readAuthStatus } from '../../../client/etcd/auth-status.ts';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { LISTEN_FLAG, withMonitor } from '../../connection/monitor.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { copyAll } from './copy.ts';
import { LeaseMirror } from './leases.ts';
import { formatCount, type Migration } from './migration.ts';
import { formatSourceId, ProgressRecord } from './progress-record.ts';
import { type ReplicationResult, replicate } from './replicate.ts';
import { withRetries } from './retry.ts';
import { addSideFlags, connectSide, readSideStatus, type SideFlags } from './side.ts';
import { copyUsers, readSourceAuth } from './users.ts';
import { verifyMigration } from './verify.ts';

interface MigrateFlags {
  prefix?: string;
  destPrefix?: string;
  follow?: boolean;
  overwrite?: boolean;
  listen?: string;
  maxTxnOps: number;
}

export function addMigrateCommand(program: Command, context: Context): void {
  const command = allowBinaryArgs(program.command('migrate [args...]'), { options: ['prefix', 'destPrefix'] })
    .usage('--from <endpoints> --to <endpoints> [options]')
    .description('Copies data between running Roster or etcd clusters');
  addSideFlags(command, 'from', 'source endpoints (never written to)');
  addSideFlags(command, 'to', 'target endpoints');
  command
    .option('--prefix <prefix>', 'copy only keys with this prefix, and skip users and roles')
    .option('--dest-prefix <prefix>', 'key prefix on the target (default: same as --prefix)')
    .option('--follow', 'keep replicating changes until interrupted')
    .option(...LISTEN_FLAG)
    .option('--overwrite', 'allow a non-empty target; its keys are changed or deleted to match the source')
    .option(
      '--max-txn-ops <n>',
      'maximum number of operations per transaction',
      createIntegerParser('max-txn-ops'),
      128,
    )
    .addHelpText('after', HELP)
    .action((args: string[], flags: MigrateFlags & SideFlags) => migrate(context, args, flags));
  // Accept the flags of the etcdctl and etcdutl `migrate` commands, which convert data directories.
  for (const flag of [
    'data-dir <dir>',
    'wal-dir <dir>',
    'transformer <program>',
    'target-version <version>',
    'force',
  ]) {
    command.addOption(
      command.createOption(`--${flag}`, 'has no effect; accepted for compatibility with etcd').hideHelp(),
    );
  }
}

const HELP = `
Leases and user passwords are preserved. Authors and timestamps are not: the
target records each key as written by you during the migration. To resume after
an interruption or copy newer changes, run the same command again.
Exits with code 0 if the stores match, and 1 if they differ or an error occurs.

Examples:
  $ rosterctl migrate --from old:2379 --to new:2379 --follow    # ahead of time
  $ rosterctl migrate --from old:2379 --to new:2379  # after stopping writers
  $ rosterctl migrate --from old:2379 --from-user root:secret --to new:2379

See docs/migration.md for how to migrate from etcd and back.`;

async function migrate(context: Context, args: readonly string[], flags: MigrateFlags & SideFlags): Promise<void> {
  if (flags.from === undefined && flags.to === undefined) {
    context.print('Nothing to migrate: Roster data directories use one format for both etcd v2 and v3 keys.');
    context.print('To copy data between running clusters: rosterctl migrate --from ENDPOINTS --to ENDPOINTS');
    return;
  }
  if (args.length > 0) throw new CommandError('migrate takes no arguments; use --from and --to', Exit.BAD_ARGUMENTS);
  if (context.globals.format !== 'simple') throw unsupportedFormatError(context.globals.format);
  if (flags.maxTxnOps < 2) throw new CommandError('--max-txn-ops must be at least 2', Exit.BAD_ARGUMENTS);
  await withMonitor(context, 'migration', flags.listen, (tracker) => runMigration(context, flags, tracker));
}

async function runMigration(
  context: Context,
  flags: MigrateFlags & SideFlags,
  tracker: FreshnessTracker,
): Promise<void> {
  const { prefix = '', destPrefix = prefix } = flags;
  context.setDefaultReason(`copied from ${String(flags.from)}`);
  const from = await connectSide(context, flags, 'from', prefix);
  const to = await connectSide(context, flags, 'to', destPrefix);
  const finished = new AbortController();
  try {
    const { cluster } = await readSideStatus(from);
    const migration: Migration = {
      context,
      from,
      to,
      source: formatSourceId(cluster, from),
      mark: await ProgressRecord.read(to),
      leases: new LeaseMirror(from, to),
      opsMax: flags.maxTxnOps,
      overwrite: flags.overwrite === true,
      tracker,
    };
    const start = await prepareTarget(migration);
    const leases = migration.leases.run(AbortSignal.any([finished.signal, context.io.signal]));
    await Promise.race([
      syncAndVerify(migration, start, flags.follow === true),
      leases.then(() => new Promise<never>(() => {})),
    ]);
  } catch (error) {
    if (context.io.signal.aborted) context.warn('Interrupted. Run the same command again to resume.');
    throw error;
  } finally {
    finished.abort();
    from.client.close();
    to.client.close();
  }
}

/**
 * Returns the source revision that the target is synced to, or 0 if all keys must be compared. Rejects a target that is
 * already in use.
 */
async function prepareTarget(migration: Migration): Promise<number> {
  const { context, from, to, mark, leases, source, overwrite } = migration;
  const [sourceStatus, targetStatus] = [await readSideStatus(from), await readSideStatus(to)];
  context.print(
    `Source ${from.name}: ${formatCount(sourceStatus.keys, 'key')} at revision ${sourceStatus.revision}. Target ${to.name}: ${formatCount(targetStatus.keys, 'key')}.`,
  );
  const { position } = mark;
  const canResume = position?.source === source && position.revision <= sourceStatus.revision;
  if (!canResume && !overwrite && (targetStatus.keys > 0 || position !== undefined)) {
    const problem = position === undefined ? 'is not empty' : 'contains data from another unfinished migration';
    const failure = new CommandError(`${to.name} ${problem}: nothing was changed`);
    failure.hint = 'use an empty target, or add --overwrite to change and delete its keys to match the source';
    throw failure;
  }
  await mark.write({ source, revision: canResume ? position.revision : 0 });
  if (await mark.existsIn(from)) {
    await mark.remove();
    throw new CommandError(`${from.name} and ${to.name} are the same store`, Exit.BAD_ARGUMENTS);
  }
  if (!canResume || position.revision === 0) return 0;
  // A lease that is missing on the target may have expired there and taken its keys with it.
  if (from.prefix !== '' || (await leases.mirrorAll()) > 0) return 0;
  context.print(`Resuming from revision ${position.revision}.`);
  return position.revision;
}

async function syncAndVerify(migration: Migration, start: number, shouldWatch: boolean): Promise<void> {
  const { context, from, to, mark } = migration;
  const { signal } = context.io;
  const reached = await catchUp(migration, start);
  const auth = from.prefix === '' ? await readSourceAuth(migration) : undefined;
  const passwordsCopied = auth === undefined || (await copyUsers(migration, auth));
  const compare = () => withRetries(signal, () => verifyMigration(migration, reached.revision));
  let equal = await compare();
  if (!equal && migration.leases.lostLeaseCount > 0) {
    context.print('Leases expired on the target before they could be renewed. Comparing and copying again.');
    reached.revision = (await catchUp(migration, 0)).revision;
    equal = await compare();
  }
  if (!equal) throw new CommandError('the stores differ');
  if (shouldWatch) {
    context.print(`Replicating changes from ${from.name} until interrupted.`);
    for (let at = reached.revision; !signal.aborted;) {
      const { revision, compacted } = await replicate(migration, at, undefined, signal);
      at = compacted ? (await catchUp(migration, 0)).revision : revision;
    }
    signal.throwIfAborted();
  }
  const latest = await catchUp(migration, reached.revision);
  if (latest.changes > 0) {
    context.print(
      `${from.name} is still receiving writes. Copied ${formatCount(latest.changes, 'more change')} after the comparison.`,
    );
    context.print("To finish, stop the source's clients and run the same command again.");
    return;
  }
  // Read the status before enabling auth, because the client may have no credentials for the target.
  const targetStatus = await readSideStatus(to);
  await mark.remove();
  if (auth?.enabled === true) await enableAuth(migration, passwordsCopied);
  context.print(`Migration complete. ${from.name} has no new changes, so you can switch clients to ${to.name}.`);
  if (targetStatus.revision >= latest.revision) return;
  context.print(
    `Restart any clients that use watches. They expect revision ${latest.revision}, but the target is at ${targetStatus.revision}.`,
  );
}

/**
 * Performs a full copy if `start` is 0, then replicates changes until the target reaches the source's current revision.
 */
async function catchUp(migration: Migration, start: number): Promise<ReplicationResult> {
  const { context, from } = migration;
  let isRecopy = false;
  for (let at = start; ; isRecopy = true) {
    try {
      if (at === 0) at = await withRetries(context.io.signal, () => copyAll(migration));
      const { revision: goal } = await readSideStatus(from);
      const result = await replicate(migration, at, goal, context.io.signal);
      context.io.signal.throwIfAborted();
      // Changes made by a repeated full copy are not counted individually, so report at least one.
      if (!result.compacted) return isRecopy ? { ...result, changes: result.changes + 1 } : result;
    } catch (error) {
      if (!(error instanceof RosterError) || error.code !== 'Compacted') throw error;
    }
    context.print(`${from.name} compacted revisions that had not been copied yet. Comparing all keys again.`);
    at = 0;
  }
}

/** Throws if the target stays open to everyone, so that no script switches clients to it. */
async function enableAuth({ context, to }: Migration, passwordsCopied: boolean): Promise<void> {
  const disabledError = (reason: string, remedy: string) => {
    const failure = new CommandError(`all keys were copied, but cannot enable authentication on ${to.name}: ${reason}`);
    failure.hint = `before you switch clients, ${remedy} on the target`;
    return failure;
  };
  if (!passwordsCopied && !(await readAuthStatus(to.client, to.call)).enabled) {
    throw disabledError('it cannot import passwords', 'run rosterctl user passwd root and rosterctl auth enable');
  }
  try {
    await to.client.call(rpcs.authEnable, {}, to.call);
  } catch (error) {
    throw error instanceof RosterError ? disabledError(error.message, 'run rosterctl auth enable') : error;
  }
  context.print(`Enabled authentication on ${to.name} to match the source.`);
}
