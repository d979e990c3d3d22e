/** A site's hosts: network namespaces on one bridge, with no external route. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { closeSync, mkdirSync, openSync } from 'node:fs';
import { promisify } from 'node:util';

/** Located on the site's private tmpfs. */
export const SITE_DIRECTORY = '/run/site';
export const LOG_DIRECTORY = `${SITE_DIRECTORY}/logs`;
const SUBNET = '10.77.0';
const COMMAND_TIMEOUT_MS = 30_000;

export async function runCommand(program: string, ...args: string[]): Promise<void> {
  await promisify(execFile)(program, args, { timeout: COMMAND_TIMEOUT_MS });
}

const ip = (line: string): Promise<void> => runCommand('ip', ...line.split(' '));

/** Creates the bridge. The calling process sends its requests from the bridge's address. */
export async function createBridge(): Promise<void> {
  await ip('link add name site type bridge');
  await ip(`address add ${SUBNET}.1/24 dev site`);
  await ip('link set dev site up');
}

export class IsolatedHost {
  readonly name: string;
  readonly address: string;
  readonly directory: string;

  private constructor(name: string, address: string) {
    this.name = name;
    this.address = address;
    this.directory = `${SITE_DIRECTORY}/${name}`;
  }

  static async create(name: string, lastOctet: number): Promise<IsolatedHost> {
    const host = new IsolatedHost(name, `${SUBNET}.${lastOctet}`);
    mkdirSync(host.directory, { recursive: true });
    mkdirSync(LOG_DIRECTORY, { recursive: true });
    await ip(`netns add ${name}`);
    await ip(`link add name ${name} type veth peer name eth0 netns ${name}`);
    await ip(`link set dev ${name} master site up`);
    await ip(`-n ${name} address add ${host.address}/24 dev eth0`);
    await ip(`-n ${name} link set dev eth0 up`);
    await ip(`-n ${name} link set dev lo up`);
    return host;
  }

  run(...command: string[]): Promise<void> {
    return runCommand('nsenter', `--net=/run/netns/${this.name}`, ...command);
  }

  start(name: string, command: readonly string[]): Daemon {
    return new Daemon(this, name, command);
  }

  /** Silently drops all packets to and from `peers`. Returns a function that heals the partition. */
  async partitionFrom(peers: readonly IsolatedHost[]): Promise<() => Promise<void>> {
    const apply = async (action: string): Promise<void> => {
      const sources = (hosts: readonly IsolatedHost[]): string => hosts.map(({ address }) => address).join();
      // Receivers drop the packets, because a rule on the sender would make its system calls fail.
      await this.run('iptables', '-w', action, 'INPUT', '-s', sources(peers), '-j', 'DROP');
      for (const peer of peers) await peer.run('iptables', '-w', action, 'INPUT', '-s', this.address, '-j', 'DROP');
    };
    await apply('-A');
    return () => apply('-D');
  }

  /** Silently drops all IP packets. ARP still works, so peers see timeouts, as they do behind a router. */
  async dropAllPackets(): Promise<void> {
    await this.run('sh', '-c', 'iptables -w -P INPUT DROP && iptables -w -P OUTPUT DROP');
  }
}

/** A long-running process on a host. */
export class Daemon {
  readonly #host: IsolatedHost;
  readonly #name: string;
  readonly #command: readonly string[];
  #child!: ChildProcess;
  #exited!: Promise<unknown>;

  constructor(host: IsolatedHost, name: string, command: readonly string[]) {
    this.#host = host;
    this.#name = name;
    this.#command = command;
    this.start();
  }

  start(): void {
    const { name, directory } = this.#host;
    const log = openSync(`${LOG_DIRECTORY}/${name}-${this.#name}.log`, 'a');
    const child = spawn('nsenter', [`--net=/run/netns/${name}`, ...this.#command], {
      cwd: directory,
      env: { PATH: process.env.PATH, HOME: directory },
      stdio: ['ignore', log, log],
    });
    closeSync(log);
    this.#child = child;
    this.#exited = new Promise((resolve) => child.once('exit', resolve));
  }

  signal(signal: NodeJS.Signals): void {
    if (!this.#child.kill(signal)) throw new Error(`${this.#name} on ${this.#host.name} exited unexpectedly`);
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    this.signal(signal);
    await this.#exited;
  }

  async restart(signal: NodeJS.Signals): Promise<void> {
    await this.stop(signal);
    this.start();
  }
}
