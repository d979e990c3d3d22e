/**
 * The renderer keeps the targets of all resources in a confd directory in sync with a key source. It reloads changed
 * definitions and reconciles the targets with the disk at every interval.
 */

import { existsSync } from 'node:fs';
import { relative } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { describeHolds, type HoldStatus } from '../../client/catalog/report.ts';
import type { Freshness } from '../../client/mirror/freshness.ts';
import { RETRY_MAX_MS, RETRY_MIN_MS } from '../../client/mirror/mirror.ts';
import { describeStaleReaders } from '../../client/mirror/report.ts';
import { Backoff, sleep } from '../../lib/async/wait.ts';
import { isMountInternal } from '../../lib/files/settled.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { startOrphanReaper } from '../../lib/process/orphans.ts';
import type { PublishedTemplate } from '../../model/renderer-report.ts';
import type { RendererHooks } from '../events.ts';
import { DependencyIndex } from '../keys/dependency-index.ts';
import type { KeyOrigin, KeySource } from '../keys/key-source.ts';
import type { Change } from '../keys/key-tree.ts';
import { Mirror } from '../keys/mirror.ts';
import type { PrefixMode } from '../keys/scope.ts';
import type { SecretKeyFile } from '../keys/secret-key-file.ts';
import { isProxyTarget, resolveIncludeDir } from '../proxies/proxy-template.ts';
import { expandActionPlaceholders } from '../reload/reload-action.ts';
import type { ChildExit } from '../reload/supervised-child.ts';
import { SupervisedChildren } from '../reload/supervised-children.ts';
import {
  type DirectoryWarning,
  loadResources,
  type ProxyFlag,
  resolveResourceDir,
  resolveTemplateDir,
  watchDirectories,
} from '../resources/conf-directory.ts';
import { findRolloutBypassingEdit } from '../resources/paced-edits.ts';
import type { TemplateFlag } from '../resources/template-flag.ts';
import type { Resource, TemplateResource } from '../resources/template-resource.ts';
import type { CertificateStatus } from '../routes/https/site-certificates.ts';
import { ServiceCatalog, type ServiceOrigin } from '../services/service-catalog.ts';
import { toDependencyKey } from '../services/service-reader.ts';
import { StagedFileCleaner } from '../targets/stale-stages.ts';
import { TemplateCache } from '../templates/template-cache.ts';
import type { CountedProxy } from '../traffic/traffic-monitor.ts';
import { AcceptedTemplates } from './accepted-templates.ts';
import { AppliedServices } from './applied-services.ts';
import { KeyDiscovery } from './key-discovery.ts';
import type { RolloutStore } from './pacing.ts';
import { withFileErrors } from './publication.ts';
import { type Progress, ReleaseReports } from './release-reports.ts';
import { DEFAULT_TIMING, type GroupSettings, ReloadGroup, type Timing } from './reload-group.ts';
import type { ResourceSet } from './resource-set.ts';
import { ConcurrencyLimiter } from './slots.ts';
import type { KeyReader, UnitStatus } from './unit-types.ts';

/** Maximum number of targets that are compared, checked and swapped concurrently. */
export const APPLY_CONCURRENCY_MAX = 16;
/** Limit on concurrent reloads. */
export const RELOAD_CONCURRENCY_MAX = 16;
/** Debounce delay before conf.d is re-read, because several files often change together. */
const DEFINITIONS_WAIT_MS = 50;
/** Interval for checking whether the first renders are complete. */
const READY_CHECK_MS = 50;

