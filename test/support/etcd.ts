import { type ChildProcess, spawn } from 'node:child_process';
import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from './ports.ts';

export interface RunningEtcd {
  /** `127.0.0.1:port` of the client listener. */
  readonly endpoint: string;
  readonly pid: number;
  readonly dataDir: string;
  /** Kills the process, with SIGKILL by default. A later `start` reuses the same ports and data. */
  kill(signal?: NodeJS.Signals): Promise<void>;
  /** Restarts the server after `kill`. Resolves once it responds. */
  start(): Promise<void>;
  /** Kills the process and removes its data. */
  stop(): Promise<void>;
}

const START_TIMEOUT_MS = 60_000;

/**
 * Starts a real single-member etcd on free ports, with either a new data directory or a copy of `dataDir`. Resolves
 * once it responds.
 */
export async function startEtcd(
  binary = 'etcd-newest',
  args: readonly string[] = [],
  dataDir?: string,
): Promise<RunningEtcd> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-etcd-'));
  if (dataDir !== undefined) await cp(dataDir, directory, { recursive: true });
  const peer = `http://127.0.0.1:${await freePort()}`;
  const server = new Member(binary, `127.0.0.1:${await freePort()}`, directory, [
    '--listen-peer-urls',
    peer,
    '--initial-advertise-peer-urls',
    peer,
    '--initial-cluster',
    `default=${peer}`,
    ...args,
  ]);
  const stop = async () => {
    await server.kill();
    await rm(directory, { recursive: true, force: true });
  };
  await server.start().catch(async (error: unknown) => {
    await stop();
    throw error;
  });
  return {
    endpoint: server.endpoint,
    dataDir: directory,
    get pid() {
      return server.pid;
    },
    kill: (signal) => server.kill(signal),
    start: () => server.start(),
    stop,
  };
}

/**
 * Resolves when `endpoint` is ready for a membership change. If a change arrives before the previous one is marked as
 * applied, etcd drops it and never responds. A linearizable read completes only after that point.
 */
export async function waitUntilReconfigurable(endpoint: string): Promise<void> {
  const response = await fetch(`http://${endpoint}/v3/kv/range`, { method: 'POST', body: '{"key":"AA=="}' });
  await response.arrayBuffer();
}

export interface RunningEtcdCluster {
  readonly members: readonly Omit<RunningEtcd, 'stop'>[];
  /** In the same order as `members`, which are named m0, m1, and so on. */
  readonly peerUrls: readonly string[];
  /** Kills all members and removes their data. */
  stop(): Promise<void>;
}

/** Starts a new cluster of real etcd members. Resolves once all of them respond. */
export async function startEtcdCluster(
  size: number,
  binary = 'etcd-newest',
  args: readonly string[] = [],
): Promise<RunningEtcdCluster> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-etcd-'));
  const peers: string[] = [];
  for (let i = 0; i < size; i++) peers.push(`http://127.0.0.1:${await freePort()}`);
  const members: Member[] = [];
  for (const [i, peer] of peers.entries()) {
    const flags = ['--name', `m${i}`, '--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer];
    const all = peers.map((url, j) => `m${j}=${url}`).join(',');
    const endpoint = `127.0.0.1:${await freePort()}`;
    members.push(new Member(binary, endpoint, join(directory, `m${i}`), [...flags, '--initial-cluster', all, ...args]));
  }
  const cluster: RunningEtcdCluster = {
    members,
    peerUrls: peers,
    async stop() {
      await Promise.all(members.map((member) => member.kill()));
      await rm(directory, { recursive: true, force: true });
    },
  };
  await Promise.all(members.map((member) => member.start())).catch(async (error: unknown) => {
    await cluster.stop();
    throw error;
  });
  return cluster;
}

/** An etcd process that can be restarted with the same ports and data. */
class Member {
  readonly endpoint: string;
  readonly dataDir: string;
  readonly #binary: string;
  readonly #flags: readonly string[];
  #child: ChildProcess | undefined;
  #exited: Promise<void> = Promise.resolve();

  constructor(binary: string, endpoint: string, dataDir: string, flags: readonly string[]) {
    const url = `http://${endpoint}`;
    this.endpoint = endpoint;
    this.dataDir = dataDir;
    this.#binary = binary;
    const urls = ['--listen-client-urls', url, '--advertise-client-urls', url];
    this.#flags = ['--data-dir', dataDir, '--bcrypt-cost', '4', ...urls, ...flags];
  }

  get pid(): number {
    return this.#child!.pid!;
  }

  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.#child?.kill(signal);
    await this.#exited;
  }

  async start(): Promise<void> {
    const child = spawn(this.#binary, this.#flags, { stdio: 'ignore' });
    this.#child = child;
    this.#exited = new Promise<void>((resolve) => {
      child.once('exit', () => resolve());
      child.once('error', () => resolve());
    });
    const deadline = Date.now() + START_TIMEOUT_MS;
    for (;;) {
      const healthy = await fetch(`http://${this.endpoint}/health`)
        .then((response) => response.ok)
        .catch(() => false);
      if (healthy) return;
      if (child.exitCode !== null || child.signalCode !== null || Date.now() > deadline) {
        child.kill('SIGKILL');
        throw new Error(`etcd did not start on ${this.endpoint}`);
      }
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }
}
