import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePort } from './ports.ts';

/** Entry points of the compiled commands. `npm run test:slow` builds them first. */
export const rosterMain = fileURLToPath(new URL('../../dist/server/main.js', import.meta.url));
export const rosterctlMain = fileURLToPath(new URL('../../dist/ctl/main.js', import.meta.url));

/** Add this to an environment that is built from scratch, or its Node.js processes compile all of their code again. */
export const COMPILE_CACHE_ENV = { NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE };

const START_TIMEOUT_MS = 60_000;
const FAST_BCRYPT_FLAGS = ['--bcrypt-cost', '4'];

/** Matches the interface of a real etcd (etcd.ts) so that a suite can run against both. */
export interface RunningRoster {
  /** `127.0.0.1:port` of the client listener. */
  readonly endpoint: string;
  readonly pid: number;
  readonly dataDir: string;
  /** Standard error output since the last start. */
  readonly log: string;
  /** Kills the process. A later `start` reuses the same port and data. */
  kill(): Promise<void>;
  /** Sends SIGTERM. Resolves with the exit code. */
  terminate(): Promise<number | null>;
  /** Restarts the server after `kill` or `terminate`. Resolves once it responds. */
  start(): Promise<void>;
  /** Kills the process and removes its data. */
  stop(): Promise<void>;
}

/** Starts `roster serve` in its own process, on a free port and with a new data directory. */
export async function startRoster(args: readonly string[] = []): Promise<RunningRoster> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-serve-'));
  const dataDir = join(directory, 'data');
  const endpoint = `127.0.0.1:${await freePort()}`;
  const flags = [
    '--data-dir',
    dataDir,
    ...buildClientFlags(endpoint),
    '--listen-peer-urls',
    'http://127.0.0.1:0',
    ...args,
  ];
  const server = new Server(endpoint, dataDir, flags);
  const stop = async () => {
    await server.kill();
    await rm(directory, { recursive: true, force: true });
  };
  await server.start().catch(async (error) => {
    await stop();
    throw error;
  });
  return {
    endpoint,
    dataDir,
    get pid() {
      return server.pid;
    },
    get log() {
      return server.log;
    },
    kill: () => server.kill(),
    terminate: () => server.terminate(),
    start: () => server.start(),
    stop,
  };
}

/** Creates, but does not start, a `roster serve` process for an existing data directory and a given endpoint. */
export function createRosterServer(dataDir: string, endpoint: string, args: readonly string[] = []) {
  const flags = [
    '--data-dir',
    dataDir,
    ...buildClientFlags(endpoint),
    '--listen-peer-urls',
    'http://127.0.0.1:0',
    ...args,
  ];
  return new Server(endpoint, dataDir, flags);
}

function buildClientFlags(endpoint: string): string[] {
  return ['--listen-client-urls', `http://${endpoint}`, '--advertise-client-urls', `http://${endpoint}`];
}

/** A cluster member. It can be restarted after `kill` or `terminate`, or after it exits on its own. */
export interface RunningMember {
  readonly name: string;
  /** `127.0.0.1:port` of the client listener. */
  readonly endpoint: string;
  readonly peerUrl: string;
  readonly dataDir: string;
  readonly pid: number;
  /** Standard error output since the last start. */
  readonly log: string;
  /** Resolves to the exit code when the most recent process exits. */
  readonly gone: Promise<number | null>;
  kill(): Promise<void>;
  terminate(): Promise<number | null>;
  /** `pause` sends SIGSTOP and `resume` sends SIGCONT. */
  pause(): void;
  resume(): void;
  /**
   * Starts the member, passing `extraFlags` for this start only. Resolves once it is healthy, meaning that it knows the
   * leader and can serve reads.
   */
  start(extraFlags?: readonly string[]): Promise<void>;
  /** Like `start`, but does not wait for the member to become healthy. */
  launch(extraFlags?: readonly string[]): void;
}

export interface RunningCluster {
  readonly members: RunningMember[];
  /** The client endpoints of all members. */
  readonly endpoints: string[];
  /**
   * Prepares a member with the flags to join the current `members` (`--initial-cluster-state existing`). Remove former
   * members from that list first. The new member's peer URL must be added to the cluster before it starts.
   */
  prepareMember(name: string): Promise<RunningMember>;
  /** Kills all members and removes their data. */
  stop(): Promise<void>;
}

/**
 * Starts a new cluster of `size` members (`m1`, `m2`, ...), each in its own process. Resolves once all are healthy.
 * `args` can depend on the members' addresses and can override `--initial-cluster`.
 */
