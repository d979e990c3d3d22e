/** Formats rollout status for rosterctl. */
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import type { ReleaseState } from '../../../model/releases/state.ts';
import type { Row } from '../../../model/rollout-status/rows.ts';
import { listPauseIgnorers } from '../../../model/rollout-status/unpausable.ts';
import {
  countUpdatedMembers,
  findBlockedMember,
  type GroupProgress,
  isRollingOut,
} from '../../../model/rollouts/progress.ts';
import type { MemberState, RolloutMember } from '../../../model/rollouts/records.ts';
import { pluralize } from '../../changes/plan.ts';
import type { Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { formatNameList } from '../services/format.ts';
import { explainCrash, explainHalt, explainOutage, explainShortage, formatExplanation } from './problems.ts';

const LISTED_MEMBERS_MAX = 10;

export function describeMember({ instance, state, reason, check }: RolloutMember): string {
  const detail = reason ? `: it ${reason}` : check && `: ${check} is not passing`;
  return sanitizeForTerminal(`${instance} is ${state}${detail ?? ''}`);
}

export const formatCount = (rows: readonly Row[]): string =>
  `${rows.filter(({ state }) => state === 'updated').length} of ${pluralize(rows.length, 'instance')}`;

export const listNames = (rows: readonly Row[]): string[] => [...new Set(rows.map(({ name }) => name))];

export const toRowJson = ({ name, state, cause, group }: Row): object => ({ name, state, cause, group: group?.group });

export function warnUnpausableMembers(context: Context, groups: readonly GroupProgress[], paused: string): void {
  const names = listPauseIgnorers(groups, paused);
  if (names.length === 0) return;
  const list = sanitizeForTerminal(formatNameList(names));
  context.warnOnce(`Warning: these instances cannot read the releases, and so ignore the pause:\n  ${list}`);
}

const limitLines = (lines: readonly string[]): readonly string[] =>
  lines.length > LISTED_MEMBERS_MAX
    ? [...lines.slice(0, LISTED_MEMBERS_MAX), `and ${lines.length - LISTED_MEMBERS_MAX} more`]
    : lines;

function findReleasePrefix({ prefix }: GroupProgress, state: ReleaseState | undefined): string {
  const released = state === undefined || state.kind === 'unreleased' ? prefix : byteStringToUtf8(state.prefix);
  return prefix.startsWith(released) ? released : prefix;
}

/** Returns no lines for an idle, healthy group. */
export function describeGroup(group: GroupProgress, allRows: readonly Row[], state?: ReleaseState): string[] {
  const { halts, crashes } = group;
  const name = sanitizeForTerminal(group.group);
  const rows = allRows.filter((row) => row.group === group);
  const listMembers = (...states: MemberState[]): RolloutMember[] =>
    rows.flatMap(({ member, crash }) => (member && !crash && states.includes(member.state) ? member : []));
  const [shortage, crashing] = [explainShortage(group, state), crashes.map(explainCrash)];
  const problems = [
    ...limitLines(listMembers('restarting', 'unhealthy').map(describeMember)),
    // Instances usually crash with the same change, so its details appear once.
    ...limitLines(crashing.map(({ summary }) => `${summary}.`)),
    ...(halts.length > 0 ? [] : (crashing[0]?.details ?? explainOutage(group, findReleasePrefix(group, state)))),
    // A pause halts the canaries and the other instances separately.
    ...halts
      .filter((halt) => !halt.pause || halt === halts.find(({ pause }) => pause))
      .flatMap((halt) => formatExplanation(explainHalt(group, halt, state))),
    ...(shortage === undefined ? [] : formatExplanation(shortage)),
  ].map((line) => `  ${line}`);
  const count = formatCount(rows);
  const stop = halts.some(({ pause }) => !pause) ? 'halted' : halts.length > 0 ? 'paused' : shortage && 'blocked';
  if (stop !== undefined) return [`Rollout of ${name}: ${stop} after ${count}.`, ...problems];
  if (isRollingOut(group)) return [`Rollout of ${name}: ${count} updated.`, ...problems];
  const healthy = rows.filter(({ member, crash }) => member?.state === 'current' && !crash).length;
  return problems.length === 0
    ? []
    : [`Group ${name}: ${healthy} of ${pluralize(rows.length, 'instance')} healthy.`, ...problems];
}

export function toBlockedJson(group: GroupProgress): object | undefined {
  const member = findBlockedMember(group);
  return member && { group: group.group, instance: member.instance, ...member.shortage };
}

export function toGroupJson(group: GroupProgress): object {
  const { prefix, members, halts, crashes } = group;
  return {
    group: group.group,
    prefix,
    state: halts.length > 0 ? 'halted' : isRollingOut(group) ? 'in-progress' : 'idle',
    updated: countUpdatedMembers(group),
    instances: members.map(({ instance: name, state, reason }) => ({ name, state, reason })),
    halts: halts.map(({ instance, reason, pause }) => ({ instance, reason, pause })),
    blocked: toBlockedJson(group),
    ...(crashes.length > 0 && { crashing: crashes.map(({ instance, reason }) => ({ instance, reason })) }),
  };
}
