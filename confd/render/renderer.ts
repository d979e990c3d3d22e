/**
 * The renderer keeps the targets of all resources in a confd directory in sync with a key source. It reloads changed
 * definitions and reconciles the targets with the disk at every interval.
 */

import { existsSync } from 'node:fs';
import { describeHolds, type HoldStatus } from '../../client/catalog/report.ts';
import type { Freshness } from '../../client/mirror/freshness.ts';
import { RETRY_MAX_MS, RETRY_MIN_MS } from '../../client/mirror/mirror.ts';
import { describeStaleReaders } from '../../client/mirror/report.ts';
import { Backoff, sleep } from '../../lib/async/wait.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { startOrphanReaper } from '../../lib/process/orphans.ts';
import type { KeyOrigin, KeySource } from '../keys/key-source.ts';
import { Mirror } from '../keys/mirror.ts';
import type { KeptProxy } from '../reload/old-workers/keeper.ts';
import { watchDirectories } from '../resources/conf-directory.ts';
import type { TemplateResource } from '../resources/template-resource.ts';
import type { SiteCertificateReport } from '../routes/https/site-certificates.ts';
import { ServiceCatalog, type ServiceOrigin } from '../services/service-catalog.ts';
import { toDependencyKey } from '../services/service-reader.ts';
import { StagedFileCleaner } from '../targets/stale-stages.ts';
import type { CountedProxy } from '../traffic/traffic-monitor.ts';
import { ActiveResources, type GroupedResource } from './active-resources.ts';
import { AppliedServices } from './applied-services.ts';
import { ConcurrencyLimiter } from './concurrency-limiter.ts';
import { listKeptProxies } from './kept-proxies.ts';
import { KeyDiscovery } from './key-discovery.ts';
import { DEFAULT_TIMING, type GroupSettings } from './reload-group.ts';
import type { RendererOptions } from './renderer-options.ts';
import { ResourceDefinitions } from './resource-definitions.ts';
import { TemplateReporter } from './template-reporter.ts';
import type { UnitStatus } from './unit-types.ts';

/** Maximum number of targets that are compared, checked and swapped concurrently. */
export const APPLY_CONCURRENCY_MAX = 16;
/** Limit on concurrent reloads. */
export const RELOAD_CONCURRENCY_MAX = 16;
/** Debounce delay before conf.d is re-read, because several files often change together. */
const DEFINITIONS_WAIT_MS = 50;
/** Interval for retrying an edit that waits for the end of a turn. */
const DEFERRED_EDIT_CHECK_MS = 1_000;
/** Interval for checking whether the first renders are complete. */
const READY_CHECK_MS = 50;

export interface ResourceStatus extends UnitStatus {
  /** Time of the next retry after a failure, in Unix milliseconds. */
  nextRetryMs: number | undefined;
}

interface RunOptions {
  /** `watch` watches the store; `poll` lists it once per interval. */
  mode: 'watch' | 'poll';
  /** Interval for comparing every target with the disk and, with `poll`, for listing the store. */
  intervalMs: number;
}

export class Renderer {
  readonly #origin: KeyOrigin;
  readonly #options: RendererOptions;
  readonly #log: Logger;
  readonly #definitions: ResourceDefinitions;
  readonly #resources: ActiveResources;
  readonly #reporter: TemplateReporter;
  readonly #applySlots = new ConcurrencyLimiter(APPLY_CONCURRENCY_MAX);
  readonly #reloadSlots = new ConcurrencyLimiter(RELOAD_CONCURRENCY_MAX);
  readonly #staleStages = new StagedFileCleaner();
  #mirror: KeySource | undefined;
  #catalog: ServiceCatalog | undefined;
  #discovery: KeyDiscovery | undefined;
  #appliedServices: AppliedServices | undefined;
  #groupSettings: GroupSettings | undefined;
  #areResourcesLoaded = false;
  #isOneTime = false;
  /** Stays set, because the files of a removed template remain. */
  #hasOtherTemplates = false;

  /** Nothing runs until {@link once} or {@link run} is called. A renderer can be started only once. */
  constructor(origin: KeyOrigin, options: RendererOptions) {
    this.#origin = origin;
    this.#options = options;
    this.#log = options.log;
    this.#resources = new ActiveResources(options);
    this.#definitions = new ResourceDefinitions(options, this.#resources.records);
    this.#reporter = new TemplateReporter(this.#resources, this.#definitions, options);
  }

