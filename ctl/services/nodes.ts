/** node list, drain, resume and forget. */
import { absent, del, unchanged } from '../../client/txn.ts';
import { formatNodeKey } from '../../model/fleet/node-record.ts';
import type { NodeStatus } from '../../model/fleet/node-status.ts';
import { CommandError, type Context } from '../context.ts';
import { type Column, printColumns, printText } from '../output/columns.ts';
import { applyChange, type Change, type ChangeFlags } from './change.ts';
import { type PrefixFlags, readFleet, type View } from './read-fleet.ts';
import { describeUnreachable, measureUnreachable } from './unreachable.ts';
import { count, isJson, listNames, notFound, quote } from './wording.ts';

export async function listNodes(context: Context, { prefix }: PrefixFlags): Promise<void> {
  const json = isJson(context);
  const { nodes } = await readFleet(context, {
    prefix,
    required: ['nodes'],
    optional: ['instances', 'failures', 'files'],
  });
  const seconds = await measureUnreachable(context, nodes);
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
  if (json) context.print(JSON.stringify(nodes.map((node) => nodeJson(node, seconds.get(node.name)))));
  else if (nodes.length === 0) context.print('No nodes are reported.');
  else printColumns(context, columns, nodes);
}

function describeNode(node: NodeStatus, seconds: number | undefined): string {
  const { state, stale, holds } = node;
  const held = holds.reduce((sum, { instances }) => sum + instances.length, 0);
  return [
    state === 'unreachable'
      ? describeUnreachable(node, seconds)
      : state === 'alive'
        ? 'alive'
        : 'unknown (does not report itself)',
    ...stale.map(({ reader, cause }) => `${reader} stale (${cause})`),
    ...(held === 0
      ? []
      : [`holding ${count(held, 'instance')} of ${listNames([...new Set(holds.map(({ service }) => service))])}`]),
  ].join(', ');
}

function nodeJson(node: NodeStatus, minUnreachableSeconds: number | undefined): object {
  const { name, state, runs, versions, instances, hadInstances, stale, holds } = node;
  const processes = node.processes.map(({ role, version, state, services, uses }) => ({
    role,
    version,
    state,
    services,
    uses,
  }));
  return { name, state, runs, versions, instances, hadInstances, minUnreachableSeconds, stale, holds, processes };
}

function findNode({ nodes }: View, name: string): NodeStatus {
  const found = nodes.find((node) => node.name === name);
  if (found !== undefined) return found;
  throw notFound(
    `node ${quote(name)} not found`,
    name,
    nodes.map((node) => node.name),
    'node list',
  );
}

/** Maintenance is a decision about one instance, so draining and resuming its node leave it alone. */
export async function changeNode(context: Context, name: string, change: Change, flags: ChangeFlags): Promise<void> {
  const json = isJson(context);
  const view = await readFleet(context, {
    prefix: flags.prefix,
    required: ['instances', 'overrides'],
    optional: ['failures', 'markers', 'nodes'],
  });
  const instances = view.services.flatMap((service) => service.instances.filter(({ node }) => node === name));
  // A node that has stopped cleanly is known only from its overrides.
  if (instances.length === 0) findNode(view, name);
  const isDrain = change.override.state !== undefined;
  const targets = instances.filter(({ override }) =>
    isDrain ? override.state !== 'maintenance' : override.state === 'draining',
  );
  // Instances in maintenance may still be in a file.
  const awaited = isDrain && flags.wait ? instances : targets;
  if (awaited.length > 0) await applyChange(context, targets, change, flags, awaited);
  else if (json) context.print(JSON.stringify({ instances: [], files: [] }));
  else printText(context, `Node ${name} has no instances to ${isDrain ? 'drain' : 'resume'}.`);
}

export async function forgetNode(context: Context, name: string): Promise<void> {
  const json = isJson(context);
  const view = await readFleet(context, { required: ['nodes'] });
  findNode(view, name);
  let forgotten = 0;
  for (const part of view.records) {
    if (part.kind !== 'process' || part.node !== name) continue;
    const liveness = formatNodeKey({ node: name, process: part.process, isLiveness: true });
    const compare = [absent(liveness), unchanged(part.pair, part.pair.mod_revision)];
    if ((await context.client.txn({ compare, success: [del(part.pair)] }, context.call)).succeeded) forgotten++;
  }
  if (forgotten === 0) throw new CommandError(`node ${quote(name)} is alive; stop its agents and renderers instead`);
  if (json) context.print(JSON.stringify({ node: name, forgotten }));
  else
    printText(
      context,
      `Forgot ${forgotten === 1 ? 'the unreachable process' : `${forgotten} unreachable processes`} on ${name}.`,
    );
}
