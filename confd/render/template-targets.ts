/**
 * The targets of one `[template]`: a single file or, with `for_each`, one file per name under a path. Creates and
 * removes targets as the names change, and enforces key limits.
 */

import { ProblemLog } from '../../lib/log/problem-log.ts';
import { ALL_SERVICES } from '../../model/holds/hold-records.ts';
import type { PublishedTemplate } from '../../model/renderer-report.ts';
import type { KeyTree } from '../keys/key-tree.ts';
import { type RenderReads, TrackingReader } from '../keys/reader.ts';
import { isProxyTarget } from '../proxies/proxy-target.ts';
import { ProxyTemplate } from '../proxies/proxy-template.ts';
import { expandDest, listReadableScopes, type TemplateResource } from '../resources/template-resource.ts';
import { type Refusals, toRefusedRoutes } from '../routes/refusals.ts';
import type { RouteCatalog } from '../routes/route-catalog.ts';
import { FILES_MAX, readFileList, writeFileList } from '../targets/file-list.ts';
import { enforceMinKeys, enforceRemovalLimit, GuardError } from '../targets/guards.ts';
import type { TemplateCache } from '../templates/template-cache.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';
import type { CountSource } from '../traffic/counts.ts';
import type { AcceptedTemplates } from './accepted-templates.ts';
import { withUnapplied } from './applied-services.ts';
import { FailureState } from './failure-state.ts';
import { readRenderTime, saveRenderTime, usesTime } from './render-time.ts';
import { RenderUnit } from './render-unit.ts';
import type { RejectedEdit } from './service-typo.ts';
import { createFallbackError } from './template-run.ts';
import type { KeyReader, KeyReaderIndex, UnitRequirements, UnitSettings, UnitStatus } from './unit-types.ts';

function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error));
}

export class TemplateTargets implements KeyReader {
  readonly resourceId: string;
  readonly resource: TemplateResource;
  readonly #requirements: UnitRequirements;
  readonly #settings: UnitSettings;
  readonly #cache: TemplateCache;
  readonly #proxyTemplate: ProxyTemplate | undefined;
  #refusalLog: ProblemLog<{ route: string; reason: string }> | undefined;
  /** Keyed by name, or by '' without `for_each`. */
  readonly #units = new Map<string, RenderUnit>();
  /** A failure that affects the entire `for_each`. */
  readonly #failures: FailureState;
  /** Why the template file is unusable while an earlier version keeps the targets up to date. */
  readonly #fallbackFailure: FailureState;
  readonly #acceptedTemplates: AcceptedTemplates;
  #template: CompiledTemplate | Error | undefined;
  /** Numbers the template's versions in the order in which they were loaded. */
  readonly #versionNumbers = new WeakMap<CompiledTemplate, number>();
  #versionCount = 0;
  /** Names in the list on disk; undefined until it is read. */
  #savedFileNames: ReadonlySet<string> | undefined;
  /** The reads made to expand `for_each`. */
  #forEachReads: RenderReads | undefined;
  #isListingStale = false;
  #isExpanded = false;
  #isRestored = false;
  #areTimesRestored = false;
  /** The edit that was last rejected, possibly by an earlier run. */
  #savedTypo: RejectedEdit | undefined;
  #warnedEmpty = false;
  #scopeWarningTemplate: CompiledTemplate | Error | undefined;

  constructor(
    resourceId: string,
    resource: TemplateResource,
    requirements: UnitRequirements,
    settings: UnitSettings,
    cache: TemplateCache,
    accepted: AcceptedTemplates,
  ) {
    this.resourceId = resourceId;
    this.resource = resource;
    this.#requirements = requirements;
    this.#settings = settings;
    this.#cache = cache;
    this.#proxyTemplate = isProxyTarget(resource) ? new ProxyTemplate(resource, cache, settings) : undefined;
    this.#acceptedTemplates = accepted;
    this.#failures = new FailureState(resource.file, resource.dest, settings);
    this.#fallbackFailure = new FailureState(resource.file, resource.dest, settings);
    if (resource.forEach === undefined) {
      this.#units.set('', new RenderUnit(resourceId, resource, requirements, settings, accepted.find(resource)));
      this.#isExpanded = true;
    }
  }

  get units(): Iterable<RenderUnit> {
    return this.#units.values();
  }

  /** The newest version of the template, or the error that makes its file unusable. */
  get template(): CompiledTemplate | Error | undefined {
    return this.#template;
  }

  /** Undefined until the template has been read. */
  get engine(): CompiledTemplate['engine'] | undefined {
    return this.#template instanceof Error ? this.#acceptedVersion?.engine : this.#template?.engine;
  }

