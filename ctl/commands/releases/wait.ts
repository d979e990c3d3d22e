/** Implements `--wait`: polls the instances' reports until model/rollout-status/wait.ts has a verdict. */
import { type Command, Option } from 'commander';
import { ProgressReader } from '../../../client/rollout/progress-reader.ts';
import { isTransient } from '../../../core/errors.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { readsUnder } from '../../../model/releases/reads.ts';
import { getCanaryRelease, getStableRelease } from '../../../model/releases/state.ts';
import type { OwnChange } from '../../../model/rollout-status/awaited-change.ts';
import { recordFailedRelease } from '../../../model/rollout-status/failed-release.ts';
import { hasUnreleasedValues, isFinished, listRows } from '../../../model/rollout-status/rows.ts';
import { RolloutWait } from '../../../model/rollout-status/wait.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { ProgressBar } from '../../output/progress-bar.ts';
import { createTimeoutOption } from '../services/wait-until.ts';
import { ChangeGuard } from './change-guard.ts';
import { rethrowForUser } from './errors.ts';
import { openReader, openStore } from './releases.ts';
import { readUnreported, warnHeld, warnLost } from './unreachable.ts';
import {
  describeShortages,
  describeSuccess,
  describeTally,
  explainFailure,
  toJson,
  type WaitResult,
} from './wait-output.ts';
import { describeWatchers, readWatchers } from './watchers.ts';

const POLL_MIN_MS = 500;
const POLL_MAX_MS = 10_000;
const DEFAULT_TIMEOUT_MS = 3_600_000;

export interface WaitFlags {
  wait?: boolean;
  timeout?: number;
  allowUnconfirmed?: boolean;
  requireConfirmed?: boolean;
  promoteAfter?: string;
  plan?: boolean;
  /** Set for a canary, in which case only the canary instances are awaited. */
  canary?: string;
}

export function addWaitFlags(command: Command): Command {
  const promotes = command.options.some(({ long }) => long === '--promote-after');
  const waitingFlags = promotes ? '--wait or --promote-after' : '--wait';
  return command
    .option('--wait', 'wait until every instance runs the new values; exit with code 1 if the rollout fails')
    .addOption(createTimeoutOption('with --wait: how long to wait (default: 1h)'))
    .option('--allow-unconfirmed', `with ${waitingFlags}: accept a reload that was sent but not confirmed`)
    .addOption(
      new Option(
        '--require-confirmed',
        'with --wait: fail if a reload is not confirmed, which is the default',
      ).conflicts('allowUnconfirmed'),
    )
    .hook('preAction', () => {
      const { wait, timeout, requireConfirmed, allowUnconfirmed, promoteAfter } = command.opts<WaitFlags>();
      if (allowUnconfirmed && !wait && promoteAfter === undefined)
        throw new CommandError(`--allow-unconfirmed requires ${waitingFlags}`, Exit.BAD_ARGUMENTS);
      const flag = timeout !== undefined ? '--timeout' : requireConfirmed && '--require-confirmed';
      if (flag && !wait) throw new CommandError(`${flag} requires --wait`, Exit.BAD_ARGUMENTS);
    });
}

/** Rejects if the user may not read the reports, so that a command can fail before it writes. */
export async function assertCanWait(context: Context, prefix: ByteString): Promise<void> {
  await openReader(context).readReports(prefix);
}

/**
 * Does nothing without `--wait`. Must be called immediately after the change. For a part of a configuration, waits for
 * the instances that read that part.
 */
export async function waitForRollout(
  context: Context,
  prefix: ByteString,
  flags: WaitFlags,
  own: OwnChange = {},
): Promise<void> {
  if (!flags.wait || flags.plan) return;
  const startMs = performance.now();
  const bar = new ProgressBar(context.io.stderr, 'updated');
  const result = await poll(context, prefix, flags, own, bar)
    .catch(rethrowForUser)
    .finally(() => bar.end());
  const elapsedMs = performance.now() - startMs;
  const failure = explainFailure(result);
  // The wait's own error matters more than this one, and the next release records the failure too.
  if (result.verdict.kind === 'rejected') await recordFailure(context, result.state.prefix).catch(() => {});
  warnLost(context, result.lost);
  const watchers = failure === undefined ? await readWatchers(context, result.awaited) : [];
  for (const each of watchers) context.warn(describeWatchers(each));
  if (context.globals.format === 'json')
    context.print(JSON.stringify({ ...toJson(result, elapsedMs), ...(watchers.length > 0 && { watchers }) }));
  else if (failure === undefined) for (const line of describeSuccess(result, elapsedMs)) context.print(line);
  if (failure !== undefined) throw new CommandError(failure);
}

