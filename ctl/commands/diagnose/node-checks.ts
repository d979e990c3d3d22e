/** Detects unreachable nodes, held instances, stale readers and agent problems for `doctor`. */
import { RosterError } from '../../../core/errors.ts';
import { buildFleet } from '../../../model/fleet/fleet.ts';
import { findNodeProblems } from '../../../model/fleet/node-problems.ts';
import { NODES_PREFIX } from '../../../model/fleet/node-record.ts';
import type { NodeStatus } from '../../../model/fleet/node-status.ts';
import type { Context } from '../../context/context.ts';
import { formatNameList } from '../services/format.ts';
import { readSources } from '../services/read-fleet.ts';
import type { Note } from './before-upgrade.ts';

const NODES_DENIED_MESSAGE = `cannot check nodes without read permission on ${NODES_PREFIX}`;

/** Returns undefined if the user lacks read permission. */
async function readNodes(context: Context): Promise<readonly NodeStatus[] | undefined> {
  const { records, deniedPrefixes } = await readSources(context, { required: [], optional: ['nodes'] });
  if (deniedPrefixes.length > 0) return undefined;
  const { nodes } = buildFleet(records);
  if (nodes.every(({ state }) => state !== 'unreachable')) return nodes;
  // Read the instances too: they show whether an agent without a node record has taken over.
  return buildFleet(
    (await readSources(context, { required: [], optional: ['nodes', 'instances', 'failures'] })).records,
  ).nodes;
}

/** Reports node problems as warnings, because they do not affect the cluster itself. */
export async function checkNodes(context: Context): Promise<Note[]> {
  let nodes: readonly NodeStatus[] | undefined;
  try {
    nodes = await readNodes(context);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    return [{ severity: 'note', text: `cannot check nodes: ${error.message}`, remedy: '' }];
  }
  if (nodes === undefined) return [{ severity: 'note', text: NODES_DENIED_MESSAGE, remedy: '' }];
  const unreachable = nodes.filter(({ state }) => state === 'unreachable').map(({ name }) => name);
  const held = [...new Set(nodes.flatMap(({ holds }) => holds.map(({ service }) => service)))];
  const stale = nodes.filter((node) => node.stale.length > 0).map(({ name }) => name);
  const withProblems = nodes.filter((node) => findNodeProblems(node).length > 0).map(({ name }) => name);
  const warn = (names: readonly string[], text: string, remedy: string): Note[] =>
    names.length === 0 ? [] : [{ severity: 'warning', text: `${text}: ${formatNameList(names)}`, remedy }];
  return [
    ...warn(unreachable, 'unreachable nodes', 'Restart their agents or renderers, or run rosterctl node forget NAME.'),
    ...warn(held, 'services with held instances', 'Check their agents, or run rosterctl service forget NAME.'),
    ...warn(stale, 'nodes with stale readers', 'Run rosterctl failing for the causes.'),
    ...warn(withProblems, 'nodes with agent problems', 'Run rosterctl failing for the causes.'),
  ];
}