export interface RendererOptions {
  /** Directory that contains `conf.d/` and `templates/`, if any. */
  confDir: string | undefined;
  /** Templates without a resource file. */
  templates?: readonly TemplateFlag[];
  /** The resource of `--proxy`, which takes the place of `conf.d/`. */
  proxy?: ProxyFlag | undefined;
  /** Keeps the last good versions of a proxy's include files. */
  stateDir?: string;
  log: Logger;
  prefix?: string;
  prefixMode?: PrefixMode;
  /** Set if keys come from the environment. */
  environment?: NodeJS.ProcessEnv;
  noop?: boolean;
  syncOnly?: boolean;
  keepStageFile?: boolean;
  /** Applies a template edit even if it replaces a service with one that has no instances. */
  allowEmptyServices?: boolean;
  /** Decrypts encrypted values. If unset, templates receive the ciphertext. */
  keyFile?: SecretKeyFile | undefined;
  /** The store that backs `service` and `services`. Defaults to the key origin if that is a client. */
  services?: ServiceOrigin | undefined;
  /** Coordinates rollouts for resources with `max_parallel`. If unset, they reload immediately. */
  rolloutStore?: RolloutStore | undefined;
  timing?: Partial<Timing>;
  hooks?: RendererHooks;
  /** Called once `run` has attempted to render every resource. */
  onReady?: () => void;
  /**
   * Child processes that outlive this renderer; the caller must stop them. By default, children stop with the renderer.
   */
  children?: SupervisedChildren;
  /** Template versions accepted by an earlier renderer in this process. */
  accepted?: AcceptedTemplates;
  /** Fires when the process is asked to stop. An in-flight reload then logs that shutdown is waiting for it. */
  stopping?: AbortSignal;
  /** Receives the state of all templates whenever it may have changed. */
  publisher?: StatusPublisher;
  /** Prints the noop diff. If unset, the diff is discarded. */
  print?: (text: string) => void;
  /** If set, receives each target's content, and nothing is compared, written or run. */
  onOutput?: (dest: string, content: Buffer) => void;
}

/** Receives the status of the renderer's templates. Implemented in publisher.ts. */
export interface StatusPublisher {
  /** Whether the publisher needs the rendered output. */
  readonly withOutput: boolean;
  /** `read` returns the current state when it is called. */
  update(read: () => readonly PublishedTemplate[]): void;
}

export interface ResourceStatus extends UnitStatus {
  /** Time of the next retry after a failure, in Unix milliseconds. */
  nextRetryMs: number | undefined;
}

export interface RunOptions {
  /** `watch` watches the store; `poll` lists it once per interval. */
  mode: 'watch' | 'poll';
  /** Interval for comparing every target with the disk and, with `poll`, for listing the store. */
  intervalMs: number;
}

