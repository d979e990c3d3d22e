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
import { LEFTOVERS_MAX, RECENT_PROCESSES_MAX } from '../../model/pruning.ts';
import { findMarkerNode, MARKERS_PREFIX, parseExecNode, parseMarker } from '../../model/services/hold-marker.ts';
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

interface MarkerSummary {
  /** The nodes that have markers. Includes undefined if a marker's node is unknown. */
  readonly nodes: Set<string | undefined>;
  /** Keyed by `<node>/<name>`. */
  readonly execCounts: Map<string, number>;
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
  const { unreachableKeys: keys, runningNodes } = await listProcesses(client, prefix);
  if (keys.length <= LEFTOVERS_MAX) return;
  const unreachable = (await readInBatches(client, keys, {})).flatMap((stored) => parseProcess(stored) ?? []);
  unreachable.sort((a, b) => b.stored.create_revision - a.stored.create_revision);
  const markers = await summarizeMarkers(client).catch(ignoreDenial);
  const surplus = selectSurplus(dropNeededRecords(unreachable, markers, runningNodes));
  await revokeLeftovers(client, surplus.map(toLeftover));
}

/**
 * `processes` are ordered from newest to oldest. A record survives restarts, so the oldest ones belong to permanent
 * processes. The most recently written ones show the latest failures.
 */
function selectSurplus(processes: readonly UnreachableProcess[]): UnreachableProcess[] {
  return processes
    .slice(0, -(LEFTOVERS_MAX - RECENT_PROCESSES_MAX))
    .sort((a, b) => b.stored.mod_revision - a.stored.mod_revision)
    .slice(RECENT_PROCESSES_MAX);
}

async function listProcesses(
  client: PruneClient,
  prefix: string,
): Promise<{ unreachableKeys: string[]; runningNodes: Set<string> }> {
  const { kvs } = await readAll(client, prefixRange(prefix), { keysOnly: true });
  const keys = new Set(kvs.map(({ key }) => byteStringToUtf8(key)));
  const unreachableKeys: string[] = [];
  const runningNodes = new Set<string>();
  for (const key of keys) {
    const nodeKey = parseNodeKey(key);
    if (nodeKey === undefined) continue;
    if (keys.has(formatLivenessKey(nodeKey))) runningNodes.add(nodeKey.node);
    else unreachableKeys.push(key);
  }
  return { unreachableKeys, runningNodes };
}

function parseProcess(stored: KeyValue | undefined): UnreachableProcess | undefined {
  if (stored === undefined || stored.lease === 0n) return undefined;
  const record = parseNodeRecord(decodeText(stored.value));
  if (record instanceof InvalidRecord) return undefined;
  return { nodeKey: parseNodeKey(byteStringToUtf8(stored.key))!, stored, record };
}

async function summarizeMarkers(client: PruneClient): Promise<MarkerSummary> {
  const { nodes, execCounts }: MarkerSummary = { nodes: new Set(), execCounts: new Map() };
  for (const { key, value } of (await readAll(client, prefixRange(MARKERS_PREFIX))).kvs) {
    const marker = parseMarker(decodeText(value));
    if (marker instanceof InvalidRecord) continue;
    nodes.add(findMarkerNode(marker));
    const fullName = byteStringToUtf8(key).slice(MARKERS_PREFIX.length);
    const node = parseExecNode(marker.writer, fullName);
    if (node === undefined) continue;
    const owner = `${node}/${fullName.slice(0, fullName.indexOf('/'))}`;
    execCounts.set(owner, (execCounts.get(owner) ?? 0) + 1);
  }
  return { nodes, execCounts };
}

/** `processes` are ordered from newest to oldest. `markers` is undefined if the user cannot read them. */
function dropNeededRecords(
  processes: readonly UnreachableProcess[],
  markers: MarkerSummary | undefined,
  runningNodes: ReadonlySet<string>,
): UnreachableProcess[] {
  const mayHaveInstances = (node: string): boolean =>
    markers === undefined || markers.nodes.has(undefined) || markers.nodes.has(node) || runningNodes.has(node);
  const describedNodes = new Set<string>();
  const unmatched = new Map(markers?.execCounts);
  return processes.filter(({ nodeKey: { node }, record }) => {
    // `drain --wait` must keep failing while a renderer that uses the service is unreachable.
    if (record.uses.length > 0) return false;
    // Queries select instances by the details of their node, whichever process registered them.
    if (record.details !== undefined) {
      const isNeeded = !describedNodes.has(node) && mayHaveInstances(node);
      describedNodes.add(node);
      return !isNeeded;
    }
    if (markers === undefined) return record.instances === 0;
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
