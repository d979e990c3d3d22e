/**
 * Applies one resource, updating its targets together or individually. While the latest template version is rejected,
 * the last accepted version stays in use. reload-group.ts decides when to render, and reloader.ts decides when to
 * reload.
 */

import { toErrorMessage } from '../../lib/host/log.ts';
import { describeCommandFailure, formatCommand, runCommand } from '../../lib/process/command.ts';
import type { PublishedTemplate } from '../../model/renderer-report.ts';
import type { KeyTree } from '../keys/key-tree.ts';
import { planChanges } from '../reload/haproxy/changes.ts';
import { HaproxyRuntime } from '../reload/haproxy/runtime.ts';
import { redactOutput, redactResult } from '../reload/redact-output.ts';
import { RejectionTracker } from '../reload/rejections.ts';
import type { ReloadSteps } from '../reload/reload.ts';
import type { Reloadable } from '../reload/reloader.ts';
import { listReadableScopes, type Resource } from '../resources/template-resource.ts';
import { CheckError } from '../targets/file-check.ts';
import type { TemplateCache } from '../templates/template-cache.ts';
import type { AcceptedTemplates } from './accepted-templates.ts';
import type { Failure } from './failure-state.ts';
import { type ChangeOptions, changeFiles, fallBackToAccepted } from './file-change.ts';
import { Pacing, type PacingHost, type PacingSettings } from './pacing.ts';
import { describeTemplate } from './publication.ts';
import type { RenderUnit, Step } from './render-unit.ts';
import { findRolloutConflict } from './rollout-conflict.ts';
import type { ConcurrencyLimiter } from './slots.ts';
import type { TemplateRun } from './template-run.ts';
import { TemplateTargets } from './template-targets.ts';
import type { KeyIndex, UnitStatus } from './unit-types.ts';

/** Returns the reload that the service is running, if any. */
type FindReload = () => Promise<void> | undefined;

export class ResourceSet implements Reloadable {
  readonly resource: Resource;
  readonly #settings: PacingSettings;
  readonly #cache: TemplateCache;
  readonly #targets: readonly TemplateTargets[];
  readonly #retired = new AbortController();
  #isChanging = false;
  #reloadCount = 0;
  #reloadedAtMs: number | undefined;
  readonly #rejections = new RejectionTracker();
  /** When the latest template versions may be tried again, as of the last render. */
  #templateRetryMs = 0;
  /** Whether the last restore reverted files produced by new template versions. */
  #hasRevertedTemplates = false;
  /** Whether the service has just rejected new template versions. */
  #isRejected = false;
  /** Undefined while HAProxy awaits a reload, because its state is then unknown. */
  #haproxy: HaproxyRuntime | undefined;
  #pacing: Pacing | undefined;
  /** Set while the child process is crash-looping. */
  #crash: Failure | undefined;

