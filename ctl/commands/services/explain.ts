/** The `service explain` command: shows why each instance is or is not in use, and whether the rendered files match. */
import { shell } from '../../../core/util/shell-words.ts';
import { formatState, type InstanceStatus, isUnchecked } from '../../../model/fleet/instance-status.ts';
import { describeService } from '../../../model/fleet/service-status.ts';
import { PUBLISHED_PREFIX } from '../../../model/renderer-report.ts';
import type { Context } from '../../context/context.ts';
import { printText } from '../../output/columns.ts';
import { formatNameList, isJson } from './format.ts';
import { addHistory } from './history.ts';
import { matchInstances } from './match.ts';
import { findService, type PrefixFlags, readFleet, warnIfFilesUnreadable, wasRead } from './read-fleet.ts';
import { describeFile, listRenderedFiles, type RenderedFileStatus, summarizeFiles } from './rendered-files.ts';
import { createNoInstanceError } from './select.ts';
import {
  buildServiceScope,
  describeLostInstances,
  describeMissingService,
  instanceToJson,
  serviceToJson,
} from './show.ts';

export async function explainService(
  context: Context,
  name: string,
  id: string | undefined,
  flags: PrefixFlags,
): Promise<void> {
  const json = isJson(context);
  const view = await readFleet(context, buildServiceScope(name, flags));
  const service = await findService(context, view, name, flags);
  const selected = id === undefined ? service.instances : matchInstances(view, service.instances, id);
  if (id !== undefined && selected.length === 0) throw createNoInstanceError(service, id);
  const unreachable = new Set(view.nodes.flatMap((node) => (node.state === 'unreachable' ? node.name : [])));
  const explained = (await addHistory(context, view, selected)).map((instance) => ({
    instance,
    reasons: listReasons(instance, unreachable),
  }));
  const files = listRenderedFiles(view, name);
  warnIfFilesUnreadable(context, view);
  if (json) {
    const instances = explained.map(({ instance, reasons }) => ({ ...instanceToJson(instance), reasons }));
    context.print(JSON.stringify({ ...serviceToJson(service), instances, files }));
    return;
  }
  const summary = describeService(service);
  const lines = [
    `${name}: ${service.healthy}/${service.total} ${service.instances.some(isUnchecked) ? 'available' : 'healthy'}${summary === 'healthy' ? '' : `, ${summary}`}`,
    '',
    ...explained.flatMap(({ instance, reasons }) => [
      describeTrafficStatus(instance, files),
      ...reasons.map((reason) => `  ${reason}`),
    ]),
    ...service.lost.map(describeLostInstances),
    ...(service.total === 0 ? [describeMissingService(service)] : []),
    '',
    ...(files.length === 0 && wasRead(view, PUBLISHED_PREFIX)
      ? ['No renderer reports this service. On etcd, renderers need --publish.']
      : files.map(describeFile)),
  ];
  for (const line of lines) printText(context, line);
}

function describeTrafficStatus(status: InstanceStatus, files: readonly RenderedFileStatus[]): string {
  const { id, isInUse, heldBy } = status;
  const listing = isInUse ? [] : files.filter(({ unusable }) => unusable?.includes(id));
  if (listing.length > 0) return `${id}: in use by ${summarizeFiles(listing)} (${formatState(status)})`;
  const use = heldBy.length > 0 ? `in use on ${formatNameList(heldBy)}` : isInUse ? 'in use' : 'not in use';
  return `${id}: ${use} (${formatState(status)})`;
}

function listReasons(status: InstanceStatus, unreachable: ReadonlySet<string>): string[] {
  const { name, id, node, state, detail, checks, instance, override, errors, weight } = status;
  const hostChecks = instance?.host?.checks.filter((check) => check.status === 'critical') ?? [];
  const reasons = [
    checks.length === 0 && hostChecks.length === 0 && errors.length === 0 && detail,
    ...checks.flatMap(({ check, output, since }) => [
      `Check ${check} has been failing since ${since}:`,
      ...output.split('\n').map((line) => `  ${line}`),
    ]),
    ...hostChecks.map((check) => `Node check ${check.name || check.id} is critical: ${check.output || check.notes}`),
    state === 'failing' &&
      status.isInUse &&
      'Its agent keeps it in use, because too many instances are failing (--max-withdrawn).',
    state === 'starting' && 'Its checks have not passed yet.',
    override.state !== undefined &&
      shell`An override sets the state ${override.state}. To undo it, run: rosterctl service resume ${[name, id]}`,
    status.isOverridePending &&
      'No agent has applied the override. Agents need read permission on it; client.register ignores it.',
    (state === 'draining' || state === 'maintenance') &&
      override.state === undefined &&
      'Its agent or application set this state, not an override.',
    override.weight !== undefined && `An override sets the weight ${override.weight}.`,
    weight === 0 && 'With weight 0, load balancers that use weights send it no traffic.',
    state === 'held' && shell`To release it, run: rosterctl service forget ${[name, id]}`,
    node !== undefined && unreachable.has(node) && `Node ${node} has an unreachable process.`,
    ...errors.map(({ key, reason }) => `Invalid record ${key} is ignored: ${reason}`),
  ];
  return reasons.flatMap((reason) => reason || []);
}