export async function startCluster(
  size: number,
  args: readonly string[] | ((members: readonly RunningMember[]) => readonly string[]) = [],
  peerScheme: 'http' | 'https' = 'http',
): Promise<RunningCluster> {
  const resolveFlags = () => (typeof args === 'function' ? args(members) : args);
  const directory = await mkdtemp(join(tmpdir(), 'roster-cluster-'));
  const members: Member[] = [];
  const formatInitialCluster = () => members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');
  const addMember = async (name: string): Promise<Member> => {
    const member = new Member(name, directory, await freePort(), `${peerScheme}://127.0.0.1:${await freePort()}`);
    members.push(member);
    return member;
  };
  const cluster: RunningCluster = {
    members,
    get endpoints() {
      return members.map(({ endpoint }) => endpoint);
    },
    async prepareMember(name) {
      const member = await addMember(name);
      member.clusterFlags = [
        '--initial-cluster-state',
        'existing',
        '--initial-cluster',
        formatInitialCluster(),
        ...resolveFlags(),
      ];
      return member;
    },
    async stop() {
      for (const member of members) await member.kill();
      await rm(directory, { recursive: true, force: true });
    },
  };
  for (let i = 1; i <= size; i++) await addMember(`m${i}`);
  for (const member of members) member.clusterFlags = ['--initial-cluster', formatInitialCluster(), ...resolveFlags()];
  await Promise.all(members.map((member) => member.start())).catch(async (error: unknown) => {
    await cluster.stop();
    throw error;
  });
  return cluster;
}

/** A `roster serve` process that can be restarted with the same ports and data. */
class Server {
  readonly endpoint: string;
  readonly dataDir: string;
  readonly #flags: readonly string[];
  #child: ChildProcess | undefined;
  #log: string[] = [];
  #exited: Promise<number | null> = Promise.resolve(null);

  constructor(endpoint: string, dataDir: string, flags: readonly string[]) {
    if (!existsSync(rosterMain)) throw new Error('not built: run npm run build');
    this.endpoint = endpoint;
    this.dataDir = dataDir;
    this.#flags = flags;
  }

  get pid(): number {
    return this.#child!.pid!;
  }

  get log(): string {
    return this.#log.join('');
  }

  get gone(): Promise<number | null> {
    return this.#exited;
  }

  async kill(): Promise<void> {
    this.#child?.kill('SIGKILL');
    await this.#exited;
  }

  terminate(): Promise<number | null> {
    this.#child?.kill('SIGTERM');
    return this.#exited;
  }

  pause(): void {
    this.#child?.kill('SIGSTOP');
  }

  resume(): void {
    this.#child?.kill('SIGCONT');
  }

  launch(extraFlags: readonly string[] = []): void {
    const command = [rosterMain, 'serve', ...FAST_BCRYPT_FLAGS, ...this.#flags, ...extraFlags];
    const child = spawn(process.execPath, command, { stdio: ['ignore', 'ignore', 'pipe'] });
    const log: string[] = [];
    child.stderr.setEncoding('utf8').on('data', (chunk: string) => log.push(chunk));
    this.#child = child;
    this.#log = log;
    this.#exited = new Promise((resolve) => {
      child.once('close', resolve);
      child.once('error', () => resolve(null));
    });
  }

  async start(extraFlags: readonly string[] = []): Promise<void> {
    this.launch(extraFlags);
    const child = this.#child!;
    const deadline = Date.now() + START_TIMEOUT_MS;
    for (;;) {
      const healthy = await fetch(`http://${this.endpoint}/health`).then(
        (response) => response.ok,
        () => false,
      );
      if (healthy) return;
      if (child.exitCode !== null || child.signalCode !== null || Date.now() > deadline) {
        child.kill('SIGKILL');
        await this.#exited;
        throw new Error(`roster did not start on ${this.endpoint}:\n${this.log}`);
      }
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }
}

class Member extends Server implements RunningMember {
  readonly name: string;
  readonly peerUrl: string;
  /** Flags that depend on the other members. */
  clusterFlags: readonly string[] = [];

  constructor(name: string, directory: string, clientPort: number, peerUrl: string) {
    const endpoint = `127.0.0.1:${clientPort}`;
    const dataDir = join(directory, name);
    super(endpoint, dataDir, [
      '--name',
      name,
      '--data-dir',
      dataDir,
      ...buildClientFlags(endpoint),
      '--listen-peer-urls',
      peerUrl,
      '--initial-advertise-peer-urls',
      peerUrl,
    ]);
    this.name = name;
    this.peerUrl = peerUrl;
  }

  override launch(extraFlags: readonly string[] = []): void {
    super.launch([...this.clusterFlags, ...extraFlags]);
  }
}