  constructor(resource: Resource, templates: TemplateCache, accepted: AcceptedTemplates, settings: PacingSettings) {
    this.resource = resource;
    this.#cache = templates;
    this.#settings = settings;
    const runsCommands = !settings.syncOnly && !settings.noop;
    const reloads = runsCommands && resource.reload.action !== undefined;
    const duties = {
      needsReload: reloads,
      // For HAProxy, the previous configuration also shows which servers have changed.
      needsBackup:
        runsCommands &&
        (resource.reload.rollback ||
          resource.checkCommand !== undefined ||
          resource.reload.haproxySocket !== undefined),
      isJudged: reloads || resource.together,
      confirms: reloads && resource.reload.confirmation !== undefined,
    };
    this.#targets = resource.templates.map(
      (template) => new TemplateTargets(resource.id, template, duties, settings, templates, accepted),
    );
    this.#trackHaproxy();
  }

  /** Undefined unless the resource takes part in a rollout. */
  get pacing(): Pacing | undefined {
    return this.#pacing;
  }

  get takesTurns(): boolean {
    return this.#pacing !== undefined;
  }

  /** Why the service is not using the last render, even though nothing is left to retry. */
  get rejection(): Failure | undefined {
    return this.#pacing?.failure ?? this.#crash;
  }

  get crash(): Failure | undefined {
    return this.#crash;
  }

  /** Called when the resource joins its reload group. */
  join(host: PacingHost): void {
    const { rolloutStore, noop, syncOnly, log } = this.#settings;
    if (this.resource.rollout === undefined || noop || syncOnly) return;
    if (rolloutStore !== undefined) this.#pacing = new Pacing(this.resource, this.#units, this.#settings, host);
    else
      log.warn({ file: this.resource.file }, 'max_parallel has no effect with --onetime or without the etcd backend');
  }

  /** Called when the child process exits. `isEarly` means that it failed to start. */
  recordCrash(outcome: string, isEarly: boolean): void {
    const cause = { stage: 'reload', message: `exec_cmd exited: ${outcome}` } as const;
    if (isEarly) this.#crash = cause;
    this.#pacing?.recordFailure(`exited (${outcome})`, cause);
  }

  /** Called once the child process has stayed up after a crash. */
  recordRecovery(): void {
    this.#crash = undefined;
    this.#pacing?.handleSettled(false);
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
    return targets.flatMap(({ units }) => Array.from(units, ({ wanted }) => wanted.run));
  }

  get reload(): ReloadSteps {
    return this.resource.reload;
  }

  get failed(): boolean {
    return this.#targets.some((targets) => targets.failed) || this.#units.some((unit) => unit.failed);
  }

  /** Whether a step before the reload has failed. */
  get failedBeforeReload(): boolean {
    return this.status().some(({ error }) => error !== undefined && error.stage !== 'reload');
  }

  /** The time before which retries leave the files unchanged, because their output was rolled back. */
  get backoffEndMs(): number {
    if (!this.failed) return this.#templateRetryMs;
    const retryMs = this.#rejections.findRetryMs(this.#contents);
    return this.#templateRetryMs === 0 ? retryMs : Math.min(retryMs, this.#templateRetryMs);
  }

  /** Whether an earlier template version is in use because the latest is broken or was rejected. */
  get isUsingFallback(): boolean {
    return this.#targets.some((targets) => targets.isUsingFallback);
  }

  /** Whether a top-level check runs on the files after they have replaced the previous ones. */
  get checksInPlace(): boolean {
    return this.resource.checkCommand !== undefined;
  }

  get isChanging(): boolean {
    return this.#isChanging;
  }

  get isWritten(): boolean {
    return !this.failed && this.#units.every((unit) => unit.state.isWritten);
  }

  get isConfirmed(): boolean {
    const units = this.#units;
    // With `for_each`, the last file may have been removed.
    if (units.length === 0) return this.resource.reload.confirmation !== undefined;
    return units.every((unit) => unit.isConfirmed);
  }

  get dueFiles(): string[] {
    return this.#dueUnits.map((unit) => unit.resource.dest);
  }

  get dueContents(): string {
    return this.#dueUnits.map((unit) => unit.writtenVersion).join();
  }

  get lacksNames(): boolean {
    return this.#units.some((unit) => unit.wanted.run.lacksNames);
  }

  get lacksServices(): boolean {
    return this.#units.some((unit) => unit.wanted.run.lacksServices);
  }

  get usedServices(): string[] {
    return this.#units.flatMap((unit) => [...unit.wanted.run.usedServices]);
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

  get #units(): RenderUnit[] {
    return this.#targets.flatMap(({ units }) => [...units]);
  }

  get #dueUnits(): RenderUnit[] {
    return this.#units.filter((unit) => unit.state.isReloadDue);
  }

  /** The latest template versions. */
  get #templates(): readonly unknown[] {
    return this.#targets.map(({ template }) => template);
  }

  /** Identifies the desired content of all files. */
  get #contents(): string {
    return this.#units.map((unit) => unit.state.version).join();
  }

  status(): UnitStatus[] {
    const statuses = this.#targets.flatMap((targets) => targets.status());
    if (this.#pacing === undefined) return statuses;
    const { status: rollout, failure } = this.#pacing;
    return statuses.map((status) => ({ ...status, rollout, ...(failure && { state: 'failed', error: failure }) }));
  }

  /** Describes each template for `--publish`. `directory` contains the resource files. */
  describe(directory: string, retryAtMs: number | undefined, index: KeyIndex): PublishedTemplate[] {
    const { action } = this.resource.reload;
    const { isConfirmed } = this;
    const reloads = { action, isConfirmed, count: this.#reloadCount, lastMs: this.#reloadedAtMs, retryAtMs };
    return this.#targets.map((targets) => describeTemplate(targets, directory, reloads, index, this.rejection));
  }

  /** Forces a new render and a comparison with the disk. */
  force(): void {
    for (const targets of this.#targets) targets.force();
  }

  fail(error: unknown): void {
    for (const unit of this.#units) unit.fail('render', error);
  }

  /** Loads the templates. Returns false if any is unusable. Never rejects. */
  async load(): Promise<boolean> {
    const hasAccepted = this.#targets.every((targets) => targets.hasAcceptedVersion);
    return (await Promise.all(this.#targets.map((targets) => targets.load(hasAccepted)))).every(Boolean);
  }

  async resolveNames(): Promise<void> {
    await Promise.all(this.#units.map((unit) => unit.wanted.run.resolveNames('unresolved')));
  }

  render(tree: KeyTree, revision: number, index: KeyIndex): void {
    // An offer needs the output of every file.
    if (this.#pacing !== undefined) this.force();
    for (const targets of this.#targets) targets.render(tree, revision, index);
    this.#renderAccepted(tree, revision, index);
    for (const targets of this.#targets) targets.guard(tree);
    const conflict = findRolloutConflict(this.resource, this.#cache, this.usedServices);
    if (conflict !== undefined) for (const unit of this.#units) unit.fail('guard', new Error(conflict));
    this.#pacing?.offer(
      revision,
      this.resource.templates.flatMap(({ src }) => this.#cache.listSources(src)),
    );
  }

  /** Falls back to the accepted template versions wherever the latest versions are broken. */
  #renderAccepted(tree: KeyTree, revision: number, index: KeyIndex): void {
    const broken = this.#units.filter((unit) => unit.wanted.run.isBroken);
    if (broken.length === 0) return;
    // Files that change together also roll back together, because they may reference each other.
    const { together } = this.resource;
    const affected = together ? this.#units.filter((unit) => !unit.isRemoved) : broken;
    const canAllFallBack = affected.every((unit) => unit.wanted.run.canRenderAccepted);
    for (const unit of together && !canAllFallBack ? broken : affected) {
      const reads = unit.renderAccepted(together ? canAllFallBack : unit.wanted.run.canRenderAccepted, tree, revision);
      if (reads !== undefined) index.set(unit, reads);
    }
  }

  /** Writes the last render to the files without reloading. Never rejects. */
  async apply(slots: ConcurrencyLimiter, findReload: FindReload): Promise<void> {
    this.#isChanging = true;
    try {
      await this.#apply(slots, findReload);
    } finally {
      this.#isChanging = false;
    }
  }

  async #apply(slots: ConcurrencyLimiter, findReload: FindReload): Promise<void> {
    if (this.#pacing === undefined ? this.#mustWait() : !(await this.#pacing.pinRolloutTarget())) return;
    for (const targets of this.#targets) if (!(await targets.saveNames())) return;
    const rules = {
      signal: this.#retired.signal,
      check: (steps: readonly Step[]) => this.#check(steps),
      // A reload for another resource would load these files too, and that resource would be blamed for a failure.
      awaitReload: async () => {
        for (let reload = findReload(); reload !== undefined; reload = findReload()) await slots.releaseUntil(reload);
      },
    };
    if (this.resource.together) {
      const isBlocked = () => this.#targets.some((targets) => targets.failed);
      await changeFiles(this.#units, { ...rules, isBlocked, run: (task) => slots.run(task) });
    } else {
      const singleFileOptions: ChangeOptions = { ...rules, isBlocked: () => false, run: (task) => task() };
      await Promise.all(this.#units.map((unit) => slots.run(() => changeFiles([unit], singleFileOptions))));
    }
    for (const targets of this.#targets) targets.finish();
  }

  /** Falls back to the accepted template versions if the service rejected the latest. Returns whether to wait. */
  #mustWait(): boolean {
    const now = Date.now();
    const { error } = this.#rejections;
    // Once rejected keys have been reverted, repeating them is a new change.
    if (!this.failed) this.allowRetry();
    this.#templateRetryMs = this.#rejections.findTemplateRetryMs(this.#templates, this.#contents);
    if (now < this.#templateRetryMs) {
      const units = this.#units.filter((unit) => this.resource.together || !unit.isBlocked);
      fallBackToAccepted(units, 'reload', error);
    }
    return now < this.#rejections.findRetryMs(this.#contents);
  }

  /** Runs the shared check on the files in place. Returns the error on failure. */
  async #check(steps: readonly Step[]): Promise<CheckError | undefined> {
    const { checkCommand, checkTimeoutMs } = this.resource;
    if (checkCommand === undefined || this.#settings.noop || this.#settings.syncOnly) return undefined;
    if (steps.every(({ file }) => file.current.inSync && !file.unproven)) return undefined;
    const result = redactResult(await runCommand(checkCommand, checkTimeoutMs, this.#retired.signal), this.#settings);
    for (const unit of this.#units) unit.history.recordCheck();
    const text = formatCommand(checkCommand);
    this.#settings.log.debug({ command: text, ...result }, 'check');
    return result.ok ? undefined : new CheckError(describeCommandFailure(text, result));
  }

  /** Changes the running service without a reload. Returns false if a reload is needed. */
  async changeLive(): Promise<boolean> {
    const haproxy = this.#haproxy;
    const [unit, ...others] = this.#dueUnits;
    if (haproxy === undefined || unit === undefined) return false;
    const isUpdated = others.length === 0 && (await this.#updateHaproxy(haproxy, unit));
    if (!isUpdated) this.#haproxy = undefined;
    return isUpdated;
  }

  async #updateHaproxy(haproxy: HaproxyRuntime, { resource: { dest }, file }: RenderUnit): Promise<boolean> {
    const { log, hooks } = this.#settings;
    try {
      const { before, after } = await file.readVersions();
      if (before === undefined || after === undefined) return false;
      const changes = planChanges(before, after);
      if (typeof changes === 'string') {
        log.info({ dest, reason: redactOutput(changes, this.#settings) }, 'HAProxy needs a reload');
        return false;
      }
      await haproxy.apply(changes);
      log.info({ dest, servers: changes.length }, 'updated HAProxy servers without a reload');
      hooks.onLiveChange?.(dest);
      return true;
    } catch (error) {
      const reason = redactOutput(toErrorMessage(error), this.#settings);
      log.warn({ dest, error: reason }, 'cannot update HAProxy at runtime; falling back to a reload');
      return false;
    }
  }

  #trackHaproxy(): void {
    const { haproxySocket } = this.resource.reload;
    if (haproxySocket !== undefined) this.#haproxy ??= new HaproxyRuntime(haproxySocket);
  }

  resetConfirmation(): void {
    for (const unit of this.#units) unit.resetConfirmation();
  }

  beginReload(isConfirmed: boolean): void {
    for (const unit of this.#dueUnits) unit.beginReload(isConfirmed);
  }

  countReload(): void {
    this.#reloadCount++;
    this.#crash = undefined;
    this.#reloadedAtMs = Date.now();
  }

  markReloadDue(): void {
    for (const unit of this.#dueUnits) unit.state.step('fail');
  }

  /** Ends the current backoff of rejected keys. */
  allowRetry(): void {
    this.#rejections.allowRetry();
  }

  reportReloadFailure(error: Error): void {
    this.#rejections.recordServiceFailure(this.#contents);
    for (const unit of this.#dueUnits) unit.fail('reload', error);
  }

  /**
   * Restores the previous files if the resource enables rollback or new template versions produced the current files.
   */
  async restore(cause: Error): Promise<boolean> {
    // The rollout restores the previous files itself.
    if (this.#pacing !== undefined) return false;
    const due = this.#dueUnits;
    this.#hasRevertedTemplates = due.some((unit) => unit.isByNewTemplate);
    const shouldRestore = this.#hasRevertedTemplates && !this.#rejections.isServiceAtFault(this.#contents);
    if (!this.resource.reload.rollback && !shouldRestore) return false;
    const restored = await Promise.all(due.map((unit) => unit.restore(cause)));
    if (!restored.some(Boolean)) return false;
    const { log, onSettled } = this.#settings;
    log.warn({ resource: this.resource.file, error: cause.message }, 'rolling back after a failed reload');
    onSettled();
    return true;
  }

  async finishReload(rejection?: Error): Promise<void> {
    const due = this.#dueUnits;
    for (const unit of due) await unit.finishReload();
    this.#trackHaproxy();
    for (const targets of this.#targets) targets.finish();
    if (rejection !== undefined) return this.#reject(due, rejection);
    this.#rejections.recordLoad(!this.isUsingFallback);
  }

  /** Called when the service works with the previous files, which means that the new files are at fault. */
  #reject(units: readonly RenderUnit[], error: Error): void {
    const rejected = units.filter((unit) => unit.state.phase === 'refused');
    if (rejected.length === 0) return;
    if (this.#hasRevertedTemplates) {
      this.#rejections.recordTemplateRejection(this.#templates, this.#contents, error, Date.now());
      this.#isRejected = true;
      for (const unit of rejected) unit.wanted.run.recordFallback('reload', error);
      return;
    }
    this.#rejections.recordKeyRejection(this.#contents, Date.now());
    const message = `${error.message}; rolled back to the previous files`;
    for (const unit of units) unit.fail('reload', new Error(message));
  }

  /**
   * Returns whether the service has rejected new template versions since the last call. The next render uses the
   * accepted versions.
   */
  takeRejection(): boolean {
    const isRejected = this.#isRejected;
    this.#isRejected = false;
    return isRejected;
  }

  /** Aborts current and future checks. Called when the resource is removed or redefined, or the renderer stops. */
  retire(): void {
    this.#retired.abort();
  }

  /** Removes all recorded reads from the index, so that key changes no longer affect the resource. */
  leave(index: KeyIndex): void {
    for (const targets of this.#targets) targets.leave(index);
  }
}
