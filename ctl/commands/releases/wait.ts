/** Implements `--wait`: polls instance reports until a change has reached every instance or the rollout fails. */
import type { Command } from 'commander';
import { ProgressReader } from '../../../client/rollout/progress-reader.ts';
import { isTransient } from '../../../core/errors.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { sleep } from '../../../lib/host/wait.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import { findDrift } from '../../../model/releases/plan.ts';
import { getCanaryRelease, getStableRelease, type ReleaseState } from '../../../model/releases/state.ts';
import type { Subscriber } from '../../../model/releases/subscribers.ts';
import { REPORT_DELAY_MS, type RolloutTally, tallyRollout } from '../../../model/rollouts/completion.ts';
import { HeldTracker } from '../../../model/rollouts/held-tracker.ts';
import { InstanceTracker } from '../../../model/rollouts/instance-tracker.ts';
import type { GroupProgress } from '../../../model/rollouts/progress.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { pluralize } from '../../changes/plan.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { ProgressBar } from '../../output/progress-bar.ts';
import { encodeJsonKey } from '../../output/text.ts';
import { describeHalt, formatCount, suggestResume } from '../rollouts/format.ts';
import { suggestUndo } from '../rollouts/undo.ts';
import { formatNameList } from '../services/format.ts';
import { createTimeoutOption } from '../services/wait-until.ts';
import { openReader } from './releases.ts';
import { readUnreachable, warnHeld, warnLost } from './unreachable.ts';

const POLL_MIN_MS = 500;
const POLL_MAX_MS = 10_000;
const DEFAULT_TIMEOUT_MS = 3_600_000;

export interface WaitFlags {
  wait?: boolean;
  timeout?: number;
  plan?: boolean;
  /** Set for a canary, in which case only the canary instances are awaited. */
  canary?: string;
}

interface RolloutResult extends RolloutTally {
  readonly state: ReleaseState;
  readonly groups: readonly GroupProgress[];
  readonly lost: readonly string[];
  /** The prefixes that could not be read in the search for unreachable instances. */
  readonly denied?: readonly string[];
}

export function addWaitFlags(command: Command): Command {
  return command
    .option('--wait', 'wait until every instance runs the new values; exit with code 1 if the rollout fails')
    .addOption(createTimeoutOption('with --wait: how long to wait (default: 1h)'))
    .hook('preAction', () => {
      const { wait, timeout } = command.opts<WaitFlags>();
      if (timeout !== undefined && !wait) throw new CommandError('--timeout requires --wait', Exit.BAD_ARGUMENTS);
    });
}

/** Does nothing without `--wait`. Must be called immediately after the change. */
export async function waitForRollout(context: Context, prefix: ByteString, flags: WaitFlags): Promise<void> {
  if (!flags.wait || flags.plan) return;
  const startMs = performance.now();
  const bar = new ProgressBar(context.io.stderr, 'updated');
  const result = await poll(context, prefix, flags, bar).finally(() => bar.end());
  const elapsedMs = performance.now() - startMs;
  const failure = explainFailure(prefix, result);
  warnLost(context, result.lost);
  if (context.globals.format === 'json') context.print(JSON.stringify(toJson(prefix, result, elapsedMs)));
  else if (failure === undefined) for (const line of describeSuccess(result, elapsedMs)) context.print(line);
  if (failure !== undefined) throw new CommandError(failure);
}

