/**
 * Runs a wrapped command and forwards signals to it. The updater decides when to restart the command with a new
 * environment; any other exit is left to the service manager. Can run as PID 1 in a container.
 */
import type { Environment } from '../lib/flags/environment.ts';
import { type Logger, toErrorMessage } from '../lib/log/log.ts';
import { inheritDescriptors, withListenPid } from '../lib/process/descriptors.ts';
import { startOrphanReaper } from '../lib/process/orphans.ts';
import type { Exit } from '../lib/process/process-group.ts';
import { Program, STOP_TIMEOUT_MS } from '../lib/process/program.ts';
import type { SignalScope } from '../lib/process/signal-routing.ts';
import { type Signals, signalToExitCode } from '../lib/process/stop-requests.ts';
import { isInteractive, SharedTerminal, takesOverTerminal } from '../lib/process/terminal.ts';
import type { Updater } from './config/updater.ts';
import type { HealthWatch } from './health.ts';
import { SignalRelay } from './signal-relay.ts';
import { StopSequence } from './stop.ts';

/** As in env(1) and timeout(1): the wrapper failed, and the command never ran. */
const EXIT_WRAPPER_FAILED = 125;
export const EXIT_NOT_FOUND = 127;

/** The command's service registration. */
export interface CommandRegistration {
  /** Marks the service as draining, and then waits for its clients to leave, until `skip` aborts at the latest. */
  drain(skip: AbortSignal): Promise<void>;
  /** Called before `close` if the command has exited although nobody asked it to stop, and is not started again. */
  onExit(status: number): void;
  close(): Promise<unknown>;
}

export interface SupervisorOptions {
  readonly command: readonly [string, ...string[]];
  /** The environment to use if there is no `updater`. */
  readonly env?: Environment;
  /** Started and closed by the supervisor. */
  readonly updater?: Updater | undefined;
  /** If omitted, the command is considered healthy while it is running. */
  readonly watchHealth?: HealthWatch | undefined;
  readonly registration?: CommandRegistration;
  /** Replaces SIGTERM. */
  readonly stopSignal?: NodeJS.Signals | undefined;
  readonly killAfterMs?: number | undefined;
  readonly signalScope?: SignalScope | undefined;
  readonly log: Logger;
  readonly signals: Signals;
  readonly stdio?: 'inherit' | 'ignore' | undefined;
  /** Inherited file descriptors to pass on to the command. */
  readonly descriptors?: readonly number[] | undefined;
  /** Called before the command starts for the first time. */
  readonly onConfigured?: (() => void) | undefined;
}

export class Supervisor {
  readonly #options: SupervisorOptions;
  readonly #scope: SignalScope;
  #terminal: SharedTerminal | undefined;
  #program: Program | undefined;
  /** Set while the command is running. */
  #stop: StopSequence | undefined;
  #stopSignal: NodeJS.Signals | undefined;
  /** When the command last received Ctrl-C from the terminal. An exit after that is not treated as a crash. */
  #interruptedAtMs: number | undefined;
  #deferredRestart: NodeJS.Timeout | undefined;
  #isRestarting = false;

  constructor(options: SupervisorOptions) {
    this.#options = options;
    this.#scope = options.signalScope ?? 'program';
  }

