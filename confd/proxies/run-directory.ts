/**
 * A temporary directory of a standalone proxy. The state directory would not do, because it may be full, nginx's workers
 * cannot enter it, and socket paths must be short.
 */
import { existsSync } from 'node:fs';
import { chmod, type FileHandle, lstat, mkdir, open, readdir, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { resolvePidFile, resolveSocket } from './common/setup.ts';
import { createScratchDir, listScratchRoots, type Medium } from './scratch-space.ts';

export const RUN_DIR_PREFIX = 'roster-proxy-';

/** Unlike the proxy's own files, this one exists at all times, unless the directory has been emptied. */
const MARKER_NAME = 'in-use';
/** Linux's flag for a descriptor that only refers to a file. Node.js does not export it. */
const O_PATH = 0o10_000_000;
const TOUCH_INTERVAL_MS = 3_600_000;

/** Matches the path of any run's directory. `earlier` are known ones, which may be from another `TMPDIR`. */
export function matchRunDirs(earlier: readonly string[] = []): RegExp {
  const roots = [...listScratchRoots('disk'), ...earlier.map((path) => dirname(path))];
  return new RegExp(`(?:${roots.map((root) => RegExp.escape(join(root, RUN_DIR_PREFIX))).join('|')})\\w{6}`, 'g');
}

export class RunDirectory {
  readonly path: string;
  readonly #mode: number;
  readonly #toucher = setInterval(() => void this.#touch(), TOUCH_INTERVAL_MS).unref();
  #socket: FileHandle | undefined;

  private constructor(path: string, mode: number) {
    this.path = path;
    this.#mode = mode;
  }

  static async create(mode: number, medium: Medium): Promise<RunDirectory> {
    const directory = new RunDirectory(await createScratchDir(RUN_DIR_PREFIX, medium), mode);
    await directory.restore();
    return directory;
  }

  get isIntact(): boolean {
    return existsSync(join(this.path, MARKER_NAME));
  }

  /** Keeps the proxy's socket reachable if its name is deleted. HAProxy and Caddy cannot be told to create it again. */
  async pinSocket(): Promise<void> {
    const path = resolveSocket(this.path);
    const isSocket = (await lstat(path).catch(() => undefined))?.isSocket();
    const socket = isSocket ? await open(path, O_PATH).catch(() => undefined) : undefined;
    if (socket === undefined) return;
    await this.#socket?.close();
    this.#socket = socket;
  }

  /** Also restores the files through which the proxy `pid` is reloaded. Rejects if another user has taken the name. */
  async restore(pid?: number): Promise<void> {
    await mkdir(this.path, { recursive: true, mode: 0o700 });
    const stats = await lstat(this.path);
    if (!stats.isDirectory() || stats.uid !== process.geteuid?.()) throw new Error('another user has created it');
    await chmod(this.path, this.#mode);
    if (pid !== undefined) {
      await writeFile(resolvePidFile(this.path), `${pid}\n`);
      const socket = resolveSocket(this.path);
      if (this.#socket !== undefined && !existsSync(socket))
        await symlink(`/proc/${process.pid}/fd/${this.#socket.fd}`, socket);
    }
    // Last, so that a failed attempt is repeated.
    await writeFile(join(this.path, MARKER_NAME), '');
  }

  async remove(): Promise<void> {
    clearInterval(this.#toucher);
    await this.#socket?.close();
    await rm(this.path, { recursive: true, force: true });
  }

  /** Cleaners such as systemd-tmpfiles delete temporary files by age. */
  async #touch(): Promise<void> {
    const now = new Date();
    const names = await readdir(this.path, { recursive: true }).catch(() => []);
    await Promise.allSettled(['.', ...names].map((name) => utimes(join(this.path, name), now, now)));
  }
}