  /**
   * Renders everything once. Returns the number of failed targets and invalid resource files. Rejects if the store or
   * conf.d cannot be read.
   */
  async once(signal: AbortSignal): Promise<number> {
    this.#isOneTime = true;
    const mirror = this.#openKeySource(false);
    this.#catalog?.stopRetrying();
    const stop = () => void this.#resources.close();
    signal.addEventListener('abort', stop);
    try {
      await this.#loadDefinitions(mirror);
      await mirror.refresh(signal);
      await this.#resources.runOnce();
      signal.throwIfAborted();
      if (this.#catalog?.failure !== undefined) throw this.#catalog.failure;
      if (this.#discovery?.failure !== undefined) throw this.#discovery.failure;
      const failed = this.status().filter(({ error }) => error !== undefined).length;
      return failed + this.#definitions.errors.length;
    } finally {
      signal.removeEventListener('abort', stop);
      await this.#resources.close();
      await Promise.all([mirror.close(), this.#catalog?.close()]);
    }
  }

  /** Keeps all targets up to date until `signal` fires. Resolves once all in-flight reloads and turns have finished. */
  async run(options: RunOptions, signal: AbortSignal): Promise<void> {
    const polling = options.mode === 'poll';
    const stopCollecting = await startOrphanReaper(this.#log);
    const mirror = this.#openKeySource(!polling);
    let timer: NodeJS.Timeout | undefined;
    let cycles: Promise<boolean> = Promise.resolve(true);
    const cycle = (reconcile: boolean): Promise<boolean> => {
      cycles = cycles.then(async () => {
        const listed = await this.#runCycle(mirror, reconcile || polling, signal);
        if (this.#resources.hasDeferredEdits && !signal.aborted) scheduleCycle(DEFERRED_EDIT_CHECK_MS);
        return listed;
      });
      return cycles;
    };
    const scheduleCycle = (delayMs: number): void => {
      clearTimeout(timer);
      timer = setTimeout(() => void cycle(false), delayMs);
    };
    const watcher = await watchDirectories(
      this.#options,
      {
        onResources: () => scheduleCycle(DEFINITIONS_WAIT_MS),
        onTemplate: (path) => this.#resources.handleTemplateChange(path),
      },
      this.#log,
    );
    const unwatchKeyFile = this.#options.keyFile?.watch(() => this.#resources.runNow());
    try {
      let listed = await cycle(false);
      void this.#awaitFirstRenders(signal);
      const backoff = new Backoff(RETRY_MIN_MS, RETRY_MAX_MS);
      while (!signal.aborted) {
        // If the store did not respond, retry with backoff instead of waiting for the full interval.
        await sleep(listed ? options.intervalMs : Math.min(backoff.next(), options.intervalMs), signal);
        this.#dropUnusedInstances();
        listed = await cycle(true);
        if (listed) backoff.reset();
      }
    } finally {
      unwatchKeyFile?.();
      clearTimeout(timer);
      await watcher.close();
      await cycles;
      await this.#resources.finishTurns(this.#options.stopping);
      stopCollecting();
      await this.#resources.close();
      await Promise.all([mirror.close(), this.#catalog?.close()]);
    }
  }

  /**
   * A failed or in-progress render may not have read all of its services yet, and their held instances must be kept.
   */
  #dropUnusedInstances(): void {
    if (this.status().some(({ state }) => state !== 'in sync')) return;
    this.#catalog?.retain(new Set(this.#resources.sets.flatMap((set) => set.usedServices)));
    this.#mirror?.dropUnrequested?.();
  }

  async #awaitFirstRenders(signal: AbortSignal): Promise<void> {
    const isWaiting = ({ set }: GroupedResource) =>
      !set.pacing?.isDeferring && set.status().some(({ state }) => state === 'waiting');
    // Later resources finish last, so searching from the end usually stops immediately.
    while (!signal.aborted && this.#resources.entries.findLast(isWaiting)) await sleep(READY_CHECK_MS, signal);
    if (!signal.aborted) this.#options.onReady?.();
  }

  /** Returns the status of every target. */
  status(): ResourceStatus[] {
    return this.#resources.entries.flatMap(({ set, group }) => {
      const retryMs = group.findRetryMs(set);
      return set.status().map((unit) => ({ ...unit, nextRetryMs: unit.error === undefined ? undefined : retryMs }));
    });
  }

  /** Whether the resource files have been read, so that {@link status} is complete. */
  get isDefined(): boolean {
    return this.#areResourcesLoaded;
  }

  /** The destinations of the resources that configure a proxy. */
  get proxyFiles(): string[] {
    return this.#resources.sets.flatMap((set) =>
      set.resource.templates.flatMap(({ proxy, dest }) => (proxy ? dest : [])),
    );
  }

  /** Invalid resource files. */
  get definitionErrors(): readonly { file: string; message: string }[] {
    return this.#definitions.errors;
  }

  get freshness(): Freshness | undefined {
    const all = [this.#mirror?.freshness, this.#catalog?.freshness].filter((each) => each !== undefined);
    return all.find(({ state }) => state === 'stale') ?? all[0];
  }

  /** Number of keys that templates still see even though the store has lost them. */
  get retainedKeys(): number {
    return this.#mirror?.retainedKeys ?? 0;
  }

  /** The proxies whose requests can be counted. */
  get proxies(): CountedProxy[] {
    return this.#resources.sets.flatMap((set) => set.proxies);
  }

  /** The proxies whose old workers are limited. */
  get keptProxies(): KeptProxy[] {
    return this.#resources.sets.flatMap(({ resource }) => listKeptProxies(resource, this.#catalog?.routes.table));
  }

  setOverloaded(isOverloaded: boolean): void {
    this.#catalog?.routes.setOverloaded(isOverloaded);
  }

  get catalog(): ServiceCatalog | undefined {
    return this.#catalog;
  }

  get certificates(): SiteCertificateReport | undefined {
    return this.#catalog?.routes.https?.status;
  }

  get holds(): KeySource['holds'] {
    const keys = this.#mirror?.holds;
    return this.#catalog === undefined ? keys : [...(keys ?? []), ...this.#catalogHolds];
  }

  /** Catalog holds that the key mirror does not already report. */
  get #catalogHolds(): HoldStatus[] {
    const reported = new Set(this.#mirror?.holds?.map(({ service }) => service));
    return this.#catalog?.holds.filter(({ service }) => !reported.has(service)) ?? [];
  }

  /** Why the files may be outdated despite being in sync, or undefined if they are current. */
  get trouble(): string | undefined {
    const stale =
      this.#mirror?.freshness?.state === 'stale'
        ? undefined
        : describeStaleReaders({ renderer: this.#catalog?.freshness });
    const ofResources = this.#resources.sets.flatMap((set) => set.troubles);
    const problems = [stale, this.#mirror?.trouble, describeHolds(this.#catalogHolds), ...ofResources];
    return problems.filter(Boolean).join('. ') || this.#options.keyFile?.problem;
  }

  #openKeySource(watch: boolean): KeySource {
    if (this.#mirror !== undefined) throw new Error('a Renderer can run only once');
    const origin = this.#origin;
    const options = { watch, infersScopes: Boolean(this.#options.templates?.length) };
    const mirror: KeySource =
      typeof origin === 'function' ? origin(this.#log, options) : new Mirror(origin, this.#log, options);
    mirror.onChange((changes, revision) => {
      this.#resources.handleKeyChanges(changes, revision);
      if (changes.filter(({ key }) => this.#appliedServices?.recordKeyChange(key)).length > 0) this.#reporter.publish();
    });
    // A host takes no turn with outdated revisions, even if its values are current.
    mirror.onRewrite?.((keys) => this.#resources.scheduleRollouts(keys));
    this.#mirror = mirror;
    this.#openCatalog(this.#options.services ?? (typeof origin === 'function' ? undefined : { client: origin }));
    this.#discovery = new KeyDiscovery(mirror, this.#catalog, () => this.#updateScopes(mirror));
    if (this.#options.publisher !== undefined) this.#appliedServices = new AppliedServices(mirror.tree, this.#catalog);
    mirror.deletedPrefixes?.onChange(() => this.#reporter.publish());
    if (mirror.releases !== undefined) {
      this.#reporter.trackReleases(mirror.releases, mirror.deletedPrefixes);
      mirror.releases.onChange(() => {
        this.#resources.scheduleRollouts();
        this.#reporter.handleSettled();
      });
    }
    return mirror;
  }

  #openCatalog(origin: ServiceOrigin | undefined): void {
    if (origin === undefined) return;
    this.#catalog = new ServiceCatalog(origin, this.#log, {
      onImmediateChange: (name) => this.#appliedServices?.recordServiceChange(name),
      onChange: (names) => {
        this.#resources.handleKeyChanges(names.map((name) => ({ key: toDependencyKey(name), names: [] })));
        this.#reporter.publish();
      },
      onProbe: () => this.#reporter.publish(),
      onNodeChange: (keys) => this.#resources.handleKeyChanges(keys.map((key) => ({ key, names: [] }))),
    });
  }

  /**
   * Reads conf.d again. With `reconcile`, also compares every target with the disk. Returns false if the keys could not
   * be listed.
   */
  async #runCycle(mirror: KeySource, reconcile: boolean, signal: AbortSignal): Promise<boolean> {
    if (signal.aborted) return false;
    try {
      await this.#loadDefinitions(mirror);
    } catch (error) {
      this.#log.error({ error: toErrorMessage(error) }, 'cannot read the resource files');
    }
    let listed = true;
    try {
      if (!mirror.watching) await mirror.refresh(signal);
    } catch (error) {
      listed = false;
      if (!signal.aborted) this.#log.error({ error: toErrorMessage(error) }, 'cannot list the keys; retrying');
    }
    if (reconcile) this.#resources.runNow();
    return listed;
  }

  /**
   * Applies the current definitions in conf.d. If a file has become invalid, its last valid definition stays in use.
   */
  async #loadDefinitions(mirror: KeySource): Promise<void> {
    const loaded = await this.#definitions.read(this.#areResourcesLoaded);
    const resources = this.#definitions.accept(loaded, this.#resources);
    const unusable = new Set(this.#definitions.errors.map(({ file }) => file));
    await this.#resources.removeOutdated(resources, unusable);
    this.#groupSettings ??= this.#buildGroupSettings(mirror);
    const added = this.#resources.addMissing(resources, this.#groupSettings);
    // A child may belong to one of the invalid files.
    this.#resources.dropUnused({ keepsChildren: unusable.size > 0 });
    this.#updateScopes(mirror);
    this.#areResourcesLoaded = true;
    this.#mayHaveSecrets();
    this.#reporter.publish();
    this.#options.hooks?.onDefined?.();
    if (mirror.watching) await this.#resources.start(added);
  }

  #updateScopes(mirror: KeySource): void {
    const { sets } = this.#resources;
    mirror.setScopes(
      sets.flatMap((set) => set.scopes),
      sets.flatMap((set) => set.singleKeys),
    );
  }

  /** The built-in proxy templates decrypt nothing, so a key file that serves only for certificates hides no error. */
  #mayHaveSecrets(): boolean {
    if (this.#options.keyFile === undefined) return false;
    const isBuiltIn = ({ proxy, src }: TemplateResource): boolean =>
      proxy !== undefined && (proxy.standalone?.defaultConfDir !== undefined || !existsSync(src));
    this.#hasOtherTemplates ||=
      this.#definitions.errors.length > 0 ||
      this.#resources.sets.some((set) => !set.resource.templates.every(isBuiltIn));
    return this.#hasOtherTemplates;
  }

  #buildGroupSettings(mirror: KeySource): GroupSettings {
    const {
      noop = false,
      syncOnly = false,
      keepStageFile = false,
      hooks = {},
      print = () => {},
      onOutput,
    } = this.#options;
    const mayHaveSecrets = (): boolean => this.#mayHaveSecrets();
    return {
      noop,
      syncOnly,
      keepStageFile,
      keyFile: this.#options.keyFile,
      stateDir: this.#options.stateDir,
      allowEmptyServices: this.#options.allowEmptyServices ?? false,
      // `--stdout` shows encrypted values even with their key.
      allowEncrypted: this.#options.allowEncrypted === true || onOutput !== undefined,
      catalog: this.#catalog,
      appliedServices: this.#appliedServices,
      get hasSecrets() {
        return mayHaveSecrets();
      },
      keepOutput: this.#options.publisher?.withOutput ?? false,
      staleStages: this.#staleStages,
      hooks,
      print,
      ...(onOutput === undefined ? {} : { onOutput }),
      log: this.#log,
      mirror,
      index: this.#resources.index,
      discovery: this.#discovery!,
      timing: { ...DEFAULT_TIMING, ...this.#options.timing },
      applySlots: this.#applySlots,
      reloadSlots: this.#reloadSlots,
      children: this.#resources.children,
      stopping: this.#options.stopping,
      onSettled: () => {
        this.#reporter.handleSettled();
        hooks.onSettled?.();
      },
      onCrash: (members, exit) => this.#reporter.handleCrash(members, exit),
      isOneTime: this.#isOneTime,
      rolloutStore: this.#options.rolloutStore,
    };
  }
}
