/**
 * A host that runs the real `roster exec` updater and client around a simulated application, supervised by a service
 * manager.
 */
import { Client } from '../../../../client/etcd/client.ts';
import { CommandConfig } from '../../../../exec/config/command-config.ts';
import { PacedUpdater } from '../../../../exec/config/paced-updater.ts';
import { sleep } from '../../../../lib/host/wait.ts';
import type { RolloutPolicy } from '../../../../model/rollouts/policy.ts';
import type { Journal } from '../journal.ts';
import { SIMULATED_DIRECTORY } from '../platform/files.ts';
import { nowMs, Process } from '../platform/scheduler.ts';
import { ENDPOINTS } from '../system/store.ts';

export const PREFIX = '/config/web/';
export const GROUP = 'web';
const DRAIN_MS = 1_000;
/** A `late` application crashes this long after becoming healthy. */
const LATE_CRASH_MS = 5_000;

/** A value consists of a behavior and a unique number, such as `crash-3`. */
export const BEHAVIORS = ['good', 'crash', 'hang', 'late'] as const;
export const isGood = (value: string): boolean => value.startsWith('good');

export interface Observer {
  /** Called when the wrapper stops the application to restart it with `value`. */
  onRestart(instance: Instance, value: string): void;
  onStart(instance: Instance, isFirst: boolean): void;
}

export class Instance {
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
  readonly #policy: RolloutPolicy;
  readonly #startupMs: number;
  readonly #observer: Observer;
  readonly #journal: Journal;
  #process: Process | undefined;
  #stop = (): void => {};
  #check = (): void => {};

  constructor(number: number, policy: RolloutPolicy, startupMs: number, observer: Observer, journal: Journal) {
    this.name = `web-${number}`;
    this.ip = `10.1.${number >> 8}.${number & 255}`;
    this.#policy = policy;
    this.#startupMs = startupMs;
    this.#observer = observer;
    this.#journal = journal;
  }

  /** Whether the service manager keeps the wrapper running. */
  get isEnabled(): boolean {
    return this.#process !== undefined;
  }

  boot(delayMs = 0): void {
    const process = new Process(this.ip);
    this.#process = process;
    this.#stop = () => this.kill();
    process.schedule(delayMs, () => void this.#runWrapper(process));
  }

  kill(): void {
    this.#process?.kill();
    this.#process = undefined;
    this.value = this.servingSinceMs = this.bootedMs = undefined;
    this.isFrozen = false;
  }

  /** Sends a stop signal. */
  stop(): void {
    this.#process?.schedule(0, () => this.#stop());
  }

  setFrozen(isFrozen: boolean): void {
    this.isFrozen = isFrozen && this.isEnabled;
    if (isFrozen) this.#process?.freeze();
    else this.#process?.resume();
  }

  setBroken(isBroken: boolean): void {
    this.isBroken = isBroken;
    this.#process?.schedule(0, () => this.#check());
  }

  /** Mirrors the main loop in exec/supervisor.ts. */
  async #runWrapper(process: Process): Promise<void> {
    this.bootedMs = nowMs();
    const client = new Client({ endpoints: ENDPOINTS, author: '' });
    const settings = { prefixes: [PREFIX], onChange: 'restart', isPaced: true, inherited: {}, fixed: {} } as const;
    const snapshot = `${SIMULATED_DIRECTORY}/${this.name}.json`;
    const config = new CommandConfig(client, settings, { instance: this.name, snapshot });
    const log = this.#journal.createLogger(this.name);
    const updater = new PacedUpdater(client, config, { instance: this.name, group: GROUP, policy: this.#policy, log });
    let run = new AbortController();
    let isStopping = false;
    this.#stop = () => {
      isStopping = true;
      updater.stop();
      run.abort();
    };
    const restart = () => {
      if (this.value === undefined || run.signal.aborted || updater.pendingAction === undefined) return;
      this.#observer.onRestart(this, updater.environment.VALUE!);
      run.abort();
    };
    const isLoaded = await updater.start(restart).then(
      () => true,
      () => false,
    );
    for (let isFirst = true; isLoaded && !isStopping; isFirst = false) {
      run = new AbortController();
      await this.#runApplication(updater, isFirst, run.signal);
      if (!run.signal.aborted && !(await updater.recover(1, isFirst))) break;
    }
    await updater.close();
    client.close();
    if (this.#process !== process) return;
    this.#journal.note(this.name, 'wrapper exits');
    this.kill();
    if (!isStopping) this.boot(2_000);
  }

  /** Resolves when the application crashes or is stopped by `signal`. */
  async #runApplication(updater: PacedUpdater, isFirst: boolean, signal: AbortSignal): Promise<void> {
    const value = updater.environment.VALUE!;
    this.value = value;
    this.#journal.note(this.name, `starts with ${value}`);
    this.#observer.onStart(this, isFirst);
    updater.onStarted();
    await sleep(this.#startupMs, signal);
    if (!value.startsWith('crash') && !signal.aborted) {
      this.#check = () => {
        const isHealthy = !this.isBroken && !value.startsWith('hang');
        if (signal.aborted || isHealthy === (this.servingSinceMs !== undefined)) return;
        this.servingSinceMs = isHealthy ? nowMs() : undefined;
        updater.onHealthResult(isHealthy);
      };
      this.#check();
      await sleep(value.startsWith('late') ? LATE_CRASH_MS : Number.POSITIVE_INFINITY, signal);
      this.#check = () => {};
    }
    this.servingSinceMs = undefined;
    if (signal.aborted) await sleep(DRAIN_MS);
    else this.#journal.note(this.name, 'crashes');
    this.value = undefined;
  }
}
