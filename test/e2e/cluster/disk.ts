/**
 * A small disk for one member: an ext4 image file mounted through a loop device. A test can fill it, or freeze it so
 * that every write blocks. Requires root and permission to mount.
 */
import { execFile, execFileSync } from 'node:child_process';
import { mkdir, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { atExit } from './at-exit.ts';

const execute = promisify(execFile);
const PATH = `${process.env.PATH ?? ''}:/usr/sbin:/sbin`;

async function run(file: string, ...args: string[]): Promise<void> {
  await execute(file, args, { env: { ...process.env, PATH } });
}

export class SmallDisk {
  readonly #image: string;
  readonly mountPoint: string;
  readonly #unregisterCleanup: () => void;
  #frozen = false;

  private constructor(image: string, dir: string) {
    this.#image = image;
    this.mountPoint = dir;
    // A process blocked on a frozen file system cannot exit, even on SIGKILL.
    this.#unregisterCleanup = atExit(() => {
      const env = { ...process.env, PATH };
      if (this.#frozen) execFileSync('fsfreeze', ['--unfreeze', dir], { env });
      execFileSync('umount', ['--lazy', dir], { env });
    });
  }

  /** Creates a disk in `parent`, or returns the reason it cannot be created. */
  static async create(parent: string, megabytes: number): Promise<SmallDisk | string> {
    if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'a disk of its own needs root on Linux';
    const image = join(parent, 'disk.img');
    const dir = join(parent, 'disk');
    try {
      await mkdir(dir, { recursive: true });
      await writeFile(image, '');
      await truncate(image, megabytes * 1024 * 1024);
      await run('mkfs.ext4', '-q', '-m', '0', image);
      await run('mount', '-o', 'loop', image, dir);
    } catch (error) {
      await rm(image, { force: true });
      return `mounts are not permitted here: ${(error as Error).message.split('\n')[0]}`;
    }
    return new SmallDisk(image, dir);
  }

  /** Fills the disk completely. */
  async fill(): Promise<void> {
    // dd fails with "No space left on device", as intended.
    await run('dd', 'if=/dev/zero', `of=${this.#ballastPath}`, 'bs=1M', 'oflag=append', 'conv=notrunc').catch(() => {});
    await run('dd', 'if=/dev/zero', `of=${this.#ballastPath}`, 'bs=4k', 'oflag=append', 'conv=notrunc').catch(() => {});
  }

  async free(): Promise<void> {
    await rm(this.#ballastPath, { force: true });
  }

  /** Blocks every write until `thaw` is called. */
  async freeze(): Promise<void> {
    this.#frozen = true;
    await run('fsfreeze', '--freeze', this.mountPoint);
  }

  async thaw(): Promise<void> {
    await run('fsfreeze', '--unfreeze', this.mountPoint).catch(() => {});
    this.#frozen = false;
  }

  /** Unmounts and deletes the disk. All processes that use it must have exited. */
  async remove(): Promise<void> {
    if (this.#frozen) await this.thaw();
    await run('umount', this.mountPoint).catch(() => run('umount', '--lazy', this.mountPoint));
    this.#unregisterCleanup();
    await rm(this.#image, { force: true });
  }

  get #ballastPath(): string {
    return join(this.mountPoint, 'ballast');
  }
}
