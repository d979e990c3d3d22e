/**
 * Gets the content of one target onto the disk: stages and checks it beside the target, swaps the two, and keeps the
 * previous version until the new one is accepted. render-unit.ts decides which content and when.
 */
import { readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { type Logger, messageOf } from '../../lib/host/log.ts';
import type { Secrecy } from '../reload/shown-output.ts';
import type { TemplateResource } from '../resources/template-resource.ts';
import { isRecordedAsConfirmed, recordConfirmed } from './confirmed.ts';
import { checkFile, checkFormat } from './file-check.ts';
import { guardContent, guardSize } from './guards.ts';
import { maskedFile } from './masked-file.ts';
import { dropPrevious, hasPrevious, keepBackup, keepPrevious, readPrevious, restorePrevious } from './previous.ts';
import type { StaleStages } from './stale-stages.ts';
import {
  clearPending,
  createFolder,
  dropStage,
  type FileAttributes,
  hasAttributes,
  inspectTarget,
  markPending,
  realTarget,
  removeTarget,
  stageFile,
  swapTarget,
  syncFolder,
  type TargetPlace,
  type TargetState,
} from './target.ts';
import type { TargetHistory } from './target-history.ts';

const OWNER_ONLY = 0o600;
/** Permissions of users who are neither the owner nor in the group. */
const OTHERS = 0o007;

/** The output of a template. */
export interface FileContent {
  readonly content: Buffer;
  /** Set if `content` may have secrets: the output with the sealed texts, which is shown in its place. */
  readonly sealed: Buffer | undefined;
  /** Whether the template has read a sealed value, opened or not. */
  readonly readsSealed: boolean;
  /** See outside-keys.ts. */
  readonly outside: string | undefined;
}

export interface FileSettings extends Secrecy {
  noop: boolean;
  syncOnly: boolean;
  keepStageFile: boolean;
  /** Keeps the beginning of each output in memory, for `--publish output`. */
  keepOutput: boolean;
  staleStages: StaleStages;
  log: Logger;
  /** Prints the diff of --noop. */
  print(text: string): void;
}

/** What must happen after a change of the target. */
export interface FileDuties {
  /** The service needs a reload. */
  readonly reloads: boolean;
  /** The replaced content may have to be restored. */
  readonly restores: boolean;
}

/** A version that has passed its own checks and only has to be written. */
export interface StagedFile {
  /** If undefined, the target must be removed. */
  readonly content: Buffer | undefined;
  /** The current file and the new one, as people may see them. */
  readonly shown: { readonly before: Buffer | undefined; readonly after: Buffer | undefined };
  readonly place: TargetPlace;
  readonly current: TargetState;
  /** Undefined if there is nothing to write. */
  readonly path: string | undefined;
  readonly keepsPrevious: boolean;
  /** The current file is not accepted yet, because an earlier run ended before its check or reload succeeded. */
  readonly unproven: boolean;
}

export class TargetFile {
  readonly #resource: TemplateResource;
  readonly #duties: FileDuties;
  readonly #settings: FileSettings;
  readonly #history: TargetHistory;
  /** The file behind the links. */
  #dest: string;
  #cleaned = false;
  /** The mode and owner that the target kept when it was given others. Writing it again would not help. */
  #stuck: FileAttributes | undefined;
  /** Whether the last staged version found a file that the service may have loaded fully, partly or not at all. */
  #followsUnproven = false;

  constructor(resource: TemplateResource, duties: FileDuties, settings: FileSettings, history: TargetHistory) {
    this.#resource = resource;
    this.#duties = duties;
    this.#settings = settings;
    this.#history = history;
    this.#dest = resource.dest;
  }

  /**
   * Compares the target with the content, and stages and checks it if they differ. Throws a CheckError or GuardError if
   * it must not be used. With `isRisky`, the previous version is kept in any case.
   */
  async stage(wanted: Partial<FileContent>, isRisky: boolean, signal: AbortSignal): Promise<StagedFile> {
    const { content, sealed, outside } = wanted;
    const { mode, uid, gid } = this.#resource;
    const { noop, syncOnly, keepStageFile, log } = this.#settings;
    const place = { dest: await realTarget(this.#resource.dest), mode, uid, gid };
    this.#dest = place.dest;
    if (!this.#cleaned && !noop) {
      await this.#settings.staleStages.remove(place.dest, Date.now());
      this.#cleaned = true;
    }
    const [current, hadPrevious] = await Promise.all([this.#inspect(place, content), hasPrevious(place.dest)]);
    const shown = { before: this.#shownContent(current, wanted), after: sealed ?? content };
    this.#history.compared({ ...current, content: shown.before });
    const keepsPrevious = this.#duties.restores || (isRisky && this.#duties.reloads);
    let unproven = hadPrevious;
    if (unproven && this.#duties.reloads && !current.reloadPending) {
      // Left by release 0.1.0, which finishes a reload without removing it. It may be much older than the current file.
      await dropPrevious(place.dest);
      unproven = false;
    }
    this.#followsUnproven = unproven;
    const file = { content, shown, place, current, keepsPrevious, unproven, path: undefined };
    if (!current.inSync) {
      guardSize(this.#resource, current.content, content);
      guardContent(current.content, content, outside);
      if (content !== undefined) checkFormat(this.#resource, content, sealed !== undefined);
    }
    if (current.inSync || content === undefined || (noop && !keepStageFile)) return file;
    if (this.#resource.createFolders && current.content === undefined) await createFolder(place.dest);
    const staged = sealed === undefined ? place : { ...place, mode: mode ?? this.#modeForSecrets(current) };
    const path = await stageFile(staged, current, noop ? (sealed ?? content) : content);
    if (noop) {
      log.info({ staged: path }, 'keeping the staged file');
      return { ...file, path };
    }
    try {
      if (!syncOnly && this.#resource.checkCommand !== undefined) {
        await checkFile(this.#resource, path, this.#settings, signal).finally(() => this.#history.checked());
      }
      signal.throwIfAborted();
    } catch (error) {
      await this.#dropStaged(path);
      throw error;
    }
    return { ...file, path };
  }

  /** Replaces the target. If that fails, {@link drop} must follow. */
  async write({ content, place, current, path, keepsPrevious }: StagedFile): Promise<void> {
    const { dest } = place;
    if (current.inSync || this.#settings.noop) return;
    const { reloads } = this.#duties;
    // A backup must not stay readable when the mode of its target is tightened.
    const backup = this.#settings.hasSecrets ? { ...current, mode: OWNER_ONLY } : current;
    await keepBackup(dest, backup, this.#resource.backups);
    if (keepsPrevious) await keepPrevious(dest, current);
    if (reloads) await markPending(dest);
    if (keepsPrevious || reloads) await syncFolder(dirname(dest));
    if (path === undefined || content === undefined) await removeTarget(dest);
    else await swapTarget(path, place, content);
    this.#history.written();
    if (content !== undefined) await this.#verifyAttributes(place);
  }

  /** Called when the written version has passed all checks. Returns whether the service has to load it. */
  async settle({ shown, place: { dest }, current, keepsPrevious, unproven }: StagedFile): Promise<boolean> {
    if (this.#settings.noop && !current.inSync) {
      const { previewOf } = await import('./diff.ts');
      this.#settings.print(previewOf(dest, shown.before, shown.after));
    }
    // The marker file shows that a reload is due, even from before a restart.
    if (this.#duties.reloads && (!current.inSync || current.reloadPending)) return true;
    const leaves = current.reloadPending || unproven || (keepsPrevious && !current.inSync);
    if (leaves && !this.#settings.noop) await this.accept();
    return false;
  }

  /** Drops a version that is not accepted. `isWritten`: it has already replaced the target, which is restored. */
  async drop({ place: { dest }, current, path }: StagedFile, isWritten: boolean): Promise<void> {
    if (!isWritten) {
      if (path !== undefined) await this.#dropStaged(path);
      return;
    }
    await this.restore();
    await this.#clean(dest, current.reloadPending);
  }

  /** Restores the last accepted version. Returns false if none is kept. */
  async restore(): Promise<boolean> {
    if (!(await restorePrevious(this.#dest))) return false;
    this.#history.restored();
    return true;
  }

  /** Called when the file on disk is accepted: the service uses it, or none has to. */
  accept(): Promise<void> {
    return this.#clean(this.#dest, false);
  }

  /** Whether the reload of the file on disk was confirmed, possibly by an earlier run. Call {@link stage} first. */
  wasConfirmed(): Promise<boolean> {
    return isRecordedAsConfirmed(this.#dest);
  }

  /** Called when the service is confirmed to use the file on disk. Never rejects. */
  async confirm(): Promise<void> {
    await recordConfirmed(this.#dest).catch((error: unknown) => {
      this.#settings.log.warn({ dest: this.#dest, error: messageOf(error) }, 'cannot record the confirmed reload');
    });
  }

  /** Returns the content that the service uses, if that is known, and the current one. */
  async versions(): Promise<{ before: string | undefined; after: string | undefined }> {
    const [before, after] = await Promise.all([readPrevious(this.#dest), readFile(this.#dest)]);
    return { before: this.#followsUnproven ? undefined : before?.toString('latin1'), after: after.toString('latin1') };
  }

  async #inspect(place: TargetPlace, content: Buffer | undefined): Promise<TargetState> {
    const state = await inspectTarget(place, content);
    if (this.#stuck === undefined || !hasAttributes(state, this.#stuck)) return state;
    return { ...state, inSync: content !== undefined && state.content?.equals(content) === true };
  }

  /** Another user's mounted file, or one on a file system without permissions, keeps its mode and owner. Never rejects. */
  async #verifyAttributes(place: TargetPlace): Promise<void> {
    if ((place.mode ?? place.uid ?? place.gid) === undefined) return;
    const state = await inspectTarget(place, undefined).catch(() => undefined);
    if (state?.mode === undefined) return;
    const { mode, uid, gid } = state;
    const isKnown = this.#stuck !== undefined && hasAttributes(state, this.#stuck);
    this.#stuck = hasAttributes(state, place) ? undefined : { mode, uid, gid };
    if (this.#stuck === undefined || isKnown) return;
    this.#settings.log.warn(
      { dest: place.dest, mode: mode.toString(8).padStart(4, '0'), uid, gid },
      'cannot change the mode or owner of the file; if it is mounted, change them on the host or mount its directory',
    );
  }

  /** A renderer without the key file masks, too: another one may have opened the same values into this file. */
  #shownContent({ content, inSync }: TargetState, wanted: Partial<FileContent>): Buffer | undefined {
    const { hasSecrets, noop, keepOutput } = this.#settings;
    if (content === undefined || !(hasSecrets || wanted.readsSealed)) return content;
    const isShown = !inSync && (noop || keepOutput);
    return isShown ? maskedFile(content, wanted.content, wanted.sealed ?? wanted.content) : Buffer.alloc(0);
  }

  /** The mode of a file with secrets whose resource names none. */
  #modeForSecrets({ mode }: TargetState): number {
    if (mode === undefined) return OWNER_ONLY;
    if ((mode & OTHERS) !== 0) {
      const text =
        'removing access for other users because the file contains a secret; to grant access, set owner, group ' +
        'or mode in the template resource';
      this.#settings.log.warn({ dest: this.#dest }, text);
    }
    return mode & ~OTHERS;
  }

  async #dropStaged(path: string): Promise<void> {
    if (this.#settings.keepStageFile) this.#settings.log.info({ staged: path }, 'keeping the staged file');
    else await dropStage(path);
  }

  /** Removes the previous version and, unless a reload is still due, its marker. */
  async #clean(dest: string, isDue: boolean): Promise<void> {
    try {
      if (!isDue) await clearPending(dest);
      await dropPrevious(dest);
    } catch (error) {
      this.#settings.log.warn({ dest, error: messageOf(error) }, 'cannot remove the reload marker');
    }
  }
}
