/** The `service wait` command: blocks a deploy script until a service is healthy and, optionally, rendered. */
import { shell } from '../../../core/util/shell-words.ts';
import { type InstanceStatus, isUnchecked, STATE_LABELS } from '../../../model/fleet/instance-status.ts';
import { hasOnlyZeroWeights } from '../../../model/fleet/service-status.ts';
import type { Context } from '../../context/context.ts';
import { printText, sanitizeForTerminal } from '../../output/columns.ts';
import { checkNames, formatQuantity, isJson, quote } from './format.ts';
import { matchOnOneNode } from './match.ts';
import type { FleetReadScope, FleetView, PrefixFlags } from './read-fleet.ts';
import { describeAppliedFiles, evaluateFiles, filesToJson, listRenderedFiles } from './rendered-files.ts';
import { selectOnNode } from './select.ts';
import { WAIT_TIMEOUT_MS, waitUntil } from './wait-until.ts';

export interface ServiceWaitFlags extends PrefixFlags {
  readonly healthy: number;
  readonly node?: string;
  readonly rendered?: boolean;
  readonly timeout?: number;
}

const isHealthy = ({ state, isOverridePending }: InstanceStatus): boolean => state === 'up' && !isOverridePending;

export async function waitForService(
  context: Context,
  name: string,
  ids: readonly string[],
  flags: ServiceWaitFlags,
): Promise<void> {
  const json = isJson(context);
  checkNames(name, ...ids);
  const { node } = flags;
  const scope: FleetReadScope = {
    prefix: flags.prefix,
    services: [name],
    required: flags.rendered ? ['instances', 'files', 'nodes'] : ['instances'],
    optional: ['failures', 'overrides'],
  };
  let healthy = 0;
  let unchecked = 0;
  let unweighted: InstanceStatus[] = [];
  const describe = (): string =>
    `${name} has ${describeCounts(healthy, unchecked)}${node === undefined ? '' : ` on ${node}`}`;
  const files = await waitUntil(context, scope, flags.timeout ?? WAIT_TIMEOUT_MS, (view) => {
    const all = view.services[0]?.instances ?? [];
    const instances = node === undefined ? all : selectOnNode(all, node);
    healthy = instances.filter(isHealthy).length;
    unchecked = instances.filter(isHealthy).filter(isUnchecked).length;
    let pending: string | undefined;
    if (healthy < flags.healthy) pending = `${describe()}, expected at least ${flags.healthy}`;
    // A canary may have weight 0 on purpose, so weights matter only in a wait for the service as a whole.
    else if (flags.healthy > 0 && ids.length === 0 && hasOnlyZeroWeights(all))
      pending = `${describe()}, but all weights are 0`;
    pending = ids.map((word) => explainNotReady(view, instances, word)).find(Boolean) ?? pending;
    const named = ids.flatMap((word) => matchOnOneNode(view, instances, word));
    if (pending !== undefined) pending += describeNodeDrain(view, ids.length > 0 ? named : instances, node);
    unweighted = named.filter(({ weight }) => weight === 0);
    if (flags.rendered) return evaluateFiles(listRenderedFiles(view, name), [name], pending);
    return pending === undefined ? { state: 'done', result: [] } : { state: 'pending', reason: pending };
  });
  for (const id of new Set(unweighted.map((instance) => instance.id)))
    context.warn(`Warning: ${sanitizeForTerminal(id)} has weight 0, so it receives no traffic`);
  if (json) context.print(JSON.stringify({ service: name, healthy, files: filesToJson(files) }));
  else printText(context, [`${describe()}.`, ...describeAppliedFiles('Applied to', files)].join(' '));
}

/** Returns '' unless the node of an awaited instance, or the `selected` node, is drained. */
function describeNodeDrain(view: FleetView, awaited: readonly InstanceStatus[], selected: string | undefined): string {
  const node =
    awaited.find(({ drainedNodes }) => drainedNodes)?.drainedNodes?.[0] ??
    view.nodes.find(({ name, isDrained }) => isDrained && name === selected)?.name;
  return node === undefined
    ? ''
    : `; node ${quote(node)} is drained until you run: ${shell`rosterctl node resume ${[node]}`}`;
}

/** `usable` includes the unchecked instances. */
function describeCounts(usable: number, unchecked: number): string {
  if (unchecked === 0) return formatQuantity(usable, 'healthy instance');
  return `${usable > unchecked ? `${usable - unchecked} healthy and ` : ''}${formatQuantity(unchecked, 'unchecked instance')}`;
}

/** Returns undefined once every instance that `word` refers to is healthy. */
function explainNotReady(view: FleetView, instances: readonly InstanceStatus[], word: string): string | undefined {
  const matches = matchOnOneNode(view, instances, word);
  if (matches.length === 0) return `${word} is not registered`;
  const waiting = matches.find((instance) => !isHealthy(instance));
  if (waiting === undefined) return undefined;
  const { id, state, detail } = waiting;
  return `${id} is ${STATE_LABELS[state]}${detail && ` (${detail})`}`;
}