/** Resolves with a pending result on timeout. */
async function poll(context: Context, prefix: ByteString, flags: WaitFlags, bar: ProgressBar): Promise<RolloutResult> {
  const { client, call } = context;
  const reader = openReader(context);
  const progress = new ProgressReader(client, call);
  const startMs = performance.now();
  const endMs = startMs + (flags.timeout ?? DEFAULT_TIMEOUT_MS);
  const initial = await reader.readConfiguration(prefix);
  const canary = flags.canary === undefined ? undefined : getCanaryRelease(initial);
  const hasDrift = initial.kind === 'unreleased' || findDrift(initial).length > 0;
  const attendance = new InstanceTracker();
  const holds = new HeldTracker();
  const observe = async (): Promise<RolloutResult> => {
    const state = await reader.readState(prefix);
    if (getStableRelease(state) !== getStableRelease(initial) || getCanaryRelease(state) !== getCanaryRelease(initial))
      throw new CommandError(
        `another client changed the release of ${formatDisplayKey(prefix)} before the rollout was complete`,
      );
    const subscribers = await reader.readSubscribers(state);
    const groups = await progress.read(prefix);
    const stamps = await progress.readStamps(groups);
    const elapsedMs = performance.now() - startMs;
    const tally = tallyRollout({
      groups,
      subscribers,
      stamps,
      canary,
      hasDrift,
      revision: initial.revision,
      elapsedMs,
    });
    if (attendance.areInstancesReconnecting(elapsedMs))
      return { ...tally, completion: { kind: 'pending' }, state, groups, lost: [...attendance.lost] };
    holds.noteReporting(tally.names);
    const exited = attendance.observe(tally, subscribers, elapsedMs);
    // Instances that do not take turns only start reporting with the first release, so give them time to appear.
    const isEarly =
      (getStableRelease(state) === 1 && elapsedMs < REPORT_DELAY_MS) || !attendance.areRestartsStable(elapsedMs);
    const mayBeTransient = attendance.isFailureProvisional(tally, elapsedMs) && groups.length > 0;
    let { completion } = tally;
    if (exited !== undefined)
      completion = { kind: 'rejected', instance: exited, why: 'it has exited or become unreachable' };
    else if (completion.kind === 'complete' ? isEarly : mayBeTransient) completion = { kind: 'pending' };
    const result = { ...tally, completion, state, groups, lost: [...attendance.lost] };
    const isUnreported = tally.total === 0 && (completion.kind === 'pending' || completion.kind === 'no-instances');
    if (completion.kind !== 'complete' && !isUnreported) return result;
    return canary === undefined
      ? addUnreachable(context, result, subscribers, holds)
      : nameUnreachable(context, result, subscribers);
  };
  let last: RolloutResult | undefined;
  for (;;) {
    const pollStartMs = performance.now();
    const result = await observe().catch((error: unknown) => {
      if (!isTransient(error) || performance.now() >= endMs) throw error;
      attendance.noteOutage();
      context.warnOnce('Warning: the cluster is unreachable; still waiting');
    });
    const nowMs = performance.now();
    if (result && (result.completion.kind !== 'pending' || nowMs >= endMs)) return result;
    if (result) showProgress(context, bar, result, last);
    last = result ?? last;
    await sleep(Math.min(Math.max(POLL_MIN_MS, 4 * (nowMs - pollStartMs)), POLL_MAX_MS, endMs - nowMs), call.signal);
    call.signal.throwIfAborted();
  }
}

/** A rollout is incomplete while proxies send traffic to an instance that cannot have received it. */
async function addUnreachable(
  context: Context,
  result: RolloutResult,
  subscribers: readonly Subscriber[],
  tracker: HeldTracker,
): Promise<RolloutResult> {
  const { state, groups, total } = result;
  const unreachable = await readUnreachable(context, { prefixes: [state.prefix], subscribers, groups });
  warnHeld(context, unreachable.held);
  const { pending, lost: overdue } = tracker.observe(unreachable, performance.now());
  const named = new Set([...result.lost, ...unreachable.expired, ...overdue, ...unreachable.unconfirmed]);
  const lost = [...named].filter((name) => !pending.includes(name));
  const { denied } = unreachable;
  if (pending.length === 0) return { ...result, lost, denied };
  return { ...result, lost, denied, pending, completion: { kind: 'pending' }, total: total + pending.length };
}

