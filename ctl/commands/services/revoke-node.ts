/** The `node revoke` command: revokes a node's host credentials, and then removes what the node has registered. */

import { looksLikeToken } from '../../../client/credentials/token-secret.ts';
import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import { decodeText, prefixRange } from '../../../client/kv/key.ts';
import { readAll } from '../../../client/kv/pages.ts';
import { del, guarded, unchanged } from '../../../client/kv/txn.ts';
import { isToken } from '../../../core/auth/credential-listing.ts';
import { hasCode, RosterError } from '../../../core/errors.ts';
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import { shell } from '../../../core/util/shell-words.ts';
import { type Credential, toNodeName } from '../../../core/wire/credentials.ts';
import type { KeyValue } from '../../../core/wire/messages.ts';
import { type FleetRecord, isInstancePart } from '../../../model/fleet/records.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { MARKERS_PREFIX, parseMarker, parseWriterNode } from '../../../model/services/hold-marker.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { printText, sanitizeForTerminal } from '../../output/columns.ts';
import { describeHost, findNameConflicts } from '../../queries/hosts.ts';
import { formatNameList, formatQuantity, isJson, quote } from './format.ts';
import { type FleetView, type PrefixFlags, readFleet } from './read-fleet.ts';

const SINGLE_HOST_HINT = 'to revoke one program, run rosterctl token revoke HOST --pool POOL';
/** Well below the default --max-txn-ops of 128. */
const DELETES_PER_TXN = 50;
/** A positive 64-bit integer in hexadecimal. */
const LEASE_ID = /^[0-7]?[0-9a-f]{1,15}$/;
/** Their leases also carry the records that tell a deleted marker from a lost one, which readers still need. */
const OUTLIVING_KINDS: ReadonlySet<string> = new Set(['marker', 'process']);

export interface RevokeFlags extends PrefixFlags {
  readonly force?: boolean;
}

export async function revokeNode(context: Context, name: string, { prefix, force }: RevokeFlags): Promise<void> {
  const json = isJson(context);
  if (name.includes('/') || looksLikeToken(name)) {
    const error = new CommandError(
      "expected a node name; revoking a node covers all of the node's programs",
      Exit.BAD_ARGUMENTS,
    );
    error.hint = SINGLE_HOST_HINT;
    throw error;
  }
  const calls = new CredentialCalls(context.client);
  if (!force) {
    const credentials = await calls.list(context.call);
    rejectNameConflict(credentials, name);
    const isEnrolled = credentials.some((each) => !isToken(each) && toNodeName(each.name) === name);
    if (!isEnrolled) await rejectUnknownNode(context, name, prefix);
  }
  // This comes first, so that the host cannot register again.
  const { revoked, joinTokens } = await calls.revokeHost(name, context.call);
  const instances = await removeNode(context, name, prefix, revoked).catch((cause: unknown) => {
    if (!(cause instanceof RosterError)) throw cause;
    const error = new CommandError(`node ${quote(name)} is revoked, but its instances may remain: ${cause.message}`);
    error.hint = 'repeat the command';
    throw error;
  });
  const tokens = joinTokens.map((token) => token.name);
  if (json) context.print(JSON.stringify({ node: name, credentials: revoked.length, instances, joinTokens: tokens }));
  else {
    const counts = `${formatQuantity(revoked.length, 'credential')}, and removed ${formatQuantity(instances, 'instance')}`;
    printText(context, `Revoked node ${name} with ${counts}.`);
    for (const host of revoked) printText(context, `  ${describeHost(host)}`);
    context.print('The name cannot enroll again until you run rosterctl node forget.');
  }
  if (revoked.length === 0) context.warn('Warning: no host has enrolled under this name; check rosterctl token hosts');
  for (const token of tokens) {
    context.warn(`Warning: the host may know join token ${token}, which is still valid and can enroll other names`);
    context.warn(shell`hint: run rosterctl token revoke ${[token]}; enrolled hosts keep working`);
  }
}

/** A node without a credential is still known if it has left records, or has been revoked before. */
async function rejectUnknownNode(context: Context, name: string, prefix: PrefixFlags['prefix']): Promise<void> {
  const { hosts } = await new CredentialCalls(context.client).listRevocations(context.call);
  if (hosts.some((host) => host.name === name)) return;
  if (partitionRecords(await readNodeRecords(context, prefix), name).own.length > 0) return;
  if ((await readMarkers(context, name)).pairs.length > 0) return;
  const error = new CommandError(`nothing was revoked, because there is no node ${quote(name)}`);
  error.hint = 'rosterctl token hosts lists the enrolled hosts; to keep this name from enrolling anyway, add --force';
  throw error;
}

