/** The messages and the JSON output of `--wait`. */
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import type { ReleaseState } from '../../../model/releases/state.ts';
import { isFinished, type Row } from '../../../model/rollout-status/rows.ts';
import type { Verdict, WaitProgress } from '../../../model/rollout-status/wait.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { pluralize } from '../../changes/plan.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { encodeJsonKey } from '../../output/text.ts';
import { describeHalt, formatCount, listNames, suggestResume, toRowJson } from '../rollouts/format.ts';
import { suggestUndo } from '../rollouts/undo.ts';
import { formatNameList } from '../services/format.ts';

export interface WaitResult extends Omit<WaitProgress, 'verdict'> {
  /** `pending` means that the wait has timed out. */
  readonly verdict: Verdict | { readonly kind: 'superseded'; readonly why: string };
  readonly state: ReleaseState;
  readonly release: number;
  /** The prefixes that could not be read in the search for unreachable instances. */
  readonly denied: readonly string[];
}

const formatNames = (rows: readonly Row[]): string => sanitizeForTerminal(formatNameList(listNames(rows)));
const selectPending = (rows: readonly Row[]): Row[] => rows.filter((row) => !isFinished(row));
const selectUnconfirmed = (rows: readonly Row[]): Row[] => rows.filter(({ state }) => state === 'unconfirmed');
const countUnpaced = (rows: readonly Row[]): number => rows.filter((row) => row.subscriber && !row.group).length;

export function describeTally(rows: readonly Row[]): string {
  const { length } = selectUnconfirmed(rows);
  return `${formatCount(rows)} updated${length === 0 ? '' : `, ${length} unconfirmed`}`;
}

export function describeSuccess({ awaited }: WaitResult, elapsedMs: number): string[] {
  const names = [...new Set(awaited.flatMap(({ group }) => group?.group ?? []))];
  const seconds = Math.round(elapsedMs / 1_000);
  const time = seconds < 60 ? `${seconds}s` : `${Math.floor(seconds / 60)}m ${seconds % 60}s`;
  const subject = names.length === 0 ? 'Rolled out' : `Rolled out to ${sanitizeForTerminal(formatNameList(names))}`;
  const [unpaced, unconfirmed] = [countUnpaced(awaited), selectUnconfirmed(awaited)];
  return [
    `${subject}: ${describeTally(awaited)} (${time}).`,
    ...(unpaced === 0 ? [] : [`Not coordinated: ${pluralize(unpaced, 'instance')}, which got the change at once.`]),
    ...(unconfirmed.length === 0 ? [] : [`Reload sent, not confirmed: ${formatNames(unconfirmed)}.`]),
  ];
}

export function explainFailure({ verdict, state, awaited }: WaitResult): string | undefined {
  const [tally, pending] = [describeTally(awaited), selectPending(awaited)];
  const steps = suggestUndo(state, verdict.kind === 'halted' ? verdict.halt.record : undefined);
  const undo = steps.map((step, index) => `\n  ${(index === 0 ? 'To undo:' : '').padEnd(14)}${step}`).join('');
  switch (verdict.kind) {
    case 'complete':
      return undefined;
    case 'superseded':
      return `${verdict.why} before the rollout was complete`;
    case 'halted':
      return `the rollout halted after ${formatCount(awaited)}: ${describeHalt(verdict.halt)}.${undo}\n  To continue:  ${suggestResume(verdict.group)}`;
    case 'rejected':
      return `${sanitizeForTerminal(verdict.instance)} rejected the change:\n  ${sanitizeForTerminal(verdict.why)}${undo}`;
    case 'unhealthy':
      return `${tally}; still unhealthy: ${formatNames(pending)}${undo}`;
    case 'unconfirmable':
      return `${tally}; cannot confirm ${formatNames(pending)}\n  These instances report only releases, so publish the change as a release.`;
    case 'unconfirmed':
      return `${tally}\n  Reload sent, not confirmed: ${formatNames(selectUnconfirmed(awaited))}.`;
    case 'no-instances':
      return `no instance reports on ${formatDisplayKey(state.prefix)}\n  The change is stored, but not confirmed.`;
    case 'pending':
      if (awaited.length > 0 && pending.length === 0) return `timed out with ${tally}, but not yet stable`;
      return `timed out with ${tally}; the rollout continues${pending.length > 0 ? `\n  Waiting for ${formatNames(pending)}.` : ''}`;
  }
}

export function toJson({ verdict, state, release, awaited, lost, denied }: WaitResult, elapsedMs: number): object {
  const unconfirmed = listNames(selectUnconfirmed(awaited));
  return {
    prefix: encodeJsonKey(byteStringToText(state.prefix)),
    release,
    rollout: verdict.kind === 'pending' ? 'timeout' : verdict.kind,
    // Scripts compare this with `total`, so it includes the unconfirmed instances.
    updated: awaited.filter(isFinished).length,
    total: awaited.length,
    pending: listNames(selectPending(awaited)),
    ...(unconfirmed.length > 0 && { unconfirmed }),
    lost: listNames(lost),
    ...(denied.length > 0 && { denied }),
    uncoordinated: countUnpaced(awaited),
    ...(verdict.kind === 'halted' && { instance: verdict.halt.instance, reason: verdict.halt.reason }),
    ...(verdict.kind === 'rejected' && { instance: verdict.instance }),
    ...('why' in verdict && { reason: verdict.why }),
    instances: [...awaited, ...lost].map(toRowJson),
    seconds: Math.round(elapsedMs / 1_000),
  };
}