/** An unreachable instance may be a canary, but its labels are unknown, so it is named instead of awaited. */
async function nameUnreachable(
  context: Context,
  result: RolloutResult,
  subscribers: readonly Subscriber[],
): Promise<RolloutResult> {
  const { state, groups, lost } = result;
  const { held, expired, denied } = await readUnreachable(context, { prefixes: [state.prefix], subscribers, groups });
  return { ...result, denied, lost: [...new Set([...lost, ...held, ...expired])] };
}

function showProgress(
  context: Context,
  bar: ProgressBar,
  result: RolloutResult,
  last: RolloutResult | undefined,
): void {
  const { updated: done, total } = result;
  if (total === 0) return;
  bar.show(done, total, String);
  const hasChanged = last === undefined || done !== last.updated || total !== last.total;
  // There is no progress bar without a terminal, as in CI, so log a line instead.
  if (hasChanged && !('isTTY' in context.io.stderr && context.io.stderr.isTTY))
    context.warn(`Waiting: ${formatCount(done, total)} updated.`);
}

function describeSuccess({ groups, total, unpaced }: RolloutResult, elapsedMs: number): string[] {
  const names = groups.filter(({ members }) => members.length > 0).map(({ group }) => group);
  const seconds = Math.round(elapsedMs / 1_000);
  const time = seconds < 60 ? `${seconds}s` : `${Math.floor(seconds / 60)}m ${seconds % 60}s`;
  const subject = names.length === 0 ? 'Rolled out' : `Rolled out to ${sanitizeForTerminal(formatNameList(names))}`;
  return [
    `${subject}: ${formatCount(total, total)} updated (${time}).`,
    ...(unpaced === 0 ? [] : [`Not coordinated: ${pluralize(unpaced, 'instance')}, which applied the change at once.`]),
  ];
}

function explainFailure(prefix: ByteString, result: RolloutResult): string | undefined {
  const { completion, state, total, pending } = result;
  const count = formatCount(result.updated, total);
  const names = sanitizeForTerminal(formatNameList(pending));
  const steps = suggestUndo(state, completion.kind === 'halted' ? completion.halt.record : undefined);
  const undo = steps.map((step, index) => `\n  ${(index === 0 ? 'To undo:' : '').padEnd(14)}${step}`).join('');
  switch (completion.kind) {
    case 'complete':
      return undefined;
    case 'halted':
      return `the rollout halted after ${count}: ${describeHalt(completion.halt)}.${undo}\n  To continue:  ${suggestResume(completion.group)}`;
    case 'rejected':
      return `${sanitizeForTerminal(completion.instance)} rejected the change:\n  ${sanitizeForTerminal(completion.why)}${undo}`;
    case 'unhealthy':
      return `${count} updated; still unhealthy: ${names}${undo}`;
    case 'unconfirmable':
      return `${count} updated; cannot confirm ${names}\n  These instances report only releases, so publish the change as a release.`;
    case 'no-instances':
      return `no instance reports on ${formatDisplayKey(prefix)}\n  The change is stored, but not confirmed.`;
    case 'pending':
      if (total > 0 && pending.length === 0) return `timed out with ${count} updated, but not yet stable`;
      return `timed out with ${count} updated; the rollout continues${pending.length > 0 ? `\n  Waiting for ${names}.` : ''}`;
  }
}

function toJson(prefix: ByteString, result: RolloutResult, elapsedMs: number): object {
  const { completion, state, total, pending, unpaced, denied = [] } = result;
  const { instance, reason } =
    completion.kind === 'halted'
      ? completion.halt
      : completion.kind === 'rejected'
        ? { ...completion, reason: completion.why }
        : { instance: undefined, reason: undefined };
  return {
    prefix: encodeJsonKey(byteStringToText(prefix)),
    release: getCanaryRelease(state) ?? getStableRelease(state),
    rollout: completion.kind === 'pending' ? 'timeout' : completion.kind,
    updated: result.updated,
    total,
    pending,
    lost: result.lost,
    ...(denied.length > 0 && { denied }),
    uncoordinated: unpaced,
    instance,
    reason,
    seconds: Math.round(elapsedMs / 1_000),
  };
}
