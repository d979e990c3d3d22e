/** The systemd services in packaging/systemd. */
import { spawnSync } from 'node:child_process';
import { chownSync, existsSync, realpathSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import type { FlagTable } from '../../../lib/flags/table.ts';
import { flag, literal } from '../../../lib/flags/values.ts';
import { fileError, readParsed, setupError } from './files.ts';

export interface Service {
  readonly unit: string;
  readonly user: string;
  readonly settings: string;
}

export const SERVICES = {
  member: { unit: 'roster', user: 'roster', settings: '/etc/default/roster' },
  agent: { unit: 'roster-registrator', user: 'roster-registrator', settings: '/etc/default/roster-registrator' },
  renderer: { unit: 'roster-confd', user: 'root', settings: '/etc/default/roster-confd' },
  backup: { unit: 'roster-backup.timer', user: 'roster', settings: '/etc/default/roster-backup' },
} as const satisfies Record<string, Service>;

/** Takes precedence over the packaged unit. */
export const LOCAL_MEMBER_UNIT = '/etc/systemd/system/roster.service';

export const serviceFlags = {
  tls: literal('', 'directory with the certificates from roster tls; the service user becomes their owner'),
  // Not --env-file: Node.js intercepts that flag, and exits if the file does not exist yet.
  output: literal('', 'write the settings to this environment file, and leave the packaged service alone'),
  force: flag(false, 'replace conflicting settings'),
} as const satisfies FlagTable;

/** What `ProtectHome=` and `PrivateTmp=` hide. */
const HIDDEN = /^\/(?:home|root|run\/user|tmp|var\/tmp)\//;

/** Makes the service user the owner of `files`. Throws a RosterError if the service still could not read them. */
export function grantFiles({ unit, user }: Service, files: readonly string[]): void {
  const id = spawnSync('id', ['-u', user], { encoding: 'utf8' });
  if (id.status !== 0) throw setupError(`user ${user} does not exist; install the package, or set --output`);
  const uid = Number(id.stdout);
  for (const path of files.flatMap((file) => [file, realpathSync(file)])) {
    if (HIDDEN.test(path)) throw setupError(`${unit} cannot read ${dirname(path)}; move the files under /etc/roster`);
    if (uid !== 0) checkSearchable(dirname(path), user, uid);
  }
  if (uid === 0) return;
  for (const file of files) {
    try {
      chownSync(file, uid, -1);
    } catch (error) {
      throw fileError('change the owner of', file, error);
    }
  }
}

function checkSearchable(directory: string, user: string, uid: number): void {
  const { mode, uid: owner, gid } = statSync(directory);
  // A group other than root's may include the user.
  if (owner !== uid && (mode & (gid === 0 ? 0o001 : 0o011)) === 0) {
    throw setupError(`user ${user} cannot open ${directory}; run chown ${user} ${directory}`);
  }
  if (directory !== dirname(directory)) checkSearchable(dirname(directory), user, uid);
}

/** A configuration file overrides all environment variables. */
export function checkMemberUnit(): void {
  if (!existsSync(LOCAL_MEMBER_UNIT) || !/^ExecStart=.*-config-file/m.test(readParsed(LOCAL_MEMBER_UNIT, String)))
    return;
  throw setupError(
    `${LOCAL_MEMBER_UNIT} uses --config-file and would ignore ${SERVICES.member.settings}; remove it and run systemctl daemon-reload to use the packaged unit`,
  );
}

export function systemctl(...args: string[]): void {
  const { status, stderr, error } = spawnSync('systemctl', args, { encoding: 'utf8' });
  if (status !== 0) throw setupError(`systemctl ${args.join(' ')} failed: ${error?.message ?? stderr.trim()}`, error);
}