export class Renderer {
  readonly #origin: KeyOrigin;
  readonly #options: RendererOptions;
  readonly #log: Logger;
  readonly #templates: TemplateCache;
  readonly #accepted: AcceptedTemplates;
  readonly #index = new DependencyIndex<KeyReader>();
  /** Keyed by resource ID. */
  readonly #resourceSets = new Map<string, { set: ResourceSet; group: ReloadGroup }>();
  /** The subset of `#resourceSets` that takes part in rollouts. */
  readonly #rolloutSets = new Map<string, { set: ResourceSet; group: ReloadGroup }>();
  readonly #groups = new Map<string, ReloadGroup>();
  readonly #applySlots = new ConcurrencyLimiter(APPLY_CONCURRENCY_MAX);
  readonly #reloadSlots = new ConcurrencyLimiter(RELOAD_CONCURRENCY_MAX);
  readonly #staleStages = new StagedFileCleaner();
  readonly #children: SupervisedChildren;
  #definitionErrors: readonly { file: string; message: string }[] = [];
  #warnings: readonly DirectoryWarning[] = [];
  readonly #pendingCloses = new Set<Promise<void>>();
  #mirror: KeySource | undefined;
  #catalog: ServiceCatalog | undefined;
  #discovery: KeyDiscovery | undefined;
  #appliedServices: AppliedServices | undefined;
  #reports: ReleaseReports | undefined;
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
    this.#children = options.children ?? new SupervisedChildren();
    this.#templates = new TemplateCache(resolveTemplateDir(options.confDir));
    this.#accepted = options.accepted ?? new AcceptedTemplates();
  }

  /**
   * Renders everything once. Returns the number of failed targets and invalid resource files. Rejects if the store or
   * conf.d cannot be read.
   */
  async once(signal: AbortSignal): Promise<number> {
    this.#isOneTime = true;
    const mirror = this.#openKeySource(false);
    this.#catalog?.stopRetrying();
    const stop = () => void this.#closeGroups();
    signal.addEventListener('abort', stop);
    try {
      await this.#loadDefinitions(mirror);
      await mirror.refresh(signal);
      await Promise.all([...this.#groups.values()].map((group) => group.once()));
      signal.throwIfAborted();
      if (this.#catalog?.failure !== undefined) throw this.#catalog.failure;
      if (this.#discovery?.failure !== undefined) throw this.#discovery.failure;
      const failed = this.status().filter(({ error }) => error !== undefined).length;
      return failed + this.#definitionErrors.length;
    } finally {
      signal.removeEventListener('abort', stop);
      await this.#closeGroups();
      await Promise.all([mirror.close(), this.#catalog?.close()]);
    }
  }

  /** Keeps all targets up to date until `signal` fires. Resolves once all in-flight reloads have finished. */
  async run(options: RunOptions, signal: AbortSignal): Promise<void> {
    const polling = options.mode === 'poll';
    const stopCollecting = await startOrphanReaper(this.#log);
    const mirror = this.#openKeySource(!polling);
    let timer: NodeJS.Timeout | undefined;
    let cycles: Promise<boolean> = Promise.resolve(true);
    const cycle = (reconcile: boolean): Promise<boolean> => {
      cycles = cycles.then(() => this.#runCycle(mirror, reconcile || polling, signal));
      return cycles;
    };
    const watcher = await watchDirectories(
      this.#options,
      {
        onResources: () => {
          clearTimeout(timer);
          timer = setTimeout(() => void cycle(false), DEFINITIONS_WAIT_MS);
        },
        onTemplate: (path) => this.#handleTemplateChange(path),
      },
      this.#log,
    );
    const unwatchKeyFile = this.#options.keyFile?.watch(() => {
      for (const group of this.#groups.values()) group.runNow();
    });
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
      stopCollecting();
      unwatchKeyFile?.();
      clearTimeout(timer);
      await watcher.close();
      await cycles;
      await this.#closeGroups();
      await Promise.all([mirror.close(), this.#catalog?.close()]);
    }
  }

  /**
   * A failed or in-progress render may not have read all of its services yet, and their held instances must be kept.
   */
  #dropUnusedInstances(): void {
    if (this.status().some(({ state }) => state !== 'in sync')) return;
    this.#catalog?.retain(new Set([...this.#resourceSets.values()].flatMap(({ set }) => set.usedServices)));
    this.#mirror?.dropUnrequested?.();
  }

  async #awaitFirstRenders(signal: AbortSignal): Promise<void> {
    const isWaiting = ({ set }: { set: ResourceSet }) =>
      !set.pacing?.isHolding && set.status().some(({ state }) => state === 'waiting');
    // Later resources finish last, so searching from the end usually stops immediately.
    while (!signal.aborted && [...this.#resourceSets.values()].findLast(isWaiting)) await sleep(READY_CHECK_MS, signal);
    if (!signal.aborted) this.#options.onReady?.();
  }

  /** Returns the status of every target. */
  status(): ResourceStatus[] {
    return [...this.#resourceSets.values()].flatMap(({ set, group }) => {
      const retryMs = group.findRetryMs(set);
      return set.status().map((unit) => ({ ...unit, nextRetryMs: unit.error === undefined ? undefined : retryMs }));
    });
  }

  /** Describes every template for `--publish`. */
  #describe(): PublishedTemplate[] {
    const directory = resolveResourceDir(this.#options.confDir ?? '');
    const templates = [...this.#resourceSets.values()].flatMap((entry) =>
      this.#listTemplates([entry]).map(
        ([template, progress]) =>
          this.#reports?.describe(template, progress, findRunningReleases(entry.set)) ?? template,
      ),
    );
    return withFileErrors(templates, directory, this.#definitionErrors);
  }

  #listTemplates(entries = [...this.#resourceSets.values()]): [PublishedTemplate, Progress][] {
    const directory = resolveResourceDir(this.#options.confDir ?? '');
    return entries.flatMap(({ set, group }) => {
      const isSettled = group.isSettled(set);
      const templates = set.describe(directory, group.findRetryMs(set), this.#index);
      return templates.map((template): [PublishedTemplate, Progress] => {
        if (isSettled && (set.failed || set.rejection !== undefined)) return [template, 'failed'];
        const isWaiting = template.state === 'waiting' || set.pacing?.isHolding || set.pacing?.isVerifying;
        return [template, isSettled && !isWaiting ? 'done' : 'pending'];
      });
    });
  }

  /** Called when a change completes or fails. */
  #handleSettled(): void {
    const isCanary = this.#mirror?.releases?.assignments.some(({ canary }) => canary !== undefined);
    for (const entry of isCanary ? this.#resourceSets.values() : []) {
      // The reason must not depend on whether the child exited before or after its reload finished.
      const crash = entry.set.failed ? undefined : entry.set.crash;
      for (const [template, progress] of this.#listTemplates([entry]))
        this.#reports?.rejectFailedCanaries({ ...template, error: crash?.message ?? template.error }, progress);
    }
    this.#publish();
  }

  #findSets(members: ReadonlySet<object>): { set: ResourceSet; group: ReloadGroup }[] {
    return [...this.#resourceSets.values()].filter(({ set }) => members.has(set));
  }

  #handleCrash(members: ReadonlySet<object>, exit: ChildExit): void {
    const sets = this.#findSets(members);
    for (const [template, progress] of this.#listTemplates(sets.filter(({ set }) => !set.isExitByDesign(exit)))) {
      // While a change is pending, the child still has the previous files.
      if (progress === 'done')
        this.#reports?.rejectFailedCanaries({ ...template, error: `exec_cmd exited: ${exit.outcome}` }, 'failed');
    }
    for (const { set } of sets) set.recordCrash(exit);
    this.#publish();
  }

  #publish(): void {
    this.#options.publisher?.update(() => this.#describe());
  }

  /** Whether the resource files have been read, so that {@link status} is complete. */
  get isDefined(): boolean {
    return this.#areResourcesLoaded;
  }

  /** Invalid resource files. */
  get definitionErrors(): readonly { file: string; message: string }[] {
    return this.#definitionErrors;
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
    return [...this.#resourceSets.values()].flatMap(({ set }) => set.proxies);
  }

  get catalog(): ServiceCatalog | undefined {
    return this.#catalog;
  }

  get certificates(): CertificateStatus | undefined {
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
    const ofResources = [...this.#resourceSets.values()].flatMap(({ set }) => set.troubles);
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
      this.#handleKeyChanges(changes, revision);
      if (changes.filter(({ key }) => this.#appliedServices?.recordKeyChange(key)).length > 0) this.#publish();
    });
    this.#mirror = mirror;
    this.#openCatalog(this.#options.services ?? (typeof origin === 'function' ? undefined : { client: origin }));
    this.#discovery = new KeyDiscovery(mirror, this.#catalog, () => this.#updateScopes(mirror));
    if (this.#options.publisher !== undefined) this.#appliedServices = new AppliedServices(mirror.tree, this.#catalog);
    mirror.deletedPrefixes?.onChange(() => this.#publish());
    if (mirror.releases !== undefined) {
      this.#reports = new ReleaseReports(mirror.releases, mirror.deletedPrefixes);
      mirror.releases.onChange(() => {
        for (const { set, group } of this.#rolloutSets.values()) group.schedule(set);
        this.#handleSettled();
      });
    }
    return mirror;
  }

  #openCatalog(origin: ServiceOrigin | undefined): void {
    if (origin === undefined) return;
    this.#catalog = new ServiceCatalog(origin, this.#log, {
      onImmediateChange: (name) => this.#appliedServices?.recordServiceChange(name),
      onChange: (names) => {
        this.#handleKeyChanges(names.map((name) => ({ key: toDependencyKey(name), names: [] })));
        this.#publish();
      },
      onProbe: () => this.#publish(),
      onNodeChange: (keys) => this.#handleKeyChanges(keys.map((key) => ({ key, names: [] }))),
    });
  }

  #handleKeyChanges(changes: readonly Change[], revision?: number): void {
    const affected = new Set<string>();
    for (const change of changes) {
      const found = new Set<KeyReader>();
      this.#index.collectAffectedReaders(change, found);
      for (const reader of found) {
        reader.noteChange(change.key);
        affected.add(reader.resourceId);
      }
    }
    for (const [id, { set }] of this.#rolloutSets)
      if (changes.some(({ key }) => set.pacing?.covers(key))) affected.add(id);
    this.#log.debug({ revision, keys: changes.length, resources: affected.size }, 'keys changed');
    for (const id of affected) {
      const { set, group } = this.#resourceSets.get(id) ?? {};
      if (set !== undefined) group?.onKeysChanged(set);
    }
  }

  #handleTemplateChange(path: string): void {
    const affected = this.#templates.invalidate(path);
    // A mounted ConfigMap replaces all of its files atomically by swapping a symlink.
    const mounted = isMountInternal(relative(resolveTemplateDir(this.#options.confDir), path));
    const isAffected = (template: TemplateResource): boolean =>
      affected.has(template.src) || (isProxyTarget(template) && path.startsWith(resolveIncludeDir(template.src)));
    for (const { set, group } of this.#resourceSets.values()) {
      if (mounted || set.resource.templates.some(isAffected)) group.schedule(set);
    }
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
    if (reconcile) for (const group of this.#groups.values()) group.runNow();
    return listed;
  }

  /**
   * Applies the current definitions in conf.d. If a file has become invalid, its last valid definition stays in use.
   */
  async #loadDefinitions(mirror: KeySource): Promise<void> {
    const { confDir, templates, proxy, prefix = '', prefixMode = 'replace' } = this.#options;
    const loaded = await loadResources({
      confDir,
      templates,
      proxy,
      prefix,
      prefixMode,
      isRunning: this.#areResourcesLoaded,
      preview: this.#options.noop ?? false,
      environment: this.#options.environment,
    });
    const { warnings } = loaded;
    const deferred = loaded.resources.flatMap(
      (resource) => findRolloutBypassingEdit(this.#rolloutSets.get(resource.id)?.set.resource, resource) ?? [],
    );
    const errors = [...loaded.errors, ...deferred];
    const resources = loaded.resources.filter((resource) => !deferred.some(({ file }) => file === resource.file));
    for (const { file, message } of warnings) {
      const alreadyWarned = this.#warnings.some((earlier) => earlier.file === file && earlier.message === message);
      if (!alreadyWarned) this.#log.warn({ file }, message);
    }
    this.#warnings = warnings;
    const known = new Set(this.#definitionErrors.map(({ message }) => message));
    for (const { file, message } of errors) {
      if (!known.has(message)) this.#log.error({ file, error: message }, 'invalid resource file');
    }
    this.#definitionErrors = errors;
    const unusable = new Set(errors.map(({ file }) => file));
    const desired = new Map(resources.map((resource) => [resource.id, resource]));
    const removals: Promise<void>[] = [];
    for (const [id, { set, group }] of this.#resourceSets) {
      const resource = desired.get(id);
      const { file } = set.resource;
      if (resource === undefined ? unusable.has(file) : isDeepStrictEqual(resource, set.resource)) continue;
      this.#resourceSets.delete(id);
      this.#rolloutSets.delete(id);
      removals.push(group.remove(set));
      this.#log.info({ resource: file }, resource === undefined ? 'resource removed' : 'resource updated');
    }
    const dests = new Set(resources.flatMap((resource) => resource.templates.map(({ dest }) => dest)));
    await Promise.all([...removals, ...Array.from(this.#groups.values(), (group) => group.handOver(dests))]);
    const added = resources
      .filter(({ id }) => !this.#resourceSets.has(id))
      .map((resource) => this.#add(resource, mirror));
    for (const [key, group] of this.#groups) {
      if (group.size > 0) continue;
      this.#groups.delete(key);
      this.#trackClose(group.close());
    }
    // A child may belong to one of the invalid files.
    if (errors.length === 0) this.#trackClose(this.#children.stopOrphans());
    this.#children.startNewAfter(Promise.all(this.#pendingCloses));
    const used = [...this.#resourceSets.values()].flatMap(({ set }) => set.resource.templates);
    this.#templates.retain(new Set(used.map(({ src }) => src)));
    this.#accepted.retain(new Set(used.map(({ dest }) => dest)));
    this.#updateScopes(mirror);
    this.#areResourcesLoaded = true;
    this.#mayHaveSecrets();
    this.#publish();
    if (!mirror.watching) return;
    // Start new members of a group together, so that they share one reload.
    const starting = new Map(added.map(({ group }): [ReloadGroup, ResourceSet[]] => [group, []]));
    for (const { group, set } of added) starting.get(group)!.push(set);
    for (const [group, members] of starting) group.runNow(members);
  }

  #updateScopes(mirror: KeySource): void {
    const sets = [...this.#resourceSets.values()].map(({ set }) => set);
    mirror.setScopes(
      sets.flatMap((set) => set.scopes),
      sets.flatMap((set) => set.singleKeys),
    );
  }

  #trackClose(closed: Promise<void>): void {
    const closing = closed.finally(() => this.#pendingCloses.delete(closing));
    this.#pendingCloses.add(closing);
  }

  #add(resource: Resource, mirror: KeySource): { set: ResourceSet; group: ReloadGroup } {
    for (const warning of resource.warnings) this.#log.warn({ file: resource.file }, warning);
    const { action } = resource.reload;
    const filled = action && expandActionPlaceholders(action, resource.templates[0]!.dest);
    const groupKey = filled === undefined ? `alone ${resource.id}` : `reload ${JSON.stringify(filled)}`;
    this.#groupSettings ??= this.#buildGroupSettings(mirror);
    const group = this.#groups.get(groupKey) ?? new ReloadGroup(filled, this.#groupSettings);
    this.#groups.set(groupKey, group);
    const set = group.add(resource, this.#templates, this.#accepted);
    const entry = { set, group };
    this.#resourceSets.set(resource.id, entry);
    if (set.pacing !== undefined) this.#rolloutSets.set(resource.id, entry);
    return entry;
  }

  /** The built-in proxy templates decrypt nothing, so a key file that serves only for certificates hides no error. */
  #mayHaveSecrets(): boolean {
    if (this.#options.keyFile === undefined) return false;
    const isBuiltIn = ({ proxy, src }: TemplateResource): boolean =>
      proxy !== undefined && (proxy.standalone?.hasConfDir === false || !existsSync(src));
    this.#hasOtherTemplates ||=
      this.#definitionErrors.length > 0 ||
      [...this.#resourceSets.values()].some(({ set }) => !set.resource.templates.every(isBuiltIn));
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
      index: this.#index,
      discovery: this.#discovery!,
      timing: { ...DEFAULT_TIMING, ...this.#options.timing },
      applySlots: this.#applySlots,
      reloadSlots: this.#reloadSlots,
      children: this.#children,
      stopping: this.#options.stopping,
      onSettled: () => this.#handleSettled(),
      onCrash: (members, exit) => this.#handleCrash(members, exit),
      isOneTime: this.#isOneTime,
      rolloutStore: this.#options.rolloutStore,
    };
  }

  async #closeGroups(): Promise<void> {
    await Promise.all([...[...this.#groups.values()].map((group) => group.close(true)), ...this.#pendingCloses]);
    if (this.#options.children === undefined) await this.#children.stopOrphans();
  }
}

/** Returns the releases that the service is running, if they differ from the last render's. */
function findRunningReleases({ crash, pacing }: ResourceSet): Readonly<Record<string, number>> | undefined {
  if (crash !== undefined) return {};
  return pacing?.heldReleases;
}
