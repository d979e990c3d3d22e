/**
 * Listens for datagrams so that each reply is sent from the address that was queried, as clients require (RFC 2181,
 * 4.1). A wildcard socket replies from the address of the outgoing route, and Node.js cannot override that. Each host
 * address therefore gets its own socket, and the wildcard socket covers the rest.
 */
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { isIPv6 } from 'node:net';
import { networkInterfaces } from 'node:os';

/** How often the host's addresses are rescanned. */
const RESCAN_MS = 2_000;
/** nginx resolves all targets of an SRV response in one burst. Linux caps this at net.core.rmem_max. */
const RECEIVE_BUFFER_BYTES = 2 * 1024 * 1024;
/** Maximum number of addresses that get a dedicated socket. */
export const ADDRESSES_MAX = 256;

export type DatagramHandler = (bytes: Buffer, client: RemoteInfo, reply: (response: Buffer) => void) => void;

export interface UdpSockets {
  close(): void;
}

/** Skips link-local addresses. The wildcard socket handles them, because replies are routed through their interface. */
function listHostAddresses(): string[] {
  const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  return all.filter(({ scopeid }) => !scopeid).map(({ address }) => address);
}

/** Rejects if it cannot listen on `host`. */
export async function listenUdp(
  { host, port }: { host: string; port: number },
  onDatagram: DatagramHandler,
  listAddresses: () => string[] = listHostAddresses,
): Promise<UdpSockets> {
  const isWildcard = host === '0.0.0.0' || host === '::';
  const sockets = new Map<string, Socket>();
  const close = (address: string): void => {
    sockets.get(address)?.close();
    sockets.delete(address);
  };
  const bind = async (address: string): Promise<void> => {
    const socket = createSocket({
      type: isIPv6(address) ? 'udp6' : 'udp4',
      reuseAddr: isWildcard,
      recvBufferSize: RECEIVE_BUFFER_BYTES,
    });
    sockets.set(address, socket);
    // Errors after binding, such as an unreachable client, affect only one response.
    socket.on('error', () => {});
    socket.on('message', (bytes, client) =>
      onDatagram(bytes, client, (response) => {
        if (sockets.get(address) === socket) socket.send(response, client.port, client.address, () => {});
      }),
    );
    await once(socket.bind(port, address), 'listening').catch((error: unknown) => {
      close(address);
      throw error;
    });
  };
  const rescan = async (): Promise<void> => {
    const usable = listAddresses().filter((address) => host === '::' || !isIPv6(address));
    const desired = new Set([host, ...usable.slice(0, ADDRESSES_MAX)]);
    for (const address of sockets.keys()) if (!desired.has(address)) close(address);
    await Promise.all([...desired].filter((address) => !sockets.has(address)).map(bind));
  };
  // An address, such as a new IPv6 address, can be temporarily unusable. The next scan retries it.
  const tryRescan = (): Promise<void> => rescan().catch(() => {});
  await bind(host);
  if (isWildcard) await tryRescan();
  const timer = isWildcard ? setInterval(() => void tryRescan(), RESCAN_MS).unref() : undefined;
  return {
    close() {
      clearInterval(timer);
      for (const address of sockets.keys()) close(address);
    },
  };
}
