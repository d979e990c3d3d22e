/**
 * Manages one target: writes its desired output (wanted-output.ts) to disk (target-file.ts) and advances its reload
 * state (reload-state.ts). file-change.ts coordinates files that change together.
 */
import type { FailureStage } from '../events.ts';
import type { KeyTree } from '../keys/key-tree.ts';
import type { Reads } from '../keys/reader.ts';
import { ReloadState } from '../reload/reload-state.ts';
import type { TemplateResource } from '../resources/template-resource.ts';
import { CheckError } from '../targets/file-check.ts';
import { GuardError } from '../targets/guards.ts';
import { type StagedFile, TargetFile } from '../targets/target-file.ts';
import { TargetHistory } from '../targets/target-history.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';
import { type ServiceLists, withUnapplied } from './applied-services.ts';
import { type Failure, FailureState } from './failure-state.ts';
import { TemplateRun } from './template-run.ts';
import type { KeyReader, UnitRequirements, UnitSettings, UnitStatus } from './unit-types.ts';
import { DesiredOutput, hashContent, NO_FILE, type Output } from './wanted-output.ts';

/** An output that is staged and checked, or already written. */
export interface Step {
  readonly output: Output;
  readonly file: StagedFile;
  isWritten: boolean;
}

function classifyFailure(error: unknown): FailureStage {
  if (error instanceof CheckError) return 'check';
  return error instanceof GuardError ? 'guard' : 'write';
}

export class RenderUnit implements KeyReader {
  readonly resourceId: string;
  readonly resource: TemplateResource;
  readonly wanted: DesiredOutput;
  readonly state = new ReloadState();
  readonly file: TargetFile;
  readonly history: TargetHistory;
  readonly #requirements: UnitRequirements;
  readonly #settings: UnitSettings;
  readonly #failures: FailureState;
  /** Reported while the service reloads the restored file, which can take as long as the failed reload. */
  #rollbackCause: Failure | undefined;
  /** The template that produced the file on disk. */
  #writtenTemplate: CompiledTemplate | undefined;
  #writtenVersion: string | undefined;
  /** The instances in the file on disk and in the file that the service has loaded, respectively. */
  #writtenServices: ServiceLists | undefined;
  #appliedServices: ServiceLists | undefined;
  /** Whether the service's last reload of the file was confirmed. Undefined until the disk has been read. */
  #isConfirmed: boolean | undefined;
  /** Whether the in-flight reload will confirm the file if it succeeds. */
  #isConfirming = false;
  /** Version of the last output recorded in the history. */
  #recordedVersion: string | undefined;
  /** Forces a comparison with the disk, even if the output is unchanged. */
  #mustCompare = true;
  #revision = 0;

  /**
   * `accepted` is the last accepted template version for this target, if any. With `for_each`, `item` is this file's
   * key as the template sees it.
   */
  constructor(
    resourceId: string,
    resource: TemplateResource,
    requirements: UnitRequirements,
    settings: UnitSettings,
    accepted: CompiledTemplate | undefined,
    item?: string,
  ) {
    this.resourceId = resourceId;
    this.resource = resource;
    this.#requirements = requirements;
    this.#settings = settings;
    const run = new TemplateRun(resource, settings, accepted, item);
    const isChecked = requirements.isJudged || (resource.checkCommand ?? resource.outputFormat) !== undefined;
    this.wanted = new DesiredOutput(run, isChecked && !settings.noop, (version) => this.state.want(version));
    this.history = new TargetHistory(settings.keepOutput);
    this.file = new TargetFile(resource, requirements, settings, this.history);
    this.#failures = new FailureState(resource.file, resource.dest, settings);
  }

  get failed(): boolean {
    return this.#failures.failure !== undefined;
  }

  /** Whether the file cannot be changed now, because its render or an earlier step has failed. */
  get isBlocked(): boolean {
    const { failure } = this.#failures;
    return this.wanted.output === undefined && failure !== undefined && failure.stage !== 'reload';
  }

  /** Whether the file is to be removed, because its key no longer exists. */
  get isRemoved(): boolean {
    return this.state.version === NO_FILE;
  }

  /** Whether the file was removed with its key, and the service no longer uses it. */
  get isRemovalComplete(): boolean {
    return this.isRemoved && this.state.phase === 'loaded';
  }

