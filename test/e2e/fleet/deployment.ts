/** Runs agents and renderers in-process against a real store, and operates them with rosterctl. */
import { EventEmitter } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { runConfd } from '../../../confd/cli/cli.ts';
import { type Logger, silentLogger } from '../../../lib/log/log.ts';
import { runRegistrator } from '../../../registrator/cli/cli.ts';
import { type Outcome, type RunOptions, rosterctl } from '../../ctl/run-ctl.ts';
import { eventually } from '../../registrator/wait.ts';

export interface RunningComponent {
  readonly warnings: readonly string[];
  /** With SIGUSR2, an agent leaves its keys to expire, as it would in a crash. */
  stop(signal?: NodeJS.Signals): Promise<void>;
}

export class TestDeployment {
  readonly directory = mkdtempSync(join(tmpdir(), 'roster-site-'));
  readonly #endpoint: string;
  readonly #running = new Set<RunningComponent>();
  /** `name:password` credentials by role, used once authentication is enabled. */
  users: Partial<Record<'agent' | 'renderer' | 'operator', string>> = {};

  constructor(endpoint: string) {
    this.#endpoint = endpoint;
  }

  write(path: string, text: string): string {
    const file = join(this.directory, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
    return file;
  }

  read(path: string): string {
    return readFileSync(join(this.directory, path), 'utf8');
  }

  ctl(line: string | readonly string[], options: RunOptions = {}, user = this.users.operator): Promise<Outcome> {
    const env = { ETCDCTL_ENDPOINTS: this.#endpoint, ...(user && { ETCDCTL_USER: user }) };
    return rosterctl(typeof line === 'string' ? line.split(' ') : line, { ...options, env });
  }

  /** Runs a command that only prepares a test. It must succeed, so it gets enough time for a loaded host. */
  async prepare(line: string | readonly string[], user = this.users.operator): Promise<void> {
    const args = typeof line === 'string' ? line.split(' ') : line;
    const { code, stderr } = await this.ctl(['--dial-timeout=30s', '--command-timeout=30s', ...args], {}, user);
    if (code !== 0) throw new Error(`rosterctl ${args.join(' ')} exited with ${code}: ${stderr}`);
  }

  /** Reruns the command until its output matches `pattern`, then returns the output. */
  async waitForOutput(line: string, pattern: RegExp): Promise<string> {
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

  startAgent(
    node: string,
    services: readonly object[],
    flags: readonly string[] = [],
    user = this.users.agent,
  ): Promise<RunningComponent> {
    const files = dirname(this.write(`${node}/services.json`, JSON.stringify({ services })));
    return this.startAgentWithArgs(
      ['--no-docker', '--files', files, '--hostname', node, '--ip', '127.0.0.1', ...flags],
      user,
    );
  }

  startAgentWithArgs(args: readonly string[], user = this.users.agent): Promise<RunningComponent> {
    const signals = new EventEmitter();
    const env = { ETCDCTL_ENDPOINTS: this.#endpoint, ...(user && { ETCDCTL_USER: user }) };
    return this.#start(
      (log, onReady) => runRegistrator(args, { env, signals, log, onReady, stdio: 'ignore' }),
      (signal) => signals.emit(signal, signal),
    );
  }

  /** Starts a renderer for the resources in `<node>/conf.d`. */
  startRenderer(node: string, publish: 'state' | 'output' = 'state'): Promise<RunningComponent> {
    const stop = new AbortController();
    const args = [
      '--node',
      this.#endpoint,
      '--confdir',
      join(this.directory, node),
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
    rmSync(this.directory, { recursive: true, force: true });
  }

  #start(
    run: (log: Logger, onReady: () => void) => Promise<number>,
    stop: (signal: NodeJS.Signals) => void,
  ): Promise<RunningComponent> {
    const warnings: string[] = [];
    const warn = (_fields: object, message: string): void => void warnings.push(message);
    return new Promise((resolve, reject) => {
      const running: RunningComponent = {
        warnings,
        stop: async (signal = 'SIGTERM') => {
          if (this.#running.delete(running)) stop(signal);
          await exited;
        },
      };
      this.#running.add(running);
      const exited = run({ ...silentLogger, warn, error: warn }, () => resolve(running));
      exited.then((code) => reject(new Error(`exited with ${code}: ${warnings.join('; ')}`)), reject);
    });
  }
}
