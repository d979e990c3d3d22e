/** Orders endpoints so that those with a higher weight come first more often. */
import { crc32 } from '../../../core/util/crc32.ts';
import type { EncodedInstance } from './records.ts';

/** Weighted shuffle. The order matters because most clients use the first record. */
export function shuffleByWeight(endpoints: readonly EncodedInstance[]): EncodedInstance[] {
  return sortByWeightedRandom(endpoints, () => Math.random());
}

/**
 * Ranks endpoints for inclusion in a truncated response. Rendezvous hashing keeps a client's subset stable as other
 * instances are added and removed, and spreads different clients across all instances.
 */
export function rankForClient(endpoints: readonly EncodedInstance[], client: string): EncodedInstance[] {
  const seed = crc32(Buffer.from(client));
  return sortByWeightedRandom(endpoints, ({ hash }) => mix(hash ^ seed) / 2 ** 32).sort(
    (a, b) => a.priority - b.priority,
  );
}

/** `draw` returns a number in [0, 1). */
function sortByWeightedRandom(
  endpoints: readonly EncodedInstance[],
  draw: (endpoint: EncodedInstance) => number,
): EncodedInstance[] {
  return endpoints
    .map((endpoint) => ({ endpoint, rank: -Math.log(1 - draw(endpoint)) / endpoint.weight }))
    .sort((a, b) => a.rank - b.rank || a.endpoint.hash - b.endpoint.hash)
    .map(({ endpoint }) => endpoint);
}

/** MurmurHash3's finalizer. A CRC alone is linear, so the orders of different clients would be correlated. */
function mix(value: number): number {
  let bits = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35);
  return (bits ^ (bits >>> 16)) >>> 0;
}
