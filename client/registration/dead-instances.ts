/**
 * Limits the number of markers that killed processes leave on one host. The store cannot tell them from partitioned
 * processes, but their own host can: it refuses connections to their ports, which would also end every reader's hold.
 */
import { networkInterfaces } from 'node:os';
import { groupBy } from '../../model/grouping.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { isIntegerUpTo } from '../../model/json.ts';
import { EXPIRED_PER_HOST_MAX } from '../../model/pruning.ts';
import { formatHostAddressPrefix, MARKERS_PREFIX, parseMarker } from '../../model/services/hold-marker.ts';
import { readInBatches, splitIntoBatches } from '../kv/batches.ts';
import { ignoreDenial } from '../kv/denial.ts';
import { decodeText, prefixRange } from '../kv/key.ts';
import { readAll } from '../kv/pages.ts';
import { claimRound, type PruneClient } from '../presence/prune-round.ts';
import { probeTcp } from '../transport/tcp-probe.ts';
import { type Eviction, evictMarkers, listEvictions, parseServiceName } from './address-claims.ts';

const PARALLEL_PROBES_MAX = 32;

interface MarkedOwner extends Eviction {
  /** The instance's keys, one per layout. */
  readonly keys: readonly string[];
  readonly port: number;
  readonly revision: number;
}

/** `ips` are the addresses of the caller's instances. Those of other hosts are skipped, because a firewall may refuse. */
export async function evictDeadInstances(client: PruneClient, ips: ReadonlySet<string>): Promise<void> {
  for (const ip of listLocalAddresses().filter((local) => ips.has(local))) {
    const prefix = formatHostAddressPrefix(ip);
    if (!(await claimRound(client, prefix, EXPIRED_PER_HOST_MAX))) continue;
    const expired = await listExpired(client, prefix);
    const surplus = expired.sort((a, b) => b.revision - a.revision).slice(EXPIRED_PER_HOST_MAX);
    const signal = new AbortController().signal;
    for (const batch of splitIntoBatches(surplus, PARALLEL_PROBES_MAX, () => 0)) {
      const results = await Promise.all(batch.map(({ port }) => probeTcp(ip, port, signal)));
      const dead = batch.filter((_, index) => results[index] === 'refused');
      await evictMarkers(client, dead, {});
    }
  }
}

async function listExpired(client: PruneClient, prefix: string): Promise<MarkedOwner[]> {
  const owners = listEvictions((await readAll(client, prefixRange(prefix))).kvs);
  const markerKeys = owners.map(({ name }) => MARKERS_PREFIX + name);
  const markers = await readInBatches(client, markerKeys, {});
  const marked = owners.flatMap((owner, index): MarkedOwner | [] => {
    const stored = markers[index];
    // Under another lease, the instance may have moved to a different address.
    if (stored?.lease !== owner.lease) return [];
    const marker = parseMarker(decodeText(stored.value));
    const port = Number(owner.addressKey.slice(prefix.length));
    if (marker instanceof InvalidRecord || !isIntegerUpTo(port, 65_535)) return [];
    const keys = Object.keys(marker.leases).map((root) => root + owner.name);
    return { ...owner, keys, port, revision: stored.mod_revision };
  });
  const expired: MarkedOwner[][] = [];
  // Permissions are per service.
  for (const group of groupBy(marked, ({ name }) => parseServiceName(name)).values()) {
    const keys = group.flatMap((owner) => owner.keys);
    const found = await readInBatches(client, keys, {}).catch(ignoreDenial);
    const missing = new Set(keys.filter((_, index) => found !== undefined && found[index] === undefined));
    expired.push(group.filter((owner) => owner.keys.every((key) => missing.has(key))));
  }
  return expired.flat();
}

function listLocalAddresses(): string[] {
  try {
    return Object.values(networkInterfaces()).flatMap((addresses = []) => addresses.map(({ address }) => address));
  } catch {
    // A sandbox may forbid listing the interfaces.
    return [];
  }
}
