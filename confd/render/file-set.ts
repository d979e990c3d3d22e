/**
 * The files that are replaced together: all files of a resource with top-level fields, and otherwise a single file.
 * Performs the file operations that reload/machine.ts asks for. None of its methods rejects.
 */
import { toErrorMessage } from '../../lib/log/log.ts';
import { describeCommandFailure, formatCommand, runCommand } from '../../lib/process/command.ts';
import type { Failure } from '../events.ts';
import type { Candidate } from '../reload/candidate.ts';
import type { Disk, EarlierRejection, ReloadFailure, SetResult } from '../reload/machine.ts';
import { redactResult } from '../reload/redact-output.ts';
import type { SetStatus } from '../reload/set-status.ts';
import type { Resource } from '../resources/template-resource.ts';
import { CheckError } from '../targets/file-check.ts';
import { GuardError } from '../targets/guards.ts';
import { compareValues, shortenDigest } from '../targets/rejected.ts';
import { exists } from '../targets/target.ts';
import type { StagedFile } from '../targets/target-file.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';
import type { ConcurrencyLimiter } from './concurrency-limiter.ts';
import { type Files, identifyFiles, type Output } from './output.ts';
import { listAlternatives, type RenderUnit } from './render-unit.ts';
import type { UnitSettings } from './unit-types.ts';

export interface FileSetSettings extends UnitSettings {
  /** Limits concurrent file updates across all groups. */
  applySlots: ConcurrencyLimiter;
}

interface Change {
  readonly unit: RenderUnit;
  readonly output: Output;
  readonly file?: StagedFile | undefined;
}

interface FileCandidate extends Candidate {
  readonly changes: readonly Change[];
  /** Identifies the change to a later run: the template's text for an edit, and otherwise the content. */
  readonly digest: string;
}

/** `unit` is set if a single file is at fault. */
type FileFailure = Failure & { readonly unit?: RenderUnit | undefined };

/** These states show an error in the status, but are no verdict on the files. */
const ACTIVITIES: Partial<Record<SetStatus['kind'], string>> = {
  'rolling-back': 'rolling back',
  bisecting: 'bisecting the changes that shared this reload',
};

let lastId = 0;
const templateIds = new WeakMap<CompiledTemplate, number>();

function identifyTemplate(template: CompiledTemplate): number {
  if (!templateIds.has(template)) templateIds.set(template, ++lastId);
  return templateIds.get(template)!;
}

function toFailure(error: unknown, unit?: RenderUnit): FileFailure {
  const stage = error instanceof CheckError ? 'check' : error instanceof GuardError ? 'guard' : 'write';
  return { stage, message: toErrorMessage(error), unit };
}

const isChange = ({ file }: Change): boolean => file !== undefined && (!file.current.inSync || file.unproven);

export class FileSet {
  readonly id = String(++lastId);
  /** Undefined once the service has loaded the last offer. */
  status: SetStatus | undefined;
  /** False on a new host, where a rollback would restart the service without its files. */
  hasWorkingState = true;
  readonly #resource: Resource;
  readonly #listUnits: () => readonly RenderUnit[];
  readonly #settings: FileSetSettings;
  /** Aborts the checks. */
  readonly #signal: AbortSignal;
  /** Whether a kill could leave the files unchecked or inconsistent. */
  readonly #needsMarkers: boolean;
  #staged: readonly Change[] = [];
  #isUnchecked = false;
  #isRestored = false;
  #hasRestoreFailed = false;
  readonly #reportedFailures = new WeakSet<Failure>();

  constructor(resource: Resource, listUnits: () => RenderUnit[], settings: FileSetSettings, signal: AbortSignal) {
    this.#resource = resource;
    this.#listUnits = listUnits;
    this.#settings = settings;
    this.#signal = signal;
    this.#needsMarkers = resource.together && !settings.noop && !settings.syncOnly;
  }

  get units(): readonly RenderUnit[] {
    return this.#listUnits();
  }

  get pendingUnits(): RenderUnit[] {
    return this.units.filter(({ isPending }) => isPending);
  }

