/** `roster convert DIR`: converts the data directory of a stopped etcd member, just as the first startup would. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { quoteShellWord } from '../../core/util/shell-words.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { describeFlags } from '../../lib/flags/help.ts';
import { type FlagTable, parseFlags, splitOperands } from '../../lib/flags/table.ts';
import { flag, list, text } from '../../lib/flags/values.ts';
import { MARKER_FILE } from '../storage/disk/marker.ts';
import type { BuildResult } from '../storage/etcd/build.ts';
import { dryRun, type TakeOverOptions, takeOver } from '../storage/etcd/take-over.ts';
import { parseVersion } from '../storage/etcd/version.ts';

export const convertFlags = {
  'dry-run': flag(
    false,
    'run all checks and print a summary without modifying DIR; requires space for a copy in $TMPDIR',
  ),
  'force-new-cluster': flag(
    false,
    'convert one member of a multi-member cluster into the first member of a new cluster; stop all other members first',
  ),
  'assume-stopped': list('with --force-new-cluster: names or IDs of unreachable members that you know are stopped'),
  'etcd-version': text(
    '',
    'exact etcd version that last used DIR, such as 3.4.23; required only if the conversion asks for it',
  ),
  'drop-v2-auth': flag(false, 'omit v2 API users and roles, leaving the v2 keys protected only by v3 authentication'),
  'drop-v2-conflicts': flag(false, 'omit v2 keys that conflict with v3 keys or have unsupported names'),
  'drop-v2-keys': flag(false, 'omit all v2 keys'),
} as const satisfies FlagTable;

export const CONVERT_HELP = `usage: roster convert DIR [flags]

Converts the data directory of a stopped etcd member (3.4 or later), including
all keys, revisions, leases, users, and roles. roster serve also converts an
etcd data directory on startup. The original files are kept in DIR/member.etcd.
${describeFlags(convertFlags)}
`;

/** Runs the command and returns its standard output. Throws UsageError or RosterError. */
export async function runConvertCommand(args: readonly string[], onNote: (line: string) => void): Promise<string> {
  if (args.some((arg) => /^--?(?:help|h)$/.test(arg))) return CONVERT_HELP;
  const { operands, flagArgs } = splitOperands(convertFlags, args);
  const { values } = parseFlags(convertFlags, flagArgs, {});
  const [dataDir] = operands;
  if (dataDir === undefined || operands.length > 1)
    throw new UsageError('roster convert requires exactly one data directory');
  const etcdVersion = parseVersion(values['etcd-version']);
  if (etcdVersion === undefined && values['etcd-version'] !== '') {
    throw new UsageError('--etcd-version must be a full version, such as 3.4.23');
  }
  const options: TakeOverOptions = {
    dataDir,
    walDir: '',
    forceNewCluster: values['force-new-cluster'],
    assumeStopped: values['assume-stopped'],
    etcdVersion,
    dropV2Auth: values['drop-v2-auth'],
    dropV2Conflicts: values['drop-v2-conflicts'],
    dropV2Keys: values['drop-v2-keys'],
    warn: onNote,
    onRead() {},
  };
  const throwNotEtcd = (): never => {
    const reason = existsSync(join(dataDir, MARKER_FILE))
      ? 'is already a Roster data directory'
      : 'is not an etcd data directory';
    throw otherError(GrpcStatus.FAILED_PRECONDITION, `${dataDir} ${reason}`);
  };
  if (values['dry-run']) {
    return `${summarizeConversion((await dryRun(options)) ?? throwNotEtcd(), options)}Dry run: ${dataDir} can be converted. No changes were made.\n`;
  }
  const converted = (await takeOver(options)) ?? throwNotEtcd();
  return `${summarizeConversion(converted, options)}Start the member with: roster serve --data-dir ${quoteShellWord(dataDir)}
The original etcd files are preserved in ${converted.backupDir}. Remove them when you no longer need them.
`;
}

function summarizeConversion(built: BuildResult, { warn, dropV2Auth }: TakeOverOptions): string {
  const { member, identity } = built;
  for (const path of built.v2Missing) warn(`omitted the v2 key ${path} (--drop-v2-conflicts)`);
  if (dropV2Auth && built.v2Keys > 0 && !built.authEnabled) {
    warn('v3 authentication is disabled, so anyone can access the v2 keys (--drop-v2-auth)');
  }
  if (built.isCorrupt) warn('etcd has raised the CORRUPT alarm for this member; use another member or a backup');
  return `member     ${identity.memberId.toString(16)} of cluster ${identity.clusterId.toString(16)}
revision   ${built.revision}
log        ${built.unappliedEntries} entries not yet in the database
last entry ${member.index} of term ${member.term}
requests   ${built.replayed} replayed, ${built.rejected} of them rejected by etcd
keys       ${built.keys} v3, ${built.v2Keys} v2
leases     ${built.leases}
users      ${built.users}, authentication ${built.authEnabled ? 'enabled' : 'disabled'}
roles      ${built.roles}
`;
}
