/**
 * Writes one target to disk: stages and checks the content next to the target, swaps it in, and keeps the previous
 * version until the new version is accepted. reload/machine.ts decides what to write and when.
 */

import { readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import type { RedactionPolicy } from '../reload/redact-output.ts';
import type { TemplateResource } from '../resources/template-resource.ts';
import { isRecordedAsConfirmed, recordConfirmed } from './confirmed.ts';
import { checkFile, checkFormat } from './file-check.ts';
import { enforceNonEmptyContent, enforceSizeLimit, GuardError } from './guards.ts';
import { maskFile } from './masked-file.ts';
import {
  createBackup,
  hasPreviousVersion,
  readPreviousVersion,
  removePreviousVersion,
  restorePreviousVersion,
  savePreviousVersion,
} from './previous.ts';
import {
  type ChangeKind,
  compareValues,
  digestValue,
  getRejectionPath,
  type RejectedChange,
  type Rejections,
  readRejections,
  type ValuesByKey,
  writeRejections,
} from './rejected.ts';
import type { StagedFileCleaner } from './stale-stages.ts';
import {
  createMarker,
  createParentDirectory,
  ExposedSecretError,
  exists,
  type FileAttributes,
  hasAttributes,
  hasMarker,
  inspectTarget,
  removeMarker,
  removeStagedFile,
  removeTarget,
  resolveTarget,
  stageFile,
  swapTarget,
  syncDirectory,
  type TargetSpec,
  type TargetState,
} from './target.ts';
import type { TargetHistory } from './target-history.ts';

const OWNER_ONLY = 0o600;
/** Permission bits for "other" users. */
const OTHERS_MASK = 0o007;

/** The output of a template. */
export interface FileContent {
  readonly content: Buffer;
  /** Set if `content` may contain secrets: the output rendered with ciphertext, which is displayed instead. */
  readonly sealed: Buffer | undefined;
  /** Whether the template read an encrypted value, decrypted or not. */
  readonly readsSealed: boolean;
  /** See outside-keys.ts. */
  readonly outside: string | undefined;
}

export interface FileSettings extends RedactionPolicy {
  noop: boolean;
  syncOnly: boolean;
  keepStageFile: boolean;
  /** Keeps the beginning of each output in memory, for `--publish output`. */
  keepOutput: boolean;
  staleStages: StagedFileCleaner;
  log: Logger;
  /** Prints the --noop diff. */
  print(text: string): void;
}

/** Follow-up steps required after the target changes. */
export interface FileRequirements {
  /** The service needs a reload. */
  readonly needsReload: boolean;
  /** The replaced content may have to be restored. */
  readonly needsBackup: boolean;
}

/** A version that has passed its own checks and only has to be written. */
export interface StagedFile {
  /** If undefined, the target must be removed. */
  readonly content: Buffer | undefined;
  /** The current and new content, in a form that is safe to display. */
  readonly shown: { readonly before: Buffer | undefined; readonly after: Buffer | undefined };
  readonly hasSecret: boolean;
  readonly place: TargetSpec;
  readonly current: TargetState;
  /** Undefined if there is nothing to write. */
  readonly path: string | undefined;
  readonly keepsPrevious: boolean;
  /**
   * Whether the current file is not yet accepted, because an earlier run exited before its check or reload succeeded.
   */
  readonly unproven: boolean;
}

interface StageOptions {
  /** The previous version is always kept. */
  readonly isRisky: boolean;
  /** `check_cmd` is skipped. */
  readonly isValid: boolean;
}

interface Markers {
  readonly isPending: boolean;
  readonly isUnchecked: boolean;
  readonly hasPrevious: boolean;
}

export class TargetFile {
  readonly #resource: TemplateResource;
  readonly #requirements: FileRequirements;
  readonly #settings: FileSettings;
  readonly #history: TargetHistory;
  /** The target path with symlinks resolved. */
  #dest: string;
  #hasRemovedStaleFiles = false;
  /** Whether the target existed at startup, with no reload pending. */
  wasLoaded = false;
  /** Whether the target existed at startup. */
  #wasPresent = false;
  /** Whether the last write has begun to replace the target, and has not been undone. */
  #isSwapped = false;
  /** Whether a reload was already pending before the last write. */
  #wasPending = false;
  #rejections: Rejections = {};
  #isCorrected = false;
  /** Makes the service load the next staged version even if the target is unchanged. */
  mustReload = false;
  /** The mode and owner that the target kept despite an attempt to change them. Rewriting it would not help. */
  #unchangeableAttributes: FileAttributes | undefined;
  /**
   * Whether the last staged version replaces a file that the service may have loaded fully, partially or not at all.
   */
  #replacesUnverified = false;

  constructor(
    resource: TemplateResource,
    requirements: FileRequirements,
    settings: FileSettings,
    history: TargetHistory,
  ) {
    this.#resource = resource;
    this.#requirements = requirements;
    this.#settings = settings;
    this.#history = history;
    this.#dest = resource.dest;
  }

  get dest(): string {
    return this.#resource.dest;
  }

  /** Whether any version of the target is on disk. */
  get isPresent(): boolean {
    const { onDisk } = this.#history;
    return onDisk === undefined ? this.#wasPresent : onDisk !== 'missing';
  }

  /**
   * Compares the target with the desired content, and stages and checks the content if they differ. Throws a CheckError
   * or GuardError if it must not be used.
   */
  async stage(
    wanted: Partial<FileContent>,
    { isRisky, isValid }: StageOptions,
    signal: AbortSignal,
  ): Promise<StagedFile> {
    const { content, sealed, outside } = wanted;
    const { mode, uid, gid } = this.#resource;
    const { noop, syncOnly, keepStageFile, log } = this.#settings;
    const place = { dest: await resolveTarget(this.#resource.dest), mode, uid, gid };
    this.#dest = place.dest;
    if (!this.#hasRemovedStaleFiles && !noop) {
      await this.#settings.staleStages.remove(place.dest, Date.now());
      this.#hasRemovedStaleFiles = true;
    }
    if (this.mustReload) await createMarker(place.dest, 'pending');
    this.mustReload = false;
    const [current, hadPrevious] = await Promise.all([this.#inspect(place, content), hasPreviousVersion(place.dest)]);
    const shown = { before: this.#redactContent(current, wanted), after: sealed ?? content };
    this.#history.recordComparison({ ...current, content: shown.before });
    const keepsPrevious = this.#requirements.needsBackup || (isRisky && this.#requirements.needsReload);
    let unproven = hadPrevious;
    if (unproven && this.#requirements.needsReload && !current.reloadPending) {
      // No reload is pending, so the saved file is a leftover. It may be much older than the current file.
      await removePreviousVersion(place.dest);
      unproven = false;
    }
    this.#replacesUnverified = unproven;
    this.#wasPending = current.reloadPending;
    const file = {
      content,
      shown,
      hasSecret: sealed !== undefined,
      place,
      current,
      keepsPrevious,
      unproven,
      path: undefined,
    };
    if (this.#isCorrected) await this.#setRejections({ ...this.#rejections, content: undefined });
    if (!current.inSync) {
      // Without a reload, the file could not be rolled back again.
      if (syncOnly && (this.#rejections.edit ?? this.#rejections.content) !== undefined) {
        throw new GuardError(
          `the service has rejected the last change to this file; run without --sync-only, or delete ${getRejectionPath(place.dest)}`,
        );
      }
      enforceSizeLimit(this.#resource, current.content, content);
      enforceNonEmptyContent(current.content, content, outside);
      if (content !== undefined) checkFormat(this.#resource, content, sealed !== undefined);
    }
    if (current.inSync || content === undefined || (noop && !keepStageFile)) return file;
    if (this.#resource.createFolders && current.content === undefined) await createParentDirectory(place.dest);
    const staged = sealed === undefined ? place : { ...place, mode: mode ?? this.#chooseSecretMode(current) };
    const path = await stageFile(staged, current, noop ? (sealed ?? content) : content);
    if (noop) {
      log.info({ staged: path }, 'keeping the staged file');
      return { ...file, path };
    }
    try {
      if (!syncOnly && !isValid && this.#resource.checkCommand !== undefined) {
        await checkFile(this.#resource, path, this.#settings, signal).finally(() => this.#history.recordCheck());
      }
      signal.throwIfAborted();
    } catch (error) {
      await this.#removeStagedFile(path);
      throw error;
    }
    return { ...file, path };
  }

  /** Reads what an earlier run has left next to the target. Never rejects, because {@link stage} reports the error. */
  async readMarkers(): Promise<Markers> {
    const dest = await resolveTarget(this.#resource.dest).catch(() => this.#dest);
    const probes = [exists(dest), hasMarker(dest, 'pending'), hasMarker(dest, 'unchecked'), hasPreviousVersion(dest)];
    const [isPresent, isPending, isUnchecked, hasPrevious] = await Promise.all(
      probes.map((probe) => probe.catch(() => false)),
    );
    this.#dest = dest;
    this.#rejections = await readRejections(dest);
    this.#wasPresent = isPresent!;
    this.wasLoaded = isPresent! && !isPending;
    return {
      isPending: isPending! && this.#requirements.needsReload,
      isUnchecked: isUnchecked!,
      hasPrevious: hasPrevious!,
    };
  }

  /** Saves the previous version and marks the reload as pending. Must precede {@link swap}. */
  async prepare({ place: { dest }, current, keepsPrevious }: StagedFile): Promise<void> {
    this.#isSwapped = false;
    if (current.inSync || this.#settings.noop) return;
    const { needsReload } = this.#requirements;
    // A backup must not stay readable when the mode of its target is tightened.
    const backup = this.#settings.hasSecrets ? { ...current, mode: OWNER_ONLY } : current;
    await createBackup(dest, backup, this.#resource.backups);
    if (keepsPrevious) await savePreviousVersion(dest, current);
    if (needsReload) await createMarker(dest, 'pending');
    if (keepsPrevious || needsReload) await syncDirectory(dirname(dest));
  }

  async swap({ content, hasSecret, place, current, path }: StagedFile): Promise<void> {
    if (current.inSync || this.#settings.noop) return;
    this.#isSwapped = true;
    if (path === undefined || content === undefined) await removeTarget(place.dest);
    else {
      await swapTarget(path, { ...place, hasSecret }, content).catch((error: unknown) => {
        if (error instanceof ExposedSecretError) this.#isSwapped = false;
        throw error;
      });
    }
    this.#history.recordWrite();
    if (content !== undefined) await this.#verifyAttributes(place);
  }

  /** What the service has rejected, possibly in an earlier run. */
  get rejections(): Rejections {
    return this.#rejections;
  }

  /** Whether every key of the rejected content has changed again. */
  get isCorrected(): boolean {
    return this.#isCorrected;
  }

  /** The keys of the rejected content, whose values each output must include. */
  get blamedKeys(): string[] {
    return Object.keys(this.#rejections.content?.keys ?? {});
  }

  /** Other keys keep changing a rejected file, so only those of the first rejection are blamed. */
  markRejected(kind: ChangeKind, rejection: Omit<RejectedChange, 'keys'>, values: ValuesByKey): Promise<void> {
    const earlier = this.#rejections[kind];
    const names = earlier === undefined ? [...values.keys()] : Object.keys(earlier.keys);
    const keys = Object.fromEntries(names.map((key) => [key, digestValue(values.get(key))]));
    if (kind === 'content') this.#isCorrected = false;
    return this.#setRejections({ ...this.#rejections, [kind]: { ...rejection, keys } });
  }

  /** Must be called after each render. */
  noteValues(values: ValuesByKey): void {
    const { content } = this.#rejections;
    this.#isCorrected ||= content !== undefined && compareValues(content, values) === 'none';
  }

  clearRejections(): Promise<void> {
    this.#isCorrected = false;
    return this.#setRejections({});
  }

  async #setRejections(rejections: Rejections): Promise<void> {
    const isSame = JSON.stringify(rejections) === JSON.stringify(this.#rejections);
    this.#rejections = rejections;
    if (!isSame && !this.#settings.noop) await writeRejections(this.#dest, rejections);
  }

  async markUnchecked(): Promise<void> {
    await createMarker(this.#dest, 'unchecked');
    await syncDirectory(dirname(this.#dest));
  }

  clearUnchecked(): Promise<void> {
    return removeMarker(this.#dest, 'unchecked');
  }

  /** Called when the written version has passed all checks. Returns whether the service has to load it. */
  async settle({ shown, place: { dest }, current, keepsPrevious, unproven }: StagedFile): Promise<boolean> {
    if (this.#settings.noop && !current.inSync) {
      const { formatPreview: previewOf } = await import('./diff.ts');
      this.#settings.print(previewOf(dest, shown.before, shown.after));
    }
    const isStalePrevious = this.#replacesUnverified && !keepsPrevious && !current.inSync && !this.#settings.noop;
    // Otherwise, the next edit would be rolled back to a file from before this one.
    if (isStalePrevious) await this.removePrevious();
    // The marker file indicates a pending reload, possibly from before a restart.
    if (this.#requirements.needsReload && (!current.inSync || current.reloadPending)) return true;
    const needsCleanup = current.reloadPending || unproven || (keepsPrevious && !current.inSync);
    if (needsCleanup && !this.#settings.noop) await this.accept();
    return false;
  }

  /** Removes a staged file that will not be written. Never rejects. */
  async discard({ path }: StagedFile): Promise<void> {
    if (path !== undefined && (await exists(path).catch(() => false))) await this.#removeStagedFile(path);
  }

  /** Removes the markers of a failed write, unless the target may have changed. */
  async abandon(): Promise<void> {
    if (!this.#isSwapped && !this.#wasPending) await this.accept();
  }

  /** Restores the last accepted version. Returns false if none is saved. */
  async restore(): Promise<boolean> {
    if (!(await restorePreviousVersion(this.#dest))) return false;
    this.#isSwapped = false;
    this.#history.recordRestore();
    return true;
  }

  /** Called when the file on disk is accepted: the service has loaded it, or no reload is needed. Never rejects. */
  async accept(): Promise<void> {
    await removeMarker(this.#dest, 'pending').catch(this.#warnOfLeftover);
    await this.removePrevious();
  }

  removePrevious(): Promise<void> {
    return removePreviousVersion(this.#dest).catch(this.#warnOfLeftover);
  }

  /** Whether the reload of the file on disk was confirmed, possibly by an earlier run. Call {@link stage} first. */
  wasConfirmed(): Promise<boolean> {
    return isRecordedAsConfirmed(this.#dest);
  }

  /** Called when the service is confirmed to use the file on disk. Never rejects. */
  async confirm(): Promise<void> {
    await recordConfirmed(this.#dest).catch((error: unknown) => {
      this.#settings.log.warn({ dest: this.#dest, error: toErrorMessage(error) }, 'cannot record the confirmed reload');
    });
  }

  /** Returns the content that the service is using, if known, and the content on disk. */
  async readVersions(): Promise<{ before: string | undefined; after: string | undefined }> {
    const [before, after] = await Promise.all([readPreviousVersion(this.#dest), readFile(this.#dest)]);
    return {
      before: this.#replacesUnverified ? undefined : before?.toString('latin1'),
      after: after.toString('latin1'),
    };
  }

  async #inspect(place: TargetSpec, content: Buffer | undefined): Promise<TargetState> {
    const state = await inspectTarget(place, content);
    if (this.#unchangeableAttributes === undefined || !hasAttributes(state, this.#unchangeableAttributes)) return state;
    return { ...state, inSync: content !== undefined && state.content?.equals(content) === true };
  }

  /**
   * Detects a file whose mode and owner cannot be changed, such as another user's mounted file or a file on a file
   * system without permissions. Never rejects.
   */
  async #verifyAttributes(place: TargetSpec): Promise<void> {
    if ((place.mode ?? place.uid ?? place.gid) === undefined) return;
    const state = await inspectTarget(place, undefined).catch(() => undefined);
    if (state?.mode === undefined) return;
    const { mode, uid, gid } = state;
    const isKnown = this.#unchangeableAttributes !== undefined && hasAttributes(state, this.#unchangeableAttributes);
    this.#unchangeableAttributes = hasAttributes(state, place) ? undefined : { mode, uid, gid };
    if (this.#unchangeableAttributes === undefined || isKnown) return;
    this.#settings.log.warn(
      { dest: place.dest, mode: mode.toString(8).padStart(4, '0'), uid, gid },
      'cannot change the mode or owner of the file; if it is mounted, change them on the host or mount its directory',
    );
  }

  /** Masks even without a key file, because another renderer may have written the decrypted values to this file. */
  #redactContent({ content, inSync }: TargetState, wanted: Partial<FileContent>): Buffer | undefined {
    const { hasSecrets, noop, keepOutput } = this.#settings;
    if (content === undefined || !(hasSecrets || wanted.readsSealed)) return content;
    const isShown = !inSync && (noop || keepOutput);
    return isShown ? maskFile(content, wanted.content, wanted.sealed ?? wanted.content) : Buffer.alloc(0);
  }

  /** Returns the mode for a file with secrets whose resource does not specify a mode. */
  #chooseSecretMode({ mode }: TargetState): number {
    if (mode === undefined) return OWNER_ONLY;
    if ((mode & OTHERS_MASK) !== 0) {
      const text =
        'removing access for other users because the file contains a secret; to grant access, set owner, group ' +
        'or mode in the template resource';
      this.#settings.log.warn({ dest: this.#dest }, text);
    }
    return mode & ~OTHERS_MASK;
  }

  async #removeStagedFile(path: string): Promise<void> {
    if (this.#settings.keepStageFile) this.#settings.log.info({ staged: path }, 'keeping the staged file');
    else await removeStagedFile(path).catch(this.#warnOfLeftover);
  }

  readonly #warnOfLeftover = (error: unknown): void => {
    this.#settings.log.warn({ dest: this.#dest, error: toErrorMessage(error) }, 'cannot remove a temporary file');
  };
}
