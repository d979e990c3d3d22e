/** Runs one reload: its action, its confirmation, then the probes of all affected resources. */

import { onAbort, sleep } from '../../lib/async/wait.ts';
import type { Logger } from '../../lib/log/log.ts';
import {
  type Command,
  type CommandResult,
  describeCommandFailure,
  formatCommand,
  runCommand,
} from '../../lib/process/command.ts';
import type { RendererHooks } from '../events.ts';
import type { Confirmation } from './confirmation.ts';
import type { ReloadVerdict } from './observe/observation.ts';
import { type RedactionPolicy, redactResult } from './redact-output.ts';
import type { ReloadAction } from './reload-action.ts';

/** The steps to run after a file changes. */
export interface ReloadSteps {
  readonly action: ReloadAction | undefined;
  /** Runtime socket of the HAProxy instance that uses the file. If set, server changes need no reload. */
  readonly haproxySocket: string | undefined;
  /** Covers every reload of the service, including those for other resources that share the action. */
  readonly confirmation: Confirmation | undefined;
  /** Timeout that applies separately to the action and to the confirmation. */
  readonly timeoutMs: number;
  /** Minimum time between reloads. A reload requested sooner is delayed. */
  readonly minIntervalMs: number;
  /** Retried after a reload until it succeeds. If it times out, the reload counts as failed. */
  readonly probeCommand: Command | undefined;
  readonly probeTimeoutMs: number;
  /** Whether to restore and reload the previous files after a failed reload. */
  readonly rollback: boolean;
}

export interface ReloadPlan {
  /** Describes the action. */
  readonly text: string;
  /** Runs the action and waits for its confirmations. */
  act(timeoutMs: number): Promise<ReloadVerdict>;
  /** The steps of all affected resources. */
  readonly steps: readonly ReloadSteps[];
  readonly dests: readonly string[];
  /** Whether success means that the service uses all the files. */
  readonly isConfirmed: boolean;
  /** Returns an error once there is no point in probing again. */
  findFailure(): Error | undefined;
}

/** A failed reload that is unsafe to retry immediately. */
export class HarmfulReloadError extends Error {
  /** See {@link ReloadVerdict.isReplaced}. */
  readonly isReplaced: () => Promise<boolean>;

  constructor(message: string, isReplaced: () => Promise<boolean>) {
    super(message);
    this.isReplaced = isReplaced;
  }
}

/** Delay between probe attempts. */
const PROBE_INTERVAL_MS = 500;

/** Retries a probe until it succeeds. On timeout, returns the error of the last attempt that finished. */
async function probe(
  command: Command,
  timeoutMs: number,
  findFailure: () => Error | undefined,
  secrecy: RedactionPolicy,
): Promise<Error | undefined> {
  const endMs = performance.now() + timeoutMs;
  for (let reported: CommandResult | undefined; ;) {
    const result = await runCommand(command, reported ? Math.max(1, endMs - performance.now()) : timeoutMs);
    const failure = findFailure();
    if (result.ok || failure !== undefined) return failure;
    if (reported === undefined || result.exit !== undefined) reported = redactResult(result, secrecy);
    if (performance.now() + PROBE_INTERVAL_MS >= endMs) {
      return new Error(`the post-reload probe failed: ${describeCommandFailure(formatCommand(command), reported)}`);
    }
    await sleep(PROBE_INTERVAL_MS);
  }
}

/** Runs the action and waits for the probes. Returns the error if any of them failed. */
export async function reload(
  { text, act, steps, dests, isConfirmed, findFailure }: ReloadPlan,
  settings: RedactionPolicy & { log: Logger; hooks: RendererHooks; stopping?: AbortSignal | undefined },
): Promise<Error | undefined> {
  const { log, hooks, stopping } = settings;
  const removeListener = onAbort(stopping, () =>
    log.info({ command: text }, 'waiting for the reload command to finish; send a second signal to terminate it'),
  );
  const result = await act(Math.max(...steps.map(({ timeoutMs }) => timeoutMs)));
  let error: Error | undefined;
  if (!result.ok) {
    const message = describeCommandFailure(text, redactResult(result, settings));
    error = result.isReplaced === undefined ? new Error(message) : new HarmfulReloadError(message, result.isReplaced);
  }
  const probes = new Map<string, ReloadSteps>();
  for (const step of steps) if (step.probeCommand !== undefined) probes.set(formatCommand(step.probeCommand), step);
  for (const { probeCommand, probeTimeoutMs } of probes.values()) {
    if (error === undefined) error = await probe(probeCommand!, probeTimeoutMs, findFailure, settings);
  }
  removeListener();
  const outcome = result.ok && error !== undefined ? error.message : result.outcome;
  hooks.onReload?.({ command: text, dests, ok: error === undefined, outcome });
  const message = isConfirmed ? 'reloaded' : 'reload sent, not confirmed';
  if (error === undefined) log.info({ command: text, files: dests.length }, message);
  return error;
}
