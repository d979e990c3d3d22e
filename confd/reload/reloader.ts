/**
 * Reloads one service after its files have changed. If that fails, it restores the previous files and reloads again, which
 * shows whether the new files were at fault or the service.
 */
import type { Logger } from '../../lib/host/log.ts';
import type { RendererHooks } from '../events.ts';
import { type ReloadSteps, reload } from './reload.ts';
import { actionText, type ReloadAction, runAction } from './reload-action.ts';
import type { Secrecy } from './shown-output.ts';
import type { SupervisedChild } from './supervised-child.ts';
import type { SupervisedChildren } from './supervised-children.ts';

/** Files that change together and that the service uses. resource-set.ts implements it. */
export interface Reloadable {
  readonly reload: ReloadSteps;
  /** Files on disk that the service has yet to load. */
  readonly dueFiles: readonly string[];
  /** Whether files are being changed at present. A reload then says nothing about them. */
  readonly isChanging: boolean;
  /** Whether every file has the content of the last render. */
  readonly isWritten: boolean;
  beginReload(): void;
  /** The reload has failed, or was too early for the present files: they are due again. */
  reloadAgain(): void;
  /** The reload has succeeded. `refusal`: for files that were restored before it, why the service refused the new ones. */
  finishReload(refusal?: Error): Promise<void>;
  /** Called after the service has been reloaded for these files. */
  countReload(): void;
  /** Reports a reload that was not the fault of the files. */
  reloadFailed(error: Error): void;
  /** Restores the previous files. Resolves with false if none are kept. */
  restore(): Promise<boolean>;
  /** Changes the running service without a reload. Resolves with false if a reload is needed. */
  changeLive(): Promise<boolean>;
}

export interface ReloaderSettings extends Secrecy {
  noop: boolean;
  syncOnly: boolean;
  log: Logger;
  hooks: RendererHooks;
  /** Limits concurrent reloads. */
  reloadSlots: { run<T>(task: () => Promise<T>): Promise<T> };
  children: SupervisedChildren;
  /** The child process of these resources has exited unexpectedly. */
  onCrash(members: ReadonlySet<Reloadable>, outcome: string): void;
  /** Fires when the program was told to stop, which waits for a running reload. */
  stopping: AbortSignal | undefined;
}

export class Reloader {
  readonly #action: ReloadAction | undefined;
  readonly #settings: ReloaderSettings;
  /** All resources that share the reload. */
  readonly #members: ReadonlySet<Reloadable>;
  /** Called when a reload that had to wait is due. */
  readonly #onDue: () => void;
  #child: SupervisedChild | undefined;
  #failed = false;
  #lastMs = Number.NEGATIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;

  constructor(
    action: ReloadAction | undefined,
    settings: ReloaderSettings,
    members: ReadonlySet<Reloadable>,
    onDue: () => void,
  ) {
    this.#action = action;
    this.#settings = settings;
    this.#members = members;
    this.#onDue = onDue;
    if (action?.kind !== 'child') return;
    this.#child = settings.children.take(action, settings.log);
    this.#child.onCrash = (outcome) => settings.onCrash(members, outcome);
  }

  /** Whether the last reload has failed, and not because of the new files. */
  get failed(): boolean {
    return this.#failed;
  }

  /** Called if the child process must not be started. */
  withoutChild(): void {
    this.#child = undefined;
  }

  /** Starts no further reload. Stops the child process, unless `leaveChild` is set. */
  async close(leaveChild: boolean): Promise<void> {
    clearTimeout(this.#timer);
    const { children } = this.#settings;
    if (this.#child !== undefined && leaveChild) children.leave(this.#child);
    else if (this.#child !== undefined) await children.stop(this.#child);
  }

  /** Applies changes that the running service accepts without a reload. */
  async changeLive(): Promise<void> {
    for (const member of this.#members) {
      if (member.isChanging || member.dueFiles.length === 0 || !(await member.changeLive())) continue;
      member.beginReload();
      await this.#finish([member]);
    }
  }

  /** Reloads the service if it has files to load. */
  async reload(): Promise<void> {
    this.#failed = false;
    await this.changeLive();
    const isFirst = this.#child !== undefined && !this.#child.started && this.#isComplete;
    if (this.#action === undefined || (this.#action.kind === 'child' && this.#child === undefined)) return;
    // Files that are changed without a reload can wait until their update is complete.
    const due = [...this.#members].filter(
      (member) => member.dueFiles.length > 0 && (member.reload.haproxySocket === undefined || !member.isChanging),
    );
    if ((due.length === 0 && !isFirst) || this.#mustWait(due)) return;
    const error = await this.#run(due);
    if (error === undefined) {
      for (const member of due) member.countReload();
      await this.#finish(due);
    } else if (!(await this.#rollBack(due, error))) {
      this.#failed = true;
      for (const member of due) member.reloadFailed(error);
    }
  }

  /** Whether all files are written, so that the service can start. */
  get #isComplete(): boolean {
    const { noop, syncOnly } = this.#settings;
    return !noop && !syncOnly && [...this.#members].every((member) => member.isWritten);
  }

  /** Returns whether it is too early for another reload. It then stays due until a later pass or the next start. */
  #mustWait(due: readonly Reloadable[]): boolean {
    const intervalMs = Math.max(0, ...due.map((member) => member.reload.minIntervalMs));
    const waitMs = this.#lastMs + intervalMs - performance.now();
    clearTimeout(this.#timer);
    if (waitMs > 0) this.#timer = setTimeout(this.#onDue, waitMs);
    else this.#lastMs = performance.now();
    return waitMs > 0;
  }

  async #run(members: readonly Reloadable[]): Promise<Error | undefined> {
    const steps = members.map((member) => member.reload);
    const dests = members.flatMap((member) => member.dueFiles);
    for (const member of members) member.beginReload();
    // There is no signal, because a running reload always completes.
    const action = this.#action!;
    const act = (timeoutMs: number) => (action.kind === 'child' ? this.#child!.reload() : runAction(action, timeoutMs));
    const run = () => reload(actionText(action), act, steps, dests, this.#settings);
    const error = await this.#settings.reloadSlots.run(run);
    if (error !== undefined) for (const member of members) member.reloadAgain();
    return error;
  }

  /** `refusal`: why the service refused the new files of `restored`. */
  async #finish(members: readonly Reloadable[], restored: readonly Reloadable[] = [], refusal?: Error): Promise<void> {
    for (const member of members) {
      // The files of a removed resource stay marked on disk.
      if (!this.#members.has(member)) continue;
      if (member.isChanging) member.reloadAgain();
      else await member.finishReload(restored.includes(member) ? refusal : undefined);
    }
  }

  /**
   * Restores the previous files and reloads the service with them. Returns true if that succeeds, which means that the
   * new files caused the failure and not the service.
   */
  async #rollBack(members: readonly Reloadable[], error: Error): Promise<boolean> {
    // Files that are being changed right now are no longer those that the service refused. Those of a removed resource
    // may belong to another one by now.
    const idle = members.filter((member) => !member.isChanging && this.#members.has(member));
    const restored: Reloadable[] = [];
    for (const member of idle) if (await member.restore()) restored.push(member);
    if (restored.length === 0 || (await this.#run(idle)) !== undefined) return false;
    await this.#finish(idle, restored, error);
    return true;
  }
}
