/**
 * Reloads one service after its files change. If the reload fails, restores the previous files and reloads again, which
 * reveals whether the new files or the service was at fault.
 */
import type { Logger } from '../../lib/host/log.ts';
import type { RendererHooks } from '../events.ts';
import { observeReload } from './confirmation.ts';
import type { Verdict } from './observe/observation.ts';
import type { RedactionPolicy } from './redact-output.ts';
import { type ReloadSteps, reload } from './reload.ts';
import { describeAction, type ReloadAction, runAction } from './reload-action.ts';
import { ReloadHold } from './reload-hold.ts';
import { SharedRollbacks } from './shared-rollbacks.ts';
import type { SupervisedChild } from './supervised-child.ts';
import type { SupervisedChildren } from './supervised-children.ts';

/** A set of service files that change together. Implemented by resource-set.ts. */
export interface Reloadable {
  readonly reload: ReloadSteps;
  /** Files on disk that the service has yet to load. */
  readonly dueFiles: readonly string[];
  /** Identifies the content of these files. */
  readonly dueContents: string;
  /** Whether the files are currently being updated, in which case their reload must wait. */
  readonly isChanging: boolean;
  /** Whether the last change failed and has not been corrected or reverted. */
  readonly failed: boolean;
  /** Whether every file has the content of the last render. */
  readonly isWritten: boolean;
  /** Whether the service was confirmed to be using the files that it last loaded. */
  readonly isConfirmed: boolean;
  /** Whether a rollout restores the previous files if the child process exits. */
  readonly takesTurns: boolean;
  /** Called before the service starts, because an earlier confirmation no longer applies. */
  resetConfirmation(): void;
  /** `isConfirmed` is true if a successful reload proves that the service is using the files. */
  beginReload(isConfirmed: boolean): void;
  /** Marks the files as due again, because the reload failed. */
  markReloadDue(): void;
  /**
   * Called after a successful reload. If the files were restored first, `rejection` is why the service rejected the new
   * ones.
   */
  finishReload(rejection?: Error): Promise<void>;
  /** Called after the service has been reloaded for these files. */
  countReload(): void;
  /** Reports a reload failure that the files did not cause. */
  reportReloadFailure(error: Error): void;
  /** Restores the previous files after a reload failed with `cause`. Resolves with false if none were kept. */
  restore(cause: Error): Promise<boolean>;
  /** Updates the running service without a reload. Resolves with false if a reload is needed. */
  changeLive(): Promise<boolean>;
}

export interface ReloaderSettings extends RedactionPolicy {
  noop: boolean;
  syncOnly: boolean;
  log: Logger;
  hooks: RendererHooks;
  /** Limits concurrent reloads. */
  reloadSlots: { run<T>(task: () => Promise<T>): Promise<T> };
  children: SupervisedChildren;
  /** Called when the child process for these resources exits unexpectedly. `isEarly` means that it failed to start. */
  onCrash(members: ReadonlySet<Reloadable>, outcome: string, isEarly: boolean): void;
  /** Called when the child process stays up after being restarted from a crash. */
  onRecovery(members: ReadonlySet<Reloadable>): void;
  /** Fires when the renderer is asked to stop. Shutdown waits for a running reload. */
  stopping: AbortSignal | undefined;
}

