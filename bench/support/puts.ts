/** The shared put workload: small values over a fixed key space. */
import { rpcs } from '../../core/rpc/table.ts';
import { encode } from '../../core/wire/binary.ts';
import { PutRequest } from '../../core/wire/messages.ts';
import { type CallKind, runLoad } from './load.ts';
import type { ClusterUnderTest } from './servers.ts';

export const PUT_PATH = rpcs.put.path;
export const KEY_SPACE = 100_000;
export const VALUE_BYTES = 256;
/** Matches etcd's published benchmark, which uses 100 connections for high client counts. */
export const CONNECTIONS_MAX = 100;

const value = Buffer.alloc(VALUE_BYTES, 'v');

function encodeRandomPut(prefix: string): Uint8Array {
  const key = `${prefix}key-${String(Math.floor(Math.random() * KEY_SPACE)).padStart(6, '0')}`;
  return encode(PutRequest, { key, value });
}

/**
 * Warm-up load, applied before the first put measurement. V8 optimizes Roster's code at run time, and real stores run
 * for months. The single-client case benefits most, but one client would take minutes to warm up the server. Measured
 * with three members on a busy machine, a single client's put costs 1.7 ms of CPU time after 5 s of warm-up with 100
 * clients, and 1.0 ms after 60 s.
 */
export const WARM_UP = { clients: 100, seconds: 20 } as const;

export async function warmUp({ members }: ClusterUnderTest, seconds: number = WARM_UP.seconds): Promise<void> {
  const ports = members.map(({ port }) => port);
  await runLoad({ ports, clients: WARM_UP.clients, connections: CONNECTIONS_MAX, kinds: [randomPuts], seconds });
}

export const createRandomPuts = (prefix: string): CallKind => ({
  path: PUT_PATH,
  request: () => encodeRandomPut(prefix),
});

export const randomPuts = createRandomPuts('');
