/**
 * Connects a wrapped command to its group's rollout, so that the command receives a new environment only during its
 * turn.
 */
import { createHash } from 'node:crypto';
import { toDirectoryPrefix } from '../../client/config/config.ts';
import type { EtcdClient } from '../../client/kv/api.ts';
import type { Snapshot } from '../../client/live/snapshot-file.ts';
import type { BaselineValues } from '../../client/rollout/baseline.ts';
import type { FallbackOffer } from '../../client/rollout/initial-target.ts';
import type { Offer } from '../../client/rollout/offer.ts';
import { Rollout, type RolloutOptions } from '../../client/rollout/rollout.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import { belongsToLayer } from '../../model/config/layers.ts';
import { isCanaryTrack, matchesStamps } from '../../model/rollouts/change.ts';
import type { CommandConfig } from './command-config.ts';
import { type UpdateAction, Updater } from './updater.ts';

export interface PacingOptions
  extends Pick<RolloutOptions, 'instance' | 'policy' | 'log' | 'logName' | 'reportsDrains' | 'registration'> {
  /** Default: the last prefix. */
  readonly group: string | undefined;
}

interface Configuration {
  readonly environment: Environment;
  /** Release numbers by prefix. Empty if unknown. */
  readonly releases: Readonly<Record<string, number>>;
  /** Undefined if these values must not be saved to the snapshot file. */
  readonly keys: Snapshot | undefined;
}

export class PacedUpdater extends Updater {
  readonly #prefixes: readonly string[];
  readonly #rollout: Rollout<Configuration>;
  #onRestart = (): void => {};
  #savedSnapshot: Snapshot | undefined;
  #rejectedValues: object | undefined;

