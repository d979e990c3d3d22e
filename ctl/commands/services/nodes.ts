/** The `node list`, `node drain` and `node resume` commands. */

import type { NodeStatus } from '../../../model/fleet/node-status.ts';
import { findUnlistedServices, selectNodeResume } from '../../../model/fleet/node-targets.ts';
import { DRAINS_PREFIX } from '../../../model/services/drain-record.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { type Column, printColumns, printText } from '../../output/columns.ts';
import { readRecords } from '../../queries/read-records.ts';
import {
  applyChange,
  type ChangeFlags,
  createDrainedNodeError,
  createNodeDrainChange,
  createNodeResumeChange,
} from './change.ts';
import { createNotFoundError, formatNameList, formatQuantity, isJson, quote } from './format.ts';
import { type FleetView, type PrefixFlags, readFleet, resolveLayoutRoots } from './read-fleet.ts';
import { selectOnNode } from './select.ts';
import { describeUnreachable, measureUnreachableSeconds } from './unreachable.ts';
import { writeOverrides } from './write-overrides.ts';

export async function listNodes(context: Context, { prefix }: PrefixFlags): Promise<void> {
  const json = isJson(context);
  const { nodes } = await readFleet(context, {
    prefix,
    required: ['nodes'],
    optional: ['instances', 'failures', 'overrides', 'files'],
  });
  const seconds = await measureUnreachableSeconds(context, nodes);
  const columns: Column<NodeStatus>[] = [
    { title: 'NODE', cell: ({ name }) => name },
    { title: 'RUNS', cell: ({ runs }) => runs.join(','), isOptional: true },
    { title: 'VERSION', cell: ({ versions }) => versions.join(','), isOptional: true },
    {
      title: 'INSTANCES',
      cell: ({ runs, instances }) => (instances > 0 || runs.includes('agent') ? instances : undefined),
    },
    { title: 'STATUS', cell: (node) => describeNode(node, seconds.get(node.name)) },
  ];
  if (json) context.print(JSON.stringify(nodes.map((node) => nodeToJson(node, seconds.get(node.name)))));
  else if (nodes.length === 0) context.print('No nodes are reported.');
  else printColumns(context, columns, nodes);
}

function describeNode(node: NodeStatus, seconds: number | undefined): string {
  const { state, isDrained, draining, stale, holds } = node;
  const held = holds.reduce((sum, { instances }) => sum + instances.length, 0);
  return [
    state === 'unreachable'
      ? describeUnreachable(node, seconds)
      : state === 'alive'
        ? 'alive'
        : 'unknown (does not report itself)',
    ...(isDrained ? ['drained'] : []),
    ...(draining === 0 ? [] : [`${formatQuantity(draining, 'instance')} draining`]),
    ...stale.map(({ reader, cause }) => `${reader} stale (${cause})`),
    ...(held === 0
      ? []
      : [
          `holding ${formatQuantity(held, 'instance')} of ${formatNameList([...new Set(holds.map(({ service }) => service))])}`,
        ]),
  ].join(', ');
}

function nodeToJson(node: NodeStatus, minUnreachableSeconds: number | undefined): object {
  const { name, state, runs, versions, instances, isDrained, draining, hadInstances, stale, holds } = node;
  const processes = node.processes.map(({ role, version, state, services, uses }) => ({
    role,
    version,
    state,
    services,
    uses,
  }));
  return {
    name,
    state,
    runs,
    versions,
    instances,
    drained: isDrained,
    draining,
    hadInstances,
    minUnreachableSeconds,
    stale,
    holds,
    processes,
  };
}

export function findNode({ nodes }: FleetView, name: string): NodeStatus {
  const found = nodes.find((node) => node.name === name);
  if (found !== undefined) return found;
  throw createNotFoundError(
    `node ${quote(name)} not found`,
    name,
    nodes.map((node) => node.name),
    'node list',
  );
}

async function readNodeInstances(context: Context, name: string, { prefix }: PrefixFlags) {
  const view = await readFleet(context, {
    prefix,
    needsAllServices: true,
    required: ['instances', 'overrides'],
    optional: ['failures', 'markers', 'nodes'],
  });
  return {
    view,
    instances: selectOnNode(
      view.services.flatMap(({ instances }) => instances),
      name,
    ),
  };
}

function printNodeOutcome(context: Context, text: string): void {
  if (isJson(context)) context.print(JSON.stringify({ instances: [], files: [] }));
  else printText(context, text);
}

export async function drainInstances(context: Context, name: string, flags: ChangeFlags): Promise<void> {
  isJson(context);
  const { view, instances } = await readNodeInstances(context, name, flags);
  // Only check that the node exists if it has no instances, because a cleanly stopped node is known only from its
  // overrides.
  if (instances.length === 0) findNode(view, name);
  const missed = findUnlistedServices(view, name);
  const rejectMissed = (action: string, hint = ''): void => {
    if (missed.length === 0) return;
    const error = new CommandError(
      `cannot ${action} ${formatNameList(missed)} on node ${quote(name)}: its agent reports instances that are not under ${formatNameList(resolveLayoutRoots(flags))}`,
    );
    error.hint = `pass the agent's --prefix; an agent with another layout, such as traefik, also needs --layout json${hint}`;
    throw error;
  };
  // The node's drain covers these instances too, and they may be the last of their services.
  if (!flags.force) rejectMissed('drain', '; nothing was changed, and --force drains the node regardless');
  const change = createNodeDrainChange(name);
  if (instances.length > 0) await applyChange(context, instances, change, flags);
  else await writeOverrides(context, [], change.edit);
  rejectMissed('confirm the drain of');
  if (instances.length === 0) printNodeOutcome(context, `Drained node ${name}, which has no instances.`);
}

export async function resumeInstances(context: Context, name: string, flags: ChangeFlags): Promise<void> {
  isJson(context);
  const { view, instances } = await readNodeInstances(context, name, flags);
  const records = await readRecords(context, DRAINS_PREFIX, (key, text) => ({ key, text }));
  const { targets: resumed, otherDrain } = selectNodeResume(name, instances, records);
  const isDrained = view.nodes.some((node) => node.name === name && node.isDrained);
  if (otherDrain !== undefined) {
    if (!isDrained && resumed.length === 0) throw createDrainedNodeError(otherDrain);
    context.warn(`Warning: the instances on ${quote(otherDrain)} stay drained until you resume it`);
  }
  const change = createNodeResumeChange(name);
  if (resumed.length > 0) return applyChange(context, resumed, change, flags);
  if (instances.length === 0) findNode(view, name);
  if (isDrained) await writeOverrides(context, [], change.edit);
  printNodeOutcome(context, isDrained ? `Resumed node ${name}.` : `Node ${name} is not drained.`);
}
