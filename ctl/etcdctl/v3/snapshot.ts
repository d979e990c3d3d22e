/**
 * The `snapshot save|status|restore` and `hashkv` commands. `save` downloads a snapshot from a running member and
 * leaves no file behind if it fails. The other commands read files, using the `roster snapshot` implementation.
 */
import { rename } from 'node:fs/promises';
import type { Command } from 'commander';
import { UsageError } from '../../../core/util/usage-error.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { isExportFormat } from '../../context/format.ts';
import { createIntegerParser, expectArguments } from '../../input/numbers.ts';
import { formatFieldLine } from '../../output/fields.ts';
import { printLines, printListing, unsupportedFormatError } from '../../output/print.ts';
import { ProgressBar } from '../../output/progress-bar.ts';
import { receiveSnapshot } from './receive-snapshot.ts';

interface RestoreFlags {
  [flag: string]: string | boolean | undefined;
}

export function addSnapshotCommands(program: Command, context: Context): void {
  const snapshot = program.command('snapshot').description('Saves, verifies and restores member snapshots');
  snapshot
    .command('save [args...]')
    .usage('<filename>')
    .description('Saves a snapshot of one member to a file')
    .action((args: string[]) => save(context, args));
  snapshot
    .command('status [args...]')
    .usage('<filename>')
    .description('Verifies a Roster or etcd snapshot file and summarizes its contents')
    .addHelpText('after', '\nIf <filename> is a rosterctl backup directory, uses its newest valid snapshot.')
    .action((args: string[]) => showStatus(context, args));
  snapshot
    .command('restore [args...]')
    .usage('<filename> --data-dir <dir> [options]')
    .description('Restores a Roster or etcd snapshot to a new data directory')
    .option('--data-dir <dir>', 'data directory to create; must be empty or not exist (default: NAME.etcd)')
    .option(
      '--wal-dir <dir>',
      'write-ahead log directory; must be empty or not exist (default: inside the data directory)',
    )
    .option('--name <name>', 'member name, as listed in --initial-cluster (default: default)')
    .option('--initial-cluster <list>', 'members of the new cluster: name=peerURL,... (default: this member only)')
    .option(
      '--initial-cluster-token <token>',
      'token that distinguishes clusters with the same initial configuration (default: etcd-cluster)',
    )
    .option('--initial-advertise-peer-urls <urls>', 'peer URLs of this member (default: http://localhost:2380)')
    .option(
      '--skip-hash-check',
      'allow a file that has no integrity hash, such as member/snap/db from a stopped etcd member',
    )
    .option('--bump-revision <n>', 'increase the revision by this amount (requires --mark-compacted)')
    .option('--mark-compacted', 'mark all revisions before the bumped revision as compacted (requires --bump-revision)')
    .option('--until <time>', 'restore to this point in time (requires a rosterctl backup directory)')
    .option('--initial-memory-map-size <bytes>', 'accepted for compatibility: the database grows as needed')
    .addHelpText(
      'after',
      `
Examples:
  $ rosterctl snapshot restore backup.db --data-dir /var/lib/roster --name a
  $ rosterctl snapshot restore /backups --until 2026-01-31T12:00:00Z \\
      --data-dir /var/lib/roster --name a`,
    )
    .action((args: string[], flags: RestoreFlags) => restore(context, args, flags));
  program
    .command('hashkv [args...]')
    .usage('<filename> [options]')
    .description('Prints the KV history hash of a snapshot file')
    .option('--rev <n>', 'maximum revision to hash (default: latest revision)', createIntegerParser('rev'), 0)
    .action((args: string[], flags: { rev: number }) => showKvHash(context, args, flags.rev));
}

async function save(context: Context, args: readonly string[]): Promise<void> {
  expectArguments(args, 1, 'snapshot save expects one argument');
  const { endpoints } = context.globals;
  if (endpoints.length !== 1) {
    const text = `snapshot must be requested to one selected node, not multiple [${endpoints.join(' ')}]`;
    const error = new CommandError(text, Exit.BAD_ARGUMENTS);
    error.hint = 'specify a single member: --endpoints HOST:PORT';
    throw error;
  }
  const path = args[0]!;
  const partialPath = `${path}.part`;
  const version = await receiveSnapshot(context, partialPath, () => rename(partialPath, path));
  context.print(`Snapshot saved at ${path}`);
  if (version !== '') context.print(`Server version ${version}`);
}

async function showStatus(context: Context, args: readonly string[]): Promise<void> {
  expectArguments(args, 1, 'snapshot status requires exactly one argument');
  const { format } = context.globals;
  if (format === 'protobuf' || isExportFormat(format)) throw unsupportedFormatError(format);
  const { formatStatusLines: statusLines } = await import('../../../server/storage/snapshot/status-text.ts');
  const { readSnapshotStatus: snapshotStatus } = await import('../../../server/storage/snapshot/status.ts');
  const { resolveBackupSource: backupSource } = await import('../../../server/storage/snapshot/backup-source.ts');
  const source = await backupSource(args[0]!, Number.POSITIVE_INFINITY);
  for (const note of source?.notes ?? []) context.warn(note);
  if (source !== undefined) context.warn(`the newest valid snapshot is ${source.file}`);
  const bar = new ProgressBar(context.io.stderr, 'reading');
  const onRead = (done: number, total: number) => bar.show(done, total);
  const found = await snapshotStatus(source?.file ?? args[0]!, onRead).finally(() => bar.end());
  printLines(context, statusLines(found, format));
}

async function restore(context: Context, args: readonly string[], flags: RestoreFlags): Promise<void> {
  expectArguments(args, 1, 'snapshot restore requires exactly one argument');
  const { runSnapshotCommand } = await import('../../../server/programs/snapshot/snapshot.ts');
  const flagArgs = Object.entries(flags).flatMap(([name, value]) => {
    const flag = `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
    return value === true ? [flag] : [`${flag}=${value}`];
  });
  const bar = new ProgressBar(context.io.stderr, 'restoring');
  try {
    const text = await runSnapshotCommand(['restore', args[0]!, ...flagArgs], (done, total) => bar.show(done, total));
    bar.end();
    context.io.stdout.write(text);
  } catch (error) {
    bar.end();
    // Report invalid flags as errors from this command.
    if (error instanceof UsageError) throw new CommandError(error.message, Exit.BAD_ARGUMENTS);
    throw error;
  }
}

async function showKvHash(context: Context, args: readonly string[], revision: number): Promise<void> {
  expectArguments(args, 1, 'hashkv requires exactly one argument, a snapshot file');
  const { computeSnapshotKvHash: snapshotKvHash } = await import('../../../server/storage/snapshot/kv-hash.ts');
  const { hash, hashRevision, compactRevision } = await snapshotKvHash(args[0]!, revision);
  printListing(context, {
    head: ['hash', 'hash revision', 'compact revision'],
    rows: [[String(hash), String(hashRevision), String(compactRevision)]],
    fields: () => [
      formatFieldLine('Hash', hash),
      formatFieldLine('HashRevision', hashRevision),
      formatFieldLine('CompactRevision', compactRevision),
    ],
    json: () => JSON.stringify({ hash, hashRevision, compactRevision }),
  });
}
