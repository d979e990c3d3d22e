/**
 * `roster snapshot status FILE` and `roster snapshot restore FILE`, with the same flags and output as etcdutl. Returns
 * the output instead of printing it.
 */
import { UsageError } from '../../../core/util/usage-error.ts';
import { describeFlags } from '../../../lib/flags/help.ts';
import { type FlagTable, parseFlags, splitOperands } from '../../../lib/flags/table.ts';
import { choice, flag, integer, literal, text, urls } from '../../../lib/flags/values.ts';
import { parseInitialCluster } from '../../config/initial-cluster.ts';
import { DEFAULT_PEER_URL } from '../../config/serve-flags.ts';
import { type BackupSource, resolveBackupSource } from '../../storage/snapshot/backup-source.ts';
import { type RestoreResult, restoreSnapshot } from '../../storage/snapshot/restore.ts';
import { readSnapshotStatus } from '../../storage/snapshot/status.ts';
import { formatStatusLines, STATUS_FORMATS } from '../../storage/snapshot/status-text.ts';

export const statusFlags = {
  'write-out': choice('simple', STATUS_FORMATS, `output format: ${STATUS_FORMATS.join(', ')} (short form: -w)`),
} as const satisfies FlagTable;

export const restoreFlags = {
  'data-dir': literal('', 'data directory to restore into; must be new or empty (default: NAME.etcd)'),
  'wal-dir': literal(
    '',
    'directory for the write-ahead log; must be new or empty (default: inside the data directory)',
  ),
  name: text('default', 'member name, as listed in --initial-cluster'),
  'initial-cluster': text('', 'members of the new cluster, as NAME=PEER-URL,... (default: this member only)'),
  'initial-cluster-token': text(
    'etcd-cluster',
    'token that distinguishes clusters with the same member list; must be the same on all members',
  ),
  'initial-advertise-peer-urls': urls([DEFAULT_PEER_URL], 'peer URLs to advertise to the other members'),
  'skip-hash-check': flag(
    false,
    'restore a file that has no integrity hash, such as member/snap/db from an etcd data directory',
  ),
  'bump-revision': integer(
    0,
    0,
    Number.MAX_SAFE_INTEGER / 2,
    'amount to add to the restored revision so that revision numbers are not reused (requires --mark-compacted)',
  ),
  'mark-compacted': flag(
    false,
    'mark all revisions before the bumped revision as compacted (requires --bump-revision)',
  ),
  until: text(
    '',
    'point in time to restore from a backup directory, such as 2026-01-31T12:00:00Z (default: the latest)',
  ),
  'initial-memory-map-size': integer(0, 0, Number.MAX_SAFE_INTEGER, 'has no effect: the database grows as needed'),
} as const satisfies FlagTable;

export const SNAPSHOT_HELP = `usage: roster snapshot status FILE [flags]
       roster snapshot restore FILE [flags]

FILE is a snapshot from Roster or from etcd 3.4 or later.

status: verifies the file and prints its hash, revision, row count, size, and
storage version, as etcdctl does. If FILE is a directory created by rosterctl
backup, verifies the latest valid snapshot in it.
${describeFlags(statusFlags)}

restore: creates the data directory for one member of a new cluster. Restore
every member from the same file with the same --initial-cluster, then start them
all. FILE can also be a directory created by rosterctl backup.
${describeFlags(restoreFlags)}
`;

/**
 * Runs the command and returns its standard output. `onNote` receives lines for standard error. Throws UsageError or
 * RosterError.
 */
export async function runSnapshotCommand(
  args: readonly string[],
  onRead?: (bytes: number, total: number) => void,
  onNote: (line: string) => void = () => {},
): Promise<string> {
  const [command, ...rest] = args;
  if (command === undefined || rest.concat(command).some((arg) => /^--?(?:help|h)$/.test(arg))) return SNAPSHOT_HELP;
  if (command === 'status') return runStatus(rest, onNote);
  if (command === 'restore') return runRestore(rest, onRead);
  throw new UsageError(`unknown command snapshot ${JSON.stringify(command)}: use status or restore`);
}

