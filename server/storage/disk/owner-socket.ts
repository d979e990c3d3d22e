/**
 * Ensures that a folder has one owner across pid, network and mount namespaces. Node has no flock, so a listening Unix
 * socket is used, which also disappears with its process. Every process that wants the folder listens there under a
 * random name and asks all other sockets in the folder. A socket that refuses the connection belongs to a dead process.
 * Names appear by rename when the socket is already listening, so a refusal is final and any process may remove the
 * file.
 *
 * Of two processes at least one sees the other, since each listens before it looks, so there are never two owners.
 * Processes on different machines (NFS) cannot see each other's sockets.
 */
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import net from 'node:net';
import { hostname } from 'node:os';
import { basename, dirname, join, resolve as resolvePath } from 'node:path';
import { sleep } from '../../../lib/host/wait.ts';
import { systemCode } from './disk-error.ts';

const NAME = /^owner\.[0-9a-f]{16}(?:\.tmp)?$/;
const TEMPORARY = '.tmp';
/** A process that does not answer in this time, because its event loop is busy, counts as the owner. */
const ANSWER_TIMEOUT_MS = 1000;
const ANSWER_BYTES_MAX = 1024;
/** Processes that claim the folder at the same moment need a few of these pauses to decide. */
const CLAIM_PAUSE_MS = 10;
const CLAIM_TIMEOUT_MS = 2000;
const TRIES = 5;
/**
 * Limit on the processes that ask at the same time. Further ones are disconnected and treat this process as the owner.
 */
const CONNECTIONS_MAX = 64;
/** sockaddr_un has room for 107 bytes; 103 on other systems. */
const PATH_BYTES_MAX = 100;
/** The errors of file systems without sockets (FAT, some FUSE and 9p mounts). */
const UNSUPPORTED = new Set(['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS', 'EINVAL']);

/** The owner of a folder, as it describes itself. */
export interface Holder {
  /** In its own pid namespace; undefined if it does not answer. */
  readonly pid?: number;
  readonly host?: string;
}

interface Answer extends Holder {
  /** False while it still checks for others. */
  readonly owns: boolean;
}

export interface OwnerSocket {
  release(): void;
}

/** Whether a file in the folder is one of these sockets. */
export function isOwnerName(name: string): boolean {
  return NAME.test(name);
}

/**
 * Claims the existing `folder`. Resolves to the claim, which is valid until it is released or the process ends, to the
 * current owner, or to undefined if the file system has no sockets. Rejects with a system error.
 */
export async function claimFolder(folder: string): Promise<OwnerSocket | { readonly holder: Holder } | undefined> {
  // Checked before creating a claim, because a waiting process asks often.
  const before = (await answers(folder, '')).find(({ owns }) => owns);
  if (before !== undefined) return { holder: before };
  const claim = await listeningClaim(folder);
  if (claim === undefined) return undefined;
  try {
    const holder = await claim.settle();
    if (holder === undefined) return claim;
    claim.release();
    return { holder };
  } catch (error) {
    claim.release();
    throw error;
  }
}

/** Returns undefined if the file system has no sockets. */
async function listeningClaim(folder: string): Promise<Claim | undefined> {
  for (let tries = 1; ; tries++) {
    const claim = new Claim(folder);
    try {
      await claim.listen();
      return claim;
    } catch (error) {
      const code = systemCode(error);
      if (UNSUPPORTED.has(code)) return undefined;
      // Another process has reused the temporary name of a dead one.
      if (code !== 'ENOENT' || tries === TRIES) throw error;
    }
  }
}

class Claim implements OwnerSocket {
  readonly #folder: string;
  readonly #name = `owner.${randomBytes(8).toString('hex')}`;
  readonly #server: net.Server;
  #owns = false;

