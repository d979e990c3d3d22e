/** Problems that a node's running processes report, or that comparing their records reveals. */

import { groupBy } from '../grouping.ts';
import { FAILURES_PREFIX } from '../services/failure.ts';
import type { ReportedProblem } from './node-record.ts';
import type { NodeStatus, ProcessStatus } from './node-status.ts';
import { DEFAULT_ROOTS } from './records.ts';

const SERVICE_ROOTS = [...DEFAULT_ROOTS, FAILURES_PREFIX];

export function findNodeProblems({ processes }: NodeStatus): ReportedProblem[] {
  const alive = processes.filter(({ state }) => state === 'alive');
  const byProcessName = groupBy(alive, ({ process }) => process.replace(/#\d+$/, ''));
  return [
    ...[...byProcessName.values()].flatMap(findNodeNameConflicts),
    ...alive.flatMap(({ problems = [] }) => problems),
  ];
}

/**
 * Filters problems for a user who may read only some services. A problem that names no service affects all services on
 * its node.
 */
export function findTeamProblems(node: NodeStatus, mayRead: (prefix: string) => boolean): ReportedProblem[] {
  const problems = findNodeProblems(node);
  if (SERVICE_ROOTS.some(mayRead)) return problems;
  const isOwn = (service: string): boolean => SERVICE_ROOTS.some((root) => mayRead(`${root}${service}/`));
  const onNode = node.processes.flatMap(({ services }) => Object.keys(services));
  return problems.filter(({ services }) => (services.length > 0 ? services : onNode).some(isOwn));
}

/** Agents that register the same service from different addresses under one node name overwrite each other's keys. */
function findNodeNameConflicts(processes: readonly ProcessStatus[]): ReportedProblem[] {
  const claims = processes.flatMap(({ services, details: { address } = {} }) =>
    address === undefined ? [] : Object.keys(services).map((service) => ({ service, address })),
  );
  const contested = [...groupBy(claims, ({ service }) => service)].filter(([, all]) =>
    all.some(({ address }) => address !== all[0]?.address),
  );
  if (contested.length === 0) return [];
  const addresses = [...new Set(contested.flatMap(([, all]) => all.map(({ address }) => address)))].sort();
  const reason = `the agents at ${addresses.join(', ')} share this node ID, as after cloning a disk; give each a unique --hostname`;
  return [{ subject: 'node ID', reason, services: contested.map(([service]) => service) }];
}
