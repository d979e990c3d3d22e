/**
 * `roster snapshot status FILE` and `roster snapshot restore FILE`, with the flags and the output of etcdutl. Returns
 * the output instead of printing it.
 */
import { UsageError } from '../../../core/util/usage-error.ts';
import { describeFlags } from '../../../lib/flags/help.ts';
import { type FlagTable, parseFlags, splitOperands } from '../../../lib/flags/table.ts';
import { choice, flag, literal, text, urls, whole } from '../../../lib/flags/values.ts';
import { parseInitialCluster } from '../../config/initial-cluster.ts';
import { DEFAULT_PEER_URL } from '../../config/serve-flags.ts';
import { type BackupSource, backupSource } from '../../storage/snapshot/backup-source.ts';
import { restoreSnapshot } from '../../storage/snapshot/restore.ts';
import { snapshotStatus } from '../../storage/snapshot/status.ts';
import { STATUS_FORMATS, statusLines } from '../../storage/snapshot/status-text.ts';

const statusFlags = {
  'write-out': choice('simple', STATUS_FORMATS, `output format: ${STATUS_FORMATS.join(', ')}; also -w`),
} as const satisfies FlagTable;

const restoreFlags = {
  'data-dir': literal('', 'new or empty directory for the data of the member (default: NAME.etcd)'),
  'wal-dir': literal('', 'new or empty directory for the log of the member (default: in the data directory)'),
  name: text('default', 'human-readable name of the member, as in --initial-cluster'),
  'initial-cluster': text('', 'members of the new cluster, as NAME=PEER-URL,... (default: this member alone)'),
  'initial-cluster-token': text(
    'etcd-cluster',
    'name that keeps clusters apart that have the same members; the same on all members',
  ),
  'initial-advertise-peer-urls': urls([DEFAULT_PEER_URL], 'URLs under which the other members reach this one'),
  'skip-hash-check': flag(false, 'restore a file without a hash, such as member/snap/db of a stopped etcd'),
  'bump-revision': whole(
    0,
    0,
    Number.MAX_SAFE_INTEGER / 2,
    'number added to the revision, so that clients never see one again that they already know (needs --mark-compacted)',
  ),
  'mark-compacted': flag(false, 'treat all revisions before the increased one as compacted (needs --bump-revision)'),
  until: text(
    '',
    'with a backup folder: restore the state at this time, such as 2026-01-31T12:00:00Z (default: the newest)',
  ),
  'initial-memory-map-size': whole(
    0,
    0,
    Number.MAX_SAFE_INTEGER,
    'accepted for compatibility: the database grows as needed',
  ),
} as const satisfies FlagTable;

const help = `usage: roster snapshot status FILE [flags]
       roster snapshot restore FILE [flags]

FILE is a snapshot of Roster or of etcd 3.4 and later.

status: checks the file and prints its hash, revision, number of rows, size and
storage version, as etcdctl does. FILE can also be a folder of rosterctl backup,
whose newest good snapshot is checked.
${describeFlags(statusFlags)}

restore: creates the data directory of one member of a new cluster. Restore
every member from the same file with the same --initial-cluster, then start them
all. FILE can also be a folder of rosterctl backup.
${describeFlags(restoreFlags)}
`;

/**
 * Runs one command line and returns the text for standard output. `onNote` receives lines for standard error. Throws
 * UsageError or RosterError.
 */
export async function runSnapshotCommand(
  args: readonly string[],
  onRead?: (bytes: number, total: number) => void,
  onNote: (line: string) => void = () => {},
): Promise<string> {
  const [command, ...rest] = args;
  if (command === undefined || rest.concat(command).some((arg) => /^--?(?:help|h)$/.test(arg))) return help;
  if (command === 'status') return status(rest, onNote);
  if (command === 'restore') return restore(rest, onRead);
  throw new UsageError(`unknown command snapshot ${JSON.stringify(command)}: use status or restore`);
}

async function status(args: readonly string[], onNote: (line: string) => void): Promise<string> {
  const { file, flags } = split(statusFlags, args, 'status');
  const long = flags.map((flag) => flag.replace(/^-w(?==|$)/, '--write-out'));
  const { values } = parseFlags(statusFlags, long, {});
  const source = await backupSource(file, Number.POSITIVE_INFINITY);
  for (const note of source?.notes ?? []) onNote(note);
  if (source !== undefined) onNote(`the newest good snapshot is ${source.file}`);
  const found = await snapshotStatus(source?.file ?? file);
  return `${statusLines(found, values['write-out']).join('\n')}\n`;
}

async function restore(
  args: readonly string[],
  onRead: ((bytes: number, total: number) => void) | undefined,
): Promise<string> {
  const { file, flags } = split(restoreFlags, args, 'restore');
  const { values } = parseFlags(restoreFlags, flags, {});
  if (values['bump-revision'] > 0 !== values['mark-compacted']) {
    throw new UsageError('--bump-revision and --mark-compacted must be given together');
  }
  const advertised = values['initial-advertise-peer-urls'];
  const initialCluster = values['initial-cluster'] || advertised.map((url) => `${values.name}=${url}`).join(',');
  parseInitialCluster(initialCluster);
  const dataDir = values['data-dir'] || `${values.name}.etcd`;
  const source = await sourceOf(file, values.until);
  const { identity, revision, facts } = await restoreSnapshot({
    ...source,
    dataDir,
    walDir: values['wal-dir'] || undefined,
    name: values.name,
    'initial-cluster': initialCluster,
    'initial-cluster-token': values['initial-cluster-token'],
    'initial-advertise-peer-urls': advertised,
    skipHashCheck: values['skip-hash-check'],
    bumpRevision: values['bump-revision'],
    onRead,
  });
  const hex = (id: bigint) => id.toString(16);
  // Snapshots made by etcd do not contain the ID of their cluster.
  const from = facts.cluster_id === 0n ? '' : `cluster ${hex(facts.cluster_id)}, `;
  return (
    `${source.notes.map((note) => `${note}\n`).join('')}restored ${source.file} (${from}entry ${facts.index}) into ${dataDir}: ` +
    `member ${hex(identity.memberId)} of cluster ${hex(identity.clusterId)}, revision ${revision}\n`
  );
}

/** A single snapshot file is used as it is. */
async function sourceOf(path: string, until: string): Promise<BackupSource> {
  const untilMs = until === '' ? Number.POSITIVE_INFINITY : Date.parse(until);
  if (Number.isNaN(untilMs))
    throw new UsageError(`--until ${JSON.stringify(until)} is no time: write 2026-01-31T12:00:00Z`);
  const source = await backupSource(path, untilMs);
  if (source !== undefined) return source;
  if (until !== '') throw new UsageError(`--until needs a folder of rosterctl backup: ${path} is a file`);
  return { file: path, notes: [] };
}

/** Separates the file name from the flags around it. */
function split(table: FlagTable, args: readonly string[], command: string): { file: string; flags: string[] } {
  const { operands: files, flagArgs: flags } = splitOperands(table, args);
  if (files.length !== 1) throw new UsageError(`roster snapshot ${command} requires one argument, the snapshot file`);
  return { file: files[0]!, flags };
}
