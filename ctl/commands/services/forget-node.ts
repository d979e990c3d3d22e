/**
 * The `node forget` command: removes the records left behind by an unreachable or stopped node, so that a new host can
 * reuse its name.
 */
import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import { isDenial } from '../../../client/kv/denial.ts';
import { absent, del, unchanged } from '../../../client/kv/txn.ts';
import { hasCode } from '../../../core/errors.ts';
import { formatNodeKey } from '../../../model/fleet/node-record.ts';
import { isRegistered } from '../../../model/fleet/node-status.ts';
import { parseObjectOrEmpty } from '../../../model/json.ts';
import { DRAINS_PREFIX, ENDED_DRAIN_RECORD } from '../../../model/services/drain-record.ts';
import { readNodeFromId } from '../../../model/services/instance.ts';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { printText } from '../../output/columns.ts';
import { readRecords } from '../../queries/read-records.ts';
import { formatQuantity, isJson, quote } from './format.ts';
import { findNode } from './nodes.ts';
import { type FleetView, readFleet } from './read-fleet.ts';

export async function forgetNode(context: Context, name: string): Promise<void> {
  const json = isJson(context);
  const view = await readFleet(context, {
    needsAllServices: true,
    required: ['nodes'],
    optional: ['instances', 'failures', 'overrides', 'markers'],
  });
  const forgotten = await removeProcesses(context, view, name);
  const overrides = await removeOverrides(context, view, name).catch((error: unknown) => {
    if (!isDenial(error)) throw error;
    context.warn(`Warning: overrides stay without readwrite permission on ${OVERRIDES_PREFIX} and ${DRAINS_PREFIX}`);
    return 0;
  });
  const wasRevoked = await liftRevocation(context, name);
  if (forgotten + overrides === 0 && !wasRevoked) {
    findNode(view, name);
    throw new CommandError(`node ${quote(name)} is alive; stop its agents and renderers instead`);
  }
  if (json)
    return context.print(JSON.stringify({ node: name, forgotten, overrides, ...(wasRevoked && { wasRevoked }) }));
  const removed = [
    ...(forgotten === 0 ? [] : [forgotten === 1 ? 'the unreachable process' : `${forgotten} unreachable processes`]),
    ...(overrides === 0 ? [] : [formatQuantity(overrides, 'override')]),
  ];
  if (removed.length > 0) printText(context, `Forgot ${removed.join(' and ')} on ${name}.`);
  if (wasRevoked) printText(context, `Node ${name} can enroll again. Its old credentials stay revoked.`);
}

/** Only root can do this. Other users can still remove records. */
async function liftRevocation({ client, call }: Context, name: string): Promise<boolean> {
  const calls = new CredentialCalls(client);
  try {
    if (!(await calls.listRevocations(call)).hosts.some((host) => host.name === name)) return false;
  } catch (error) {
    if (isDenial(error) || hasCode(error, 'TokensUnsupported')) return false;
    throw error;
  }
  await calls.forgetHost(name, call);
  return true;
}

async function removeProcesses({ client, call }: Context, { records }: FleetView, name: string): Promise<number> {
  let removed = 0;
  for (const part of records) {
    if (part.kind !== 'process' || part.node !== name) continue;
    const liveness = formatNodeKey({ node: name, process: part.process, isLiveness: true });
    const compare = [absent(liveness), unchanged(part.pair, part.pair.mod_revision)];
    if ((await client.txn({ compare, success: [del(part.pair)] }, call)).succeeded) removed++;
  }
  return removed;
}

async function removeOverrides(
  context: Context,
  { nodes, services, records }: FleetView,
  name: string,
): Promise<number> {
  const instances = new Map(
    services.flatMap((each) => each.instances).map((each) => [`${each.name}/${each.id}`, each]),
  );
  const { processes = [] } = nodes.find((node) => node.name === name) ?? {};
  const isRunning =
    processes.some(({ role, state }) => role === 'agent' && state === 'alive') ||
    [...instances.values()].some((each) => each.node === name && isRegistered(each));
  if (isRunning) return 0;
  const drains = await readRecords(context, DRAINS_PREFIX, (key, text) => ({ key, text }));
  // Drain records are the only way to find the node of an instance with a custom ID.
  const drained = new Set(drains.flatMap(({ key, text }) => (parseObjectOrEmpty(text).node === name ? key : [])));
  for (const { key, text } of drains) {
    const isEnded = text === ENDED_DRAIN_RECORD && readNodeFromId(key.slice(key.lastIndexOf('/') + 1)) === name;
    if (isEnded) await context.client.txn({ success: [del(key)] }, context.call);
  }
  let removed = 0;
  for (const part of records) {
    if (part.kind === 'drain' && part.node === name) {
      const request = { compare: [unchanged(part.pair, part.pair.mod_revision)], success: [del(part.pair)] };
      if ((await context.client.txn(request, context.call)).succeeded) removed++;
    }
    if (part.kind !== 'override') continue;
    const fullName = `${part.name}/${part.id}`;
    const instance = instances.get(fullName);
    const drain = `${DRAINS_PREFIX}${fullName}`;
    const node = instance?.node ?? readNodeFromId(part.id);
    const isLeftover = node === undefined ? drained.has(drain) && !(instance && isRegistered(instance)) : node === name;
    if (!isLeftover) continue;
    const request = { compare: [unchanged(part.pair, part.pair.mod_revision)], success: [del(part.pair), del(drain)] };
    if ((await context.client.txn(request, context.call)).succeeded) removed++;
  }
  return removed;
}
