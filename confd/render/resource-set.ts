/**
 * One resource: renders its templates and offers the output to the reload state machine, as one set of files or as one
 * set per file. While the latest template version is broken, the last accepted version stays in use.
 */
import type { PublishedTemplate } from '../../model/renderer-report.ts';
import type { Failure } from '../events.ts';
import type { KeyTree } from '../keys/key-tree.ts';
import type { Candidate } from '../reload/candidate.ts';
import { LiveUpdater } from '../reload/live-updater.ts';
import type { FileSetOffer } from '../reload/machine.ts';
import type { ReloadSteps } from '../reload/reload.ts';
import type { SetStatus } from '../reload/set-status.ts';
import type { ChildExit } from '../reload/supervised-child.ts';
import { demandsTurns } from '../resources/rollout-fields.ts';
import { listReadableScopes, type Resource } from '../resources/template-resource.ts';
import type { TemplateCache } from '../templates/template-cache.ts';
import type { CountedProxy } from '../traffic/traffic-monitor.ts';
import type { AcceptedTemplates } from './accepted-templates.ts';
import { FileSet, type FileSetSettings } from './file-set.ts';
import { type Files, hashContent } from './output.ts';
import { Pacing, type PacingHost, type PacingSettings } from './pacing.ts';
import { describeTemplate } from './publication.ts';
import type { RenderUnit } from './render-unit.ts';
import { findRolloutConflict, readsServices } from './rollout-conflict.ts';
import type { SavedRecords } from './saved-records.ts';
import type { TemplateRun } from './template-run.ts';
import { TemplateTargets } from './template-targets.ts';
import type { KeyReaderIndex, UnitStatus } from './unit-types.ts';

export interface ResourceSetSettings extends PacingSettings, FileSetSettings {
  isOneTime: boolean;
}

export interface SetOffer extends FileSetOffer {
  readonly files: FileSet;
  readonly owner: ResourceSet;
}

/** The rollout in which all resources of a program take their turns together. See default-pacing.ts. */
export interface SharedPacing {
  readonly pacing: Pacing;
  readonly sets: readonly ResourceSet[];
  /** Returns the part of the admitted files that belongs to `set`. */
  admit(set: ResourceSet): Files | undefined;
  handleProgress(): void;
  /** Counts each exit once, however many resources report it. */
  recordExit(exit: ChildExit, reason: string, cause: Failure): void;
}

export class ResourceSet {
  readonly resource: Resource;
  readonly records: SavedRecords;
  /** Set while the resource takes turns by default. */
  sharedPacing: SharedPacing | undefined;
  /** Set if the resource takes turns because of `max_parallel`. */
  readonly #ownPacing: Pacing | undefined;
  readonly #allowsDefaultPacing: boolean;
  readonly #settings: ResourceSetSettings;
  readonly #cache: TemplateCache;
  readonly #host: PacingHost;
  readonly #targets: readonly TemplateTargets[];
  /** Keyed by the set's only target, or by the resource if its files change together. */
  readonly #fileSets = new WeakMap<RenderUnit | Resource, FileSet>();
  readonly #liveUpdater: LiveUpdater | undefined;
  readonly #retired = new AbortController();
  /** Whether the markers of an earlier run have yet to be read. */
  #needsRecovery: boolean;
  /** With `--sync-only`, the other markers are left to the run that reloads. */
  #needsRejections: boolean;
  #hasOffered = false;
  #reloadCount = 0;
  #reloadedAtMs: number | undefined;
  /** Set while the child process is crash-looping. */
  #crash: Failure | undefined;

