/**
 * Ensures that a directory has a single owner across PID, network, and mount namespaces. Node has no flock, so this
 * uses a listening Unix socket, which likewise dies with its process. Each process that wants the directory listens
 * there under a random name and queries every other socket in it. A socket that refuses connections belongs to a dead
 * process. A socket is renamed into place only once it is listening, so a refused connection is conclusive and any
 * process may remove the file.
 *
 * Because each process listens before it scans, at least one of any two processes sees the other, so there are never
 * two owners. Processes on different hosts (NFS) cannot see each other's sockets.
 */
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import net from 'node:net';
import { hostname } from 'node:os';
import { basename, dirname, join, resolve as resolvePath } from 'node:path';
import { sleep } from '../../../lib/async/wait.ts';
import { getErrorCode } from './disk-error.ts';

const NAME_PATTERN = /^owner\.[0-9a-f]{16}(?:\.tmp)?$/;
const TEMPORARY_SUFFIX = '.tmp';
/** A process that does not respond within this time, because its event loop is busy, is treated as the owner. */
const RESPONSE_TIMEOUT_MS = 1000;
const RESPONSE_BYTES_MAX = 1024;
/** Delay between rounds. Simultaneous claims take a few rounds to resolve. */
const CLAIM_PAUSE_MS = 10;
const CLAIM_TIMEOUT_MS = 2000;
const ATTEMPTS_MAX = 5;
/** Maximum number of concurrent queries. Additional processes are disconnected and treat this process as the owner. */
const CONNECTIONS_MAX = 64;
/** sockaddr_un holds 107 bytes on Linux and 103 on other systems. */
const PATH_BYTES_MAX = 100;
/** Error codes from file systems without socket support (FAT, and some FUSE and 9p mounts). */
const UNSUPPORTED_CODES = new Set(['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS', 'EINVAL']);

/** A directory's owner, as reported by that process. */
export interface LockHolder {
  /** The PID in the owner's own namespace; undefined if the owner does not respond. */
  readonly pid?: number;
  readonly host?: string;
}

interface ClaimResponse extends LockHolder {
  /** False while the process is still checking for competing claims. */
  readonly owns: boolean;
}

export interface OwnerSocket {
  release(): void;
}

/** Whether `name` is the file name of an owner socket. */
export function isOwnerName(name: string): boolean {
  return NAME_PATTERN.test(name);
}

/**
 * Claims `directory`, which must exist. Resolves to one of: the claim, which is valid until it is released or the
 * process exits; the current owner; or undefined if the file system does not support sockets. Rejects with a system
 * error.
 */
export async function claimDirectory(
  directory: string,
): Promise<OwnerSocket | { readonly holder: LockHolder } | undefined> {
  // Check before creating a claim, because a waiting process polls frequently.
  const currentOwner = (await queryClaims(directory, '')).find(({ owns }) => owns);
  if (currentOwner !== undefined) return { holder: currentOwner };
  const claim = await openClaim(directory);
  if (claim === undefined) return undefined;
  try {
    const holder = await claim.resolveOwnership();
    if (holder === undefined) return claim;
    claim.release();
    return { holder };
  } catch (error) {
    claim.release();
    throw error;
  }
}

/** Returns undefined if the file system does not support sockets. */
async function openClaim(directory: string): Promise<Claim | undefined> {
  for (let attempt = 1; ; attempt++) {
    const claim = new Claim(directory);
    try {
      await claim.listen();
      return claim;
    } catch (error) {
      const code = getErrorCode(error);
      if (UNSUPPORTED_CODES.has(code)) return undefined;
      // ENOENT means that another process removed the temporary socket, mistaking it for a dead one.
      if (code !== 'ENOENT' || attempt === ATTEMPTS_MAX) throw error;
    }
  }
}

class Claim implements OwnerSocket {
  readonly #directory: string;
  readonly #name = `owner.${randomBytes(8).toString('hex')}`;
  readonly #server: net.Server;
  #isOwner = false;

