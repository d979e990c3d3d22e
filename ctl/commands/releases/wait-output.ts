/** The messages and the JSON output of `--wait`. */
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import type { ReleaseState } from '../../../model/releases/state.ts';
import { OUTAGE_REASON } from '../../../model/release-report.ts';
import { isFinished, type Row } from '../../../model/rollout-status/rows.ts';
import type { RolloutVerdict, WaitProgress } from '../../../model/rollout-status/wait.ts';
import type { GroupProgress } from '../../../model/rollouts/progress.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { pluralize } from '../../changes/plan.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { encodeJsonKey } from '../../output/text.ts';
import { formatCount, listNames, toBlockedJson, toRowJson } from '../rollouts/format.ts';
import { explainHalt, explainShortage, formatDetail, formatExplanation } from '../rollouts/problems.ts';
import { suggestUndo } from '../rollouts/undo.ts';
import { formatNameList } from '../services/format.ts';

export interface WaitResult extends Omit<WaitProgress, 'verdict'> {
  /** `pending` means that the wait has timed out. */
  readonly verdict:
    | RolloutVerdict
    | { readonly kind: 'superseded'; readonly why: string }
    | { readonly kind: 'denied' };
  readonly state: ReleaseState;
  readonly release: number;
  /** The prefixes that could not be read in the search for unreachable instances. */
  readonly denied: readonly string[];
}

const UNCONFIRMED_ADVICE = [
  'The change is stored. To confirm reloads, set confirm_reload or probe_cmd in',
  'the resource. To accept them unconfirmed, add --allow-unconfirmed.',
];

const SERVICE_DOWN_ADVICE = [
  'The change is stored, but not confirmed. Check that the service is running.',
  'The renderer retries the reload.',
];

const formatNames = (rows: readonly Row[]): string => sanitizeForTerminal(formatNameList(listNames(rows)));
const selectPending = (rows: readonly Row[]): Row[] => rows.filter((row) => !isFinished(row));
const selectUnconfirmed = (rows: readonly Row[]): Row[] => rows.filter(({ state }) => state === 'unconfirmed');
const countUnpaced = (rows: readonly Row[]): number => rows.filter((row) => row.subscriber && !row.group).length;

const indent = (lines: readonly string[]): string => lines.map((line) => `\n  ${line}`).join('');

const listGroups = (rows: readonly Row[]): GroupProgress[] => [...new Set(rows.flatMap(({ group }) => group ?? []))];

/** Returns one message for each group that waits for more instances to serve. */
export const describeShortages = (rows: readonly Row[]): string[] =>
  listGroups(rows).flatMap((group) => {
    const shortage = explainShortage(group);
    if (shortage === undefined) return [];
    return `The rollout of ${sanitizeForTerminal(group.group)} is blocked.${indent(formatExplanation(shortage))}`;
  });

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

export function explainFailure({ verdict, state, awaited, denied }: WaitResult): string | undefined {
  const [tally, pending] = [describeTally(awaited), selectPending(awaited)];
  const undo = indent(formatDetail('To undo', suggestUndo(state, [])));
  switch (verdict.kind) {
    case 'complete':
      return undefined;
    case 'superseded':
      return `${verdict.why} before the rollout was complete`;
    case 'halted': {
      const { summary, details } = explainHalt(verdict.group, verdict.halt, state);
      return `the rollout halted after ${formatCount(awaited)}: ${summary}.${indent(details)}`;
    }
    case 'rejected':
      if (verdict.why.endsWith(OUTAGE_REASON))
        return `${sanitizeForTerminal(verdict.instance)} cannot reload its service:${indent([sanitizeForTerminal(verdict.why), ...SERVICE_DOWN_ADVICE])}`;
      return `${sanitizeForTerminal(verdict.instance)} rejected the change:\n  ${sanitizeForTerminal(verdict.why)}${undo}`;
    case 'unhealthy':
      return `${tally}; still unhealthy: ${formatNames(pending)}${undo}`;
    case 'unconfirmable':
      return `${tally}; cannot confirm ${formatNames(pending)}\n  These instances report only releases, so publish the change as a release.`;
    case 'unconfirmed':
      return `${tally}\n  Reload sent, not confirmed: ${formatNames(selectUnconfirmed(awaited))}.${indent(UNCONFIRMED_ADVICE)}`;
    case 'denied':
      return `${tally}, but other instances may be unreachable${indent([
        'The change is stored. Confirming it requires read permission on:',
        ...denied.map((prefix) => `  ${sanitizeForTerminal(prefix)}`),
      ])}`;
    case 'no-instances':
      return `no instance reports on ${formatDisplayKey(state.prefix)}\n  The change is stored, but not confirmed.`;
    case 'pending':
      if (awaited.length > 0 && pending.length === 0) return `timed out with ${tally}, but not yet stable`;
      if (pending.some(({ cause }) => cause === 'blocked'))
        return `timed out with ${tally}\n${describeShortages(awaited).join('\n')}`;
      return `timed out with ${tally}; the rollout continues${pending.length > 0 ? `\n  Waiting for ${formatNames(pending)}.` : ''}`;
  }
}

export function toJson({ verdict, state, release, awaited, lost, denied }: WaitResult, elapsedMs: number): object {
  const unconfirmed = listNames(selectUnconfirmed(awaited));
  const blocked = listGroups(awaited).flatMap((group) => toBlockedJson(group) ?? []);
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
    ...(verdict.kind === 'halted' && {
      instance: verdict.halt.instance,
      reason: verdict.halt.reason,
      pause: verdict.halt.pause,
    }),
    ...(blocked.length > 0 && { blocked }),
    ...(verdict.kind === 'rejected' && { instance: verdict.instance }),
    ...('why' in verdict && { reason: verdict.why }),
    instances: [...awaited, ...lost].map(toRowJson),
    seconds: Math.round(elapsedMs / 1_000),
  };
}
