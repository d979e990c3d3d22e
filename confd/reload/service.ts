/** The service that a group of resources reloads: its reload action, its confirmations, and its process if it is a child. */
import type { Logger } from '../../lib/log/log.ts';
import type { CommandResult } from '../../lib/process/command.ts';
import type { RendererHooks } from '../events.ts';
import { observeReload } from './confirmation.ts';
import type { ReloadVerdict } from './observe/observation.ts';
import type { RedactionPolicy } from './redact-output.ts';
import { type ReloadSteps, reload } from './reload.ts';
import { describeAction, type ReloadAction, runAction } from './reload-action.ts';
import type { ChildListener, SupervisedChild } from './supervised-child.ts';
import type { SupervisedChildren } from './supervised-children.ts';

export interface ServiceSettings extends RedactionPolicy {
  log: Logger;
  hooks: RendererHooks;
  /** Limits concurrent reloads. */
  reloadSlots: { run<T>(task: () => Promise<T>): Promise<T> };
  children: SupervisedChildren;
  /** Fires when the renderer is asked to stop. Shutdown waits for a running reload. */
  stopping: AbortSignal | undefined;
}

export interface ReloadRequest {
  /** The steps of the resources that have files to load. */
  readonly steps: readonly ReloadSteps[];
  /** The steps of all resources that share the reload. */
  readonly allSteps: readonly ReloadSteps[];
  readonly dests: readonly string[];
  /** Whether an earlier run has left the service with all of these files. */
  readonly hadFiles: boolean;
  /** Whether the reload fails as soon as the child exits, instead of waiting for its restart. */
  readonly failsOnExit: boolean;
}

export interface ReloadOutcome {
  readonly error: Error | undefined;
  /** Whether the service has gone down since the previous reload began. */
  readonly hasDied: boolean;
  /** Whether the action has succeeded, unlike the previous one. */
  readonly hasReturned: boolean;
  /** Whether success proves that the service uses the files of the resource with these steps. */
  confirms(steps: ReloadSteps): boolean;
}

export class ReloadedService {
  readonly #action: ReloadAction;
  readonly #settings: ServiceSettings;
  readonly #child: SupervisedChild | undefined;
  /** Set if the child has exited since the last reload began. */
  #exitError: Error | undefined;
  #failsOnExit = false;
  #lastAction: CommandResult | undefined;
  #hasWorked = false;
  #liveness = { hasDied: false, hasReturned: false };

  constructor(action: ReloadAction, settings: ServiceSettings, listener: ChildListener) {
    this.#action = action;
    this.#settings = settings;
    if (action.kind !== 'child') return;
    this.#child = settings.children.acquire(action, settings.log);
    this.#child.listener = {
      ...listener,
      onCrash: (exit) => {
        this.#exitError = new Error(`exec_cmd exited: ${exit.outcome}`);
        listener.onCrash(exit);
      },
      mayRestart: () => !(this.#failsOnExit && this.#exitError !== undefined) && listener.mayRestart(),
    };
  }

  /** False until the child has started. Any other service is assumed to be running. */
  get isStarted(): boolean {
    return this.#child?.started ?? true;
  }

  /** Must be called when the service's files may have changed. */
  noteWrite(): void {
    if (this.#child !== undefined) this.#child.hasRestarted = false;
  }

  /** Takes no signal, because a running reload always completes. */
  async reload({ steps, allSteps, dests, hadFiles, failsOnExit }: ReloadRequest): Promise<ReloadOutcome> {
    const confirming = listConfirmingSteps(allSteps);
    const confirms = ({ probeCommand }: ReloadSteps): boolean => confirming.length > 0 || probeCommand !== undefined;
    const plan = {
      text: describeAction(this.#action),
      act: (timeoutMs: number) => this.#act(confirming, timeoutMs),
      steps,
      dests,
      isConfirmed: steps.length > 0 && steps.every(confirms),
      findFailure: () => (failsOnExit ? this.#exitError : undefined),
    };
    this.#failsOnExit = failsOnExit;
    this.#hasWorked ||= hadFiles;
    const error = await this.#settings.reloadSlots.run(() => reload(plan, this.#settings));
    this.#failsOnExit = false;
    return { error, confirms, ...this.#liveness };
  }

  /** Stops the child, unless `leaveChild` is set. */
  async close(leaveChild: boolean): Promise<void> {
    const { children } = this.#settings;
    if (this.#child !== undefined && leaveChild) children.release(this.#child);
    else if (this.#child !== undefined) await children.stop(this.#child);
  }

  async #act(confirming: readonly ReloadSteps[], timeoutMs: number): Promise<ReloadVerdict> {
    const [action, child] = [this.#action, this.#child];
    const recipient = { isPidFile: action.kind === 'process', child };
    const observations = await Promise.all(
      confirming.map((steps) => observeReload(steps.confirmation!, recipient, steps.timeoutMs)),
    );
    // An observer can confirm only a load that it has seen.
    if (child !== undefined && confirming.length > 0) child.hasRestarted = false;
    const result = await (action.kind === 'child' ? child!.reload() : runAction(action, timeoutMs));
    this.#exitError = undefined;
    this.#liveness = { hasDied: this.#showsDeath(result), hasReturned: result.ok && this.#lastAction?.ok === false };
    this.#lastAction = result;
    this.#hasWorked ||= result.ok;
    const results = await Promise.all(observations.map((observation) => observation(result)));
    return results.find(({ ok }) => !ok) ?? result;
  }

  /** A service that is down all along fails each action in the same way. A signal cannot fail because of its files. */
  #showsDeath({ ok, outcome, exit }: CommandResult): boolean {
    const [previous, { kind }] = [this.#lastAction, this.#action];
    if (ok || previous === undefined) return false;
    // A command that has timed out shows nothing about the service.
    if (kind === 'command' && (exit === undefined || previous.exit === undefined)) return false;
    // On a new host, a command may fail differently only because the previous file is missing.
    const isComparable = kind === 'http' || (kind === 'command' && this.#hasWorked);
    return previous.ok || (isComparable && previous.outcome !== outcome);
  }
}

/** For each distinct confirmation, the steps with the longest timeout. */
function listConfirmingSteps(all: readonly ReloadSteps[]): ReloadSteps[] {
  const steps = all.filter((step) => step.confirmation !== undefined).sort((a, b) => a.timeoutMs - b.timeoutMs);
  return [...new Map(steps.map((step) => [JSON.stringify(step.confirmation), step])).values()];
}