async function recordFailure(context: Context, prefix: ByteString): Promise<void> {
  const { haltSource } = new ProgressReader(context.client, context.call);
  await recordFailedRelease(openStore(context), haltSource, await openReader(context).readConfiguration(prefix));
}

async function poll(
  context: Context,
  part: ByteString,
  flags: WaitFlags,
  own: OwnChange,
  bar: ProgressBar,
): Promise<WaitResult> {
  const { client, call } = context;
  const reader = openReader(context);
  const progress = new ProgressReader(client, call);
  const endMs = performance.now() + (flags.timeout ?? DEFAULT_TIMEOUT_MS);
  const prefix = await reader.resolvePrefix(part);
  const initial = await reader.readConfiguration(prefix);
  const hasDrift = hasUnreleasedValues(initial);
  const guard = new ChangeGuard(context, initial, own);
  const { release } = guard.change;
  const wait = new RolloutWait({
    canary: flags.canary === undefined ? undefined : getCanaryRelease(initial),
    isFirstRelease: getStableRelease(initial) === 1,
    requiresConfirmation: !flags.allowUnconfirmed,
  });
  let last: WaitResult = { verdict: { kind: 'pending' }, awaited: [], lost: [], state: initial, release, denied: [] };
  const observe = async (): Promise<WaitResult> => {
    const state = await reader.readState(prefix);
    const subscribers = (await reader.readSubscribers(state)).filter(({ reads }) => readsUnder(reads, part));
    const reports = { subscribers, groups: await progress.read(part) };
    const rows = listRows({ stamps: await progress.readStamps(reports.groups), hasDrift }, reports);
    const why = await guard.findReplacement(state);
    if (why !== undefined) return { ...last, verdict: { kind: 'superseded', why } };
    const readership = { ...reports, prefixes: [part], expected: wait.unfinished };
    const unreported = wait.needsUnreported(rows) ? await readUnreported(context, readership) : undefined;
    const crashedEarlier = reports.groups.flatMap((group) => group.crashedEarlier ?? []);
    const observed = wait.observe([...rows, ...(unreported?.rows ?? [])], performance.now(), crashedEarlier);
    warnHeld(context, observed.awaited);
    const denied = unreported?.denied ?? [];
    const isUnproven = observed.verdict.kind === 'complete' && denied.length > 0;
    return { ...observed, ...(isUnproven && { verdict: { kind: 'denied' } }), state, release, denied };
  };
  for (;;) {
    const pollStartMs = performance.now();
    const result = await observe().catch((error: unknown) => {
      if (!isTransient(error) || performance.now() >= endMs) throw error;
      wait.noteOutage();
      context.warnOnce('Warning: the cluster is unreachable; still waiting');
    });
    const nowMs = performance.now();
    if (result && (result.verdict.kind !== 'pending' || nowMs >= endMs)) return result;
    if (result) showProgress(context, bar, result, last);
    last = result ?? last;
    await sleep(choosePollDelayMs(nowMs - pollStartMs, endMs - nowMs), call.signal);
    call.signal.throwIfAborted();
  }
}

/** The delay grows with the duration of a poll, to limit the load on a large or slow cluster. */
function choosePollDelayMs(pollMs: number, remainingMs: number): number {
  return Math.min(Math.max(POLL_MIN_MS, 4 * pollMs), POLL_MAX_MS, Math.max(0, remainingMs));
}

function showProgress(context: Context, bar: ProgressBar, { awaited }: WaitResult, last: WaitResult): void {
  if (awaited.length === 0) return;
  // Between two turns, a report can show a shortage for a moment.
  const known = describeShortages(last.awaited);
  for (const message of describeShortages(awaited)) if (known.includes(message)) context.warnOnce(message);
  bar.show(awaited.filter(isFinished).length, awaited.length, String);
  const tally = describeTally(awaited);
  // There is no progress bar without a terminal, as in CI, so log a line instead.
  if (tally !== describeTally(last.awaited) && !('isTTY' in context.io.stderr && context.io.stderr.isTTY))
    context.warn(`Waiting: ${tally}.`);
}
