/** A `client.config` variant for wrapped commands. Its value is the command's environment. */
import { Config, type ConfigOptions, type Evaluation } from '../../client/config/config.ts';
import type { FallbackRelease } from '../../client/config/release-subscription.ts';
import type { KeyCalls } from '../../client/kv/key-calls.ts';
import type { Snapshot } from '../../client/live/snapshot-file.ts';
import { isPermanent, isTransient } from '../../core/errors.ts';
import { formatDuration } from '../../lib/flags/duration.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import { EnvironmentError } from '../../model/config/environment.ts';
import type { Outcome } from '../../model/releases/assignment.ts';
import { buildEnvironment, type EnvironmentRules } from './environment.ts';

export type ChangeAction = 'restart' | 'ignore' | NodeJS.Signals;

export interface CommandConfigSettings extends EnvironmentRules {
  readonly prefixes: readonly string[];
  readonly onChange: ChangeAction;
  /** Whether restarts are coordinated by a rollout. If so, the snapshot is saved only for known-good values. */
  readonly isPaced?: boolean;
  readonly allowEmpty?: boolean;
  readonly allowDeletedPrefix?: boolean;
  /** How long to wait for the cluster at startup if there is no snapshot. 0 makes a single attempt. */
  readonly startTimeoutMs?: number;
  /** The ID under which the command is registered. */
  readonly registeredId?: string;
  readonly inherited: Environment;
  /** Variables that the configuration cannot override. */
  readonly fixed: Environment;
}

export class CommandConfig extends Config<Environment> {
  readonly settings: CommandConfigSettings;
  /** Prefixes that contain no keys, which may indicate a typo. */
  emptyPrefixes: readonly string[] = [];
  /** Undefined until the store has been read. */
  evaluation: Evaluation | undefined;
  onEvaluation: () => void = () => {};
  /** Called after the first failure that `start` retries. */
  onWaiting: (reason: Error) => void = () => {};
  readonly #isSubscriber: boolean;
  #isPatient = false;
  #lastStartError: Error | undefined;

  constructor(client: KeyCalls, settings: CommandConfigSettings, options: ConfigOptions<Environment>) {
    // `buildEnvironment` rejects encrypted values, and names the variable and the flags.
    super(client, settings.prefixes, { ...options, allowEncrypted: true });
    this.settings = settings;
    this.#isSubscriber = options.instance !== undefined;
  }

  override async start(): Promise<this> {
    const { startTimeoutMs = 0 } = this.settings;
    this.#isPatient = startTimeoutMs > 0 && (await this.readSnapshot()) === undefined;
    const giveUp = (): void => {
      const reason = this.#lastStartError?.message ?? 'no response';
      this.abandonStart(
        new Error(
          `the cluster was not available within ${formatDuration(startTimeoutMs)} (--config-timeout): ${reason}`,
        ),
      );
    };
    const timer = this.#isPatient ? setTimeout(giveUp, startTimeoutMs) : undefined;
    await super.start().finally(() => clearTimeout(timer));
    if (this.source === 'store') await this.evaluated;
    return this;
  }

  override leave(): Promise<void> {
    return super.leave();
  }

  override rejectCanaries(reason: Error): Promise<boolean> {
    return super.rejectCanaries(reason);
  }

  override rejectDrift(reason: Error): Promise<boolean> {
    return super.rejectDrift(reason);
  }

  override loadStableReleases(): Promise<FallbackRelease | undefined> {
    return super.loadStableReleases();
  }

  override reportOutcome(prefix: string, outcome: Outcome): void {
    super.reportOutcome(prefix, outcome);
  }

  override readSnapshot(): Promise<Snapshot | undefined> {
    return super.readSnapshot();
  }

  override saveSnapshot(snapshot: Snapshot): Promise<void> {
    return super.saveSnapshot(snapshot);
  }

  /**
   * Builds the environment for an arbitrary snapshot rather than the current keys. Rejects if the snapshot is invalid.
   */
  async toEnvironment(snapshot: Snapshot): Promise<Environment> {
    const { inherited, fixed } = this.settings;
    return {
      ...buildEnvironment(await super.interpret(snapshot), inherited, this.settings, snapshot.layers),
      ...fixed,
    };
  }

  protected override retriesStart(error: Error): boolean {
    // A rejected credential has the status of an outage, with the rejection as its cause.
    if (!this.#isPatient || !isTransient(error) || isPermanent(error.cause)) return false;
    if (this.#lastStartError === undefined) this.onWaiting(error);
    this.#lastStartError = error;
    return true;
  }

  protected override get restartsAtOnce(): boolean {
    return this.settings.onChange === 'restart' && !this.settings.isPaced;
  }

  protected override get registeredIds(): readonly string[] | undefined {
    const { registeredId } = this.settings;
    return registeredId === undefined ? undefined : [registeredId];
  }

  protected override get keepsDeletedPrefixes(): boolean {
    return this.#isSubscriber && !this.settings.allowDeletedPrefix && !this.settings.allowEmpty;
  }

  protected override isWorthSaving(): boolean {
    return !this.settings.isPaced;
  }

  protected override noteEvaluation(evaluation: Evaluation): void {
    this.evaluation = evaluation;
    this.onEvaluation();
  }

  protected override async interpret(snapshot: Snapshot): Promise<Environment> {
    const { allowEmpty } = this.settings;
    const empty = snapshot.layers.filter(({ values }) => Object.keys(values).length === 0).map(({ prefix }) => prefix);
    if (empty.length === snapshot.layers.length && !allowEmpty)
      throw new EnvironmentError(
        `no keys found under ${empty.join(' or ')}; to run the command without keys, add --allow-empty to the exec command line`,
      );
    this.emptyPrefixes = empty;
    return this.toEnvironment(snapshot);
  }
}
