/** Limits the number of records that killed processes leave under `/_roster/nodes/`. */
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import type { KeyValue } from '../../core/wire/messages.ts';
import {
  formatNodeKey,
  formatNodePrefix,
  NODES_PREFIX,
  type NodeKey,
  type NodeRecord,
  parseNodeKey,
  parseNodeRecord,
} from '../../model/fleet/node-record.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { LEFTOVERS_MAX } from '../../model/pruning.ts';
import { MARKERS_PREFIX, parseExecNode, parseMarker } from '../../model/services/hold-marker.ts';
import { readInBatches } from '../kv/batches.ts';
import { ignoreDenial, isDenial } from '../kv/denial.ts';
import { decodeText, prefixRange } from '../kv/key.ts';
import { readAll } from '../kv/pages.ts';
import { absent, unchanged } from '../kv/txn.ts';
import { claimRound, type Leftover, type PruneClient, revokeLeftovers } from './prune-round.ts';

interface UnreachableProcess {
  readonly nodeKey: NodeKey;
  readonly stored: KeyValue;
  readonly record: NodeRecord;
}

/** Covers all nodes, or only `node` if the user's permissions are limited to it. */
export async function pruneNodeRecords(client: PruneClient, node: string): Promise<void> {
  try {
    await prunePrefix(client, NODES_PREFIX);
  } catch (error) {
    if (!isDenial(error)) throw error;
    await prunePrefix(client, formatNodePrefix(node));
  }
}

async function prunePrefix(client: PruneClient, prefix: string): Promise<void> {
  if (!(await claimRound(client, prefix, LEFTOVERS_MAX))) return;
  const keys = await listUnreachableKeys(client, prefix);
  if (keys.length <= LEFTOVERS_MAX) return;
  const unreachable = (await readInBatches(client, keys, {})).flatMap((stored) => parseProcess(stored) ?? []);
  unreachable.sort((a, b) => b.stored.create_revision - a.stored.create_revision);
  const markerCounts = await countExecMarkers(client).catch(ignoreDenial);
  // A record survives restarts, so the oldest ones belong to permanent processes.
  const surplus = dropNeededRecords(unreachable, markerCounts).slice(0, -LEFTOVERS_MAX);
  await revokeLeftovers(client, surplus.map(toLeftover));
}

async function listUnreachableKeys(client: PruneClient, prefix: string): Promise<string[]> {
  const { kvs } = await readAll(client, prefixRange(prefix), { keysOnly: true });
  const keys = new Set(kvs.map(({ key }) => byteStringToUtf8(key)));
  return [...keys].filter((key) => {
    const nodeKey = parseNodeKey(key);
    return nodeKey !== undefined && !keys.has(formatLivenessKey(nodeKey));
  });
}

function parseProcess(stored: KeyValue | undefined): UnreachableProcess | undefined {
  if (stored === undefined || stored.lease === 0n) return undefined;
  const record = parseNodeRecord(decodeText(stored.value));
  if (record instanceof InvalidRecord) return undefined;
  return { nodeKey: parseNodeKey(byteStringToUtf8(stored.key))!, stored, record };
}

/** Keyed by `<node>/<name>`. */
async function countExecMarkers(client: PruneClient): Promise<Map<string, number>> {
  const counts = new Map<string, number>();
  for (const { key, value } of (await readAll(client, prefixRange(MARKERS_PREFIX))).kvs) {
    const marker = parseMarker(decodeText(value));
    const fullName = byteStringToUtf8(key).slice(MARKERS_PREFIX.length);
    const node = marker instanceof InvalidRecord ? undefined : parseExecNode(marker.writer, fullName);
    if (node === undefined) continue;
    const owner = `${node}/${fullName.slice(0, fullName.indexOf('/'))}`;
    counts.set(owner, (counts.get(owner) ?? 0) + 1);
  }
  return counts;
}

/** `processes` are ordered from newest to oldest. `markerCounts` is undefined if the user cannot read the markers. */
function dropNeededRecords(
  processes: readonly UnreachableProcess[],
  markerCounts: ReadonlyMap<string, number> | undefined,
): UnreachableProcess[] {
  const describedNodes = new Set<string>();
  const unmatched = new Map(markerCounts);
  return processes.filter(({ nodeKey: { node }, record }) => {
    // `drain --wait` must keep failing while a renderer that uses the service is unreachable.
    if (record.uses.length > 0) return false;
    // Queries select held instances by the details of their node, whichever process registered them.
    if (record.details !== undefined) {
      const isDescribed = describedNodes.has(node);
      describedNodes.add(node);
      return isDescribed;
    }
    if (markerCounts === undefined) return record.instances === 0;
    // `node drain` finds the expired instance of an `exec` only while an unreachable process lists its service.
    const owner = Object.keys(record.services)
      .map((name) => `${node}/${name}`)
      .find((candidate) => unmatched.get(candidate));
    if (owner !== undefined) unmatched.set(owner, unmatched.get(owner)! - 1);
    return owner === undefined;
  });
}

const formatLivenessKey = (nodeKey: NodeKey): string => formatNodeKey({ ...nodeKey, isLiveness: true });

const toLeftover = ({ nodeKey, stored }: UnreachableProcess): Leftover => ({
  lease: stored.lease,
  compare: [unchanged(stored, stored.mod_revision), absent(formatLivenessKey(nodeKey))],
});
