/** One target: its latest output, what is on disk, and what the service has loaded. file-set.ts changes its file. */
import type { Command } from '../../lib/process/command.ts';
import type { Failure, FailureStage } from '../events.ts';
import type { KeyTree } from '../keys/key-tree.ts';
import type { TemplateResource } from '../resources/template-resource.ts';
import { type StagedFile, TargetFile } from '../targets/target-file.ts';
import { TargetHistory } from '../targets/target-history.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';
import { type ServiceLists, withUnapplied } from './applied-services.ts';
import { ChangedKeys } from './changed-keys.ts';
import { FailureState } from './failure-state.ts';
import { type Files, hashContent, NO_FILE, type Output, type RenderResult } from './output.ts';
import { TemplateRun } from './template-run.ts';
import type { KeyReader, UnitRequirements, UnitSettings, UnitStatus } from './unit-types.ts';

/**
 * Returns the latest outputs of files that change together, followed by their fallbacks if those differ. The files also
 * fall back together, because they may reference each other.
 */
export function listAlternatives(units: readonly RenderUnit[]): Files[] {
  const outputs = units.flatMap(({ output }) => output ?? []);
  const fallbacks = units.flatMap(({ fallback }) => fallback ?? []);
  const isBroken = units.some(({ run }) => run.isBroken);
  if (outputs.length < units.length) return [];
  if (fallbacks.length < units.length) return isBroken ? [] : [outputs];
  if (isBroken) return [fallbacks];
  return fallbacks.every(({ version }, index) => version === outputs[index]!.version)
    ? [outputs]
    : [outputs, fallbacks];
}