  constructor(client: EtcdClient, config: CommandConfig, { group, ...options }: PacingOptions) {
    super(config, options.log);
    const prefixes = config.settings.prefixes.map(toDirectoryPrefix);
    this.#prefixes = prefixes;
    this.#rollout = new Rollout(client, {
      ...options,
      prefixes,
      group: group ?? prefixes.at(-1)!,
      onRestart: () => this.#onRestart(),
      onChange: () => this.#handleRolloutChange(),
    });
  }

  override get environment(): Environment {
    return this.#rollout.target.environment;
  }

  override get pendingAction(): UpdateAction | undefined {
    const { startedMs, target, wanted } = this.#rollout.state;
    if (startedMs !== undefined) return undefined;
    // A signal cannot roll a failed command back to its previous environment.
    return target.id === wanted.id ? (this.config.settings.onChange as UpdateAction) : 'restart';
  }

  override async start(onChange: () => void): Promise<void> {
    const { config } = this;
    await this.load();
    config.onEvaluation = () => {
      if (config.evaluation?.isCurrent) this.#rollout.offer(this.#buildLatestOffer());
      this.report();
    };
    await this.#rollout.start(this.#buildLatestOffer(), { loadFallback: (baseline) => this.#loadFallback(baseline) });
    this.#onRestart = onChange;
    await this.#save();
  }

  override onStarted(): void {
    super.onStarted();
    this.#rollout.noteStarted();
  }

  override onSignaled(): void {
    this.#rollout.noteStarted();
    this.#rollout.noteHealth(this.isHealthy);
  }

  override onDrained(isDrained: boolean): void {
    // A service is registered only after its command has started.
    if (this.applied !== undefined) this.#rollout.noteDrained(isDrained);
  }

  override onHealthResult(isHealthy: boolean): void {
    super.onHealthResult(isHealthy);
    this.#rollout.noteHealth(isHealthy);
  }

  override async recover(status: number, isFirst: boolean): Promise<boolean> {
    // A server may exit cleanly in response to the change signal.
    if (!this.runs(this.environment)) return status !== 0 || this.config.settings.onChange !== 'restart';
    const hasCompletedTurn = this.#rollout.state.phase.kind === 'probation';
    if (await this.#rollout.noteExit({ reason: `exited with status ${status}`, isClean: status === 0 })) return true;
    if (status === 0 && hasCompletedTurn) return false;
    if (!this.runs(this.config.value) || !(await super.recover(status, isFirst))) return false;
    this.#rollout.force(this.#buildLatestOffer());
    return true;
  }

  override stop(): void {
    super.stop();
    void this.#rollout.close();
  }

  override async close(): Promise<void> {
    await Promise.all([super.close(), this.#rollout.close()]);
  }

  protected override report(): void {
    if (this.applied === undefined) return;
    const { config } = this;
    const { target, failure, phase, health } = this.#rollout.state;
    const isServing = this.isServing(target.payload.environment);
    if (failure === undefined && (!isServing || this.runs(config.value))) {
      if (isServing) config.evaluation?.report();
      // An instance that stays unhealthy keeps the new values, so it is no longer running its previous release either.
      else if (phase.kind === 'curing')
        for (const prefix of this.#prefixes) config.reportOutcome(prefix, { runs: 0, rejection: undefined });
      return;
    }
    for (const prefix of this.#prefixes) {
      const release = failure?.values.payload.releases[prefix];
      const isRejected = failure !== undefined && release !== undefined && this.#isChanged(prefix);
      const rejection = isRejected ? { release, why: `the command ${failure.reason}` } : undefined;
      const runs = failure !== undefined && health.kind === 'unhealthy' ? 0 : target.payload.releases[prefix];
      config.reportOutcome(prefix, { runs, rejection });
    }
    // Also report why the latest keys are invalid.
    if (config.evaluation?.isCurrent === false) config.evaluation.report();
  }

  /** Whether the failed values differ from the previous ones under `prefix`. */
  #isChanged(prefix: string): boolean {
    const { values, previous } = this.#rollout.state.failure!;
    const [before, after] = [previous.change?.stamps[prefix], values.change?.stamps ?? {}];
    const isSameRelease = values.payload.releases[prefix] === previous.payload.releases[prefix];
    return !isSameRelease || before === undefined || !matchesStamps({ [prefix]: before }, after);
  }

  #handleRolloutChange(): void {
    const { phase, health, failure, wanted } = this.#rollout.state;
    this.report();
    if (health.kind === 'healthy' && phase.kind !== 'restarting' && phase.kind !== 'curing') void this.#save();
    if (failure === undefined || failure.values === this.#rejectedValues || failure.values.id !== wanted.id) return;
    this.#rejectedValues = failure.values;
    // As when there is no rollout, an instance never retries a canary that failed on it.
    if (isCanaryTrack(failure.values.change?.track ?? '') && failure.values.id !== this.#rollout.state.target.id)
      void this.config.rejectCanaries(new Error(`the command ${failure.reason}`));
  }

  async #save(): Promise<void> {
    const { keys } = this.#rollout.target;
    if (keys === undefined || keys === this.#savedSnapshot) return;
    this.#savedSnapshot = keys;
    await this.config.saveSnapshot(keys).catch((error: unknown) => {
      this.log.warn({ reason: toErrorMessage(error) }, 'cannot save the snapshot');
    });
  }

  #buildLatestOffer(): Offer<Configuration> {
    const { value: environment, evaluation } = this.config;
    if (!evaluation?.isCurrent) return toOffer({ environment, releases: {}, keys: undefined });
    const { keys, canaries, releases } = evaluation;
    const offer = toOffer({ environment, releases, keys: canaries.length === 0 ? keys : undefined });
    return { ...offer, origin: { revision: keys.revision, canaries, releases } };
  }

  async #loadFallback(baseline: BaselineValues | undefined): Promise<FallbackOffer<Configuration> | undefined> {
    const interpret = async (keys: Snapshot | undefined, releases = {}): Promise<Offer<Configuration> | undefined> => {
      const environment = keys && (await this.config.toEnvironment(keys).catch(() => undefined));
      return environment && toOffer({ environment, releases, keys });
    };
    const loaded = baseline && (await interpret(this.#toSnapshot(baseline), baseline.change.releases));
    return loaded ? { ...loaded, isBaseline: true } : interpret(await this.config.readSnapshot());
  }

  #toSnapshot({ change, values }: BaselineValues): Snapshot {
    const pairs = Array.from(values, ([key, value]) => [byteStringToUtf8(key), byteStringToUtf8(value)] as const);
    const layers = this.#prefixes.map((prefix) => {
      const layerPairs = pairs.filter(([key]) => key.startsWith(prefix) && belongsToLayer(key, prefix, this.#prefixes));
      return {
        prefix,
        values: Object.fromEntries(layerPairs.map(([key, value]) => [key.slice(prefix.length), value])),
      };
    });
    return { revision: change.revision, layers };
  }
}

function toOffer(payload: Configuration): Offer<Configuration> {
  const variables = Object.entries(payload.environment).sort(([a], [b]) => (a < b ? -1 : 1));
  return { id: createHash('sha256').update(JSON.stringify(variables)).digest('hex'), payload, origin: undefined };
}
