/**
 * Runs the servers under test as separate processes with identical flags and separate data directories, either as a
 * single member or as a local cluster.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { rmSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { getEtcdBinary } from './etcd-binary.ts';
import type { LoopDelay } from './loop-probe.ts';
import { steadyPort } from './ports.ts';
import { ROSTER_MAIN, readProfilingFlags, resolveEntryPoint } from './programs.ts';

const START_TIMEOUT_MS = 120_000;
const LOG_FLAGS = ['--log-level', 'error'];

/** `etcd`: the binary selected in etcd-binary.ts. `roster`: this build. `before`: another built checkout. */
export type ServerName = 'etcd' | 'roster' | 'before';

/** The servers that a benchmark compares by default. */
export const serverNames: readonly ServerName[] = ['etcd', 'roster'];

/** A cluster member. Its port and data persist across restarts. */
export class MemberUnderTest {
  readonly port: number;
  readonly dataDir: string;
  readonly #server: ServerName;
  readonly #flags: readonly string[];
  readonly #main: string;
  #child: ChildProcess | undefined;
  #exited: Promise<void> = Promise.resolve();

  /** `main` is Roster's compiled entry point. It is ignored for etcd. */
  constructor(server: ServerName, port: number, dataDir: string, flags: readonly string[], main = ROSTER_MAIN) {
    this.#main = main;
    this.#server = server;
    this.port = port;
    this.dataDir = dataDir;
    this.#flags = flags;
  }

  /** The process ID. Throws if the server is not running. */
  get pid(): number {
    const pid = this.#child?.pid;
    if (pid === undefined) throw new Error(`${this.#server} is not running`);
    return pid;
  }

  start(): void {
    const child =
      this.#server === 'etcd'
        ? spawn(getEtcdBinary(), this.#flags, { stdio: 'ignore' })
        : spawn(process.execPath, [...buildNodeFlags(), this.#main, 'serve', ...LOG_FLAGS, ...this.#flags], {
            stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
          });
    this.#child = child;
    this.#exited = new Promise((resolve) => child.once('exit', () => resolve()).once('error', () => resolve()));
    child.once('exit', () => runningProcesses.delete(child));
    runningProcesses.add(child);
  }

  /** Starts monitoring the member's event loop. No-op for etcd. */
  startLoopMonitor(): void {
    if (this.#server !== 'etcd') this.#child?.send('begin');
  }

  /** Returns the event loop delay since `startLoopMonitor`, or undefined for etcd. */
  async stopLoopMonitor(): Promise<LoopDelay | undefined> {
    const child = this.#child;
    if (this.#server === 'etcd' || child === undefined) return undefined;
    return await new Promise<LoopDelay>((resolve, reject) => {
      const onExit = (): void => reject(new Error('roster exited while its event loop was monitored'));
      child.once('exit', onExit);
      child.once('message', (delay) => {
        child.off('exit', onExit);
        resolve(delay as LoopDelay);
      });
      child.send('end');
    });
  }

  /** Waits until the member has a leader and is serving requests. */
  async waitUntilHealthy(): Promise<void> {
    const deadline = Date.now() + START_TIMEOUT_MS;
    for (;;) {
      const ok = await fetch(`http://127.0.0.1:${this.port}/health`).then(
        (response) => response.ok,
        () => false,
      );
      if (ok) return;
      if (this.#child?.exitCode !== null || this.#child.pid === undefined || Date.now() > deadline) {
        throw new Error(`${this.#server} did not start; is it installed?`);
      }
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#child?.kill(signal);
    await this.#exited;
  }
}

export interface ClusterUnderTest {
  readonly name: ServerName;
  readonly members: readonly MemberUnderTest[];
  stop(): Promise<void>;
}

interface ServerOptions {
  /** Parent of the data directories, preferably on a real disk. Default: the system temporary directory. */
  readonly folder?: string | undefined;
  /** Additional flags for every member. */
  readonly flags?: readonly string[];
  /** The built checkout to run instead of this one. */
  readonly checkout?: string | undefined;
}

/** Starts a cluster. On failure, kills its processes and removes its files. */
export async function startServers(
  name: ServerName,
  size: number,
  { folder = tmpdir(), flags: extra = [], checkout }: ServerOptions = {},
): Promise<ClusterUnderTest> {
  const dataDir = await mkdtemp(join(folder, `roster-bench-${name}-`));
  dataDirectories.add(dataDir);
  const ports: { client: number; peer: number }[] = [];
  for (let i = 0; i < size; i++) ports.push({ client: await steadyPort(), peer: await steadyPort() });
  const url = (port: number): string => `http://127.0.0.1:${port}`;
  const initial = ports.map(({ peer }, i) => `node${i}=${url(peer)}`).join(',');
  const members = ports.map(({ client, peer }, i) => {
    const memberDir = join(dataDir, `node${i}`);
    const flags = [...extra, '--name', `node${i}`, '--data-dir', memberDir, '--initial-cluster', initial];
    flags.push('--listen-client-urls', url(client), '--advertise-client-urls', url(client));
    flags.push('--listen-peer-urls', url(peer), '--initial-advertise-peer-urls', url(peer));
    return new MemberUnderTest(name, client, memberDir, flags, resolveEntryPoint('server', checkout));
  });
  const stop = async (): Promise<void> => {
    await Promise.all(members.map((member) => member.stop('SIGTERM')));
    await rm(dataDir, { recursive: true, force: true });
    dataDirectories.delete(dataDir);
  };
  try {
    for (const member of members) member.start();
    await Promise.all(members.map((member) => member.waitUntilHealthy()));
  } catch (error) {
    await Promise.all(members.map((member) => member.stop('SIGKILL')));
    await stop();
    throw error;
  }
  return { name, members, stop };
}

function buildNodeFlags(): string[] {
  return ['--import', new URL('./loop-probe.js', import.meta.url).href, ...readProfilingFlags()];
}

const runningProcesses = new Set<ChildProcess>();
const dataDirectories = new Set<string>();

/** Kills all servers and removes their data. Called when a benchmark is interrupted. */
export function killAllServers(): void {
  for (const child of runningProcesses) child.kill('SIGKILL');
  for (const directory of dataDirectories) rmSync(directory, { recursive: true, force: true });
}
