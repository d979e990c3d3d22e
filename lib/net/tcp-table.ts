/** Reads Linux's table of the TCP connections in this process's network namespace. */
import { readFile } from 'node:fs/promises';
import { endianness } from 'node:os';
import { toAddressBytes, unmapAddress } from './ip-address.ts';

/** The peer of a connection that is established (01) or being opened (02). An IPv4 peer may be mapped into IPv6. */
const OPEN_CONNECTION = /^ *\d+: \S+ (?:0{16}(?:FFFF0000|0000FFFF))?(\S+) 0[12] /gm;

/** Returns the number of open connections to a peer. */
export type ConnectionCounts = (ip: string, port: number) => number;

/** Resolves to undefined on a system without the table. */
export async function countConnections(): Promise<ConnectionCounts | undefined> {
  const read = (name: string) => readFile(`/proc/net/${name}`, 'latin1').catch(() => undefined);
  const [ipv4, ipv6 = ''] = await Promise.all([read('tcp'), read('tcp6')]);
  if (ipv4 === undefined) return undefined;
  const counts = new Map<string, number>();
  for (const [, peer = ''] of (ipv4 + ipv6).matchAll(OPEN_CONNECTION)) counts.set(peer, (counts.get(peer) ?? 0) + 1);
  return (ip, port) => counts.get(formatPeer(ip, port)) ?? 0;
}

/** The table prints an address as 32-bit words in the host's byte order. */
function formatPeer(ip: string, port: number): string {
  const bytes = toAddressBytes(unmapAddress(ip));
  if (endianness() === 'LE') bytes.swap32();
  return `${bytes.toString('hex')}:${port.toString(16).padStart(4, '0')}`.toUpperCase();
}
