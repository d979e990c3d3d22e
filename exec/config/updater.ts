/**
 * Decides which environment a wrapped command runs with. This base class applies every change immediately; see
 * paced-updater.ts for rolling restarts.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Environment } from '../../lib/flags/environment.ts';
import type { Logger } from '../../lib/log/log.ts';
import { STARTUP_MS } from '../../model/rollouts/policy.ts';
import type { ChangeAction, CommandConfig } from './command-config.ts';

export type UpdateAction = Exclude<ChangeAction, 'ignore'>;

export class Updater {
  protected readonly config: CommandConfig;
  protected readonly log: Logger;
  /** The environment that the command was last started with. */
  protected applied: Environment | undefined;
  protected isHealthy = false;
  /** Whether the command has been healthy since it was started. */
  #hasBeenHealthy = false;
  #startedMs = 0;

  constructor(config: CommandConfig, log: Logger) {
    this.config = config;
    this.log = log;
  }

  /** The environment to use for the next start. */
  get environment(): Environment {
    return this.config.value;
  }

  get revision(): number {
    return this.config.revision;
  }

  /** The action to take on the running command after `onChange` fires. */
  get pendingAction(): UpdateAction | undefined {
    const action = this.config.settings.onChange;
    return action === 'ignore' || (action === 'restart' && this.runs(this.environment)) ? undefined : action;
  }

  /** Rejects if the configuration cannot be loaded. */
  async start(onChange: () => void): Promise<void> {
    this.config.on('change', onChange);
    this.config.onEvaluation = () => this.report();
    await this.load();
  }

  onStarted(): void {
    this.applied = this.environment;
    this.#startedMs = performance.now();
    this.isHealthy = false;
    this.#hasBeenHealthy = false;
  }

  onSignaled(): void {}

  /** Called when a registered command stops or resumes getting requests, for a reason other than its restart. */
  onDrained(_isDrained: boolean): void {}

  onHealthResult(isHealthy: boolean): void {
    this.isHealthy = isHealthy;
    this.#hasBeenHealthy ||= isHealthy;
    this.report();
  }

  /** Resolves to true if a command that exited on its own should be restarted with different values. */
  async recover(status: number, isFirst: boolean): Promise<boolean> {
    const { config } = this;
    const { onChange } = config.settings;
    // A completed job must not run twice, but a server may exit cleanly in response to the change signal.
    if (!this.runs(config.value)) return status !== 0 || onChange !== 'restart';
    // A command that has been restarted is assumed to be a server, so any exit is a failure.
    if ((status === 0 && isFirst) || onChange === 'ignore') return false;
    const reason = new Error(`the command exited with status ${status}`);
    const hasFailedToStart = status !== 0 && performance.now() - this.#startedMs < STARTUP_MS;
    if (!(await config.rejectCanaries(reason)) && !(hasFailedToStart && (await config.rejectDrift(reason))))
      return false;
    this.log.error({ status }, 'the command exited with a canary or drifted keys; returning to the stable release');
    return true;
  }

  /** Called when the wrapper receives a stop signal. */
  stop(): void {
    if (this.applied === undefined) this.config.close();
  }

  async close(): Promise<void> {
    await this.config.leave();
  }

  protected async load(): Promise<void> {
    const { config, log } = this;
    config.on('problem', ({ message: reason }) => log.warn({ reason }, 'using the last valid configuration'));
    config.onWaiting = ({ message: reason }) => log.warn({ reason }, 'waiting for the cluster');
    await config.start();
    const { source, revision, emptyPrefixes: prefixes, settings } = config;
    if (source === 'snapshot') log.warn({ revision }, 'starting from the snapshot');
    if (prefixes.length > 0 && !settings.allowEmpty) log.warn({ prefixes }, 'some prefixes have no keys');
    if (settings.onChange === 'ignore') config.close();
  }

  protected runs(environment: Environment): boolean {
    return isDeepStrictEqual(this.applied, environment);
  }

  /** An instance counts as running a release only after its command has been healthy on that release. */
  protected isServing(environment: Environment): boolean {
    return this.#hasBeenHealthy && this.runs(environment);
  }

  protected report(): void {
    if (this.applied !== undefined && this.isServing(this.config.value)) this.config.evaluation?.report();
  }
}
