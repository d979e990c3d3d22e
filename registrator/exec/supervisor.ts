/**
 * Runs a wrapped command and forwards signals to it. The command is restarted only for a new environment or after a
 * crash with a canary or drift; any other exit is left to the service manager. It can be process 1 of a container.
 */
import type { Environment } from '../../lib/flags/environment.ts';
import { type Logger, messageOf } from '../../lib/host/log.ts';
import { collectOrphans } from '../../lib/process/orphans.ts';
import { exitCodeOf, type Signals } from '../../lib/host/stop-requests.ts';
import type { CommandConfig } from './command-config.ts';
import { ProcessGroup } from './process-group.ts';
import { Stop } from './stop.ts';

/** Signals that end the command. The service is drained first. */
const STOPS: readonly NodeJS.Signals[] = ['SIGTERM', 'SIGINT', 'SIGQUIT'];
/** Signals that are passed on at once: all others that have a meaning for servers. */
const PASSED: readonly NodeJS.Signals[] = [
  ...(['SIGHUP', 'SIGUSR1', 'SIGUSR2', 'SIGWINCH', 'SIGCONT', 'SIGTTIN', 'SIGTTOU'] as const),
  ...(['SIGALRM', 'SIGVTALRM', 'SIGIO', 'SIGURG', 'SIGPWR'] as const),
];
/** As in env(1) and timeout(1): the wrapper failed, and the command never ran. */
const EXIT_WRAPPER_FAILED = 125;

/** The service that a command is registered as. */
export interface Registration {
  /** Registers the service once the command listens, unless `signal` fires first. */
  register(signal: AbortSignal): Promise<void>;
  /** Resolves with the milliseconds that clients need to notice. */
  drain(): Promise<number>;
  close(): Promise<unknown>;
}

export interface SupervisorOptions {
  readonly command: readonly [string, ...string[]];
  /** The environment if there is no `config`. */
  readonly env?: Environment;
  /** Started and closed by the supervisor. */
  readonly config?: CommandConfig | undefined;
  readonly registration?: Registration;
  readonly killAfterMs?: number | undefined;
  readonly log: Logger;
  readonly signals: Signals;
  readonly stdio?: 'inherit' | 'ignore' | undefined;
  /** Called before the first start of the command. */
  readonly onConfigured?: (() => void) | undefined;
}

export class Supervisor {
  readonly #options: SupervisorOptions;
  #group: ProcessGroup | undefined;
  /** Defined while the command runs. */
  #stop: Stop | undefined;
  #stopSignal: NodeJS.Signals | undefined;

  constructor(options: SupervisorOptions) {
    this.#options = options;
  }

  /** Resolves with the command's last exit status, or 128 + n if signal n ended it. */
  async run(): Promise<number> {
    const { config, registration, log, onConfigured } = this.#options;
    const unlisten = this.#listen();
    const stopReaping = await collectOrphans(log);
    try {
      const isConfigured = config === undefined || (await this.#load(config));
      if (this.#stopSignal !== undefined) return exitCodeOf(this.#stopSignal);
      if (!isConfigured) return EXIT_WRAPPER_FAILED;
      onConfigured?.();
      for (let isFirst = true; ; isFirst = false) {
        const { status, isRestart } = await this.#runOnce();
        if (config === undefined || this.#stopSignal !== undefined) return status;
        const drained = registration?.drain();
        if (!isRestart && !(await this.#recover(config, status, isFirst))) return status;
        await Promise.all([drained, this.#group?.clean()]);
        if (this.#stopSignal !== undefined) return status;
      }
    } finally {
      await Promise.all([config?.leave(), registration?.close(), this.#group?.clean()]);
      unlisten();
      stopReaping();
    }
  }

  async #load(config: CommandConfig): Promise<boolean> {
    const { log } = this.#options;
    config.on('problem', ({ message: reason }) => log.warn({ reason }, 'using the last valid configuration'));
    config.on('change', () => this.#applyChange(config));
    try {
      await config.start();
    } catch (error) {
      if (this.#stopSignal === undefined) log.error({ reason: messageOf(error) }, 'cannot load the configuration');
      return false;
    }
    const { source, revision, emptyPrefixes: prefixes, settings } = config;
    if (source === 'snapshot') log.warn({ revision }, 'starting from the snapshot');
    if (prefixes.length > 0 && !settings.allowEmpty) log.warn({ prefixes }, 'some prefixes have no keys');
    if (settings.onChange === 'ignore') config.close();
    return true;
  }

  async #runOnce(): Promise<{ status: number; isRestart: boolean }> {
    const { command, config, env = {}, registration, killAfterMs, stdio = 'inherit', log } = this.#options;
    const group = new ProcessGroup(command, config?.value ?? env, stdio, log);
    config?.noteStarted();
    const serving = new AbortController();
    const registered = this.#announce(serving.signal);
    const drain =
      registration &&
      (() => {
        serving.abort();
        return registration.drain();
      });
    const stop = new Stop({ signal: (name) => void group.signal(name), drain, killAfterMs, log });
    this.#group = group;
    this.#stop = stop;
    const status = await group.ended;
    this.#stop = undefined;
    stop.close();
    serving.abort();
    await registered;
    return { status, isRestart: stop.begun };
  }

  async #announce(signal: AbortSignal): Promise<void> {
    await this.#options.registration?.register(signal);
    if (!signal.aborted) this.#options.config?.noteReady();
  }

  /** Returns true if a command that has exited by itself should start again with other values. */
  async #recover(config: CommandConfig, status: number, isFirst: boolean): Promise<boolean> {
    // A job that has finished must not run twice, but a server may answer the change signal with a clean exit.
    if (!config.isApplied) return status !== 0 || config.settings.onChange !== 'restart';
    // A command that has been restarted is a server, for which any exit is a failure.
    if ((status === 0 && isFirst) || !(await config.noteCrashed(status))) return false;
    this.#options.log.error(
      { status },
      'the command exited with a canary or drifted keys; returning to the stable release',
    );
    return true;
  }

  #applyChange(config: CommandConfig): void {
    const action = config.settings.onChange;
    if (this.#stop === undefined || this.#stop.begun || action === 'ignore') return;
    if (action === 'restart' && config.isApplied) return;
    this.#options.log.info({ revision: config.revision, action }, 'the configuration has changed');
    if (action === 'restart') void this.#stop.restart();
    else this.#group?.signal(action);
  }

  #requestStop(name: NodeJS.Signals): void {
    this.#stopSignal = name;
    if (this.#stop === undefined) this.#options.config?.close();
    else void this.#stop.signal(name);
  }

  #listen(): () => void {
    const { signals } = this.#options;
    const handlers = new Map<NodeJS.Signals, () => void>();
    for (const name of STOPS) handlers.set(name, () => this.#requestStop(name));
    for (const name of PASSED) handlers.set(name, () => void this.#group?.signal(name));
    for (const [name, handler] of handlers) signals.on(name, handler);
    return () => {
      for (const [name, handler] of handlers) signals.off(name, handler);
    };
  }
}
