/**
 * The v2 `backup` and `import` commands: copy a data directory offline, and import the keys from an etcd 0.4 snapshot.
 */
import { readFile } from 'node:fs/promises';
import type { Command } from 'commander';
import { RosterError } from '../../../core/errors.ts';
import { type Context, PlainError } from '../../context/context.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { getStore } from './current-store.ts';
import { badArgumentsError, V2ExitCode, v2Error } from './exit.ts';
import { keyPath, toKeyError } from './keys-api.ts';
import { type LegacySnapshotEntry, parseSnapshotEntries } from './snapshot-04.ts';

interface ImportFlags {
  snap: string;
  hidden: string[];
  c: number;
}

const CLIENTS_MAX = 100;
/** Minimum TTL for imported keys, because the clients that renew them need time to migrate too. */
const TTL_SECONDS_MIN = 300;

export function addBackupCommands(program: Command, context: Context): void {
  program
    .command('backup')
    .description('Backs up the data directory of a stopped member')
    .option('--data-dir <dir>', 'data directory to back up', '')
    .option('--backup-dir <dir>', 'destination directory; must be empty or not exist', '')
    .option('--with-v3', 'accepted for compatibility; backups always include v3 keys')
    .addHelpText(
      'after',
      '\nTo start a new single-member cluster from the backup:\n  $ roster serve --data-dir DIR --force-new-cluster',
    )
    .action((flags: { dataDir: string; backupDir: string }) => backup(context, flags));
  program
    .command('import')
    .description('Imports an etcd 0.4 snapshot')
    .requiredOption('--snap <file>', 'path to the snapshot file')
    .option('--hidden <key>', 'hidden directory to include in the import', (text, all: string[]) => [...all, text], [])
    .option('-c <n>', 'number of concurrent clients', createIntegerParser('c'), 10)
    .action((flags: ImportFlags) => importSnapshot(context, flags));
}

async function backup(context: Context, flags: { dataDir: string; backupDir: string }): Promise<void> {
  if (flags.dataDir === '' || flags.backupDir === '')
    throw badArgumentsError('--data-dir and --backup-dir are required');
  const { backupDataDir } = await import('../../../server/storage/snapshot/backup.ts');
  try {
    await backupDataDir(flags.dataDir, flags.backupDir);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    throw v2Error(error.message, V2ExitCode.BAD_ARGUMENTS);
  }
  context.print(`backed up ${flags.dataDir} to ${flags.backupDir}`);
}

async function importSnapshot(context: Context, flags: ImportFlags): Promise<void> {
  if (flags.c < 1 || flags.c > CLIENTS_MAX) throw badArgumentsError(`-c must be between 1 and ${CLIENTS_MAX}`);
  const text = await readFile(flags.snap, 'utf8').catch(() => {
    throw new PlainError(`cannot read snapshot file ${flags.snap}`, V2ExitCode.BAD_ARGUMENTS);
  });
  const entries = parseSnapshotEntries(text, flags.hidden, Date.now());
  if (entries === undefined) {
    throw new PlainError(
      `cannot recover the snapshot file: ${flags.snap} is not an etcd 0.4 snapshot`,
      V2ExitCode.BAD_ARGUMENTS,
    );
  }
  context.print(`starting to import snapshot ${flags.snap} with ${flags.c} clients`);
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < entries.length && !context.io.signal.aborted) await importEntry(context, entries[next++]!);
  };
  await Promise.all(Array.from({ length: flags.c }, worker));
  context.print(`finished importing ${entries.length} keys`);
}

async function importEntry(context: Context, { key, value, ttlSeconds }: LegacySnapshotEntry): Promise<void> {
  const ttl = ttlSeconds === undefined ? undefined : Math.max(ttlSeconds, TTL_SECONDS_MIN);
  const form = { value, ...(ttl !== undefined && { ttl: String(ttl) }) };
  const reply = await getStore(context).call({ method: 'PUT', path: keyPath(key), form });
  if (reply.status !== 200 && reply.status !== 201) throw toKeyError(reply);
}
