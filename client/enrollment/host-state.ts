/**
 * What an enrolled program keeps in its state directory: its secret, and what it knows about the cluster, so that it
 * keeps working without the join token. The files have no extension, because the agent reads `.json` files there.
 */
import { createHash, randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { readFileOrEmpty } from '../../lib/files/read-file.ts';
import { replaceFile } from '../../lib/files/replace-file.ts';
import { readBootId } from '../../lib/host/boot.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import { parseObjectOrEmpty } from '../../model/json.ts';
import { type JoinSettings, parseJoinSettings } from '../credentials/join-token.ts';
import { generateSecret, isSecret } from '../credentials/token-secret.ts';
import { type Authorities, formatAuthorities, parseAuthorities } from './ca-bundle.ts';

export interface SavedCluster {
  /** Derived from the first join token, and kept across CA rotations and restores. */
  readonly id: string;
  readonly settings: JoinSettings;
  readonly authorities: Authorities;
}

export interface HostSecret {
  readonly path: string;
  readonly secret: string;
  /** Whether it was generated just now, and therefore cannot be registered yet. */
  readonly isNew: boolean;
  /** Differs between copies of the file, whether they are on cloned machines or in containers of one image. */
  readonly copyId: string;
}

/** Returns the part of a {@link HostSecret.copyId} that all programs on a machine share until it reboots. */
export const toMachineId = (copyId: string): string => copyId.split('/', 1)[0]!;

export const digestParts = (parts: readonly string[]): string =>
  createHash('sha256').update(JSON.stringify(parts)).digest('hex').slice(0, 16);

export function loadCluster(path: string): SavedCluster | undefined {
  const text = readFileOrEmpty(path);
  const settings = parseJoinSettings(text);
  const { id, ca } = parseObjectOrEmpty(text);
  if (settings === undefined || typeof id !== 'string' || typeof ca !== 'string') return undefined;
  return { id, settings, authorities: parseAuthorities(ca) };
}

export function saveCluster(path: string, { id, settings, authorities }: SavedCluster): Promise<void> {
  return saveStateFile(path, `${JSON.stringify({ id, ...settings, ca: formatAuthorities(authorities) })}\n`);
}

export function saveStateFile(path: string, text: string): Promise<void> {
  return replaceFile(path, text, { prepare: async ({ fd }: FileHandle) => inheritOwner(fd, path) });
}

const toSecretPath = (stateDir: string, { id, settings }: SavedCluster, name: string): string =>
  join(stateDir, `credential-${digestParts([id, settings.user, name])}`);

export const hasSecret = (stateDir: string, cluster: SavedCluster, name: string): boolean =>
  fs.existsSync(toSecretPath(stateDir, cluster, name));

/**
 * Returns the secret for this cluster, pool and name, creating it if necessary. It is on disk when this returns, so a
 * crash cannot lose a registered secret. Processes that share the directory get the same one.
 */
export function loadOrCreateSecret(stateDir: string, cluster: SavedCluster, name: string): HostSecret {
  const path = toSecretPath(stateDir, cluster, name);
  try {
    fs.mkdirSync(stateDir, { recursive: true, mode: 0o700 });
    const isNew = !fs.existsSync(path) && createFileOnce(path, `${generateSecret()}\n`);
    // An earlier process may have crashed before this step.
    withDescriptor(stateDir, 'r', fs.fsyncSync);
    const secret = fs.readFileSync(path, 'utf8').trim();
    if (!isSecret(secret)) throw new Error('the file is damaged; delete it to enroll again');
    const { dev, ino } = fs.statSync(path, { bigint: true });
    return { path, secret, isNew, copyId: `${digestParts([readBootId()])}/${digestParts([`${dev}`, `${ino}`])}` };
  } catch (cause) {
    const text = `cannot use the host credential ${path}: ${toErrorMessage(cause)}`;
    throw otherError(GrpcStatus.FAILED_PRECONDITION, text, { cause });
  }
}

/** Unlike a rename, a link never replaces a file. Returns false if another process was first. */
function createFileOnce(path: string, text: string): boolean {
  const temporary = `${path}.${randomBytes(4).toString('hex')}.tmp`;
  try {
    withDescriptor(temporary, 'wx', (fd) => {
      fs.writeFileSync(fd, text);
      inheritOwner(fd, path);
      fs.fsyncSync(fd);
    });
    fs.linkSync(temporary, path);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false;
    throw error;
  } finally {
    fs.rmSync(temporary, { force: true });
  }
}

function withDescriptor(path: string, flags: string, use: (fd: number) => void): void {
  const fd = fs.openSync(path, flags, 0o600);
  try {
    use(fd);
  } finally {
    fs.closeSync(fd);
  }
}

/** A dry run as root must not leave files that the service's user cannot read. */
function inheritOwner(fd: number, path: string): void {
  const { uid, gid } = fs.statSync(dirname(path));
  if (process.getuid?.() !== 0 || uid === 0) return;
  try {
    fs.fchownSync(fd, uid, gid);
  } catch {
    // In a container, root may lack this capability, and is then the service's user itself.
  }
}
