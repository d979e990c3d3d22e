/** Runs processes in their own Linux namespaces, like containers. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import type { TestContext } from 'vitest';

const UNSHARE_FLAGS = {
  pid: ['--pid', '--fork', '--mount-proc', '--kill-child'],
  net: ['--net'],
  mount: ['--mount'],
} as const;
export type Namespace = keyof typeof UNSHARE_FLAGS;

/** Skips the test if these namespaces cannot be created. */
export function requireNamespaces(context: Pick<TestContext, 'skip'>, ...kinds: Namespace[]): void {
  const { status, error } = spawnSync('unshare', [...kinds.flatMap((kind) => UNSHARE_FLAGS[kind]), 'true']);
  if (status === 0) return;
  const reason = error === undefined ? 'needs root or CAP_SYS_ADMIN' : 'is not installed: apt-get install util-linux';
  context.skip(`unshare ${kinds.join(' ')} ${reason}`);
}

/** A size-limited tmpfs in its own mount namespace. */
export class SmallDisk {
  /** The path as seen by processes whose command is prefixed with {@link enterCommand}. */
  readonly mountPoint: string;
  readonly #namespaceHolder: ChildProcess;

  private constructor(mountPoint: string, holder: ChildProcess) {
    this.mountPoint = mountPoint;
    this.#namespaceHolder = holder;
  }

  /** `mountPoint` must be an empty directory. */
  static async mount(mountPoint: string, megabytes: number): Promise<SmallDisk> {
    // `cat` exits along with this process, because its stdin pipe closes.
    const script = `mount --make-rprivate / && mount -t tmpfs -o size=${megabytes}m tmpfs "$1" && echo mounted && exec cat`;
    const holder = spawn('unshare', ['--mount', 'sh', '-c', script, 'sh', mountPoint], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    await new Promise((resolve, reject) => {
      holder.stdout.once('data', resolve);
      holder.once('exit', () => reject(new Error('the small disk could not be mounted')));
    });
    return new SmallDisk(mountPoint, holder);
  }

  get enterCommand(): string[] {
    return ['nsenter', `--mount=/proc/${this.#namespaceHolder.pid}/ns/mnt`];
  }

  /** The path as seen by this process. */
  get path(): string {
    return `/proc/${this.#namespaceHolder.pid}/root${this.mountPoint}`;
  }

  /** Consumes all free space with a file named `name`. Remove the file to free the space. */
  fill(name: string): void {
    const descriptor = fs.openSync(`${this.path}/${name}`, 'w');
    try {
      for (const bytes of [1 << 20, 1 << 12]) {
        const chunk = new Uint8Array(bytes);
        try {
          for (;;) fs.writeSync(descriptor, chunk);
        } catch (error) {
          if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
        }
      }
    } finally {
      fs.closeSync(descriptor);
    }
  }

  async close(): Promise<void> {
    const exited = new Promise((resolve) => this.#namespaceHolder.once('exit', resolve));
    if (this.#namespaceHolder.exitCode === null && this.#namespaceHolder.kill('SIGKILL')) await exited;
  }
}

/** A process running in new namespaces. */
export class NamespacedProcess {
  readonly gone: Promise<number | null>;
  readonly #unshareProcess: ChildProcess;
  #output = '';

  constructor(kinds: readonly Namespace[], command: readonly string[]) {
    const options = kinds.flatMap((kind) => UNSHARE_FLAGS[kind]);
    this.#unshareProcess = spawn('unshare', [...options, ...command], { stdio: ['ignore', 'pipe', 'pipe'] });
    for (const stream of [this.#unshareProcess.stdout!, this.#unshareProcess.stderr!]) {
      stream.setEncoding('utf8').on('data', (chunk: string) => {
        this.#output += chunk;
      });
    }
    this.gone = new Promise((resolve) => {
      this.#unshareProcess.once('exit', resolve);
      this.#unshareProcess.once('error', () => resolve(null));
    });
  }

  /** The output so far. */
  get output(): string {
    return this.#output;
  }

  /** Sends SIGTERM to the process itself, or kills everything with SIGKILL. Resolves to the exit code. */
  end(signal: 'SIGTERM' | 'SIGKILL'): Promise<number | null> {
    const { pid } = this.#unshareProcess;
    const children = `/proc/${pid}/task/${pid}/children`;
    const child = fs.existsSync(children) ? Number.parseInt(fs.readFileSync(children, 'latin1'), 10) : Number.NaN;
    if (Number.isNaN(child)) this.#unshareProcess.kill('SIGKILL');
    else process.kill(child, signal);
    return this.gone;
  }
}