export class Reloader {
  readonly #action: ReloadAction | undefined;
  readonly #settings: ReloaderSettings;
  /** All resources that share the reload. */
  readonly #members: ReadonlySet<Reloadable>;
  /** Called when a delayed reload becomes due. */
  readonly #onDue: () => void;
  readonly #hold = new ReloadHold(() => this.#onDue());
  #child: SupervisedChild | undefined;
  /** Set if the child process has exited since the last reload. */
  #exitError: Error | undefined;
  readonly #rollbacks = new SharedRollbacks<Reloadable>();
  #failed = false;
  #lastReloadMs = Number.NEGATIVE_INFINITY;
  #lastUnconfirmedMs = Number.NEGATIVE_INFINITY;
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
    this.#child = settings.children.acquire(action, settings.log);
    this.#child.onCrash = (outcome, isEarly) => {
      this.#exitError = new Error(`exec_cmd exited: ${outcome}`);
      settings.onCrash(members, outcome, isEarly);
    };
    this.#child.onRecovery = () => settings.onRecovery(members);
  }

  /** Whether the last reload failed for a reason other than the new files. */
  get failed(): boolean {
    return this.#failed;
  }

  /** After a failed reload, the earliest time at which the same files are retried, in epoch milliseconds. */
  get heldUntilMs(): number | undefined {
    return this.#failed ? this.#hold.endMs : undefined;
  }

  /** Time since the last unconfirmed reload, after which the service may still be reading its files. */
  get sinceUnconfirmedMs(): number {
    return performance.now() - this.#lastUnconfirmedMs;
  }

  /** False until the child process has started. Any other service is assumed to be running. */
  get isServiceStarted(): boolean {
    return this.#child?.started ?? true;
  }

  /** Prevents the child process from being started. */
  disableChild(): void {
    this.#child = undefined;
  }

  /** Stops scheduling reloads. Also stops the child process, unless `leaveChild` is set. */
  async close(leaveChild: boolean): Promise<void> {
    clearTimeout(this.#timer);
    this.#hold.clear();
    const { children } = this.#settings;
    if (this.#child !== undefined && leaveChild) children.release(this.#child);
    else if (this.#child !== undefined) await children.stop(this.#child);
  }

  /** Applies changes that the running service accepts without a reload. */
  async changeLive(): Promise<void> {
    for (const member of this.#members) {
      // A runtime update applies only a diff, so it cannot confirm the files that it is based on.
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
    const pending = [...this.#members].filter((member) => member.dueFiles.length > 0);
    // Files that are being updated can be neither confirmed nor rolled back.
    const due = pending.filter((member) => !member.isChanging);
    if (due.length === 0 && !isFirst) return;
    const contents = pending.map((member) => member.dueContents).join();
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
      this.#hold.recordFailure(contents, error, Date.now());
      this.#fail(due, error);
    }
  }

  /** Returns the members that were rolled back with another one that has since recovered or been removed. */
  takeRetries(): ReadonlySet<Reloadable> {
    return new Set(this.#rollbacks.takeRetries((member) => !this.#members.has(member) || !member.failed));
  }

  #fail(members: readonly Reloadable[], error: Error): void {
    this.#failed = true;
    for (const member of members) member.reportReloadFailure(error);
  }

  /** Whether all files are written, so that the service can start. */
  get #isComplete(): boolean {
    const { noop, syncOnly } = this.#settings;
    return !noop && !syncOnly && [...this.#members].every((member) => member.isWritten);
  }

  /**
   * Returns whether it is too early for another reload. If so, the reload stays due until a later pass or the next
   * start.
   */
  #mustWait(due: readonly Reloadable[]): boolean {
    const intervalMs = Math.max(0, ...due.map((member) => member.reload.minIntervalMs));
    const waitMs = this.#lastReloadMs + intervalMs - performance.now();
    clearTimeout(this.#timer);
    if (waitMs > 0) this.#timer = setTimeout(this.#onDue, waitMs);
    else this.#lastReloadMs = performance.now();
    return waitMs > 0;
  }

  async #run(members: readonly Reloadable[]): Promise<Error | undefined> {
    const steps = members.map((member) => member.reload);
    const dests = members.flatMap((member) => member.dueFiles);
    const confirming = this.#confirmingSteps;
    const confirms = ({ probeCommand }: ReloadSteps): boolean => confirming.length > 0 || probeCommand !== undefined;
    for (const member of members) member.beginReload(confirms(member.reload));
    const plan = {
      text: describeAction(this.#action!),
      act: (timeoutMs: number) => this.#runAndConfirm(confirming, timeoutMs),
      steps,
      dests,
      isConfirmed: steps.length > 0 && steps.every(confirms),
      findFailure: () => (members.some(({ takesTurns }) => takesTurns) ? this.#exitError : undefined),
    };
    const error = await this.#settings.reloadSlots.run(() => reload(plan, this.#settings));
    if (error !== undefined) for (const member of members) member.markReloadDue();
    else if (!plan.isConfirmed) this.#lastUnconfirmedMs = performance.now();
    return error;
  }

  /** For each distinct confirmation among all members, the steps with the longest timeout. */
  get #confirmingSteps(): ReloadSteps[] {
    const steps = [...this.#members].map((member) => member.reload).filter((step) => step.confirmation !== undefined);
    steps.sort((a, b) => a.timeoutMs - b.timeoutMs);
    return [...new Map(steps.map((step) => [JSON.stringify(step.confirmation), step])).values()];
  }

  /** Takes no signal, because a running reload always completes. */
  async #runAndConfirm(confirming: readonly ReloadSteps[], timeoutMs: number): Promise<Verdict> {
    const action = this.#action!;
    const recipient = { isPidFile: action.kind === 'process', child: this.#child };
    const observations = await Promise.all(
      confirming.map((steps) => observeReload(steps.confirmation!, recipient, steps.timeoutMs)),
    );
    const result = await (action.kind === 'child' ? this.#child!.reload() : runAction(action, timeoutMs));
    this.#exitError = undefined;
    const results = await Promise.all(observations.map((observation) => observation(result)));
    return results.find(({ ok }) => !ok) ?? result;
  }

  /** `rejection` is why the service rejected the new files of the members in `restored`. */
  async #finish(
    members: readonly Reloadable[],
    restored: readonly Reloadable[] = [],
    rejection?: Error,
  ): Promise<void> {
    for (const member of members) {
      // The files of a removed resource stay marked on disk.
      if (!this.#members.has(member)) continue;
      await member.finishReload(restored.includes(member) ? rejection : undefined);
    }
  }

  /**
   * Restores the previous files and reloads the service with them. Returns true if that succeeds, which means that the
   * new files, not the service, caused the failure.
   */
  async #rollBack(members: readonly Reloadable[], error: Error): Promise<boolean> {
    // The files of a removed resource may now belong to another resource.
    const remaining = members.filter((member) => this.#members.has(member));
    const restored: Reloadable[] = [];
    for (const member of remaining) if (await member.restore(error)) restored.push(member);
    if (restored.length === 0 || (await this.#run(remaining)) !== undefined) return false;
    const sharedMessage = `${error.message} (${restored.length} changed resources shared this reload)`;
    await this.#finish(remaining, restored, restored.length === 1 ? error : new Error(sharedMessage));
    this.#rollbacks.record(restored);
    return true;
  }
}
