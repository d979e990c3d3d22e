/** The problems of rollouts and of the configurations that they deliver. */
import { groupBy } from '../grouping.ts';
import { isDeletionReason } from '../releases/deletion.ts';
import type { InstanceReport } from '../releases/subscribers.ts';
import { listRows } from '../rollout-status/rows.ts';
import { findBlockedMember, type GroupProgress, hasOutage } from '../rollouts/progress.ts';
import type { DeletionProblem, RolloutProblem, ServiceProblem } from './problem.ts';

/** Omits the unhealthy members that `services` already lists with the output of their checks. */
export function listRolloutProblems(group: GroupProgress, services: readonly ServiceProblem[]): RolloutProblem[] {
  const listed = new Set(
    services.flatMap((each) =>
      each.kind === 'unhealthy' && each.service.name === group.group ? [each.instance.node, each.instance.id] : [],
    ),
  );
  const isDown = hasOutage(group);
  const rows = listRows({ stamps: undefined, hasDrift: false }, { subscribers: [], groups: [group] });
  return [
    ...group.halts.map(
      (halt): RolloutProblem => ({ kind: 'halted', severity: halt.pause ? 'warning' : 'critical', group, halt }),
    ),
    ...(findBlockedMember(group) ? [{ kind: 'blocked', severity: 'warning', group } as const] : []),
    ...rows.flatMap(({ name, cause, member, crash }): RolloutProblem | [] => {
      if (crash !== undefined) return { kind: 'crashing', severity: 'critical', group, crash };
      if (member === undefined || listed.has(name)) return [];
      const isFailing = cause === 'unhealthy' || member.reason !== undefined || isDown;
      return isFailing ? { kind: 'member', severity: isDown ? 'critical' : 'warning', group, member } : [];
    }),
  ];
}

export function listDeletionProblems(reports: readonly InstanceReport[]): DeletionProblem[] {
  const rejections = reports.flatMap(({ name, refuses }) =>
    Object.entries(refuses).flatMap(([prefix, { why }]) => (isDeletionReason(why) ? { name, prefix, why } : [])),
  );
  return [...groupBy(rejections, ({ prefix }) => prefix)].map(([prefix, own]) => ({
    kind: 'deletion',
    severity: 'warning',
    prefix,
    instances: [...new Set(own.map(({ name }) => name))],
    reason: own[0]?.why ?? '',
  }));
}
