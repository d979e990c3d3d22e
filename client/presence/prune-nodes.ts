/** Limits the number of records that killed processes leave under `/_roster/nodes/`. */
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import {
  formatNodeKey,
  formatNodePrefix,
  NODES_PREFIX,
  parseNodeKey,
  parseNodeRecord,
} from '../../model/fleet/node-record.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { LEFTOVERS_MAX } from '../../model/pruning.ts';
import { isDenial } from '../kv/denial.ts';
import { decodeText, prefixRange } from '../kv/key.ts';
import { readAll } from '../kv/pages.ts';
import { claimRound, type PruneClient, revokeLeases } from './prune-round.ts';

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
  const { kvs } = await readAll(client, prefixRange(prefix));
  const keys = new Set(kvs.map(({ key }) => byteStringToUtf8(key)));
  const unreachable = kvs.filter(({ key, value, lease }) => {
    const nodeKey = parseNodeKey(byteStringToUtf8(key));
    if (nodeKey === undefined || lease === 0n || keys.has(formatNodeKey({ ...nodeKey, isLiveness: true })))
      return false;
    const record = parseNodeRecord(decodeText(value));
    // `drain --wait` must keep failing while a renderer that uses the service is unreachable.
    return !(record instanceof InvalidRecord) && record.uses.length === 0;
  });
  // A record survives restarts, so the oldest ones belong to the permanent hosts.
  const surplus = unreachable.sort((a, b) => a.create_revision - b.create_revision).slice(LEFTOVERS_MAX);
  await revokeLeases(
    client,
    surplus.map(({ lease }) => lease),
    {},
  );
}
