/** Runs one reload: its action, its confirmation, then the probes of all affected resources. */

import type { Logger } from '../../lib/host/log.ts';
import { onAbort, sleep } from '../../lib/host/wait.ts';
import { type Command, commandText, failureText, runCommand } from '../../lib/process/command.ts';
import type { RendererHooks } from '../events.ts';
import type { Confirmation } from './confirmation.ts';
import type { Verdict } from './observe/observation.ts';
import type { ReloadAction } from './reload-action.ts';
import { type Secrecy, shownResult } from './shown-output.ts';

/** What happens after a change. */
export interface ReloadSteps {
  readonly action: ReloadAction | undefined;
  /** Runtime socket of the HAProxy that uses the file. Changes of its servers then need no reload. */
  readonly haproxySocket: string | undefined;
  /** Covers every reload of the service, including those for other resources that share the action. */
  readonly confirmation: Confirmation | undefined;
  /** Limits the action, and then the confirmation. */
  readonly timeoutMs: number;
  /** Minimum time between two reloads. An earlier reload is delayed. */
  readonly minIntervalMs: number;
  /** Repeated after a reload until it succeeds. If it does not succeed in time, the reload has failed. */
  readonly probeCommand: Command | undefined;
  readonly probeTimeoutMs: number;
  /** After a failed reload, the previous files are restored and loaded again. */
  readonly rollback: boolean;
}

export interface ReloadPlan {
  /** Describes the action. */
  readonly text: string;
  /** Runs the action and waits for its confirmations. */
  act(timeoutMs: number): Promise<Verdict>;
  /** Those of all affected resources. */
  readonly steps: readonly ReloadSteps[];
  readonly dests: readonly string[];
  /** Whether success means that the service uses all the files. */
  readonly isConfirmed: boolean;
  /** Returns an error once further probes are pointless. */
  findFailure(): Error | undefined;
}

/** A failed reload that must not be repeated soon. */
export class HarmfulReloadError extends Error {
  /** See {@link Verdict.isReplaced}. */
  readonly isReplaced: () => Promise<boolean>;

  constructor(message: string, isReplaced: () => Promise<boolean>) {
    super(message);
    this.isReplaced = isReplaced;
  }
}

/** Delay between two attempts of a probe. */
const PROBE_PAUSE_MS = 500;

/** Repeats a probe until it succeeds. Returns the error of the last attempt if time runs out. */
async function probe(
  command: Command,
  timeoutMs: number,
  findFailure: () => Error | undefined,
  secrecy: Secrecy,
): Promise<Error | undefined> {
  const endMs = performance.now() + timeoutMs;
  for (;;) {
    const result = shownResult(await runCommand(command, Math.max(1, endMs - performance.now())), secrecy);
    const failure = findFailure();
    if (result.ok || failure !== undefined) return failure;
    if (performance.now() + PROBE_PAUSE_MS >= endMs) {
      return new Error(`the post-reload probe failed: ${failureText(commandText(command), result)}`);
    }
    await sleep(PROBE_PAUSE_MS);
  }
}

/** Runs the action and waits for the probes. Returns the error if any of them failed. */
export async function reload(
  { text, act, steps, dests, isConfirmed, findFailure }: ReloadPlan,
  settings: Secrecy & { log: Logger; hooks: RendererHooks; stopping?: AbortSignal | undefined },
): Promise<Error | undefined> {
  const { log, hooks, stopping } = settings;
  const forget = onAbort(stopping, () =>
    log.info({ command: text }, 'waiting for the reload command to finish; send a second signal to terminate it'),
  );
  const result = await act(Math.max(...steps.map(({ timeoutMs }) => timeoutMs)));
  let error: Error | undefined;
  if (!result.ok) {
    const message = failureText(text, shownResult(result, settings));
    error = result.isReplaced === undefined ? new Error(message) : new HarmfulReloadError(message, result.isReplaced);
  }
  const probes = new Map<string, ReloadSteps>();
  for (const step of steps) if (step.probeCommand !== undefined) probes.set(commandText(step.probeCommand), step);
  for (const { probeCommand, probeTimeoutMs } of probes.values()) {
    if (error === undefined) error = await probe(probeCommand!, probeTimeoutMs, findFailure, settings);
  }
  forget();
  const outcome = result.ok && error !== undefined ? error.message : result.outcome;
  hooks.onReload?.({ command: text, dests, ok: error === undefined, outcome });
  const message = isConfirmed ? 'reloaded' : 'reload sent, not confirmed';
  if (error === undefined) log.info({ command: text, files: dests.length }, message);
  return error;
}
