/** Runs a real HAProxy in its own directory so that several instances can use the same configuration. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type Agent, get, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished } from 'vitest';

export type Row = Readonly<Record<string, string>>;

/** Configuration preamble for {@link Haproxy}. It ends inside the `global` section. */
export const GLOBAL_SECTION =
  'global\n  stats socket unix@admin.sock level admin\n  node "$NODE_NAME"\n  maxconn 100\n';
export const BIND = 'bind unix@front.sock';

export class Haproxy {
  readonly #directory = mkdtempSync(join(tmpdir(), 'haproxy-'));
  /** Sent in health checks. */
  readonly node = basename(this.#directory);
  readonly socket = join(this.#directory, 'admin.sock');
  readonly #child: ChildProcess;
  readonly #exited: Promise<unknown>;
  #output = '';

  private constructor(binary: string, config: string) {
    writeFileSync(join(this.#directory, 'haproxy.cfg'), config);
    this.#child = spawn(binary, ['-db', '-f', 'haproxy.cfg'], {
      cwd: this.#directory,
      env: { NODE_NAME: this.node },
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    this.#child.stderr!.on('data', (chunk: Buffer) => {
      this.#output += chunk.toString();
    });
    this.#exited = once(this.#child, 'close');
  }

  /** The process is stopped automatically when the test ends. */
  static async start(binary: string, config: string): Promise<Haproxy> {
    const haproxy = new Haproxy(binary, config);
    onTestFinished(() => haproxy.stop());
    const readInfo = () => haproxy.runCommand('show info').catch(String);
    await expect.poll(readInfo, { interval: 10 }).toContain('Uptime');
    return haproxy;
  }

  async stop(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#exited;
    rmSync(this.#directory, { recursive: true, force: true });
  }

  runCommand(command: string): Promise<string> {
    const socket = connect(this.socket);
    socket.write(`${command}\n`);
    return text(socket).catch((cause) => {
      throw new Error(`${command}: no response; HAProxy's output:\n${this.#output}`, { cause });
    });
  }

  /** Parses a response whose header line starts with `# `. */
  async queryTable(command: string, separator = ' '): Promise<Row[]> {
    const response = await this.runCommand(command);
    const lines = response.slice(response.indexOf('# ') + 2).split('\n');
    const [header, ...rows] = lines.filter((line) => line !== '').map((line) => line.split(separator));
    return rows.map((row) => Object.fromEntries(header!.map((name, index) => [name, row[index] ?? ''])));
  }

  /** Resolves when the response starts. */
  async open(path: string, headers: Record<string, string> = {}, agent: Agent | false = false) {
    const request = get({ socketPath: join(this.#directory, 'front.sock'), path, headers, agent });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    request.on('error', () => {});
    return response.on('error', () => {});
  }

  async request(path: string, headers?: Record<string, string>, agent?: Agent): Promise<string> {
    const response = await this.open(path, headers, agent);
    const body = await text(response);
    return response.statusCode === 200 ? body : `status ${response.statusCode}`;
  }
}
