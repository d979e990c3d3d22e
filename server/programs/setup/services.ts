/** The systemd services in packaging/systemd. */

import { spawnSync } from 'node:child_process';
import { chownSync, existsSync, realpathSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { shell } from '../../../core/util/shell-words.ts';
import type { FlagTable } from '../../../lib/flags/table.ts';
import { flag, literal } from '../../../lib/flags/values.ts';
import { DATA_DIR } from './addresses.ts';
import { fileError, readAndParseFile, setupError } from './files.ts';
import { SettingsFile } from './settings-file.ts';

interface Service {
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

const START_MS_MAX = 30_000;
const LOG_LINES_MAX = 10;

/** Paths hidden by `ProtectHome=` and `PrivateTmp=`. */
const HIDDEN_PATHS = /^\/(?:home|root|run\/user|tmp|var\/tmp)\//;

export const isHiddenFromServices = (path: string): boolean => HIDDEN_PATHS.test(path);

/** Makes the service user the owner of `files`. Throws a RosterError if the service still could not read them. */
export function grantFileOwnership({ unit, user }: Service, files: readonly string[]): void {
  const uid = lookUpUid(user);
  for (const path of files.flatMap((file) => [file, realpathSync(file)])) {
    if (HIDDEN_PATHS.test(path))
      throw setupError(`${unit} cannot read ${dirname(path)}; move the files under /etc/roster`);
    if (uid !== 0) checkDirectoryAccess(dirname(path), user, uid);
  }
  if (uid === 0) return;
  assertFilesNotShared(user, files, Object.values(SERVICES));
  for (const file of files) {
    try {
      chownSync(file, uid, -1);
    } catch (error) {
      throw fileError('change the owner of', file, error);
    }
  }
}

/** Throws a RosterError if making `user` the owner of `files` would lock out one of `services`. */
export function assertFilesNotShared(user: string, files: readonly string[], services: readonly Service[]): void {
  const restricted = files.filter((file) => (statSync(file).mode & 0o004) === 0).map((file) => realpathSync(file));
  for (const other of services) {
    if (other.user === user || other.user === 'root') continue;
    const values = Object.values(new SettingsFile(other.settings).variables);
    const shared = values.find((value = '') => existsSync(value) && restricted.includes(realpathSync(value)));
    if (shared === undefined) continue;
    throw setupError(
      `${other.unit} would lose access to ${shared}\nGive each service its own directory from roster tls.`,
    );
  }
}

/** Throws a RosterError unless the member's unit, including its drop-ins, can write to `directory`. */
export function checkDataDir(directory: string, property = readMemberUnitProperty): void {
  // systemd creates the default directory and sets its owner.
  if (directory === DATA_DIR) return;
  const { unit } = SERVICES.member;
  const user = property('User') || 'root';
  const uid = lookUpUid(user);
  const stats = existsSync(directory) ? statSync(directory) : undefined;
  if (!stats?.isDirectory() || stats.uid !== uid || (stats.mode & 0o700) !== 0o700) {
    throw setupError(
      `${directory} must be a writable directory owned by ${user}; run:\n  install -d -o ${user} -m 700 ${directory}`,
    );
  }
  const path = realpathSync(directory);
  const list = (name: string) => property(name).split(' ').filter(Boolean);
  const writable = [
    ...list('ReadWritePaths').map((entry) => entry.replace(/^[-+]+/, '')),
    ...list('StateDirectory').map((name) => join('/var/lib', name)),
  ];
  const contains = (parent: string) => existsSync(parent) && `${path}/`.startsWith(join(realpathSync(parent), '/'));
  if (property('ProtectSystem') === 'strict' && !writable.some(contains)) {
    throw setupError(
      `${path} is read-only for the service; run systemctl edit ${unit} and add:\n  [Service]\n  ReadWritePaths=${path}`,
    );
  }
  const sandbox = /^(?:\/var)?\/tmp\//.test(path) ? 'PrivateTmp' : 'ProtectHome';
  if (HIDDEN_PATHS.test(path) && property(sandbox) !== 'no') {
    throw setupError(`${sandbox}= hides ${path} from the service; choose another --data-dir`);
  }
  checkDirectoryAccess(dirname(path), user, uid);
}

function readMemberUnitProperty(name: string): string {
  return systemctl('show', '--value', '--property', name, SERVICES.member.unit);
}

function lookUpUid(user: string): number {
  const { status, stdout } = spawnSync('id', ['-u', user], { encoding: 'utf8' });
  if (status !== 0) throw setupError(`user ${user} does not exist; install the package, or set --output`);
  return Number(stdout);
}

function checkDirectoryAccess(directory: string, user: string, uid: number): void {
  const { mode, uid: owner, gid } = statSync(directory);
  // A group other than root's may include the user.
  if (owner !== uid && (mode & (gid === 0 ? 0o001 : 0o011)) === 0) {
    throw setupError(`user ${user} cannot open ${directory}; run ${shell`chown ${user} ${directory}`}`);
  }
  if (directory !== dirname(directory)) checkDirectoryAccess(dirname(directory), user, uid);
}

/** Rejects a local unit that uses --config-file, because a configuration file overrides all environment variables. */
export function checkMemberUnit(): void {
  if (!existsSync(LOCAL_MEMBER_UNIT) || !/^ExecStart=.*-config-file/m.test(readAndParseFile(LOCAL_MEMBER_UNIT, String)))
    return;
  throw setupError(
    `${LOCAL_MEMBER_UNIT} uses --config-file and would ignore ${SERVICES.member.settings}; remove it and run systemctl daemon-reload to use the packaged unit`,
  );
}

/** Returns the line to print. Throws a RosterError unless the service reports that it is ready. */
export function startService({ unit }: Service): string {
  systemctl('enable', unit);
  const startedMs = Date.now();
  // The units wait for the cluster indefinitely, and systemd keeps starting them after this timeout.
  const { status, stderr, error } = spawnSync('systemctl', ['restart', unit], {
    encoding: 'utf8',
    timeout: START_MS_MAX,
  });
  if (status === 0) return `started ${unit}\n`;
  const problem =
    error === undefined ? `failed to start: ${stderr.trim()}` : `is not ready after ${START_MS_MAX / 1_000} s`;
  const log = readLog(unit, startedMs).map((line) => `  ${line}\n`);
  throw setupError(`the settings are saved, but ${unit} ${problem}\n${log.join('')}See: journalctl -u ${unit}`, error);
}

/** Returns no lines if the journal is unavailable. */
function readLog(unit: string, sinceMs: number): string[] {
  const filter = [`--unit=${unit}`, `--since=@${Math.floor(sinceMs / 1_000)}`, `--lines=${LOG_LINES_MAX}`];
  const { status, stdout } = spawnSync('journalctl', [...filter, '--output=cat', '--quiet'], { encoding: 'utf8' });
  return status === 0 ? stdout.split('\n').filter(Boolean) : [];
}

export function systemctl(...args: string[]): string {
  const { status, stdout, stderr, error } = spawnSync('systemctl', args, { encoding: 'utf8' });
  if (status !== 0) throw setupError(`systemctl ${args.join(' ')} failed: ${error?.message ?? stderr.trim()}`, error);
  return stdout.trim();
}
