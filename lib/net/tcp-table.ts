/** Reads the TCP sockets of a network namespace from Linux's socket tables. */
import { createReadStream } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { SocketAddress } from 'node:net';
import { endianness } from 'node:os';
import { toAddressBytes, unmapAddress } from './ip-address.ts';

export interface TcpEndpoint {
  readonly ip: string;
  readonly port: number;
}

const LISTEN_STATE = '0A';
/** The peer of a connection that is established (01) or being opened (02). An IPv4 peer may be mapped into IPv6. */
const OPEN_CONNECTION = /^ *\d+: \S+ (?:0{16}(?:FFFF0000|0000FFFF))?(\S+) 0[12] /gm;
/** The kernel returns at most a page for each read. */
const READ_BYTES = 4_096;

/** Callers share a read that is in progress, so there is at most one entry for each process. */
const pendingReads = new Map<number | 'self', Promise<TcpEndpoint[] | undefined>>();

/** Resolves to undefined if the tables of the process's network namespace are unreadable, as on other systems. */
export function readListeners(pid: number | 'self' = 'self'): Promise<TcpEndpoint[] | undefined> {
  return pendingReads.getOrInsertComputed(pid, async () => {
    const [v4, v6] = await Promise.all(
      ['tcp', 'tcp6'].map((table) => readListeningSockets(`/proc/${pid}/net/${table}`).catch(() => undefined)),
    );
    pendingReads.delete(pid);
    return v4 && [...v4, ...(v6 ?? [])];
  });
}

/** Whether the socket would accept a connection to `ip`, unless it is restricted to IPv6. */
export function coversAddress(listener: TcpEndpoint, ip: string): boolean {
  return listener.ip === ip || listener.ip === '::' || (listener.ip === '0.0.0.0' && !ip.includes(':'));
}

/** Returns the number of open connections to a peer. */
export type ConnectionCounts = (ip: string, port: number) => number;

/** Covers this process's namespace. Resolves to undefined on a system without the tables. */
export async function countConnections(): Promise<ConnectionCounts | undefined> {
  const read = (name: string) => readFile(`/proc/net/${name}`, 'latin1').catch(() => undefined);
  const [ipv4, ipv6 = ''] = await Promise.all([read('tcp'), read('tcp6')]);
  if (ipv4 === undefined) return undefined;
  const counts = new Map<string, number>();
  for (const [, peer = ''] of (ipv4 + ipv6).matchAll(OPEN_CONNECTION)) counts.set(peer, (counts.get(peer) ?? 0) + 1);
  return (ip, port) => counts.get(formatPeer(ip, port)) ?? 0;
}

/** Listening sockets come first, so this skips the connections, of which a busy host has very many. */
async function readListeningSockets(path: string): Promise<TcpEndpoint[]> {
  const listeners: TcpEndpoint[] = [];
  let rest = '';
  for await (const chunk of createReadStream(path, { encoding: 'latin1', highWaterMark: READ_BYTES })) {
    const lines = (rest + chunk).split('\n');
    rest = lines.pop()!;
    for (const line of lines) {
      const [, address, port, state] = /^\s*\d+: (\w+):(\w+) \S+ (\w+)/.exec(line) ?? [];
      if (address === undefined) continue;
      if (state !== LISTEN_STATE) return listeners;
      listeners.push({ ip: parseAddress(address), port: Number.parseInt(port!, 16) });
    }
  }
  return listeners;
}

/** The table prints an address as 32-bit words in the host's byte order. */
const swapWords = (bytes: Buffer): Buffer => (endianness() === 'LE' ? bytes.swap32() : bytes);

function formatPeer(ip: string, port: number): string {
  const address = swapWords(toAddressBytes(unmapAddress(ip))).toString('hex');
  return `${address}:${port.toString(16).padStart(4, '0')}`.toUpperCase();
}

function parseAddress(hex: string): string {
  const bytes = swapWords(Buffer.from(hex, 'hex'));
  if (bytes.length === 4) return bytes.join('.');
  const address = bytes.toString('hex').match(/.{4}/g)!.join(':');
  return unmapAddress(new SocketAddress({ address, family: 'ipv6' }).address);
}