  constructor(
    resource: Resource,
    templates: TemplateCache,
    accepted: AcceptedTemplates,
    settings: ResourceSetSettings,
    host: PacingHost,
  ) {
    this.resource = resource;
    this.records = accepted.records;
    this.#cache = templates;
    this.#host = host;
    this.#settings = settings;
    const { reload, together, rollout } = resource;
    const runsCommands = !settings.syncOnly && !settings.noop && settings.onOutput === undefined;
    const isPaced = demandsTurns(resource);
    this.#allowsDefaultPacing = rollout?.isDefault === true && runsCommands && settings.rolloutStore !== undefined;
    const reloads = runsCommands && reload.action !== undefined;
    const requirements = {
      needsReload: reloads,
      // For HAProxy, the previous configuration also shows which servers have changed.
      needsBackup: runsCommands && (reload.rollback || together || isPaced || reload.haproxySocket !== undefined),
      isJudged: reloads || together,
      confirms: reloads && reload.confirmation !== undefined,
      isServiceStarted: host.isServiceStarted,
    };
    this.#targets = resource.templates.map(
      (template) => new TemplateTargets(resource.id, template, requirements, settings, templates, accepted),
    );
    this.#needsRecovery = reloads || (runsCommands && together);
    this.#needsRejections = settings.syncOnly;
    if (reload.haproxySocket !== undefined) this.#liveUpdater = new LiveUpdater(reload.haproxySocket, settings);
    if (!isPaced || !runsCommands) return;
    if (settings.rolloutStore !== undefined)
      this.#ownPacing = new Pacing(resource, this.units, this.records, settings, host);
    else
      settings.log.warn(
        { file: resource.file },
        'max_parallel has no effect with --onetime or without the etcd backend',
      );
  }

  /** Undefined unless the resource currently takes part in a rollout. */
  get pacing(): Pacing | undefined {
    return this.#ownPacing ?? this.sharedPacing?.pacing;
  }

  /** Whether the definition and the last render allow turns by default. */
  get mayPaceByDefault(): boolean {
    return this.#allowsDefaultPacing && !readsServices(this.resource, this.#cache, this.usedServices);
  }

  /** Only for a resource that can take turns, whose files form one set. */
  get fileStatus(): SetStatus | undefined {
    return this.#sets[0]!.status;
  }

  get hasReloaded(): boolean {
    return this.#reloadCount > 0;
  }

  /** Whether a template is unusable, here or in a resource that shares the turns. */
  get #isBlocked(): boolean {
    return (this.sharedPacing?.sets ?? [this]).some((set) => set.#targets.some(({ failed }) => failed));
  }

  /** Why the service is not using the last render, even though nothing is left to retry. */
  get rejection(): Failure | undefined {
    return this.pacing?.failure ?? this.#crash;
  }

  get crash(): Failure | undefined {
    return this.#crash;
  }

  /** Workers exit with status 0 after a number of jobs, which is no failure once their turn is over. */
  isExitByDesign({ isClean }: ChildExit): boolean {
    return isClean && this.pacing?.isStable === true;
  }

  /** Called when the child process exits. */
  recordCrash(exit: ChildExit): void {
    if (this.isExitByDesign(exit)) return;
    const cause = { stage: 'reload', message: `exec_cmd exited: ${exit.outcome}` } as const;
    if (exit.isEarly) this.#crash = cause;
    const reason = `exited (${exit.outcome})`;
    this.#ownPacing?.recordFailure(reason, cause);
    this.sharedPacing?.recordExit(exit, reason, cause);
  }

  /** Called when the child process has stayed up after a crash, or has been reloaded. */
  recordRecovery(): void {
    this.#crash = undefined;
    this.handleProgress();
  }

  get scopes(): string[] {
    const declared = this.resource.templates.filter(({ infersKeys }) => !infersKeys).flatMap(listReadableScopes);
    return [...declared, ...this.inferringRuns.flatMap(({ inferred }) => inferred!.directories)];
  }

  get singleKeys(): string[] {
    return this.inferringRuns.flatMap(({ inferred }) => inferred!.singleKeys);
  }

  get inferringRuns(): TemplateRun[] {
    const targets = this.#targets.filter(({ resource }) => resource.infersKeys);
    return targets.flatMap(({ units }) => Array.from(units, ({ run }) => run));
  }

  get reload(): ReloadSteps {
    return this.resource.reload;
  }

  get failed(): boolean {
    return this.#targets.some((targets) => targets.failed) || this.units.some((unit) => unit.failed);
  }

  /** Whether no change is in progress. A retry may still be scheduled. */
  get isSettled(): boolean {
    return this.#sets.every(({ status }) => status === undefined || ('isRetrying' in status && !status.isRetrying));
  }

  /** The time of the state machine's next retry, on the clock of `performance.now()`. Infinite if it has given up. */
  get retryMs(): number | undefined {
    const times = this.#sets.flatMap(({ status }) => (status && 'retryMs' in status ? status.retryMs : []));
    return times.length === 0 ? undefined : Math.min(...times);
  }

  /** Whether a child process can start, even if some of its files are outdated. */
  get hasFiles(): boolean {
    return this.#hasOffered && this.isSettled && this.#targets.every(({ hasFiles }) => hasFiles);
  }

  /** Whether a rollout may be about to replace the files. */
  get isSwitching(): boolean {
    return this.pacing?.isSwitching === true && !this.#isBlocked;
  }

  /** Whether closing the resource now would leave the service with files that its turn has not confirmed. */
  get mustFinishTurn(): boolean {
    // No files are offered while a template is broken, so the turn cannot continue.
    const isStuck = this.pacing?.isTargetDue === true && this.#isBlocked;
    return this.pacing?.isTurnUndecided === true && !isStuck;
  }

  /** Whether an earlier template version is in use because the latest is broken or was rejected. */
  get isUsingFallback(): boolean {
    return this.#targets.some((targets) => targets.isUsingFallback);
  }

  get isConfirmed(): boolean {
    const units = this.units;
    // With `for_each`, the last file may have been removed.
    if (units.length === 0) return this.resource.reload.confirmation !== undefined;
    return units.every((unit) => unit.isConfirmed);
  }

  get lacksNames(): boolean {
    return this.units.some((unit) => unit.run.lacksNames) || this.#targets.some(({ lacksChecks }) => lacksChecks);
  }

  get lacksServices(): boolean {
    return this.units.some((unit) => unit.run.lacksServices);
  }

  get usedServices(): string[] {
    return this.units.flatMap((unit) => [...unit.run.usedServices]);
  }

  /** The proxies whose requests can be counted. */
  get proxies(): CountedProxy[] {
    const { haproxySocket: path } = this.resource.reload;
    const sources = this.#targets.flatMap(({ countSource }) => countSource ?? []);
    if (path !== undefined) sources.push({ proxy: 'haproxy', path });
    return sources.map((source) => ({
      ...source,
      listServices: () => this.usedServices,
      canSplit: () => this.#targets.some(({ canSplit }) => canSplit),
    }));
  }

  /** Problems that do not fail a target, such as a proxy's rejected include file. */
  get troubles(): string[] {
    return this.#targets.flatMap(({ trouble }) => trouble ?? []);
  }

  /**
   * Whether related changes should be batched. Rendering after the first change would cost an extra check or reload,
   * and services arrive on watches that share no revision, so the file could reflect half of a transaction.
   */
  get needsBatching(): boolean {
    const { reload, checkCommand, templates } = this.resource;
    const steps = [reload.action, checkCommand, ...templates.map((template) => template.checkCommand)];
    return steps.some((step) => step !== undefined) || this.usedServices.length > 0;
  }

  get templateTexts(): string[] {
    return this.resource.templates.flatMap(({ src }) => this.#cache.listSources(src));
  }

  get units(): RenderUnit[] {
    const all: RenderUnit[] = [];
    for (const { units } of this.#targets) for (const unit of units) all.push(unit);
    return all;
  }

  get #sets(): FileSet[] {
    const find = (key: RenderUnit | Resource, listUnits: () => RenderUnit[]): FileSet => {
      const files =
        this.#fileSets.get(key) ?? new FileSet(this.resource, listUnits, this.#settings, this.#retired.signal);
      this.#fileSets.set(key, files);
      return files;
    };
    // `--stdout` prints every file that renders, even if another one fails.
    if (this.resource.together && this.#settings.onOutput === undefined) return [find(this.resource, () => this.units)];
    return this.units.map((unit) => find(unit, () => [unit]));
  }

  status(): UnitStatus[] {
    const statuses = this.#targets.flatMap((targets) => targets.status());
    const { rejection, pacing } = this;
    if (pacing === undefined && rejection === undefined) return statuses;
    return statuses.map((status) => {
      const error = pacing?.failure ?? status.error ?? rejection;
      return {
        ...status,
        ...(pacing && { rollout: pacing.status }),
        ...(pacing?.isBlocked && { rolloutBlocked: true }),
        ...(error && { state: 'failed', error }),
      };
    });
  }

  /** Identifies the content of each file's last render. */
  get outputVersions(): (string | undefined)[] {
    return this.units.map(({ output }) => output?.version);
  }

  /** Describes each template for `--publish`. `directory` contains the resource files. */
  describe(
    directory: string,
    retryAtMs: number | undefined,
    index: KeyReaderIndex,
    isBrief: boolean,
  ): PublishedTemplate[] {
    const { action, confirmation, probeCommand } = this.resource.reload;
    const isRestart = action?.kind === 'child' && action.signal === undefined;
    const isVerified = isRestart || (confirmation ?? probeCommand) !== undefined;
    const { isConfirmed } = this;
    const reloads = {
      action,
      isConfirmed,
      isVerified,
      count: this.#reloadCount,
      lastMs: this.#reloadedAtMs,
      retryAtMs,
    };
    return this.#targets.map((targets) =>
      describeTemplate(targets, directory, reloads, index, this.rejection, isBrief),
    );
  }

  /** Forces a new render and a comparison with the disk. */
  force(): void {
    for (const targets of this.#targets) targets.force();
  }

  fail(error: unknown): void {
    for (const targets of this.#targets) targets.fail('render', error);
  }

  /** Loads the templates. Returns false if any is unusable. Never rejects. */
  async load(): Promise<boolean> {
    await Promise.all(this.#targets.map((targets) => targets.restore()));
    const hasAccepted = this.#targets.every((targets) => targets.hasAcceptedVersion);
    return (await Promise.all(this.#targets.map((targets) => targets.load(hasAccepted)))).every(Boolean);
  }

  /** Returns what an earlier run has left unfinished. Must follow {@link load}, which finds the `for_each` files. */
  async recover(): Promise<SetOffer[]> {
    if (this.#needsRejections) for (const { file } of this.units) await file.readMarkers();
    this.#needsRejections = false;
    if (!this.#needsRecovery) return [];
    this.#needsRecovery = false;
    await Promise.all(
      this.#sets.map((files) => files.recover(this.#ownPacing !== undefined, this.#host.isServiceStarted())),
    );
    const unfinished = this.#sets.filter(({ disk }) => disk !== 'loaded');
    return unfinished.map((files) => ({ ...this.#createOffer(files, undefined), disk: files.disk }));
  }

  async resolveNames(): Promise<void> {
    await Promise.all(this.units.map((unit) => unit.run.resolveNames('unresolved')));
    for (const targets of this.#targets) await targets.checkOptions();
  }

  render(tree: KeyTree, revision: number, index: KeyReaderIndex): void {
    // An offer needs the output of every file.
    if (this.pacing !== undefined) this.force();
    for (const targets of this.#targets) targets.render(tree, revision, index);
    for (const targets of this.#targets) targets.guard(tree);
    const conflict = findRolloutConflict(this.resource, this.#cache, this.usedServices);
    if (conflict !== undefined) for (const unit of this.units) unit.failRender('guard', new Error(conflict));
    this.#ownPacing?.offer(revision, this.templateTexts);
  }

  /** Must follow each render, before its files are offered. */
  async prepareOffers(): Promise<void> {
    // A shared rollout is joined only once.
    if ((this.sharedPacing?.sets[0] ?? this) === this) await this.pacing?.join();
    for (const targets of this.#targets) await targets.saveNames();
  }

  /** Returns the candidates of every set that has been rendered since the last call. */
  takeOffers(): SetOffer[] {
    const isBlocked = this.#isBlocked;
    let digest: string | undefined;
    const hashTemplates = (): string => (digest ??= hashContent(Buffer.from(JSON.stringify(this.templateTexts))));
    const offers = this.#sets.flatMap((files) => {
      const { units } = files;
      const isNew = units.some(({ hasNewOutput }) => hasNewOutput);
      for (const unit of units) unit.hasNewOutput = isBlocked;
      if (isBlocked) return this.#createOffer(files, []);
      if (this.pacing === undefined) return isNew ? this.#createOffer(files, files.listCandidates(hashTemplates)) : [];
      const admitted = this.sharedPacing === undefined ? this.pacing.admit() : this.sharedPacing.admit(this);
      if (admitted !== undefined) return this.#createOffer(files, [files.createCandidate(admitted)]);
      return !this.#hasOffered || files.status === undefined ? this.#createOffer(files, []) : [];
    });
    this.#hasOffered = true;
    return offers;
  }

  /** Withdraws the candidates that would fall back to an older template than the service has just accepted. */
  withdrawOutdated(): SetOffer[] {
    if (this.pacing !== undefined) return [];
    const outdated = this.#sets.filter(({ units }) => units.some(({ isFallbackOutdated }) => isFallbackOutdated));
    for (const unit of outdated.flatMap(({ units }) => units)) unit.withdraw();
    return outdated.map((files) => this.#createOffer(files, []));
  }

  #createOffer(files: FileSet, candidates: readonly Candidate[] | undefined): SetOffer {
    const { reload, checkCommand } = this.resource;
    const options = {
      // A rollout alone decides which files are installed.
      rollback: files.hasWorkingState && this.pacing === undefined && reload.rollback,
      checksInPlace: checkCommand !== undefined,
      minReloadIntervalMs: this.#settings.isOneTime ? 0 : reload.minIntervalMs,
    };
    // A rollout decides by itself what to try again.
    const rejections =
      this.#hasOffered || this.pacing ? undefined : candidates?.flatMap((each) => files.findRejection(each));
    return { set: files.id, options, candidates, rejections, files, owner: this };
  }

  /** Applies the written files without a reload, if the running service allows it. */
  async updateLive(): Promise<void> {
    const { isConfirmed } = this;
    // A runtime update applies only a diff, so it cannot confirm the files that it is based on.
    if (this.#liveUpdater === undefined || (this.resource.reload.confirmation !== undefined && !isConfirmed)) return;
    const pending = this.#sets.filter(({ disk }) => disk === 'pending');
    const changed = pending.flatMap(({ pendingUnits }) => pendingUnits.map(({ file }) => file));
    if (await this.#liveUpdater.update(changed)) await pending[0]!.commit(isConfirmed);
  }

  /** Called after a successful reload for this resource's files. */
  noteReload(isRollback: boolean): void {
    this.#liveUpdater?.noteReload();
    if (isRollback) return;
    this.#reloadCount++;
    this.#reloadedAtMs = Date.now();
  }

  /** Called when the status of a set may have changed. */
  handleProgress(): void {
    for (const targets of this.#targets) targets.finish();
    this.#ownPacing?.handleProgress(this.fileStatus, this.#crash, this.hasReloaded);
    this.sharedPacing?.handleProgress();
  }

  /** Aborts current and future checks. Called when the resource is removed or redefined, or the renderer stops. */
  retire(): void {
    this.#retired.abort();
  }

  /** Removes all recorded reads from the index, so that key changes no longer affect the resource. */
  leave(index: KeyReaderIndex): void {
    for (const targets of this.#targets) targets.leave(index);
  }
}
