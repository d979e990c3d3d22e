/** Runs agents and renderers in-process against a real store, and operates them with rosterctl. */
import { EventEmitter } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { runConfd } from '../../../confd/program/cli.ts';
import { type Logger, silentLogger } from '../../../lib/host/log.ts';
import { runRegistrator } from '../../../registrator/cli/cli.ts';
import { type Outcome, type RunOptions, rosterctl } from '../../ctl/run-ctl.ts';
import { eventually } from '../../registrator/wait.ts';

export interface Running {
  readonly warnings: readonly string[];
  /** With SIGUSR2, an agent leaves its keys to expire, as it would in a crash. */
  stop(signal?: NodeJS.Signals): Promise<void>;
}

export class Site {
  readonly folder = mkdtempSync(join(tmpdir(), 'roster-site-'));
  readonly #endpoint: string;
  readonly #running = new Set<Running>();
  /** `name:password` credentials by role, used once authentication is enabled. */
  users: Partial<Record<'agent' | 'renderer' | 'operator', string>> = {};

  constructor(endpoint: string) {
    this.#endpoint = endpoint;
  }

  write(path: string, text: string): string {
    const file = join(this.folder, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
    return file;
  }

  read(path: string): string {
    return readFileSync(join(this.folder, path), 'utf8');
  }

  ctl(line: string | readonly string[], options: RunOptions = {}, user = this.users.operator): Promise<Outcome> {
    const env = { ETCDCTL_ENDPOINTS: this.#endpoint, ...(user && { ETCDCTL_USER: user }) };
    return rosterctl(typeof line === 'string' ? line.split(' ') : line, { ...options, env });
  }

  /** Reruns the command until its output matches `pattern`, then returns the output. */
  async until(line: string, pattern: RegExp): Promise<string> {
    let stdout = '';
    const matches = async (): Promise<boolean> => {
      ({ stdout } = await this.ctl(line));
      return pattern.test(stdout);
    };
    await eventually(line, matches).catch((cause) => {
      throw new Error(`${line} never matched ${pattern}:\n${stdout}`, { cause });
    });
    return stdout;
  }

  agent(
    node: string,
    services: readonly object[],
    flags: readonly string[] = [],
    user = this.users.agent,
  ): Promise<Running> {
    const files = dirname(this.write(`${node}/services.json`, JSON.stringify({ services })));
    return this.registrator(['--no-docker', '--files', files, '--hostname', node, '--ip', '127.0.0.1', ...flags], user);
  }

  registrator(args: readonly string[], user = this.users.agent): Promise<Running> {
    const signals = new EventEmitter();
    const env = { ETCDCTL_ENDPOINTS: this.#endpoint, ...(user && { ETCDCTL_USER: user }) };
    return this.#start(
      (log, onReady) => runRegistrator(args, { env, signals, log, onReady, stdio: 'ignore' }),
      (signal) => signals.emit(signal, signal),
    );
  }

  /** Starts a renderer for the resources in `<node>/conf.d`. */
  renderer(node: string, publish: 'state' | 'output' = 'state'): Promise<Running> {
    const stop = new AbortController();
    const args = [
      '--node',
      this.#endpoint,
      '--confdir',
      join(this.folder, node),
      '--watch',
      '--publish',
      publish,
      '--node-name',
      node,
    ];
    const environment = { PATH: process.env.PATH, ...(this.users.renderer && { ETCDCTL_USER: this.users.renderer }) };
    return this.#start(
      (log, onReady) => runConfd(args, stop.signal, { environment, log, onReady }),
      () => stop.abort(),
    );
  }

  async close(): Promise<void> {
    await Promise.all([...this.#running].map((running) => running.stop()));
    rmSync(this.folder, { recursive: true, force: true });
  }

  #start(
    run: (log: Logger, onReady: () => void) => Promise<number>,
    stop: (signal: NodeJS.Signals) => void,
  ): Promise<Running> {
    const warnings: string[] = [];
    const warn = (_fields: object, message: string): void => void warnings.push(message);
    return new Promise((resolve, reject) => {
      const running: Running = {
        warnings,
        stop: async (signal = 'SIGTERM') => {
          if (this.#running.delete(running)) stop(signal);
          await ended;
        },
      };
      this.#running.add(running);
      const ended = run({ ...silentLogger, warn, error: warn }, () => resolve(running));
      ended.then((code) => reject(new Error(`exited with ${code}: ${warnings.join('; ')}`)), reject);
    });
  }
}