  /** Whether the service has yet to load a file produced by a new template version. */
  get isByNewTemplate(): boolean {
    const { accepted } = this.wanted.run;
    return this.state.isReloadDue && accepted !== undefined && ![undefined, accepted].includes(this.#writtenTemplate);
  }

  /** Identifies the file on disk. Undefined after a restore. */
  get writtenVersion(): string | undefined {
    return this.#writtenVersion;
  }

  get isConfirmed(): boolean {
    return this.#isConfirmed === true;
  }

  get hasSecretReads(): boolean {
    return this.wanted.run.hasSecretReads;
  }

  /** Undefined before the first render. */
  describeServices(): ServiceLists | undefined {
    const { wanted, state } = this;
    const current = wanted.run.captureServices();
    if (current === undefined) return undefined;
    const isUpToDate = !wanted.isStale && wanted.output === undefined && state.phase === 'loaded' && !this.isRemoved;
    if (!isUpToDate) return withUnapplied(this.#appliedServices, current);
    // A change that does not affect the template's reads triggers no render, so it counts as applied.
    this.#appliedServices = this.#settings.appliedServices?.refresh(this.#appliedServices, current);
    return this.#appliedServices;
  }

  status(): UnitStatus {
    const { file, dest } = this.resource;
    const { phase } = this.state;
    const error =
      phase === 'restored' ? this.#rollbackCause : (this.#failures.failure ?? this.wanted.run.fallbackFailure);
    let state: UnitStatus['state'] = phase === 'loaded' ? 'in sync' : 'waiting';
    if (phase === 'written') state = 'reload pending';
    if (error !== undefined) state = 'failed';
    const status = { resource: file, dest, state, revision: this.#revision, error };
    return state === 'in sync' && this.#requirements.needsReload
      ? { ...status, reloadConfirmed: this.isConfirmed }
      : status;
  }

  /** Forces a new render and a comparison with the disk. */
  force(): void {
    this.#mustCompare = true;
    this.wanted.isStale = true;
  }

  noteChange(key: string): void {
    this.wanted.noteChange(key);
  }

  /** Renders with the accepted version. If `possible` is false, fails the target with the latest version's error. */
  renderAccepted(possible: boolean, tree: KeyTree, revision: number): Reads | undefined {
    const { run } = this.wanted;
    try {
      if (!possible) throw run.error;
      this.wanted.renderAccepted(tree, revision);
    } catch (error) {
      if (!run.lacksNames) this.fail('render', run.error ?? error);
    }
    return run.reads;
  }

  /** Called when this file's key no longer exists. */
  remove(revision: number): void {
    if (!this.isRemoved || this.wanted.isStale) this.wanted.remove(revision);
  }

  /** Called when this file's key exists. Rewrites the file if it was removed. */
  cancelRemoval(): void {
    if (this.isRemoved) this.force();
  }

  /**
   * Stages the latest output. Resolves with undefined if there is nothing to do, and rejects if the output must not be
   * used. If `isRisky` is set, the previous file is always kept.
   */
  async stage(isRisky: boolean, signal: AbortSignal): Promise<Step | undefined> {
    const { output } = this.wanted;
    if (output === undefined) return undefined;
    this.#revision = output.revision;
    const { onOutput } = this.#settings;
    if (onOutput !== undefined) {
      if (output.content !== undefined) onOutput(this.resource.dest, output.sealed ?? output.content);
      this.#finish(output);
      this.#failures.clear();
      return undefined;
    }
    const compare = this.#mustCompare;
    this.#mustCompare = false;
    if (!compare && this.state.phase === 'loaded') {
      this.#finish(output);
      this.#accept(output.template);
      this.#appliedServices = output.services;
      this.#failures.clear();
      return undefined;
    }
    const file = await this.file.stage(output, isRisky, signal);
    this.#isConfirmed ??= this.#requirements.confirms && (await this.file.wasConfirmed());
    if (!file.current.inSync) this.state.step('stage');
    return { output, file, isWritten: false };
  }

  /** Called instead of {@link stage} while the output waits for its turn. */
  hold(): void {
    if (this.wanted.output !== undefined && !this.state.isReloadDue) this.#failures.clear();
  }

  /** Replaces the target. On failure, the caller must call {@link drop}. */
  async write(step: Step): Promise<void> {
    await this.file.write(step.file);
    step.isWritten = true;
  }

  /** Completes a change that has passed all checks. */
  async settle({ output, file }: Step): Promise<void> {
    const isDue = (await this.file.settle(file)) || (this.#requirements.confirms && !this.isConfirmed);
    this.#finish(output);
    this.#writtenTemplate = output.template;
    this.#writtenVersion = output.version;
    this.#writtenServices = output.services;
    if (!isDue) this.#appliedServices = output.services;
    this.state.step(isDue ? 'write' : 'match');
    if (!isDue) this.#accept(output.template);
    if (this.#failures.failure?.stage !== 'reload' || !isDue) this.#failures.clear();
    if (!file.current.inSync) this.#reportWrite(output);
  }

  /** Drops a change that cannot be completed, and restores the target if it is already written. Never rejects. */
  async drop({ file, isWritten }: Step): Promise<void> {
    this.state.step('drop');
    this.#mustCompare = true;
    try {
      await this.file.drop(file, isWritten);
    } catch (error) {
      this.fail('write', error);
    }
  }

  /**
   * Discards the latest output, which cannot be used now and will be re-rendered later. Pass `error` if this file
   * caused the failure.
   */
  discardOutput(error?: unknown): void {
    const { output } = this.wanted;
    if (output !== undefined) {
      this.#recordHistory(output.insteadOf?.output ?? output);
      this.#mustCompare = true;
      this.wanted.invalidate();
    }
    if (error !== undefined) this.fail(classifyFailure(error), error);
  }

  fail(stage: FailureStage, error: unknown): void {
    if (stage !== 'reload') this.wanted.invalidate();
    this.#failures.fail(stage, error);
  }

  /** Restores the previous file after a failed reload. Returns false if there is no previous file. Never rejects. */
  async restore(cause: Error): Promise<boolean> {
    this.force();
    try {
      if (!(await this.file.restore())) return false;
      this.#writtenTemplate = undefined;
      this.#writtenVersion = undefined;
      this.#writtenServices = this.#appliedServices;
      this.#rollbackCause = { stage: 'reload', message: `${cause.message}; rolling back` };
      this.state.step('restore');
      return true;
    } catch (error) {
      this.fail('write', error);
      return false;
    }
  }

  /** Marks the written file as pending again if its reload must be confirmed. */
  resetConfirmation(): void {
    if (!this.#requirements.confirms) return;
    this.#isConfirmed = false;
    this.#appliedServices = undefined;
    this.state.step('write');
  }

  beginReload(isConfirming: boolean): void {
    this.#isConfirming = isConfirming;
    this.state.step('begin');
  }

  /** Called when a reload has succeeded. Has no effect if the file was written again in the meantime. */
  async finishReload(): Promise<void> {
    if (this.state.reload !== 'running') return;
    if (this.#requirements.confirms) await this.file.confirm();
    await this.file.accept();
    this.state.step('load');
    this.#isConfirmed = this.#isConfirming;
    this.#appliedServices = this.#writtenServices;
    this.#accept(this.#writtenTemplate);
    const isReverted = this.#writtenVersion === undefined && this.state.phase === 'wanted';
    // After a restore, the change is still outstanding, and only its failure gets it retried.
    if (this.#failures.failure?.stage === 'reload' && !isReverted) this.#failures.clear();
  }

  #accept(template: CompiledTemplate | undefined): void {
    if (template !== undefined) this.wanted.run.accept(template);
  }

  #finish(output: Output): void {
    this.wanted.finish();
    this.#recordHistory(output);
  }

  /** Called only once the output is final, because a render may be superseded by a fallback to an earlier template. */
  #recordHistory({ version, content, sealed, revision }: Output): void {
    // Re-encrypting a value with a new key changes the displayed output but not the file.
    const displayVersion = sealed === undefined ? version : version + hashContent(sealed);
    if (displayVersion !== this.#recordedVersion) this.history.recordRender(sealed ?? content, revision);
    this.#recordedVersion = displayVersion;
  }

  #reportWrite({ content, revision, keys, changedAtMs }: Output): void {
    const { file, dest } = this.resource;
    const { noop, log, hooks } = this.#settings;
    const bytes = content?.length ?? 0;
    const messages = content === undefined ? ['would remove', 'removed'] : ['would write', 'written'];
    log.info({ resource: file, dest, revision, bytes, noop }, messages[noop ? 0 : 1]!);
    hooks.onRender?.({ resource: file, dest, revision, keys, bytes, changedAtMs, noop });
  }
}
