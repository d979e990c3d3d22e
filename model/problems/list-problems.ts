/**
 * Answers "what is wrong?" for `rosterctl failing`, the console and the server's metrics. The answer follows from the
 * current records alone, so it is the same for everyone who may read them.
 */
import { buildFleet, type Fleet } from '../fleet/fleet.ts';
import { findTeamProblems } from '../fleet/node-problems.ts';
import type { NodeStatus } from '../fleet/node-status.ts';
import { computeRenderedState } from '../fleet/rendered.ts';
import type { AnyProblem, FilePart, RenderProblem, NodeProblem } from './problem.ts';
import { listDeletionProblems, listRolloutProblems } from './rollout-problems.ts';
import { listProxyProblems, listRoutingProblems } from './routing-problems.ts';
import { listServiceProblems } from './service-problems.ts';
import type { ProblemRecords } from './sources.ts';

/** With `only`, lists the problems that affect that service. A live view passes the `fleet` that it has cached. */
export function listProblems(
  sources: ProblemRecords,
  only?: string,
  fleet: Fleet = buildFleet(sources.records),
): AnyProblem[] {
  const isSelected = (name: string | undefined): boolean => only === undefined || name === only;
  const files = sources.records.filter((record) => record.kind === 'file');
  const services = fleet.services
    .filter(({ name }) => isSelected(name))
    .flatMap((service) => listServiceProblems(service, fleet.nodes, sources));
  return [
    ...services,
    ...files.flatMap((file) => listFileProblems(file, only)),
    ...listRoutingProblems(sources, fleet, services, only),
    ...(only === undefined ? files.flatMap(listProxyProblems) : []),
    ...fleet.nodes.flatMap((node) => listNodeProblems(node, sources, only)),
    ...sources.groups.filter(({ group }) => isSelected(group)).flatMap((group) => listRolloutProblems(group, services)),
    ...listDeletionProblems(sources.reports.filter(({ reporter }) => isSelected(reporter.service))),
  ];
}

function listFileProblems(file: FilePart, only: string | undefined): RenderProblem[] {
  const { record } = file;
  if (record === undefined) return only ? [] : [{ kind: 'file', severity: 'warning', file, fault: 'unreadable' }];
  if (only !== undefined && computeRenderedState(record, only, []).state === 'unused') return [];
  const { state, onDisk = 'same' } = record;
  if (state === 'failed') return [{ kind: 'file', severity: 'critical', file, fault: state }];
  return state === 'ok' && onDisk !== 'same' ? [{ kind: 'file', severity: 'warning', file, fault: onDisk }] : [];
}

function listNodeProblems(node: NodeStatus, { wasRead }: ProblemRecords, only: string | undefined): NodeProblem[] {
  // A drain is how an operator announces that a node will be down. It does not cover the node's renderer.
  const isUnreachable = node.processes.some(
    ({ state, role, services }) =>
      state === 'unreachable' &&
      !(node.isDrained && role === 'agent') &&
      (only === undefined || Object.hasOwn(services, only)),
  );
  return [
    ...(isUnreachable ? [{ kind: 'unreachable', severity: 'critical', node } as const] : []),
    ...node.holds
      .filter(({ service }) => service === (only ?? service))
      .map((hold): NodeProblem => ({ kind: 'hold', severity: 'critical', node, hold })),
    ...findTeamProblems(node, wasRead)
      .filter(({ services }) => only === undefined || services.includes(only))
      .map((report): NodeProblem => ({ kind: 'agent', severity: 'warning', node, report })),
    ...(only === undefined ? node.stale : []).map(
      (staleness): NodeProblem => ({ kind: 'stale', severity: 'warning', node, staleness }),
    ),
  ];
}
