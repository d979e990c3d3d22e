/**
 * The temporary directory of a standalone proxy. The state directory would not do, because nginx's workers cannot enter
 * it, and socket paths must be short.
 */
import { existsSync } from 'node:fs';
import { chmod, lstat, mkdir, mkdtemp, readdir, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export const RUN_DIR_PREFIX = 'roster-proxy-';

/** Unlike the proxy's own files, this one exists at all times, unless the directory has been emptied. */
const MARKER_NAME = 'in-use';
const TOUCH_INTERVAL_MS = 3_600_000;

export class RunDirectory {
  readonly path: string;
  readonly #mode: number;
  readonly #toucher = setInterval(() => void this.#touch(), TOUCH_INTERVAL_MS).unref();

  private constructor(path: string, mode: number) {
    this.path = path;
    this.#mode = mode;
  }

  static async create(mode: number): Promise<RunDirectory> {
    const directory = new RunDirectory(await mkdtemp(join(tmpdir(), RUN_DIR_PREFIX)), mode);
    await directory.restore();
    return directory;
  }

  get isIntact(): boolean {
    return existsSync(join(this.path, MARKER_NAME));
  }

  /** Rejects if another user has taken the name. */
  async restore(): Promise<void> {
    await mkdir(this.path, { recursive: true, mode: 0o700 });
    const stats = await lstat(this.path);
    if (!stats.isDirectory() || stats.uid !== process.geteuid?.()) throw new Error('another user has created it');
    await chmod(this.path, this.#mode);
    await writeFile(join(this.path, MARKER_NAME), '');
  }

  async remove(): Promise<void> {
    clearInterval(this.#toucher);
    await rm(this.path, { recursive: true, force: true });
  }

  /** Cleaners such as systemd-tmpfiles delete temporary files by age. */
  async #touch(): Promise<void> {
    const now = new Date();
    const names = await readdir(this.path, { recursive: true }).catch(() => []);
    await Promise.allSettled(['.', ...names].map((name) => utimes(join(this.path, name), now, now)));
  }
}