  constructor(folder: string) {
    this.#folder = folder;
    this.#server = net.createServer((socket) => {
      socket.on('error', () => {}).unref();
      const answer: Answer = { owns: this.#owns, pid: process.pid, host: hostname() };
      socket.end(`${JSON.stringify(answer)}\n`);
    });
    this.#server.maxConnections = CONNECTIONS_MAX;
    this.#server.unref();
  }

  async listen(): Promise<void> {
    const path = join(this.#folder, this.#name);
    await atShortPath(path + TEMPORARY, (short) => {
      return new Promise<void>((resolve, reject) => {
        // Writable for everyone, so that a process that runs as another user can still ask.
        this.#server.once('error', reject).listen({ path: short, exclusive: true, writableAll: true }, () => {
          this.#server.off('error', reject).on('error', () => {});
          resolve();
        });
      });
    });
    try {
      fs.renameSync(path + TEMPORARY, path);
    } catch (error) {
      this.release();
      throw error;
    }
  }

  /** Checks for others. Resolves to undefined if this process becomes the owner, else to the owner. */
  async settle(): Promise<Holder | undefined> {
    for (const began = performance.now(); ; await sleep(CLAIM_PAUSE_MS)) {
      const others = await answers(this.#folder, this.#name);
      if (others.length === 0) {
        this.#owns = true;
        return undefined;
      }
      // If several claim the folder at the same moment, the first by name wins.
      const stronger = others.find(({ owns, name }) => owns || name < this.#name);
      if (stronger !== undefined) return stronger;
      if (performance.now() - began > CLAIM_TIMEOUT_MS) return others[0];
    }
  }

  release(): void {
    fs.rmSync(join(this.#folder, this.#name), { force: true });
    this.#server.close();
  }
}

/** The answers of all living processes with a claim on `folder`, except `own`. Removes the sockets of dead ones. */
async function answers(folder: string, own: string): Promise<(Answer & { name: string })[]> {
  const names = fs.readdirSync(folder).filter((name) => name !== own && isOwnerName(name));
  const asked = names.map(async (name) => {
    const path = join(folder, name);
    const answer = await atShortPath(path, askUntilAnswered);
    if (answer === 'dead') fs.rmSync(path, { force: true });
    // It may not listen yet, or not be visible to others.
    return answer === 'dead' || name.endsWith(TEMPORARY) ? [] : [{ ...answer, name }];
  });
  return (await Promise.all(asked)).flat();
}

/** A process that closes the connection without an answer may be about to end. */
async function askUntilAnswered(path: string): Promise<Answer | 'dead'> {
  for (let tries = 1; tries < TRIES; tries++) {
    const answer = await ask(path);
    if (answer !== undefined) return answer;
    await sleep(CLAIM_PAUSE_MS);
  }
  return { owns: true };
}

function ask(path: string): Promise<Answer | 'dead' | undefined> {
  return new Promise((resolve) => {
    const socket = net.connect(path);
    let text = '';
    const end = (answer: Answer | 'dead' | undefined) => {
      clearTimeout(timer);
      socket.destroy();
      resolve(answer);
    };
    const timer = setTimeout(() => end({ owns: true }), ANSWER_TIMEOUT_MS);
    socket.setEncoding('utf8');
    socket.on('data', (chunk: string) => {
      text += chunk;
      if (text.endsWith('\n') || text.length > ANSWER_BYTES_MAX) end(parseAnswer(text));
    });
    socket.on('close', () => end(undefined));
    socket.on('error', (error) => {
      const code = systemCode(error);
      if (code === 'ECONNREFUSED' || code === 'ENOENT') end('dead');
      else if (code === 'ECONNRESET' || code === 'EPIPE') end(undefined);
      // Any other error (no permission, too many connections) means that a process is listening.
      else end({ owns: true });
    });
  });
}

function parseAnswer(text: string): Answer {
  try {
    const { owns, pid, host } = JSON.parse(text) as Record<string, unknown>;
    if (typeof pid === 'number' && typeof host === 'string') return { owns: owns !== false, pid, host };
  } catch {
    // Not one of ours, or from a version with another format.
  }
  return { owns: true };
}

/** Calls `use` with a path to the file that is short enough for a socket. */
async function atShortPath<T>(path: string, use: (path: string) => Promise<T>): Promise<T> {
  if (Buffer.byteLength(path) <= PATH_BYTES_MAX) return use(path);
  if (!fs.existsSync('/proc/self/fd')) return throughLink(path, use);
  const descriptor = fs.openSync(dirname(path), 'r');
  try {
    return await use(`/proc/self/fd/${descriptor}/${basename(path)}`);
  } finally {
    fs.closeSync(descriptor);
  }
}

async function throughLink<T>(path: string, use: (path: string) => Promise<T>): Promise<T> {
  // Not TMPDIR, which can itself be too long.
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