  /** Resolves to the command's last exit status, or 128 + n if it was terminated by signal n. */
  async run(): Promise<number> {
    const { updater, registration, log, onConfigured } = this.#options;
    const relay = this.#relaySignals();
    const stopReaping = await startOrphanReaper(log, { adopt: this.#terminal !== undefined });
    try {
      const isConfigured = updater === undefined || (await this.#load(updater));
      if (this.#stopSignal !== undefined) return signalToExitCode(this.#stopSignal);
      if (!isConfigured) return EXIT_WRAPPER_FAILED;
      onConfigured?.();
      for (let isFirst = true; ; isFirst = false) {
        const { status, isRestart } = await this.#runOnce();
        await relay.settled;
        if (this.#stopSignal !== undefined || (this.#interruptedAtMs !== undefined && !isRestart)) return status;
        const drained = updater && registration?.drain(AbortSignal.abort());
        if (updater === undefined || (!isRestart && !(await updater.recover(status, isFirst)))) {
          registration?.onExit(status);
          return status;
        }
        await Promise.all([drained, this.#program?.allExited]);
        await relay.settled;
        if (this.#stopSignal !== undefined) return status;
      }
    } finally {
      await Promise.all([updater?.close(), registration?.close(), this.#program?.allExited]);
      relay.close();
      this.#terminal?.close();
      stopReaping();
    }
  }

  async #load(updater: Updater): Promise<boolean> {
    try {
      await updater.start(() => this.#applyChange(updater));
      return true;
    } catch (error) {
      if (this.#stopSignal === undefined)
        this.#options.log.error({ reason: toErrorMessage(error) }, 'cannot load the configuration');
      return false;
    }
  }

  async #runOnce(): Promise<{ status: number; isRestart: boolean }> {
    const { updater, registration, stopSignal, killAfterMs, log } = this.#options;
    const env = updater?.environment ?? this.#options.env ?? {};
    const program = this.#start(env);
    updater?.onStarted();
    const serving = new AbortController();
    const drain = registration && ((skip: AbortSignal) => registration.drain(skip));
    const stop = new StopSequence({ program, drain, stopSignal, killAfterMs, log, onBegin: () => serving.abort() });
    this.#program = program;
    this.#stop = stop;
    this.#interruptedAtMs = undefined;
    this.#isRestarting = false;
    const watched = this.#watchHealth(serving.signal, env);
    const status = this.#toStatus(await program.ended);
    this.#stop = undefined;
    stop.close();
    serving.abort();
    await watched;
    return { status, isRestart: stop.hasStarted };
  }

  #start(env: Environment): Program {
    const { command, stdio, descriptors = [], log } = this.#options;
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
    if (exit.kind !== 'not started') return exit.kind === 'exited' ? exit.status : signalToExitCode(exit.signal);
    const { command, log } = this.#options;
    log.error({ command: command[0], reason: exit.error.message }, 'cannot start the command');
    return exit.error.code === 'ENOENT' ? EXIT_NOT_FOUND : 126;
  }

  async #watchHealth(signal: AbortSignal, env: Environment): Promise<void> {
    const { updater, watchHealth } = this.#options;
    const report = (isHealthy: boolean): void => {
      if (!signal.aborted) updater?.onHealthResult(isHealthy);
    };
    if (watchHealth !== undefined) await watchHealth(signal, report, env);
    else if (this.#program?.pid !== undefined) report(true);
  }

  #applyChange(updater: Updater): void {
    const action = updater.pendingAction;
    if (this.#stop === undefined || this.#stop.hasStarted || action === undefined) return;
    const { revision } = updater;
    // After Ctrl-C, a server may be shutting down and must not be restarted, whereas an interactive program keeps
    // running.
    const waitMs = (this.#interruptedAtMs ?? Number.NEGATIVE_INFINITY) + STOP_TIMEOUT_MS - performance.now();
    if (action === 'restart' && waitMs > 0) {
      this.#options.log.info({ revision, waitMs: Math.round(waitMs) }, 'delaying the restart after Ctrl-C');
      clearTimeout(this.#deferredRestart);
      this.#deferredRestart = setTimeout(() => this.#applyChange(updater), waitMs).unref();
      return;
    }
    this.#options.log.info({ revision, action }, 'the configuration has changed');
    this.#isRestarting = action === 'restart';
    if (action === 'restart') void this.#stop.restart();
    else {
      this.#program?.signal(action, this.#scope);
      updater.onSignaled();
    }
  }

  #requestStop(name: NodeJS.Signals, wasSentToGroup: boolean): void {
    // Scripts often run `kill 0` on shutdown, which also signals the wrapper if they share a process group.
    if (wasSentToGroup && name === 'SIGTERM' && this.#isRestarting) return;
    if (wasSentToGroup && name === 'SIGINT' && this.#stop?.hasStarted === false) {
      this.#interruptedAtMs = performance.now();
      return;
    }
    this.#stopSignal = name;
    this.#options.updater?.stop();
    void this.#stop?.signal(name);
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
