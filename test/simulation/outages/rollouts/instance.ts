/** A host with a simulated application, and a service manager that restarts the wrapper or renderer around it. */
import { sleep } from '../../../../lib/async/wait.ts';
import type { RolloutPolicy } from '../../../../model/rollouts/policy.ts';
import type { Journal } from '../journal.ts';
import { nowMs, Process } from '../platform/scheduler.ts';

export const PREFIX = '/config/web/';
export const GROUP = 'web';
/** A `late` application crashes this long after becoming healthy. */
const LATE_CRASH_MS = 5_000;

/** A value consists of a behavior and a unique number, such as `crash-3`. */
export const BEHAVIORS = ['good', 'crash', 'hang', 'late'] as const;
export const isGood = (value: string): boolean => value.startsWith('good');

export interface Observer {
  /** Called when the application is stopped, to be restarted with `value`. */
  onRestart(instance: Instance, value: string): void;
  onStart(instance: Instance, isFirst: boolean): void;
}

export abstract class Instance {
  readonly name: string;
  readonly ip: string;
  /** The value that the application is running with, or undefined if it is not running. */
  value: string | undefined;
  /** Undefined while the application is not serving requests. */
  servingSinceMs: number | undefined;
  /** Undefined while the wrapper is not running. */
  bootedMs: number | undefined;
  /** A broken host fails its health checks regardless of the value. */
  isBroken = false;
  isFrozen = false;
  /** How long the wrapper may take to notice that its application has become healthy or unhealthy. */
  abstract readonly healthLagMs: number;
  protected readonly policy: RolloutPolicy;
  protected readonly observer: Observer;
  protected readonly journal: Journal;
  protected onStopSignal = (): void => {};
  readonly #startupMs: number;
  #process: Process | undefined;
  #requiredValue: string | undefined;
  #check = (): void => {};

  constructor(number: number, policy: RolloutPolicy, startupMs: number, observer: Observer, journal: Journal) {
    this.name = `web-${number}`;
    this.ip = `10.1.${number >> 8}.${number & 255}`;
    this.policy = policy;
    this.#startupMs = startupMs;
    this.observer = observer;
    this.journal = journal;
  }

  /** Whether the service manager keeps the wrapper running. */
  get isEnabled(): boolean {
    return this.#process !== undefined;
  }

  boot(delayMs = 0): void {
    const process = new Process(this.ip);
    this.#process = process;
    this.onStopSignal = () => this.kill();
    const supervise = async () => {
      this.bootedMs = nowMs();
      const wasStopped = await this.runWrapper();
      if (this.#process !== process) return;
      this.journal.note(this.name, 'wrapper exits');
      this.kill();
      if (!wasStopped) this.boot(2_000);
    };
    process.schedule(delayMs, () => void supervise());
  }

  kill(): void {
    this.#process?.kill();
    this.#process = undefined;
    this.value = this.servingSinceMs = this.bootedMs = undefined;
    this.isFrozen = false;
    this.#check = () => {};
  }

  /** Sends a stop signal. */
  stop(): void {
    this.#process?.schedule(0, () => this.onStopSignal());
  }

  setFrozen(isFrozen: boolean): void {
    this.isFrozen = isFrozen && this.isEnabled;
    if (isFrozen) this.#process?.freeze();
    else this.#process?.resume();
  }

  /** Makes the host healthy, but only while it runs `value`. */
  repairWith(value: string): void {
    this.setBroken(false);
    this.#requiredValue = value;
  }

  setBroken(isBroken: boolean): void {
    this.#requiredValue = undefined;
    this.isBroken = isBroken;
    this.#process?.schedule(0, () => this.#check());
  }

  /** Resolves to whether the wrapper has exited because of a stop signal. */
  protected abstract runWrapper(): Promise<boolean>;

  /** Resolves when the application crashes or is stopped by `signal`. The caller then resets {@link value}. */
  protected async runApplication(
    value: string,
    isFirst: boolean,
    signal: AbortSignal,
    onHealth: (isHealthy: boolean) => void,
  ): Promise<void> {
    this.value = value;
    this.journal.note(this.name, `starts with ${value}`);
    this.observer.onStart(this, isFirst);
    await sleep(this.#startupMs, signal);
    if (!value.startsWith('crash') && !signal.aborted) {
      this.#check = () => {
        const isHealthy = !this.isBroken && value === (this.#requiredValue ?? value) && !value.startsWith('hang');
        if (signal.aborted || isHealthy === (this.servingSinceMs !== undefined)) return;
        this.servingSinceMs = isHealthy ? nowMs() : undefined;
        onHealth(isHealthy);
      };
      this.#check();
      await sleep(value.startsWith('late') ? LATE_CRASH_MS : Number.POSITIVE_INFINITY, signal);
      this.#check = () => {};
    }
    this.servingSinceMs = undefined;
    if (!signal.aborted) this.journal.note(this.name, 'crashes');
  }
}
