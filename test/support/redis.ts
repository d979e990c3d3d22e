import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from './ports.ts';

export interface RunningRedis {
  /** `127.0.0.1:port` */
  readonly endpoint: string;
  readonly port: number;
  /** Kills the process. */
  kill(): Promise<void>;
  /** Restarts the server after `kill`, on the same port and with no data. */
  start(): Promise<void>;
  /** Kills the process and removes its directory. */
  stop(): Promise<void>;
}

const START_TIMEOUT_MS = 60_000;

/**
 * Starts a real redis-server on a free port with persistence disabled. Resolves once it accepts connections. If `tls`
 * is given, it accepts only TLS connections.
 */
export async function startRedis(
  binary: string,
  args: readonly string[] = [],
  tls?: { cert: string; key: string; ca: string },
): Promise<RunningRedis> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-redis-'));
  const port = await freePort();
  const listen = ['--port', tls === undefined ? String(port) : '0'];
  if (tls !== undefined) {
    listen.push('--tls-port', String(port));
    for (const [flag, text] of [
      ['--tls-cert-file', tls.cert],
      ['--tls-key-file', tls.key],
      ['--tls-ca-cert-file', tls.ca],
    ] as const) {
      const path = join(directory, `${flag.slice(6)}.pem`);
      await writeFile(path, text);
      listen.push(flag, path);
    }
  }
  const command = ['--bind', '127.0.0.1', '--dir', directory, '--save', '', ...listen, ...args];
  let child: ChildProcess;
  let exited = Promise.resolve();
  const server: RunningRedis = {
    endpoint: `127.0.0.1:${port}`,
    port,
    async kill() {
      child.kill('SIGKILL');
      await exited;
    },
    async start() {
      child = spawn(binary, command, { stdio: 'ignore' });
      exited = new Promise((resolve) => {
        child.once('exit', () => resolve());
        child.once('error', () => resolve());
      });
      const deadline = Date.now() + START_TIMEOUT_MS;
      while (!(await isListening(port))) {
        if (child.exitCode !== null || Date.now() > deadline) throw new Error(`redis-server did not start on ${port}`);
        await new Promise((resolve) => setTimeout(resolve, 20));
      }
    },
    async stop() {
      await server.kill();
      await rm(directory, { recursive: true, force: true });
    },
  };
  await server.start();
  return server;
}

function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1');
    const done = (result: boolean) => {
      socket.destroy();
      resolve(result);
    };
    socket.once('connect', () => done(true));
    socket.once('error', () => done(false));
  });
}
