/**
 * Reloads one service after its files have changed. If that fails, it restores the previous files and reloads again, which
 * shows whether the new files were at fault or the service.
 */
import type { Logger } from '../../lib/host/log.ts';
import type { RendererHooks } from '../events.ts';
import { observe } from './confirmation.ts';
import type { Verdict } from './observe/observation.ts';
import { type ReloadSteps, reload } from './reload.ts';
import { actionText, type ReloadAction, runAction } from './reload-action.ts';
import { ReloadHold } from './reload-hold.ts';
import type { Secrecy } from './shown-output.ts';
import type { SupervisedChild } from './supervised-child.ts';
import type { SupervisedChildren } from './supervised-children.ts';

/** Files that change together and that the service uses. resource-set.ts implements it. */
export interface Reloadable {
  readonly reload: ReloadSteps;
  /** Files on disk that the service has yet to load. */
  readonly dueFiles: readonly string[];
  /** Identifies the content of these files. */
  readonly dueContents: string;
  /** Whether files are being changed at present. A reload then says nothing about them. */
  readonly isChanging: boolean;
  /** Whether every file has the content of the last render. */
  readonly isWritten: boolean;
  /** Whether the service was confirmed to use the files that it loaded last. */
  readonly isConfirmed: boolean;
  /** Whether a rollout restores the previous files if the child process exits. */
  readonly takesTurns: boolean;
  /** The service has yet to start, so an earlier confirmation no longer counts. */
  resetConfirmation(): void;
  /** `isConfirmed`: whether success will mean that the service uses the files. */
  beginReload(isConfirmed: boolean): void;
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
  /** The child process of these resources has exited unexpectedly. `isEarly`: it failed to start. */
  onCrash(members: ReadonlySet<Reloadable>, outcome: string, isEarly: boolean): void;
  /** The child process has kept running since it was restarted after a crash. */
  onRecovery(members: ReadonlySet<Reloadable>): void;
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
  readonly #hold = new ReloadHold(() => this.#onDue());
  #child: SupervisedChild | undefined;
  /** Set if the child process has exited since the last reload. */
  #exit: Error | undefined;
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
    this.#child.onCrash = (outcome, isEarly) => {
      this.#exit = new Error(`exec_cmd exited: ${outcome}`);
      settings.onCrash(members, outcome, isEarly);
    };
    this.#child.onRecovery = () => settings.onRecovery(members);
  }

  /** Whether the last reload has failed, and not because of the new files. */
  get failed(): boolean {
    return this.#failed;
  }

  /** After a failed reload, the time before which it is not repeated for the same files, in milliseconds since 1970. */
  get heldUntilMs(): number | undefined {
    return this.#failed ? this.#hold.endMs : undefined;
  }

  /** False until the child process has been started. Any other service is assumed to run. */
  get isServiceStarted(): boolean {
    return this.#child?.started ?? true;
  }

  /** Called if the child process must not be started. */
  withoutChild(): void {
    this.#child = undefined;
  }

  /** Starts no further reload. Stops the child process, unless `leaveChild` is set. */
  async close(leaveChild: boolean): Promise<void> {
    clearTimeout(this.#timer);
    this.#hold.clear();
    const { children } = this.#settings;
    if (this.#child !== undefined && leaveChild) children.leave(this.#child);
    else if (this.#child !== undefined) await children.stop(this.#child);
  }

  /** Applies changes that the running service accepts without a reload. */
  async changeLive(): Promise<void> {
    for (const member of this.#members) {
      // A runtime update applies only a difference, so it cannot confirm the files that it starts from.
      const needsReload = member.reload.confirmation !== undefined && !member.isConfirmed;
      if (member.isChanging || member.dueFiles.length === 0 || needsReload || !(await member.changeLive())) continue;
      member.beginReload(member.isConfirmed);
      await this.#finish([member]);
    }
  }

  /** Reloads the service if it has files to load. */
  async reload(): Promise<void> {
    this.#failed = false;
    await this.changeLive();
    const isFirst = this.#child !== undefined && !this.#child.started && this.#isComplete;
    if (this.#action === undefined || (this.#action.kind === 'child' && this.#child === undefined)) return;
    if (isFirst) for (const member of this.#members) member.resetConfirmation();
    // Files that are changed without a reload can wait until their update is complete.
    const due = [...this.#members].filter(
      (member) => member.dueFiles.length > 0 && (member.reload.haproxySocket === undefined || !member.isChanging),
    );
    if (due.length === 0 && !isFirst) return;
    const contents = due.map((member) => member.dueContents).join();
    const heldError = this.#hold.reason(contents, Date.now());
    if (heldError !== undefined) return this.#fail(due, heldError);
    if (this.#mustWait(due)) return;
    const error = await this.#run(due);
    if (error === undefined) {
      this.#hold.clear();
      for (const member of due) member.countReload();
      await this.#finish(due);
    } else if (await this.#rollBack(due, error)) this.#hold.clear();
    else {
      this.#hold.fail(contents, error, Date.now());
      this.#fail(due, error);
    }
  }

  #fail(members: readonly Reloadable[], error: Error): void {
    this.#failed = true;
    for (const member of members) member.reloadFailed(error);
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
    const confirming = this.#confirmingSteps;
    const confirms = ({ probeCommand }: ReloadSteps): boolean => confirming.length > 0 || probeCommand !== undefined;
    for (const member of members) member.beginReload(confirms(member.reload));
    const plan = {
      text: actionText(this.#action!),
      act: (timeoutMs: number) => this.#act(confirming, timeoutMs),
      steps,
      dests,
      isConfirmed: steps.length > 0 && steps.every(confirms),
      findFailure: () => (members.some(({ takesTurns }) => takesTurns) ? this.#exit : undefined),
    };
    const error = await this.#settings.reloadSlots.run(() => reload(plan, this.#settings));
    if (error !== undefined) for (const member of members) member.reloadAgain();
    return error;
  }

  /** For each distinct confirmation among all members, the steps with the longest timeout. */
  get #confirmingSteps(): ReloadSteps[] {
    const steps = [...this.#members].map((member) => member.reload).filter((each) => each.confirmation !== undefined);
    steps.sort((a, b) => a.timeoutMs - b.timeoutMs);
    return [...new Map(steps.map((each) => [JSON.stringify(each.confirmation), each])).values()];
  }

  /** Takes no signal, because a running reload always completes. */
  async #act(confirming: readonly ReloadSteps[], timeoutMs: number): Promise<Verdict> {
    const action = this.#action!;
    const recipient = { isPidFile: action.kind === 'process', child: this.#child };
    const observations = await Promise.all(
      confirming.map((steps) => observe(steps.confirmation!, recipient, steps.timeoutMs)),
    );
    const result = await (action.kind === 'child' ? this.#child!.reload() : runAction(action, timeoutMs));
    this.#exit = undefined;
    const results = await Promise.all(observations.map((observation) => observation(result)));
    return results.find(({ ok }) => !ok) ?? result;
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
