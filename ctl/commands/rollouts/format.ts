/** Formats rollout status for rosterctl. */
import { utf8ToByteString } from '../../../core/util/bytes.ts';
import type { Row } from '../../../model/rollout-status/rows.ts';
import {
  countUpdatedMembers,
  type GroupProgress,
  isRollingOut,
  type ReportedHalt,
} from '../../../model/rollouts/progress.ts';
import type { Member, MemberState } from '../../../model/rollouts/records.ts';
import { shellQuoteKey } from '../../changes/change-format.ts';
import { pluralize } from '../../changes/plan.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';

const LISTED_MEMBERS_MAX = 10;

export const describeHalt = ({ instance, reason }: ReportedHalt): string =>
  sanitizeForTerminal(`${instance} ${reason}`);

export const describeMember = ({ instance, state, reason }: Member): string =>
  sanitizeForTerminal(`${instance} is ${state}${reason ? `: it ${reason}` : ''}`);

export const formatCount = (rows: readonly Row[]): string =>
  `${rows.filter(({ state }) => state === 'updated').length} of ${pluralize(rows.length, 'instance')}`;

export const listNames = (rows: readonly Row[]): string[] => [...new Set(rows.map(({ name }) => name))];

export const toRowJson = ({ name, state, cause, group }: Row): object => ({ name, state, cause, group: group?.group });

export const suggestResume = ({ prefix }: GroupProgress): string =>
  `rosterctl config resume ${shellQuoteKey(utf8ToByteString(prefix))}`;

/** Returns no lines for an idle, healthy group. */
export function describeGroup(group: GroupProgress, allRows: readonly Row[]): string[] {
  const { members, halts } = group;
  const name = sanitizeForTerminal(group.group);
  const count = formatCount(allRows.filter((row) => row.group === group));
  const formatMembers = (states: readonly MemberState[]): string[] => {
    const found = members.filter(({ state }) => states.includes(state));
    const lines = found.map((member) => `  ${describeMember(member)}`);
    return found.length > LISTED_MEMBERS_MAX
      ? [...lines.slice(0, LISTED_MEMBERS_MAX), `  and ${found.length - LISTED_MEMBERS_MAX} more`]
      : lines;
  };
  if (halts.length > 0)
    return [
      `Rollout of ${name}: halted after ${count}.`,
      ...halts.map((halt) => `  ${describeHalt(halt)}.`),
      ...formatMembers(['restarting', 'unhealthy']),
      `  To continue:  ${suggestResume(group)}`,
    ];
  if (isRollingOut(group))
    return [`Rollout of ${name}: ${count} updated.`, ...formatMembers(['restarting', 'unhealthy'])];
  const unhealthy = formatMembers(['unhealthy']);
  return unhealthy.length === 0
    ? []
    : [
        `Group ${name}: ${countUpdatedMembers(group)} of ${pluralize(members.length, 'instance')} healthy.`,
        ...unhealthy,
      ];
}

export function toGroupJson(group: GroupProgress): object {
  const { prefix, members, halts } = group;
  return {
    group: group.group,
    prefix,
    state: halts.length > 0 ? 'halted' : isRollingOut(group) ? 'in-progress' : 'idle',
    updated: countUpdatedMembers(group),
    instances: members.map(({ instance: name, state, reason }) => ({ name, state, reason })),
    halts: halts.map(({ instance, reason }) => ({ instance, reason })),
  };
}
