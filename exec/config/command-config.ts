/** A `client.config` variant for wrapped commands. Its value is the command's environment. */
import { Config, type ConfigOptions, type Evaluation } from '../../client/config/config.ts';
import type { KeyCalls } from '../../client/kv/key-calls.ts';
import type { Snapshot } from '../../client/live/snapshot-file.ts';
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
  #isRejectingDrift = false;

  constructor(client: KeyCalls, settings: CommandConfigSettings, options: ConfigOptions<Environment>) {
    super(client, settings.prefixes, options);
    this.settings = settings;
  }

  override async start(): Promise<this> {
    await super.start();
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
    this.#isRejectingDrift = true;
    return super.rejectDrift(reason).finally(() => (this.#isRejectingDrift = false));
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

  protected override get restartsAtOnce(): boolean {
    return this.settings.onChange === 'restart' && !this.settings.isPaced;
  }

  protected override isWorthSaving(): boolean {
    // When rejecting drift, the stable release must replace the keys that the command failed to start with.
    return !this.settings.isPaced || this.#isRejectingDrift;
  }

  protected override noteEvaluation(evaluation: Evaluation): void {
    this.evaluation = evaluation;
    this.onEvaluation();
  }

  protected override async interpret(snapshot: Snapshot): Promise<Environment> {
    const { allowEmpty } = this.settings;
    const empty = snapshot.layers.filter(({ values }) => Object.keys(values).length === 0).map(({ prefix }) => prefix);
    if (empty.length === snapshot.layers.length && !allowEmpty)
      throw new EnvironmentError(`no keys found under ${empty.join(' or ')}; use --allow-empty if this is intended`);
    this.emptyPrefixes = empty;
    return this.toEnvironment(snapshot);
  }
}