function readNodeRecords(context: Context, prefix: PrefixFlags['prefix']): Promise<FleetView> {
  return readFleet(context, {
    prefix,
    needsAllServices: true,
    required: ['instances', 'failures', 'markers', 'nodes', 'files'],
  });
}

/** Revoking the name would take down another team's host. */
function rejectNameConflict(credentials: readonly Credential[], name: string): void {
  const conflicts = findNameConflicts(credentials, Date.now()).filter((host) => toNodeName(host.name) === name);
  if (conflicts.length === 0) return;
  const hosts = sanitizeForTerminal(formatNameList(conflicts.map(describeHost)));
  const error = new CommandError(`nothing was revoked, because hosts of different pools use this node name: ${hosts}`);
  error.hint = `to revoke them all, add --force; ${SINGLE_HOST_HINT}`;
  throw error;
}

/** Returns the number of instances removed, including held ones. */
async function removeNode(
  context: Context,
  name: string,
  prefix: PrefixFlags['prefix'],
  revoked: readonly Credential[],
): Promise<number> {
  const view = await readNodeRecords(context, prefix);
  if (revoked.length === 0 && view.nodes.some((node) => node.name === name && node.state === 'alive')) {
    const error = new CommandError(
      `node ${quote(name)} can no longer enroll, but is running without a host credential`,
    );
    error.hint = 'revoke its certificate (roster tls revoke), token or user, then repeat the command';
    throw error;
  }
  const markers = await readMarkers(context, name);
  const { own, others } = partitionRecords(view, name);
  // Readers hold an instance that disappears before its marker does.
  await deleteKeys(context, markers.pairs);
  // The leases also cover layouts that were not read. The host chose these IDs, and may have named another node's.
  const leases = new Set([
    ...markers.leases,
    ...own.flatMap(({ kind, pair }) => (OUTLIVING_KINDS.has(kind) ? [] : pair.lease)),
  ]);
  const foreign = new Set(others.map(({ pair }) => pair.lease));
  for (const lease of leases) if (lease !== 0n && !foreign.has(lease)) await revokeLease(context, lease);
  const remaining = own.map(({ pair }) => pair);
  await deleteKeys(context, remaining);
  const names = own.flatMap((part) => (isInstancePart(part) ? `${MARKERS_PREFIX}${part.name}/${part.id}` : []));
  return new Set([...names, ...markers.names]).size;
}

/** Includes the markers of all layouts, which the view does not. */
async function readMarkers({ client, call }: Context, node: string) {
  const found = { pairs: [] as KeyValue[], names: [] as string[], leases: [] as bigint[] };
  for (const pair of (await readAll(client, prefixRange(MARKERS_PREFIX), call)).kvs) {
    const marker = parseMarker(decodeText(pair.value));
    if (marker instanceof InvalidRecord || parseWriterNode(marker.writer) !== node) continue;
    found.pairs.push(pair);
    found.names.push(byteStringToUtf8(pair.key));
    for (const id of Object.values(marker.leases)) if (LEASE_ID.test(id)) found.leases.push(BigInt(`0x${id}`));
  }
  return found;
}

/** An instance belongs to the node that wrote it, which a Kubernetes or remote instance does not run on. */
function partitionRecords({ services, records }: FleetView, name: string) {
  const owners = new Map<string, string | undefined>();
  for (const { instances } of services) {
    for (const each of instances) owners.set(`${each.name}/${each.id}`, each.cluster ?? each.node);
  }
  for (const part of records) {
    if (part.kind === 'marker') owners.set(`${part.name}/${part.id}`, parseWriterNode(part.writer) ?? part.writer);
  }
  const findOwner = (part: FleetRecord) => (isInstancePart(part) ? owners.get(`${part.name}/${part.id}`) : part.node);
  return {
    // Overrides belong to the operator, and `node forget` removes them.
    own: records.filter((part) => part.kind !== 'override' && findOwner(part) === name),
    others: records.filter((part) => (findOwner(part) ?? name) !== name),
  };
}

/** Leaves a key alone if another host has written it since. */
async function deleteKeys({ client, call }: Context, pairs: readonly KeyValue[]): Promise<void> {
  for (let at = 0; at < pairs.length; at += DELETES_PER_TXN) {
    const success = pairs
      .slice(at, at + DELETES_PER_TXN)
      .map((pair) => guarded(unchanged(pair, pair.mod_revision), del(pair)));
    await client.txn({ success }, call);
  }
}

async function revokeLease({ client, call }: Context, id: bigint): Promise<void> {
  try {
    await client.leaseRevoke(id, call);
  } catch (error) {
    if (!hasCode(error, 'LeaseNotFound')) throw error;
  }
}
