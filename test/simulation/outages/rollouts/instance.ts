/** A host with a simulated application, and a service manager that restarts the wrapper or renderer around it. */
import { sleep } from '../../../../lib/async/wait.ts';
import type { RolloutPolicy } from '../../../../model/rollouts/policy.ts';
import type { Journal } from '../journal.ts';
import { currentProcess, nowMs, Process } from '../platform/scheduler.ts';

export const PREFIX = '/config/web/';
export const GROUP = 'web';
/** A `late` application crashes this long after becoming healthy. */
const LATE_CRASH_MS = 5_000;
/** How long the service manager waits before a restart. */
export const RESTART_MS = 2_000;

/** A value consists of a behavior and a unique number, such as `crash-3`. `+` joins the values of several inputs. */
export const BEHAVIORS = ['good', 'crash', 'hang', 'late'] as const;
export const isGood = (value: string): boolean => value.startsWith('good');

const behavesAs = (value: string, behavior: (typeof BEHAVIORS)[number]): boolean =>
  value.split('+').some((part) => part.startsWith(behavior));

export type ApplicationEvent = 'starts' | 'serves' | 'turns unhealthy' | 'crashes' | 'stops';

export interface InstanceOptions {
  /** The prefix that the instance reads. Default: {@link PREFIX}. */
  readonly prefix?: string;
  /** Whether a health check or probe is configured. Default: true. */
  readonly hasCheck?: boolean;
  /** Whether a service manager restarts the wrapper after it exits or is killed. Default: true. */
  readonly hasManager?: boolean;
  /** Whether the application exits without its dependency, instead of turning unhealthy. */
  readonly exitsInOutage?: boolean;
  /** Whether `roster exec` has `--snapshot`. Default: true. */
  readonly hasSnapshot?: boolean;
}

export interface Observer {
  /** Called when the application is stopped, to be restarted with `value`. */
  onRestart(instance: Instance, value: string): void;
  onStart(instance: Instance, isFirst: boolean): void;
  onApplicationEvent?(instance: Instance, event: ApplicationEvent, value: string): void;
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
  protected readonly options: Required<InstanceOptions>;
  protected readonly observer: Observer;
  protected readonly journal: Journal;
  protected onStopSignal = (): void => {};
  readonly #startupMs: number;
  #process: Process | undefined;
  #requiredValue: string | undefined;
  #isAcceptedByDependency = (_value: string): boolean => true;
  /** Defined from the end of the application's startup until its exit. */
  #application: { readonly process: Process; check(): void } | undefined;

  constructor(
    number: number,
    policy: RolloutPolicy,
    startupMs: number,
    observer: Observer,
    journal: Journal,
    options: InstanceOptions = {},
  ) {
    this.name = `web-${number}`;
    this.ip = `10.1.${number >> 8}.${number & 255}`;
    this.policy = policy;
    this.options = {
      prefix: PREFIX,
      hasCheck: true,
      hasManager: true,
      exitsInOutage: false,
      hasSnapshot: true,
      ...options,
    };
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
    this.onStopSignal = () => this.#endWrapper();
    const supervise = async () => {
      this.bootedMs = nowMs();
      const wasStopped = await this.runWrapper();
      if (this.#process !== process) return;
      this.journal.note(this.name, 'wrapper exits');
      if (wasStopped) this.#endWrapper();
      else this.killWrapper();
    };
    process.schedule(delayMs, () => void supervise());
  }

  /** Ends everything on the host. */
  kill(): void {
    this.#endWrapper();
  }

  /** Ends the wrapper with its children, and leaves the rest to the service manager. */
  killWrapper(): void {
    this.#endWrapper();
    if (this.options.hasManager) this.boot(RESTART_MS);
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
    this.#scheduleCheck();
  }

  /** The application needs a dependency, which works only for the values that it accepts. */
  setDependency(accepts: (value: string) => boolean): void {
    this.#isAcceptedByDependency = accepts;
    this.#scheduleCheck();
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
    const process = currentProcess();
    const note = (event: ApplicationEvent) => this.observer.onApplicationEvent?.(this, event, value);
    const ended = new AbortController();
    const crash = () => {
      this.journal.note(this.name, 'crashes');
      end('crashes');
    };
    const stop = () => end('stops');
    const end = (event: ApplicationEvent) => {
      signal.removeEventListener('abort', stop);
      process.exitCallbacks.delete(stop);
      this.servingSinceMs = this.#application = undefined;
      note(event);
      if (process.isAlive) ended.abort();
    };
    const check = () => {
      const hasDependency = this.#isAcceptedByDependency(value);
      if (behavesAs(value, 'crash') || (!hasDependency && this.options.exitsInOutage)) return crash();
      const isHealthy =
        hasDependency && !this.isBroken && value === (this.#requiredValue ?? value) && !behavesAs(value, 'hang');
      if (isHealthy === (this.servingSinceMs !== undefined)) return;
      this.servingSinceMs = isHealthy ? nowMs() : undefined;
      note(isHealthy ? 'serves' : 'turns unhealthy');
      onHealth(isHealthy);
    };
    this.value = value;
    this.journal.note(this.name, `starts with ${value}`);
    note('starts');
    signal.addEventListener('abort', stop);
    process.exitCallbacks.add(stop);
    this.observer.onStart(this, isFirst);
    await sleep(this.#startupMs, ended.signal);
    if (ended.signal.aborted) return;
    this.#application = { process, check };
    check();
    await sleep(behavesAs(value, 'late') ? LATE_CRASH_MS : Number.POSITIVE_INFINITY, ended.signal);
    if (!ended.signal.aborted) crash();
  }

  #scheduleCheck(): void {
    this.#application?.process.schedule(0, () => this.#application?.check());
  }

  #endWrapper(): void {
    this.#process?.kill();
    this.#process = this.bootedMs = undefined;
    this.isFrozen = false;
    this.onWrapperExit();
  }

  /** The application is the wrapper's child, unless a subclass says otherwise. */
  protected onWrapperExit(): void {
    this.value = undefined;
  }
}
