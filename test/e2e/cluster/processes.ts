/**
 * Runs one cluster member as a real etcd or Roster process, with the same flags for both. A member has its own ports,
 * data directory and log, and is unaware of the other members.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, existsSync, mkdirSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort } from '../../support/ports.ts';
import { rosterMain } from '../../support/roster.ts';
import { atExit } from './at-exit.ts';

export type ClusterKind = 'roster' | 'etcd';

const HEALTHY_TIMEOUT_MS = 60_000;
/** Number of log lines to include in error messages. */
const LOG_TAIL_LINES = 30;

/** Command prefix that kills the child if this process is killed before it can clean up. */
const KILL_ON_PARENT_EXIT = existsSync('/usr/bin/setpriv') ? ['/usr/bin/setpriv', '--pdeathsig', 'KILL', '--'] : [];

export interface MemberConfig {
  readonly kind: ClusterKind;
  readonly name: string;
  /** The data directory, which may be a mount point. */
  readonly dataDir: string;
  readonly logFile: string;
  readonly clientPort: number;
  /** The port on which the member listens for peers. */
  readonly peerPort: number;
  /** The port that other members connect to: either a proxy's port or `peerPort`. */
  readonly advertisedPeerPort: number;
}

export interface LaunchOptions {
  /** Additional flags, beyond those for ports and directories. */
  flags: readonly string[];
  /**
   * If set, supplies the member name and advertised peer URL, like the environment that `etcdctl member add` prints.
   */
  env?: Readonly<Record<string, string>>;
  /** The compiled `server/main.js` of another Roster version, or an executable. Defaults to the current build. */
  main?: string;
}

/** Allocates ports and a directory for a new member. */
export async function allocateMemberConfig(
  kind: ClusterKind,
  name: string,
  dir: string,
  dataDir = join(dir, name, 'data'),
): Promise<Omit<MemberConfig, 'advertisedPeerPort'>> {
  mkdirSync(join(dir, name), { recursive: true });
  const [clientPort, peerPort] = [await freePort(), await freePort()];
  return { kind, name, dataDir, logFile: join(dir, name, 'log'), clientPort, peerPort };
}

export class Member {
  readonly config: MemberConfig;
  #launchOptions: LaunchOptions;
  #child: ChildProcess | undefined;
  #exited: Promise<number | null> = Promise.resolve(null);
  #paused = false;

  constructor(config: MemberConfig, launch: LaunchOptions) {
    this.config = config;
    this.#launchOptions = launch;
  }

  get name(): string {
    return this.config.name;
  }

  /** The client address, `127.0.0.1:port`. */
  get endpoint(): string {
    return `127.0.0.1:${this.config.clientPort}`;
  }

  /** The peer URL that other members use. */
  get peerUrl(): string {
    return `http://127.0.0.1:${this.config.advertisedPeerPort}`;
  }

  /** Undefined while the process is not running. */
  get pid(): number | undefined {
    return this.#child?.pid;
  }

  get running(): boolean {
    return this.#child !== undefined;
  }

  /** Takes effect on the next start. */
  set main(path: string | undefined) {
    const { main: _, ...launch } = this.#launchOptions;
    this.#launchOptions = path === undefined ? launch : { ...launch, main: path };
  }

  get paused(): boolean {
    return this.#paused;
  }

  /** Resolves with the current process's exit code, or null if it was killed by a signal. */
  get exited(): Promise<number | null> {
    return this.#exited;
  }

  /** Starts the process without waiting for it to become healthy. `launch` also applies to later starts. */
  start(launch: LaunchOptions = this.#launchOptions): void {
    if (this.#child !== undefined) throw new Error(`${this.name} is running already`);
    this.#launchOptions = launch;
    const [file, ...args] = [...KILL_ON_PARENT_EXIT, ...this.#buildCommand()];
    const log = openSync(this.config.logFile, 'a');
    const env = { ...process.env, ...launch.env };
    const child = spawn(file!, args, { stdio: ['ignore', 'ignore', log], env });
    closeSync(log);
    const unregisterCleanup = atExit(() => child.kill('SIGKILL'));
    this.#child = child;
    this.#paused = false;
    this.#exited = new Promise((resolve) => {
      const onExit = (code: number | null): void => {
        unregisterCleanup();
        if (this.#child === child) this.#child = undefined;
        resolve(code);
      };
      child.once('exit', onExit);
      child.once('error', () => onExit(null));
    });
  }

  /**
   * Resolves when /health reports success, which requires a leader. Rejects with the tail of the log if the process
   * exits or the timeout elapses.
   */
  async waitUntilHealthy(timeoutMs = HEALTHY_TIMEOUT_MS): Promise<void> {
    const deadline = Date.now() + timeoutMs;
    while (this.running) {
      const signal = AbortSignal.timeout(1000);
      const ok = await fetch(`http://${this.endpoint}/health`, { signal }).then(
        async (response) => response.ok && (await response.text()).includes('true'),
        () => false,
      );
      if (ok) return;
      if (Date.now() > deadline)
        throw new Error(`${this.name} is not healthy after ${timeoutMs} ms:\n${this.tailLog()}`);
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
    throw new Error(`${this.name} has ended:\n${this.tailLog()}`);
  }

  async kill(): Promise<void> {
    this.#child?.kill('SIGKILL');
    await this.#exited;
  }

  /** Sends SIGTERM, and resolves with the exit code. */
  terminate(): Promise<number | null> {
    this.#child?.kill('SIGTERM');
    return this.#exited;
  }

  pause(): void {
    if (this.#child?.kill('SIGSTOP')) this.#paused = true;
  }

  resume(): void {
    this.#child?.kill('SIGCONT');
    this.#paused = false;
  }

  /** Returns the last lines of the log, which persists across restarts. */
  tailLog(lines = LOG_TAIL_LINES): string {
    return readFileSync(this.config.logFile, 'utf8').trimEnd().split('\n').slice(-lines).join('\n');
  }

  #buildCommand(): string[] {
    const { kind, name, dataDir, clientPort, peerPort } = this.config;
    const client = `http://127.0.0.1:${clientPort}`;
    const { main = rosterMain } = this.#launchOptions;
    const roster = main.endsWith('.js') ? [process.execPath, main, 'serve'] : [main, 'serve'];
    const program = kind === 'etcd' ? ['etcd'] : roster;
    const locationFlags = [
      '--data-dir',
      dataDir,
      '--listen-client-urls',
      client,
      '--advertise-client-urls',
      client,
    ].concat(['--listen-peer-urls', `http://127.0.0.1:${peerPort}`]);
    const identityFlags = ['--name', name, '--initial-advertise-peer-urls', this.peerUrl];
    return [
      ...program,
      ...locationFlags,
      '--bcrypt-cost',
      '4',
      ...(this.#launchOptions.env === undefined ? identityFlags : []),
      ...this.#launchOptions.flags,
    ];
  }
}