  get disk(): Disk {
    if (this.#isUnchecked) return 'unchecked';
    return this.units.some(({ isPending }) => isPending) ? 'pending' : 'loaded';
  }

  listCandidates(hashTemplates: () => string): Candidate[] {
    const [latest, fallback] = listAlternatives(this.units);
    if (latest === undefined) return [];
    if (fallback === undefined) return [this.createCandidate(latest)];
    const templates = new Set(latest.flatMap(({ template }) => (template ? identifyTemplate(template) : [])));
    const edit = { edit: [this.#resource.id, ...templates].join(), digest: hashTemplates() };
    return [{ ...this.createCandidate(latest), ...edit }, this.createCandidate(fallback)];
  }

  createCandidate(files: Files): FileCandidate {
    const changes = this.units.map((unit, index) => ({ unit, output: files[index]! }));
    const id = files.length === 1 ? files[0]!.version : identifyFiles(files);
    const trigger = files[0]?.trigger;
    const isCorrection = this.units.some(({ file }) => file.isCorrected);
    const isFatal = changes.some(({ unit, output: { values } }) => {
      const { content } = unit.file.rejections;
      return content?.hasDied === true && values !== undefined && compareValues(content, values) === 'all';
    });
    return {
      set: this.id,
      resource: this.#resource.id,
      id,
      digest: id,
      edit: undefined,
      trigger,
      isCorrection,
      isFatal,
      changes,
    };
  }

  /** Returns nothing for an edit other than the rejected one, which may be the fix. */
  findRejection(candidate: Candidate): EarlierRejection[] {
    const { edit, digest, isFatal } = candidate as FileCandidate;
    const [rejection] = this.units.flatMap(({ file }) => file.rejections[edit ? 'edit' : 'content'] ?? []);
    const isSame = rejection?.digest === shortenDigest(digest) || (edit === undefined && isFatal === true);
    if (rejection === undefined || (edit !== undefined && !isSame)) return [];
    return [{ candidate, isSame, failure: { stage: 'reload', message: rejection.error, hasDied: rejection.hasDied } }];
  }

  async markRejected(candidate: Candidate, { message }: ReloadFailure, hasDied: boolean): Promise<void> {
    const { edit, digest, changes } = candidate as FileCandidate;
    const rejection = { digest: shortenDigest(digest), error: message, hasDied };
    await this.#settings.applySlots.run(async () => {
      for (const { unit, output } of changes)
        if (unit.isPending)
          await unit.file.markRejected(edit ? 'edit' : 'content', rejection, output.values ?? new Map());
    });
  }

  /**
   * Reads the markers of an earlier run, and restores the previous files if it was killed while replacing them or, with
   * `takesTurns`, during its turn.
   */
  async recover(takesTurns: boolean, isServiceStarted: boolean): Promise<void> {
    const { units } = this;
    const found = await this.#settings.applySlots.run(() => Promise.all(units.map(({ file }) => file.readMarkers())));
    for (const [index, unit] of units.entries()) unit.isPending = found[index]!.isPending;
    this.#isUnchecked = found.some(({ isUnchecked }) => isUnchecked);
    // An interrupted commit has removed some of the previous files, so a rollback would mix two versions.
    if (!this.#isUnchecked && found.some(({ isPending, hasPrevious }) => isPending && !hasPrevious))
      await this.#removePrevious();
    if (this.#isUnchecked || (takesTurns && this.disk === 'pending')) await this.restore();
    const isOptional = this.#resource.templates.some(({ forEach }) => forEach !== undefined);
    if (!takesTurns && (isServiceStarted || isOptional)) return;
    const arePresent = await Promise.all(units.map(({ file }) => exists(file.dest).catch(() => false)));
    this.hasWorkingState = arePresent.every(Boolean);
  }

  async stage(candidate: Candidate): Promise<SetResult> {
    const { changes, edit } = candidate as FileCandidate;
    let failure: FileFailure | undefined;
    const stage = async (change: Change): Promise<Change> => {
      try {
        return { ...change, file: await change.unit.stage(change.output, edit !== undefined, this.#signal) };
      } catch (error) {
        failure ??= toFailure(error, change.unit);
        return change;
      }
    };
    this.#staged = await Promise.all(changes.map((change) => this.#settings.applySlots.run(() => stage(change))));
    const hasChange = this.#staged.some(isChange);
    if (failure !== undefined) await this.discard();
    else if (!hasChange) await this.#settle(this.#takeStaged());
    return this.#describe(hasChange, failure);
  }

  /** Removes the staged files. */
  async discard(): Promise<void> {
    for (const { unit, file } of this.#takeStaged()) if (file !== undefined) await unit.file.discard(file);
  }

  /** Replaces the files with the staged ones. Returns the function that checks them in place and keeps or undoes them. */
  async write(): Promise<() => Promise<SetResult>> {
    const changes = this.#takeStaged();
    const failure = await this.#settings.applySlots.run(() => this.#replace(changes.filter(isChange)));
    if (failure !== undefined) await this.#undo(changes);
    return async () => {
      const checkFailure = failure === undefined ? await this.#checkInPlace(changes) : undefined;
      if (checkFailure !== undefined) await this.#undo(changes);
      else if (failure === undefined) await this.#settle(changes);
      return this.#describe(true, failure ?? checkFailure);
    };
  }

  /** Restores the last files that the service loaded. `cause` is the failure of the reload. */
  async restore(cause?: Failure): Promise<SetResult> {
    const { log } = this.#settings;
    const [resource, wasUnchecked] = [this.#resource.file, this.#isUnchecked];
    if (this.#isRestored && !wasUnchecked) return this.#describe(false);
    try {
      if (!wasUnchecked) await this.#markUnchecked(this.pendingUnits);
      for (const unit of this.units) if (await unit.restore()) this.#isRestored = true;
      await this.#clearUnchecked(this.units);
      for (const { file, isPending } of this.units) if (!isPending) await file.abandon();
      if (cause !== undefined && this.#isRestored)
        log.warn({ resource, error: cause.message }, 'rolling back after a failed reload');
      this.#hasRestoreFailed = false;
    } catch (error) {
      const message = `cannot restore the previous files: ${toErrorMessage(error)}`;
      if (!this.#hasRestoreFailed) for (const { failures } of this.units) failures.fail('write', message);
      this.#hasRestoreFailed = true;
    }
    return this.#describe(this.#isRestored || wasUnchecked || this.#isUnchecked);
  }

  /** Called when the service has loaded the files on disk. */
  async commit(isConfirmed: boolean): Promise<void> {
    const { pendingUnits } = this;
    this.hasWorkingState = true;
    await this.#settings.applySlots.run(async () => {
      if (pendingUnits.length > 1) await this.#removePrevious();
      for (const unit of pendingUnits) await unit.commit(isConfirmed);
    });
  }

  /** Passes the state machine's verdict to the files. A failure stays visible until a later attempt succeeds. */
  report(status: SetStatus | undefined): void {
    const activity = status && ACTIVITIES[status.kind];
    const verdict = activity === undefined ? status?.failure : undefined;
    const isSameKind = status?.kind === 'in-progress' || status?.kind === this.status?.kind;
    const isNew = verdict !== undefined && !(isSameKind && this.#reportedFailures.has(verdict));
    if (verdict !== undefined) this.#reportedFailures.add(verdict);
    this.status = status;
    for (const unit of this.units) {
      const isAffected = activity !== undefined && !unit.isInSync;
      unit.rollbackCause = isAffected
        ? { stage: 'reload', message: `${status!.failure!.message}; ${activity}` }
        : undefined;
      unit.isSettled = status === undefined && !unit.hasNewOutput;
      const { output } = unit;
      if (output === undefined) continue;
      if (unit.isSettled || status?.kind === 'fallback') unit.failures.clear();
      if (!isNew) continue;
      const { stage, message, unit: culprit } = verdict as FileFailure;
      const text = message + (status !== undefined && 'outcome' in status ? status.outcome : '');
      if (status?.kind === 'fallback') {
        if (unit.fallback?.version !== output.version) unit.run.recordFallback(stage, text);
      } else if (culprit === undefined ? unit.isInSync : culprit !== unit) unit.failures.clear();
      else {
        unit.recordHistory(output);
        unit.failures.fail(stage, text);
      }
    }
  }

  async #replace(changes: readonly Change[]): Promise<FileFailure | undefined> {
    try {
      for (const { unit, file } of changes) await unit.file.prepare(file!);
      await this.#markUnchecked(changes.map(({ unit }) => unit));
      this.#isRestored = false;
      for (const { unit, file } of changes) await unit.file.swap(file!);
      return undefined;
    } catch (error) {
      return toFailure(error);
    }
  }

  async #checkInPlace(changes: readonly Change[]): Promise<FileFailure | undefined> {
    const { checkCommand, checkTimeoutMs } = this.#resource;
    const { applySlots, log } = this.#settings;
    const isValid = changes.length === 1 && changes[0]!.unit.isKnownValid(changes[0]!.output, checkCommand);
    if (checkCommand !== undefined && this.#needsMarkers && !isValid) {
      const unredacted = await applySlots.run(() => runCommand(checkCommand, checkTimeoutMs, this.#signal));
      const result = redactResult(unredacted, this.#settings);
      for (const unit of this.units) unit.history.recordCheck();
      const text = formatCommand(checkCommand);
      log.debug({ command: text, ...result }, 'check');
      if (!result.ok) return { stage: 'check', message: describeCommandFailure(text, result) };
    }
    return this.#clearUnchecked(changes.filter(isChange).map(({ unit }) => unit)).then(() => undefined, toFailure);
  }

  /** The service has not loaded these changes, so undoing them needs no reload. */
  async #undo(changes: readonly Change[]): Promise<void> {
    for (const { unit, file } of changes) if (file !== undefined) await unit.file.discard(file);
    if (this.#isUnchecked) await this.restore();
    else for (const { unit } of changes) await unit.file.abandon();
  }

  async #settle(changes: readonly Change[]): Promise<void> {
    for (const { unit, output, file } of changes) await unit.settle(output, file);
  }

  async #markUnchecked(units: readonly RenderUnit[]): Promise<void> {
    if (!this.#needsMarkers) return;
    this.#isUnchecked = true;
    for (const { file } of units) await file.markUnchecked();
  }

  async #clearUnchecked(units: readonly RenderUnit[]): Promise<void> {
    if (this.#isUnchecked) for (const { file } of units) await file.clearUnchecked();
    this.#isUnchecked = false;
  }

  async #removePrevious(): Promise<void> {
    for (const { file } of this.pendingUnits) await file.removePrevious();
  }

  #takeStaged(): readonly Change[] {
    const changes = this.#staged;
    this.#staged = [];
    return changes;
  }

  #describe(isChange: boolean, failure?: Failure): SetResult {
    return { set: this.id, disk: this.disk, isChange, failure };
  }
}
