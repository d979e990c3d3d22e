/** `client.config` for a wrapped command: its value is the command's environment. */
import { isDeepStrictEqual } from 'node:util';
import { Config, type ConfigOptions } from '../../client/config/config.ts';
import type { KeyCalls } from '../../client/key-calls.ts';
import type { Snapshot } from '../../client/live/snapshot-file.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import { EnvironmentError } from '../../model/config/environment.ts';
import { buildEnvironment, type EnvironmentRules } from './environment.ts';

/** A later crash is unlikely to be caused by the configuration. */
const STARTUP_MS = 30_000;

export type ChangeAction = 'restart' | 'ignore' | NodeJS.Signals;

export interface CommandConfigSettings extends EnvironmentRules {
  readonly prefixes: readonly string[];
  readonly onChange: ChangeAction;
  readonly allowEmpty?: boolean;
  readonly inherited: Environment;
  /** Variables that the configuration cannot override. */
  readonly fixed: Environment;
}

export class CommandConfig extends Config<Environment> {
  readonly settings: CommandConfigSettings;
  /** The layers without keys, which may be mistyped. */
  emptyPrefixes: readonly string[] = [];
  #applied: Environment | undefined;
  #startedMs = 0;
  #isReady = false;
  #pendingReport: (() => void) | undefined;

  constructor(client: KeyCalls, settings: CommandConfigSettings, options: ConfigOptions<Environment>) {
    super(client, settings.prefixes, options);
    this.settings = settings;
  }

  /** Whether the command was last started with the current value. */
  get isApplied(): boolean {
    return this.#applied !== undefined && isDeepStrictEqual(this.#applied, this.value);
  }

  noteStarted(): void {
    this.#applied = this.value;
    this.#startedMs = performance.now();
    this.#isReady = false;
  }

  noteReady(): void {
    this.#isReady = true;
    if (this.#pendingReport !== undefined) this.scheduleReport(this.#pendingReport);
  }

  override leave(): Promise<void> {
    return super.leave();
  }

  /** Returns true if the command ran a canary release, or failed to start with drifted keys. Those are now rejected. */
  async noteCrashed(status: number): Promise<boolean> {
    if (this.settings.onChange === 'ignore') return false;
    const reason = new Error(`the command exited with status ${status}`);
    const hasFailedToStart = status !== 0 && performance.now() - this.#startedMs < STARTUP_MS;
    return (await this.rejectCanaries(reason)) || (hasFailedToStart && (await this.rejectDrift(reason)));
  }

  /** An instance runs a release only once its command has started with it and, if it is a service, listens. */
  protected override scheduleReport(report: () => void): void {
    this.#pendingReport = this.#isReady && this.isApplied ? undefined : report;
    if (this.#pendingReport === undefined) report();
  }

  protected override async interpret(snapshot: Snapshot): Promise<Environment> {
    const { allowEmpty, inherited, fixed } = this.settings;
    const empty = snapshot.layers.filter(({ values }) => Object.keys(values).length === 0).map(({ prefix }) => prefix);
    if (empty.length === snapshot.layers.length && !allowEmpty)
      throw new EnvironmentError(`no keys found under ${empty.join(' or ')}; use --allow-empty if this is intended`);
    this.emptyPrefixes = empty;
    return {
      ...buildEnvironment(await super.interpret(snapshot), inherited, this.settings, snapshot.layers),
      ...fixed,
    };
  }
}
