/**
 * Connects a wrapped command to its group's rollout, so that the command receives a new environment only during its
 * turn.
 */
import { createHash } from 'node:crypto';
import { toDirectoryPrefix } from '../../client/config/config.ts';
import type { EtcdClient } from '../../client/kv/api.ts';
import type { Snapshot } from '../../client/live/snapshot-file.ts';
import type { Offer } from '../../client/rollout/offer.ts';
import { Rollout, type RolloutOptions } from '../../client/rollout/rollout.ts';
import type { VersionValues } from '../../client/rollout/version-values.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import { belongsToLayer } from '../../model/config/layers.ts';
import { matchesStamps } from '../../model/rollouts/change.ts';
import { runsCanary } from '../../model/rollouts/instance.ts';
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
  /** Resolves once the rollout has chosen the first values, or the wrapper is stopped. */
  readonly #chosen = Promise.withResolvers<void>();
  #onRestart: () => void = this.#chosen.resolve;
  #savedSnapshot: Snapshot | undefined;
  #rejectedValues: object | undefined;
  #hasCrashed = false;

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
    const { startedMs, phase, trial } = this.#rollout.state;
    if (startedMs !== undefined) return undefined;
    // A signal cannot roll a failed command back to its previous environment.
    return phase.kind === 'trying' && !trial?.isRestart ? (this.config.settings.onChange as UpdateAction) : 'restart';
  }

  override async start(onChange: () => void): Promise<void> {
    const { config } = this;
    // If there is no snapshot yet, the first read saves the newest values.
    const snapshot = await config.readSnapshot();
    await this.load();
    config.onEvaluation = () => {
      if (config.evaluation?.isCurrent) this.#rollout.offer(this.#buildLatestOffer());
      this.report();
    };
    const substitute = await this.#interpret(snapshot);
    const kept = substitute ?? (await this.#loadRelease());
    const interpret = (stored: VersionValues) => this.#interpret(this.#toSnapshot(stored), stored.change.releases);
    await this.#rollout.start(this.#buildLatestOffer(), { kept, substitute, interpret });
    await this.#chosen.promise;
    this.#onRestart = onChange;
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

  override async recover(status: number): Promise<boolean> {
    // A server may exit cleanly in response to the change signal.
    if (!this.runs(this.environment)) return status !== 0 || this.config.settings.onChange !== 'restart';
    const isRestarted = await this.#rollout.noteExit({ reason: `exited with status ${status}`, isClean: status === 0 });
    this.#hasCrashed = !isRestarted && status !== 0;
    return isRestarted;
  }

  override stop(): void {
    super.stop();
    this.#chosen.resolve();
    void this.#rollout.close();
  }

  override async close(): Promise<void> {
    await Promise.all([super.close(), this.#rollout.close(!this.#hasCrashed)]);
  }

  protected override report(): void {
    if (this.applied === undefined) return;
    const { config } = this;
    const { target, failure, phase, health, trial } = this.#rollout.state;
    const isServing = this.isServing(target.payload.environment);
    const released = Object.keys(config.evaluation?.releases ?? {});
    if (failure === undefined && (!isServing || this.runs(config.value))) {
      if (isServing) config.evaluation?.report();
      // An instance that was not healthy is not serving its previous release either.
      else if (phase.kind === 'trying' && !trial?.wasHealthy)
        for (const prefix of released) config.reportOutcome(prefix, { runs: 0, rejection: undefined });
      return;
    }
    for (const prefix of released) {
      const release = failure?.values.payload.releases[prefix];
      const isRejected = failure !== undefined && release !== undefined && this.#isChanged(prefix);
      const rejection = isRejected ? { release, why: `the command ${failure.reason}` } : undefined;
      const runs = failure !== undefined && health.kind === 'unhealthy' ? 0 : target.payload.releases[prefix];
      config.reportOutcome(prefix, { runs, rejection });
    }
    // Also report why the latest keys are invalid.
    if (config.evaluation?.isCurrent === false) config.evaluation.report();
  }

  /** Whether the failed values differ from the previous ones in a layer that the release on `prefix` covers. */
  #isChanged(prefix: string): boolean {
    const { failure, outlook } = this.#rollout.state;
    const [values, previous] = [failure!.values, failure!.trial.previous ?? outlook?.stableValues];
    const differs = (layer: string): boolean => {
      const before = previous?.change?.stamps[layer];
      return before === undefined || !matchesStamps({ [layer]: before }, values.change?.stamps ?? {});
    };
    const isSameRelease = values.payload.releases[prefix] === previous?.payload.releases[prefix];
    return !isSameRelease || this.#prefixes.some((layer) => layer.startsWith(prefix) && differs(layer));
  }

  #handleRolloutChange(): void {
    const { failure, wanted, target } = this.#rollout.state;
    this.report();
    void this.#save();
    if (failure === undefined || failure.values === this.#rejectedValues || failure.values.id !== wanted.id) return;
    if (!runsCanary(failure.values) || failure.values.id === target.id) return;
    this.#rejectedValues = failure.values;
    // As when there is no rollout, an instance never retries a canary that failed on it.
    void this.config.rejectCanaries(new Error(`the command ${failure.reason}`));
  }

  /** The snapshot holds `stable`, or in a first deployment, the values that a failure would end on. */
  async #save(): Promise<void> {
    const { outlook, health, target, trial } = this.#rollout.state;
    const isFirst = outlook?.stable === undefined && health.kind === 'healthy';
    const keys = (isFirst ? (trial?.previous ?? target) : outlook?.stableValues)?.payload.keys;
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

  async #interpret(keys: Snapshot | undefined, releases = {}): Promise<Offer<Configuration> | undefined> {
    const environment = keys && (await this.config.toEnvironment(keys).catch(() => undefined));
    return environment && toOffer({ environment, releases, keys });
  }

  /** Resolves with undefined unless the keys or a canary differ from the stable releases. */
  async #loadRelease(): Promise<Offer<Configuration> | undefined> {
    const stable = await this.config.loadStableReleases().catch(() => undefined);
    const offer = stable && (await this.#interpret(stable.state, Object.fromEntries(stable.runs)));
    return offer?.id === this.#buildLatestOffer().id ? undefined : offer;
  }

  #toSnapshot({ change, values }: VersionValues): Snapshot {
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