  constructor(directory: string) {
    this.#directory = directory;
    this.#server = net.createServer((socket) => {
      socket.on('error', () => {}).unref();
      const response: ClaimResponse = { owns: this.#isOwner, pid: process.pid, host: hostname() };
      socket.end(`${JSON.stringify(response)}\n`);
    });
    this.#server.maxConnections = CONNECTIONS_MAX;
    this.#server.unref();
  }

  async listen(): Promise<void> {
    const path = join(this.#directory, this.#name);
    await withShortPath(path + TEMPORARY_SUFFIX, (short) => {
      return new Promise<void>((resolve, reject) => {
        // World-writable, so that processes running as other users can still connect.
        this.#server.once('error', reject).listen({ path: short, exclusive: true, writableAll: true }, () => {
          this.#server.off('error', reject).on('error', () => {});
          resolve();
        });
      });
    });
    try {
      fs.renameSync(path + TEMPORARY_SUFFIX, path);
    } catch (error) {
      this.release();
      throw error;
    }
  }

  /**
   * Checks for competing claims. Resolves to undefined if this process becomes the owner, or to the owner otherwise.
   */
  async resolveOwnership(): Promise<LockHolder | undefined> {
    for (const startMs = performance.now(); ; await sleep(CLAIM_PAUSE_MS)) {
      const others = await queryClaims(this.#directory, this.#name);
      if (others.length === 0) {
        this.#isOwner = true;
        return undefined;
      }
      // If several processes claim the directory simultaneously, the lowest name wins.
      const winner = others.find(({ owns, name }) => owns || name < this.#name);
      if (winner !== undefined) return winner;
      if (performance.now() - startMs > CLAIM_TIMEOUT_MS) return others[0];
    }
  }

  release(): void {
    fs.rmSync(join(this.#directory, this.#name), { force: true });
    this.#server.close();
  }
}

/** Queries every live process with a claim on `directory`, except `ownName`. Removes the sockets of dead processes. */
async function queryClaims(directory: string, ownName: string): Promise<(ClaimResponse & { name: string })[]> {
  const names = fs.readdirSync(directory).filter((name) => name !== ownName && isOwnerName(name));
  const queries = names.map(async (name) => {
    const path = join(directory, name);
    const response = await withShortPath(path, queryWithRetry);
    if (response === 'dead') fs.rmSync(path, { force: true });
    // Ignore temporary sockets, which may not be listening or visible to other processes yet.
    return response === 'dead' || name.endsWith(TEMPORARY_SUFFIX) ? [] : [{ ...response, name }];
  });
  return (await Promise.all(queries)).flat();
}

/** Retries because a process that closes the connection without responding may be about to exit. */
async function queryWithRetry(path: string): Promise<ClaimResponse | 'dead'> {
  for (let attempt = 1; attempt < ATTEMPTS_MAX; attempt++) {
    const response = await querySocket(path);
    if (response !== undefined) return response;
    await sleep(CLAIM_PAUSE_MS);
  }
  return { owns: true };
}

function querySocket(path: string): Promise<ClaimResponse | 'dead' | undefined> {
  return new Promise((resolve) => {
    const socket = net.connect(path);
    let text = '';
    const end = (response: ClaimResponse | 'dead' | undefined) => {
      clearTimeout(timer);
      socket.destroy();
      resolve(response);
    };
    const timer = setTimeout(() => end({ owns: true }), RESPONSE_TIMEOUT_MS);
    socket.setEncoding('utf8');
    socket.on('data', (chunk: string) => {
      text += chunk;
      if (text.endsWith('\n') || text.length > RESPONSE_BYTES_MAX) end(parseResponse(text));
    });
    socket.on('close', () => end(undefined));
    socket.on('error', (error) => {
      const code = getErrorCode(error);
      if (code === 'ECONNREFUSED' || code === 'ENOENT') end('dead');
      else if (code === 'ECONNRESET' || code === 'EPIPE') end(undefined);
      // Any other error (no permission, too many connections) means that a process is listening.
      else end({ owns: true });
    });
  });
}

function parseResponse(text: string): ClaimResponse {
  try {
    const { owns, pid, host } = JSON.parse(text) as Record<string, unknown>;
    if (typeof pid === 'number' && typeof host === 'string') return { owns: owns !== false, pid, host };
  } catch {
    // Not a Roster process, or a version that uses a different format.
  }
  return { owns: true };
}

/** Calls `use` with an equivalent path that is short enough for a socket address. */
async function withShortPath<T>(path: string, use: (path: string) => Promise<T>): Promise<T> {
  if (Buffer.byteLength(path) <= PATH_BYTES_MAX) return use(path);
  if (!fs.existsSync('/proc/self/fd')) return withSymlink(path, use);
  const descriptor = fs.openSync(dirname(path), 'r');
  try {
    return await use(`/proc/self/fd/${descriptor}/${basename(path)}`);
  } finally {
    fs.closeSync(descriptor);
  }
}

async function withSymlink<T>(path: string, use: (path: string) => Promise<T>): Promise<T> {
  // Avoid TMPDIR, which may itself be too long.
  const directory = fs.mkdtempSync('/tmp/roster-');
  const link = join(directory, 'link');
  try {
    fs.symlinkSync(resolvePath(dirname(path)), link);
    return await use(join(link, basename(path)));
  } finally {
    if (fs.lstatSync(link, { throwIfNoEntry: false })) fs.unlinkSync(link);
    fs.rmdirSync(directory);
  }
}
