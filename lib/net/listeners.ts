/** Reads the listening TCP sockets of a network namespace from Linux's socket tables, without connecting to them. */
import { createReadStream } from 'node:fs';
import { SocketAddress } from 'node:net';
import { endianness } from 'node:os';

export interface TcpEndpoint {
  readonly ip: string;
  readonly port: number;
}

const LISTEN_STATE = '0A';
/** The kernel returns at most a page for each read. */
const READ_BYTES = 4_096;

/** Callers share a read that is in progress, so there is at most one entry for each process. */
const pendingReads = new Map<number | 'self', Promise<TcpEndpoint[] | undefined>>();

/** Resolves to undefined if the tables of the process's network namespace are unreadable, as on other systems. */
export function readListeners(pid: number | 'self' = 'self'): Promise<TcpEndpoint[] | undefined> {
  return pendingReads.getOrInsertComputed(pid, async () => {
    const [v4, v6] = await Promise.all(
      ['tcp', 'tcp6'].map((table) => readTable(`/proc/${pid}/net/${table}`).catch(() => undefined)),
    );
    pendingReads.delete(pid);
    return v4 && [...v4, ...(v6 ?? [])];
  });
}

/** Whether the socket would accept a connection to `ip`, unless it is restricted to IPv6. */
export function coversAddress(listener: TcpEndpoint, ip: string): boolean {
  return listener.ip === ip || listener.ip === '::' || (listener.ip === '0.0.0.0' && !ip.includes(':'));
}

/** Listening sockets come first, so this skips the connections, of which a busy host has very many. */
async function readTable(path: string): Promise<TcpEndpoint[]> {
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
function parseAddress(hex: string): string {
  const bytes = Buffer.from(hex, 'hex');
  if (endianness() === 'LE') bytes.swap32();
  if (bytes.length === 4) return bytes.join('.');
  const address = bytes.toString('hex').match(/.{4}/g)!.join(':');
  return new SocketAddress({ address, family: 'ipv6' }).address.replace(/^::ffff:(?=\d+\.)/, '');
}