async function runStatus(args: readonly string[], onNote: (line: string) => void): Promise<string> {
  const { file, flags } = splitArgs(statusFlags, args, 'status');
  const longFlags = flags.map((flag) => flag.replace(/^-w(?==|$)/, '--write-out'));
  const { values } = parseFlags(statusFlags, longFlags, {});
  const source = await resolveBackupSource(file, Number.POSITIVE_INFINITY);
  for (const note of source?.notes ?? []) onNote(note);
  if (source !== undefined) onNote(`the latest valid snapshot is ${source.file}`);
  const found = await readSnapshotStatus(source?.file ?? file);
  return `${formatStatusLines(found, values['write-out']).join('\n')}\n`;
}

async function runRestore(
  args: readonly string[],
  onRead: ((bytes: number, total: number) => void) | undefined,
): Promise<string> {
  const { file, flags } = splitArgs(restoreFlags, args, 'restore');
  const { values } = parseFlags(restoreFlags, flags, {});
  if (values['bump-revision'] > 0 !== values['mark-compacted']) {
    throw new UsageError('--bump-revision and --mark-compacted must be set together');
  }
  const advertised = values['initial-advertise-peer-urls'];
  const initialCluster = values['initial-cluster'] || advertised.map((url) => `${values.name}=${url}`).join(',');
  parseInitialCluster(initialCluster);
  const dataDir = values['data-dir'] || `${values.name}.etcd`;
  const source = await resolveSource(file, values.until);
  const { identity, revision, facts, access } = await restoreSnapshot({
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
  // etcd snapshots do not contain the cluster ID.
  const from = facts.cluster_id === 0n ? '' : `cluster ${hex(facts.cluster_id)}, `;
  return (
    `${source.notes.map((note) => `${note}\n`).join('')}restored ${source.file} (${from}entry ${facts.index}) into ${dataDir}: ` +
    `member ${hex(identity.memberId)} of cluster ${hex(identity.clusterId)}, revision ${revision}\n` +
    describeAccess(access)
  );
}

function describeAccess(access: RestoreResult['access']): string {
  if (access === undefined) {
    return `This restore cannot know what was revoked after the snapshot: such users, tokens, hosts and certificates are valid again.
Repeat those revocations once the cluster is running.
`;
  }
  const known = `Revocations of tokens, hosts and certificates are restored up to ${new Date(access.knownUntilMs).toISOString()}. Repeat any later ones.\n`;
  if (access.undone.length === 0) return known;
  return `${known}The restore undid later changes to the following. Repeat those that you still need.\n${access.undone.map((each) => `  ${each}\n`).join('')}`;
}

/** Resolves a backup directory to the snapshot to restore. A single snapshot file is used as is. */
async function resolveSource(path: string, until: string): Promise<BackupSource> {
  const untilMs = until === '' ? Number.POSITIVE_INFINITY : Date.parse(until);
  if (Number.isNaN(untilMs))
    throw new UsageError(
      `--until ${JSON.stringify(until)} is not a valid time; use a format such as 2026-01-31T12:00:00Z`,
    );
  const source = await resolveBackupSource(path, untilMs);
  if (source !== undefined) return source;
  if (until !== '')
    throw new UsageError(`--until requires a directory created by rosterctl backup, but ${path} is a file`);
  return { file: path, notes: [] };
}

/** Separates the file name from the flags around it. */
function splitArgs(table: FlagTable, args: readonly string[], command: string): { file: string; flags: string[] } {
  const { operands: files, flagArgs: flags } = splitOperands(table, args);
  if (files.length !== 1) throw new UsageError(`roster snapshot ${command} requires one argument, the snapshot file`);
  return { file: files[0]!, flags };
}