export class RenderUnit implements KeyReader {
  readonly resourceId: string;
  readonly resource: TemplateResource;
  readonly run: TemplateRun;
  readonly file: TargetFile;
  readonly history: TargetHistory;
  readonly failures: FailureState;
  /** Whether the target must be rendered again. */
  isStale = true;
  /** Whether the result of the last render has yet to be offered to the state machine. */
  hasNewOutput = true;
  /** Whether another template version has been accepted since the last render. */
  isFallbackOutdated = false;
  /** Whether the service has yet to load the file on disk. */
  isPending = false;
  /** Whether the state machine has finished with the file. */
  isSettled = false;
  /** Reported during a rollback or a bisection, which can take longer than the failed reload. */
  rollbackCause: Failure | undefined;
  readonly #requirements: UnitRequirements;
  readonly #settings: UnitSettings;
  readonly #changedKeys = new ChangedKeys();
  #output: Output | undefined;
  /** The last accepted template's output, if the latest output is from an edit. */
  #fallback: Output | undefined;
  /** The output on disk. Undefined after a restore, and until the disk has been read. */
  #written: Output | undefined;
  /** The instances in the file that the service has loaded. */
  #appliedServices: ServiceLists | undefined;
  /** Whether the service's last reload of the file was confirmed. Undefined until the disk has been read. */
  #isConfirmed: boolean | undefined;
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
    this.run = new TemplateRun(resource, settings, accepted, item);
    this.history = new TargetHistory(settings.keepOutput);
    this.file = new TargetFile(resource, requirements, settings, this.history);
    this.failures = new FailureState(resource.file, resource.dest, settings);
  }

  /** Undefined before the first render, and if the last one failed. */
  get output(): Output | undefined {
    return this.#output;
  }

  /** What to write if the latest output is rejected. Undefined if no accepted template version can be rendered. */
  get fallback(): Output | undefined {
    const isAccepted = this.isRemoved || this.#output?.template === this.run.accepted;
    return isAccepted ? this.#output : this.#fallback;
  }

  get failed(): boolean {
    return this.failures.failure !== undefined;
  }

  /** Whether the file is to be removed, because its key no longer exists. */
  get isRemoved(): boolean {
    return this.#output?.version === NO_FILE;
  }

  get writtenVersion(): string | undefined {
    return this.#written?.version;
  }

  /** Whether the service has loaded the latest output. */
  get isInSync(): boolean {
    return !this.isPending && this.#written !== undefined && this.#written.version === this.#output?.version;
  }

  /** The output on disk, once the service has loaded it. */
  get loaded(): Output | undefined {
    return this.isPending ? undefined : this.#written;
  }

  get isConfirmed(): boolean {
    return this.#isConfirmed === true;
  }

  get hasSecretReads(): boolean {
    return this.run.hasSecretReads;
  }

  /** Undefined before the first render. */
  describeServices(): ServiceLists | undefined {
    const current = this.run.captureServices();
    if (current === undefined) return undefined;
    if (this.isStale || !this.isSettled || !this.isInSync || this.isRemoved)
      return withUnapplied(this.#appliedServices, current);
    // A change that does not affect the template's reads triggers no render, so it counts as applied.
    this.#appliedServices = this.#settings.appliedServices?.refresh(this.#appliedServices, current);
    return this.#appliedServices;
  }

  status(): UnitStatus {
    const { file, dest } = this.resource;
    const error = this.rollbackCause ?? this.failures.failure ?? this.run.fallbackFailure;
    const status = { resource: file, dest, revision: this.#revision, error };
    if (error !== undefined) return { ...status, state: 'failed' };
    if (!this.isInSync) return { ...status, state: this.isPending && this.#written ? 'reload pending' : 'waiting' };
    const confirmation = this.#requirements.needsReload && { reloadConfirmed: this.isConfirmed };
    return { ...status, state: 'in sync', ...confirmation };
  }

  /** Forces a new render and a comparison with the disk. */
  force(): void {
    this.#mustCompare = true;
    this.isStale = true;
  }

  noteChange(key: string): void {
    this.run.noteChange();
    this.isStale = true;
    this.#changedKeys.add({ keys: [key], changedAtMs: Date.now() });
  }

  /** Renders with the latest template version and, if that is an edit that may fail, with the accepted one. */
  render(template: CompiledTemplate | Error, tree: KeyTree, revision: number): void {
    const { run } = this;
    const latest = run.render(template, tree);
    const { checkCommand, outputFormat } = this.resource;
    const mayBeRejected = this.#requirements.isJudged || (checkCommand ?? outputFormat) !== undefined;
    const accepted = run.isBroken || mayBeRejected ? run.renderAccepted(tree) : undefined;
    if (run.lacksNames) return;
    if ((latest ?? accepted) === undefined) this.failRender('render', run.error);
    else this.#setOutput(latest ?? accepted, revision, accepted, tree);
    if (latest !== undefined || accepted === undefined) return;
    // The next pass retries the latest version. An unusable template file is reported once for all of its targets.
    this.isStale = true;
    if (!(template instanceof Error)) run.recordFallback('render', run.error);
  }

  /** Called when this file's key no longer exists. */
  remove(revision: number): void {
    if (this.isRemoved && !this.isStale) return;
    this.run.end();
    this.#setOutput(undefined, revision);
  }

  /** Drops the latest output. The next pass renders the target again. */
  withdraw(): void {
    this.#setOutput(undefined, 0);
    this.#changedKeys.add(this.#output!);
    this.#output = undefined;
    this.isStale = true;
  }

  failRender(stage: FailureStage, error: unknown): void {
    this.withdraw();
    this.failures.fail(stage, error);
  }

  /** Whether the output can skip a check, because the service runs a version that differs only in validated parts. */
  isKnownValid({ template, content }: Output, checkCommand: Command | undefined): boolean {
    const { loaded } = this;
    const checker = typeof checkCommand === 'string' ? undefined : checkCommand?.[0];
    if (checker === undefined || content === undefined || loaded?.content === undefined) return false;
    if (this.failed || !this.isConfirmed || loaded.template !== template) return false;
    return template?.staysValid?.(loaded.content, content, checker) ?? false;
  }

  /** Stages and checks an output. Resolves with undefined if the disk need not be read. Rejects if it is unusable. */
  async stage(output: Output, isEdit: boolean, signal: AbortSignal): Promise<StagedFile | undefined> {
    const { onOutput } = this.#settings;
    this.#revision = output.revision;
    if (output.content !== undefined) onOutput?.(this.resource.dest, output.sealed ?? output.content);
    const isKnown = this.#written?.version === output.version;
    if (onOutput !== undefined || (isKnown && !this.#mustCompare && !this.file.mustReload)) return undefined;
    this.#mustCompare = false;
    let file: StagedFile | undefined;
    try {
      const isValid = this.isKnownValid(output, this.resource.checkCommand);
      file = await this.file.stage(output, { isRisky: isEdit, isValid }, signal);
    } finally {
      // Even if this output is never written, the report says that the file differs until the next comparison.
      this.#mustCompare ||= !file?.current.inSync;
      if (isKnown && !file?.current.inSync) this.#written = undefined;
    }
    const { confirms, isServiceStarted } = this.#requirements;
    this.#isConfirmed ??= confirms && isServiceStarted() && (await this.file.wasConfirmed());
    return { ...file, unproven: file.unproven && this.#written === undefined };
  }

  /** Called once the output is on disk and has passed all checks. */
  async settle(output: Output, file: StagedFile | undefined): Promise<void> {
    const needsConfirmation = this.#requirements.confirms && !this.isConfirmed && output.content !== undefined;
    if (file !== undefined) this.isPending = (await this.file.settle(file)) || needsConfirmation;
    // A fallback does not clear the marker of its edit.
    if (!this.isPending && output.version === this.#output?.version) await this.file.clearRejections();
    this.#written = output;
    this.recordHistory(output);
    if (!this.isPending) this.#accept();
    const isResolved = this.#output !== undefined && !(this.isPending && this.failures.failure?.stage === 'reload');
    if (isResolved) this.failures.clear();
    if (file !== undefined && !file.current.inSync) this.#reportWrite(output);
  }

  /** Restores the previous file. Resolves with false if none was kept. */
  async restore(): Promise<boolean> {
    if (!(await this.file.restore())) return false;
    this.#written = undefined;
    return true;
  }

  /** Called when the service has loaded the file on disk. */
  async commit(isConfirmed: boolean): Promise<void> {
    if (this.#requirements.confirms) await this.file.confirm();
    if (this.#written !== undefined && this.#written.version === this.#output?.version)
      await this.file.clearRejections();
    await this.file.accept();
    this.isPending = false;
    this.#isConfirmed = isConfirmed;
    this.#accept();
    if (this.isInSync) this.failures.clear();
  }

  /** Called only once the output is final, because a render may be superseded by its fallback. */
  recordHistory({ version, content, sealed, revision }: Output): void {
    // Re-encrypting a value with a new key changes the displayed output but not the file.
    const displayVersion = sealed === undefined ? version : version + hashContent(sealed);
    if (displayVersion !== this.#recordedVersion) this.history.recordRender(sealed ?? content, revision);
    this.#recordedVersion = displayVersion;
  }

  #setOutput(rendered: RenderResult | undefined, keysRevision: number, accepted?: RenderResult, tree?: KeyTree): void {
    const [superseded, { trigger }] = [this.#output, this.#changedKeys];
    if (superseded !== undefined && superseded.keys !== this.#written?.keys) this.#changedKeys.add(superseded);
    const revision = Math.max(keysRevision, this.run.servicesRevision);
    const changes = this.#changedKeys.take();
    // A service's instances have no value in the tree, so a change that includes one cannot be recognized later.
    const known = changes.keys.some((key) => key.endsWith('/')) ? [] : changes.keys;
    const values = new Map([...known, ...this.file.blamedKeys].map((key) => [key, tree?.node(key)?.value]));
    if (tree !== undefined) this.file.noteValues(values);
    const common = { ...changes, trigger, revision, values };
    this.#output = { ...rendered, ...common, version: hashContent(rendered?.content) };
    this.#fallback = accepted && { ...accepted, ...common, version: hashContent(accepted.content) };
    this.isStale = false;
    this.hasNewOutput = true;
    this.isFallbackOutdated = false;
    this.isSettled = false;
  }

  #accept(): void {
    if (this.#written === undefined) return;
    this.#appliedServices = this.#written.services;
    const { template } = this.#written;
    if (template === undefined) return;
    this.isFallbackOutdated ||= template !== this.run.accepted && ![undefined, this.#written].includes(this.#output);
    this.run.accept(template);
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
