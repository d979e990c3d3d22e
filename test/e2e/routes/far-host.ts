/**
 * Another host, behind a veth pair. Linux treats loopback differently: it reuses blocked ports there, and has a larger MTU.
 * The host only opens listening sockets, and hands them to this process, where the tests can see the requests.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Server } from 'node:net';

const LISTENER = `
process.on('message', (host) => {
  const server = require('node:net').createServer().listen(0, host, () => process.send('', server, () => server.close()));
}).send('');`;
const SUBNET = '10.77.0';
const LINK = 'roster-far';
const ENV = { PATH: `${process.env.PATH}:/usr/sbin:/sbin` };

export class FarHost {
  readonly address = `${SUBNET}.2`;
  readonly #process: ChildProcess;
  #lastByte = 2;

  private constructor(child: ChildProcess) {
    this.#process = child;
  }

  static async start(): Promise<FarHost> {
    const child = spawn('unshare', ['--net', process.execPath, '-e', LISTENER], {
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    await once(child, 'message');
    const host = new FarHost(child);
    runIp(`link add ${LINK} type veth peer name eth0 netns ${child.pid}`);
    runIp(`address add ${SUBNET}.1/24 dev ${LINK}`);
    runIp(`link set ${LINK} up`);
    runIp(`address add ${host.address}/24 dev eth0`, child.pid);
    runIp('link set eth0 up', child.pid);
    return host;
  }

  /** Returns an address that can be lost on its own. */
  addAddress(): string {
    const address = `${SUBNET}.${++this.#lastByte}`;
    runIp(`address add ${address}/24 dev eth0`, this.#process.pid);
    return address;
  }

  /** Packets to the address then get no answer. */
  lose(address: string): void {
    runIp(`address delete ${address}/24 dev eth0`, this.#process.pid);
  }

  /** One call at a time. */
  async listen(address: string): Promise<Server> {
    this.#process.send(address);
    return (await once(this.#process, 'message'))[1];
  }

  async close(): Promise<void> {
    runIp(`link delete ${LINK}`);
    this.#process.kill();
    await once(this.#process, 'exit');
  }
}

/** Runs in the network namespace of `pid`. */
function runIp(command: string, pid = process.pid): void {
  execFileSync('nsenter', [`--net=/proc/${pid}/ns/net`, 'ip', ...command.split(' ')], { env: ENV });
}