  get #acceptedVersion(): CompiledTemplate | undefined {
    return this.#acceptedTemplates.find(this.resource);
  }

  /** Whether there is a known-good template version. */
  get hasAcceptedVersion(): boolean {
    return this.#acceptedVersion !== undefined;
  }

  /** Whether a newer template version exists but cannot be used. */
  get isUsingFallback(): boolean {
    return (
      this.#fallbackFailure.failure !== undefined ||
      [...this.#units.values()].some(({ run }) => run.fallbackFailure !== undefined)
    );
  }

  get failed(): boolean {
    return this.#failures.failure !== undefined;
  }

  /** Whether every file exists in some version. */
  get hasFiles(): boolean {
    const units = [...this.#units.values()];
    return (this.#isExpanded || units.length > 0) && units.every(({ file, isRemoved }) => isRemoved || file.isPresent);
  }

  status(): UnitStatus[] {
    const fallbackFailure = this.#fallbackFailure.failure;
    const units = [...this.#units.values()]
      .map((unit) => unit.status())
      .map((unit) =>
        fallbackFailure === undefined
          ? unit
          : { ...unit, state: 'failed' as const, error: unit.error ?? fallbackFailure },
      );
    const error = this.#failures.failure;
    if (this.#isExpanded && error === undefined) return units;
    const { file, dest } = this.resource;
    return [
      { resource: file, dest, state: error === undefined ? 'waiting' : 'failed', revision: 0, error },
      ...(this.#isExpanded ? units : []),
    ];
  }

  describeRouting(): PublishedTemplate['routing'] {
    // A proxy's template can fail before it asks for the routes, and its renderer is a load balancer all the same.
    const hasFailed = this.resource.proxy !== undefined && this.status().some(({ state }) => state === 'failed');
    const routes = this.#settings.noop ? undefined : hasFailed ? this.#settings.catalog?.routes : this.#routes;
    const report = routes && { ...routes.report, refused: toRefusedRoutes(this.#refusals) };
    return report && (this.#proxyTemplate?.extendReport(report) ?? report);
  }

  /** Undefined unless nginx or Caddy logs requests for counting. */
  get countSource(): CountSource | undefined {
    const { proxy, countsFile } = this.resource;
    const path = proxy === undefined ? countsFile : this.#proxyTemplate?.countsFile;
    return path && proxy?.name !== 'haproxy' ? { proxy: proxy?.name ?? 'nginx', path } : undefined;
  }

  get canSplit(): boolean {
    return this.#proxyTemplate?.canSplit ?? false;
  }

  /** Undefined unless the template uses routes. */
  get #routes(): RouteCatalog | undefined {
    return [...this.#units.values()].some(({ run }) => run.usesRoutes) ? this.#settings.catalog?.routes : undefined;
  }

  get #refusals(): Refusals {
    return this.#proxyTemplate?.refusals ?? this.#routes?.refusals ?? new Map();
  }

  /** Whether the last render has to be repeated after {@link checkOptions}. */
  get lacksChecks(): boolean {
    return this.#proxyTemplate?.lacksChecks ?? false;
  }

  async checkOptions(): Promise<void> {
    if (!this.lacksChecks) return;
    await this.#proxyTemplate?.checkOptions();
    this.force();
  }

  get trouble(): string | undefined {
    return this.#proxyTemplate?.trouble;
  }

  describeServices(): Partial<PublishedTemplate> {
    const applied = this.#settings.appliedServices;
    // A dry run applies nothing, so clients must not wait for it.
    if (applied === undefined || this.#settings.noop) return { services: {} };
    const files = [...this.#units.values()].flatMap((unit) => unit.describeServices() ?? []);
    // The file from an earlier run is still live, and a template that has never rendered successfully may use any
    // service.
    const isUnknown = [...this.#units.values()].some((unit) => unit.failed && unit.history.renderedAtMs === undefined);
    if (isUnknown && this.#cache.mayCallService(this.resource.src, this.resource.engine))
      files.push(new Map([[ALL_SERVICES, { address: '' }]]));
    if (this.#forEachReads === undefined) return files.length === 0 ? {} : applied.describe(files);
    // Each file reports the services that it uses. Any other service counts as applied once no file additions or
    // removals are pending.
    const listed = applied.capture(this.resource, this.#forEachReads, new Set());
    const usedServices = new Set(files.flatMap((lists) => [...lists.keys()]));
    const others = new Map([...listed].filter(([name]) => name === ALL_SERVICES || !usedServices.has(name)));
    const isDone = !this.#isListingStale && this.status().every(({ state }) => state === 'in sync');
    return applied.describe([...files, isDone ? others : withUnapplied(undefined, others)]);
  }

  noteChange(): void {
    this.#isListingStale = true;
  }

  /** Forces a new render of all targets and a comparison with the disk. */
  force(): void {
    for (const unit of this.#units.values()) unit.force();
  }

  /** Removes all recorded reads from the index. */
  leave(index: KeyReaderIndex): void {
    index.delete(this);
    for (const unit of this.#units.values()) index.delete(unit);
  }

  /** Continues from the version that an earlier run has accepted. Must precede the first {@link load}. Never rejects. */
  async restore(): Promise<void> {
    if (this.#isRestored) return;
    this.#isRestored = true;
    const [accepted, resource] = [this.#acceptedTemplates, this.resource];
    const [saved, typo] = await Promise.all([accepted.readSaved(resource), accepted.readRejectedEdit(resource)]);
    const sources = this.#acceptedVersion === undefined ? saved : this.#acceptedVersion.sources;
    const base = sources && this.#cache.restore(sources);
    if (base !== undefined && this.#acceptedVersion === undefined) {
      const template = await (this.#proxyTemplate?.restore(base).catch(() => undefined) ?? base);
      if (template !== undefined) accepted.keep(resource, template);
    }
    this.#savedTypo = typo;
    for (const { run } of this.#units.values()) run.restore(this.#acceptedVersion, typo);
  }

  /**
   * Preloads everything that the synchronous render needs. Returns false on failure. If `hasAccepted` is set, an
   * invalid template is not a failure, because the accepted version is used instead. Never rejects.
   */
  async load(hasAccepted: boolean): Promise<boolean> {
    const { src, engine, dest, forEach } = this.resource;
    try {
      const lookups = [...this.#units.values()]
        .filter(({ isStale }) => isStale)
        .map(({ run }) => run.resolveNames('all'));
      const loading =
        this.#proxyTemplate?.load(this.status().some(({ error }) => error !== undefined)) ??
        this.#cache.load(src, engine);
      const [template] = await Promise.all([loading.catch(asError), ...lookups]);
      if (forEach !== undefined && this.#savedFileNames === undefined) {
        this.#savedFileNames = new Set(await readFileList(dest));
        for (const name of this.#savedFileNames) this.#addUnit(name);
      }
      await this.#restoreTimes(template);
      if (template instanceof Error) {
        if (!hasAccepted) throw template;
        this.#fallbackFailure.fail('render', createFallbackError(template));
        // Only a render marks a file as broken, which holds back edits of the files that change with it.
        if (!(this.#template instanceof Error)) this.force();
      } else {
        if (template !== this.#template) {
          if (template.warning !== undefined) this.#settings.log.warn({ template: src }, template.warning);
          this.#versionNumbers.set(template, ++this.#versionCount);
          this.force();
        }
        this.#fallbackFailure.clear();
      }
      this.#template = template;
      return true;
    } catch (error) {
      this.fail('render', error);
      return false;
    }
  }

  /**
   * Renders all potentially changed targets from the same tree, using the latest template version. That version may be
   * broken; see {@link TemplateRun.isBroken}.
   */
  render(tree: KeyTree, revision: number, index: KeyReaderIndex): void {
    const template = this.#template!;
    this.#warnIfEmpty(tree);
    if (this.resource.forEach !== undefined && !this.#expand(tree, revision, index)) return;
    for (const unit of this.#units.values()) {
      if (!unit.isStale) continue;
      const { run } = unit;
      unit.render(template, tree, revision);
      if (run.reads !== undefined) index.set(unit, run.reads);
      this.#warnOutOfScopeReads(run.outside);
      if (!run.usesRoutes || this.lacksChecks) continue;
      this.#logRefusals();
      if (!run.lacksNames && !run.isBroken) this.#proxyTemplate?.noteCompleteRender();
    }
  }

  #logRefusals(): void {
    this.#refusalLog ??= new ProblemLog(
      this.#settings.log,
      'a route answers 503, because its options cannot be applied',
    );
    this.#refusalLog.update([...this.#refusals].map(([route, reason]) => ({ route, reason })));
  }

  /** Enforces key limits. Runs after the render, which records the keys whose changes could clear a violation. */
  guard(tree: KeyTree): void {
    try {
      enforceMinKeys(this.resource, tree);
    } catch (error) {
      this.fail('guard', error);
    }
  }

  /** Warns once per template version about reads outside the resource's keys. */
  #warnOutOfScopeReads(outside: string | undefined): void {
    if (outside === undefined || this.#scopeWarningTemplate === this.#template) return;
    this.#scopeWarningTemplate = this.#template;
    this.#settings.log.warn({ file: this.resource.file }, outside);
  }

  /**
   * Warns when none of the requested keys exist, which often indicates a wrong prefix. `min_keys` has its own message.
   */
  #warnIfEmpty(tree: KeyTree): void {
    const { file, scopes, minKeys } = this.resource;
    if (minKeys > 0 || scopes.length === 0) return;
    const readable = listReadableScopes(this.resource);
    const wasEmpty = this.#warnedEmpty;
    this.#warnedEmpty = readable.every((scope) => (scope === '' ? tree.size === 0 : tree.node(scope) === undefined));
    if (wasEmpty || !this.#warnedEmpty) return;
    this.#settings.log.warn({ file }, `no keys found under ${scopes.map((scope) => scope || '/').join(', ')}`);
  }

  /** Saves all file names to the file list before the first file is written. */
  async saveNames(): Promise<void> {
    const saved = this.#savedFileNames;
    if (saved === undefined || this.#settings.noop || this.failed) return;
    const names = [...this.#units.keys()];
    if (names.length === saved.size && names.every((name) => saved.has(name))) return;
    try {
      await writeFileList(this.resource.dest, names);
      this.#savedFileNames = new Set(names);
    } catch (error) {
      this.fail('write', error);
    }
  }

  /**
   * Called after the files may have changed. Remembers the newest version of the template that was accepted, which is not
   * the latest if the template was edited during the reload. Drops targets whose files have been removed.
   */
  finish(): void {
    const rank = (version: CompiledTemplate | undefined): number => (version && this.#versionNumbers.get(version)) ?? 0;
    let newest = this.#acceptedVersion;
    for (const { run } of this.#units.values()) if (rank(run.accepted) > rank(newest)) newest = run.accepted;
    if (newest !== undefined) this.#acceptedTemplates.keep(this.resource, newest);
    this.#saveTypo();
    for (const [name, unit] of this.#units) {
      saveRenderTime(this.#acceptedTemplates.records, unit.resource.dest, unit.loaded);
      if (unit.isRemoved && unit.isSettled && unit.isInSync) this.#units.delete(name);
    }
  }

  async #restoreTimes(latest: CompiledTemplate | Error): Promise<void> {
    if (this.#areTimesRestored) return;
    this.#areTimesRestored = true;
    if (!usesTime(this.#acceptedVersion) && (latest instanceof Error || !usesTime(latest))) return;
    for (const { run, resource } of this.#units.values())
      run.restoreTime(await readRenderTime(this.#acceptedTemplates.records, resource.dest));
  }

  #saveTypo(): void {
    if (this.#units.size === 0 || this.#template === undefined) return;
    this.#savedTypo = this.#units.values().find(({ run }) => run.typo !== undefined)?.run.typo;
    // These names may be derived from a secret.
    this.#acceptedTemplates.records.write(
      'typo',
      this.resource.dest,
      this.#savedTypo?.hidesNames ? undefined : this.#savedTypo,
    );
  }

  /** Adds and removes targets to match the names under the path. Returns false if that would exceed a limit. */
  #expand(tree: KeyTree, revision: number, index: KeyReaderIndex): boolean {
    const { forEach = '', prefix } = this.resource;
    const reader = new TrackingReader(tree, prefix, listReadableScopes(this.resource)).withHeld(this.resource.holds);
    const names = new Set(reader.list(forEach, false));
    index.set(this, reader.reads);
    this.#forEachReads = reader.reads;
    this.#isListingStale = false;
    const present = [...this.#units.keys()];
    const removed = present.filter((name) => !names.has(name));
    try {
      enforceMinKeys(this.resource, tree);
      if (names.size > FILES_MAX)
        throw new GuardError(`for_each would generate ${names.size} files; the limit is ${FILES_MAX}`);
      enforceRemovalLimit(this.resource, present.length, removed.length);
    } catch (error) {
      this.fail('guard', error);
      return false;
    }
    this.#failures.clear();
    this.#isExpanded = true;
    for (const name of names) this.#addUnit(name);
    for (const name of removed) {
      const unit = this.#units.get(name)!;
      unit.remove(revision);
      index.delete(unit);
    }
    return true;
  }

  #addUnit(name: string): void {
    const existing = this.#units.get(name);
    if (existing?.isRemoved) existing.force();
    if (existing !== undefined) return;
    const resource = { ...this.resource, dest: expandDest(this.resource.dest, name) };
    const item = `${this.resource.forEach}/${name}`;
    const accepted = this.#acceptedVersion;
    const unit = new RenderUnit(this.resourceId, resource, this.#requirements, this.#settings, accepted, item);
    unit.run.restore(accepted, this.#savedTypo);
    this.#units.set(name, unit);
  }

  fail(stage: 'render' | 'guard' | 'write', error: unknown): void {
    if (this.resource.forEach === undefined) this.#units.get('')!.failRender(stage, error);
    else this.#failures.fail(stage, error);
  }
}
