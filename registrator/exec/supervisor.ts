/**
 * Runs a wrapped command and forwards signals to it. The command is restarted only for a new environment or after a
 * crash with a canary or drift; any other exit is left to the service manager. It can be process 1 of a container.
 */
import type { Environment } from '../../lib/flags/environment.ts';
import { type Logger, messageOf } from '../../lib/host/log.ts';
import { exitCodeOf, type Signals } from '../../lib/host/stop-requests.ts';
import { inheritDescriptors, withListenPid } from '../../lib/process/descriptors.ts';
import { collectOrphans } from '../../lib/process/orphans.ts';
import type { Exit } from '../../lib/process/process-group.ts';
import { Program, STOP_TIMEOUT_MS } from '../../lib/process/program.ts';
import type { SignalScope } from '../../lib/process/signal-routing.ts';
import { isInteractive, SharedTerminal, takesOverTerminal } from '../../lib/process/terminal.ts';
import type { CommandConfig } from './command-config.ts';
import { SignalRelay } from './signal-relay.ts';
import { Stop } from './stop.ts';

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
  readonly signalScope?: SignalScope | undefined;
  readonly log: Logger;
  readonly signals: Signals;
  readonly stdio?: 'inherit' | 'ignore' | undefined;
  /** Inherited file descriptors that the command also gets. */
  readonly descriptors?: readonly number[] | undefined;
  /** Called before the first start of the command. */
  readonly onConfigured?: (() => void) | undefined;
}

export class Supervisor {
  readonly #options: SupervisorOptions;
  readonly #scope: SignalScope;
  #terminal: SharedTerminal | undefined;
  #program: Program | undefined;
  /** Defined while the command runs. */
  #stop: Stop | undefined;
  #stopSignal: NodeJS.Signals | undefined;
  /** When the command last received Ctrl-C from the terminal. Its exit is then no crash. */
  #interruptedMs: number | undefined;
  #deferredRestart: NodeJS.Timeout | undefined;
  #isRestarting = false;

  constructor(options: SupervisorOptions) {
    this.#options = options;
    this.#scope = options.signalScope ?? 'program';
  }

  /** Resolves with the command's last exit status, or 128 + n if signal n ended it. */
  async run(): Promise<number> {
    const { config, registration, log, onConfigured } = this.#options;
    const relay = this.#relaySignals();
    const stopReaping = await collectOrphans(log, { adopt: this.#terminal !== undefined });
    try {
      const isConfigured = config === undefined || (await this.#load(config));
      if (this.#stopSignal !== undefined) return exitCodeOf(this.#stopSignal);
      if (!isConfigured) return EXIT_WRAPPER_FAILED;
      onConfigured?.();
      for (let isFirst = true; ; isFirst = false) {
        const { status, isRestart } = await this.#runOnce();
        await relay.settled;
        if (config === undefined || this.#stopSignal !== undefined) return status;
        if (this.#interruptedMs !== undefined && !isRestart) return status;
        const drained = registration?.drain();
        if (!isRestart && !(await this.#recover(config, status, isFirst))) return status;
        await Promise.all([drained, this.#program?.gone]);
        await relay.settled;
        if (this.#stopSignal !== undefined) return status;
      }
    } finally {
      await Promise.all([config?.leave(), registration?.close(), this.#program?.gone]);
      relay.close();
      this.#terminal?.close();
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
    const { config, registration, killAfterMs, log } = this.#options;
    const program = this.#start();
    config?.noteStarted();
    const serving = new AbortController();
    const registered = this.#announce(serving.signal);
    const drain =
      registration &&
      (() => {
        serving.abort();
        return registration.drain();
      });
    const stop = new Stop({ program, drain, killAfterMs, log });
    this.#program = program;
    this.#stop = stop;
    this.#interruptedMs = undefined;
    this.#isRestarting = false;
    const status = this.#toStatus(await program.ended);
    this.#stop = undefined;
    stop.close();
    serving.abort();
    await registered;
    return { status, isRestart: stop.begun };
  }

  #start(): Program {
    const { command, config, stdio, descriptors = [], log } = this.#options;
    const env = config?.value ?? this.#options.env ?? {};
    const terminal = this.#terminal;
    return new Program(withListenPid(command, env), {
      env,
      stdio: stdio === 'ignore' ? stdio : inheritDescriptors(descriptors),
      findMembers: terminal && (() => terminal.findMembers()),
      traps: 'interrupt',
      fallbackScope: 'group',
      log,
    });
  }

  /** As in a shell: 127 if the command does not exist, and 126 if it cannot be started for another reason. */
  #toStatus(exit: Exit): number {
    if (exit.kind !== 'not started') return exit.kind === 'exited' ? exit.status : exitCodeOf(exit.signal);
    const { command, log } = this.#options;
    log.error({ command: command[0], reason: exit.error.message }, 'cannot start the command');
    return exit.error.code === 'ENOENT' ? 127 : 126;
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
    // After Ctrl-C, a server may be shutting down and must not come back. An interactive program keeps running.
    const waitMs = (this.#interruptedMs ?? Number.NEGATIVE_INFINITY) + STOP_TIMEOUT_MS - performance.now();
    if (action === 'restart' && waitMs > 0) {
      this.#options.log.info(
        { revision: config.revision, waitMs: Math.round(waitMs) },
        'delaying the restart after Ctrl-C',
      );
      clearTimeout(this.#deferredRestart);
      this.#deferredRestart = setTimeout(() => this.#applyChange(config), waitMs).unref();
      return;
    }
    this.#options.log.info({ revision: config.revision, action }, 'the configuration has changed');
    this.#isRestarting = action === 'restart';
    if (action === 'restart') void this.#stop.restart();
    else this.#program?.signal(action, this.#scope);
  }

  #requestStop(name: NodeJS.Signals, wasSentToGroup: boolean): void {
    // Scripts often run `kill 0` when they are stopped, which reaches the wrapper if the group is shared.
    if (wasSentToGroup && name === 'SIGTERM' && this.#isRestarting) return;
    if (wasSentToGroup && name === 'SIGINT' && this.#stop?.begun === false) {
      this.#interruptedMs = performance.now();
      return;
    }
    this.#stopSignal = name;
    if (this.#stop === undefined) this.#options.config?.close();
    else void this.#stop.signal(name);
  }

  #relaySignals(): SignalRelay {
    const { command, signals, registration, stdio } = this.#options;
    const interactive = signals === process && stdio !== 'ignore' && isInteractive();
    // Ctrl-C must not reach a service before it has been drained.
    const isDetached = registration !== undefined || this.#scope === 'group' || takesOverTerminal(command[0]);
    if (interactive && !isDetached) this.#terminal = new SharedTerminal();
    return new SignalRelay({
      signals,
      scope: this.#scope,
      isInteractive: interactive,
      terminal: this.#terminal,
      program: () => this.#program,
      onStop: (name, wasSentToGroup) => this.#requestStop(name, wasSentToGroup),
    });
  }
}
