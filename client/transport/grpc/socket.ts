/** Opens a connection's socket, directly or through a proxy, with or without TLS. */
import { connect as connectTcp, type Socket } from 'node:net';
import { connect as connectTls, type ConnectionOptions as TlsConnectionOptions } from 'node:tls';
import { onAbort } from '../../../lib/async/wait.ts';
import { connectThroughProxy, findProxy } from './proxy.ts';

export interface DialTarget {
  readonly address: { readonly path: string } | { readonly host: string; readonly port: number };
  /** Called for each connection. Omit for plaintext. */
  readonly tls?: (() => TlsConnectionOptions) | undefined;
  /** Connects directly, even if the environment configures a proxy. */
  readonly direct?: boolean;
}

/** Sets up TLS only after the server accepts the connection, so that attempts during an outage are cheap. */
export async function openSocket({ address, tls, direct }: DialTarget, signal: AbortSignal): Promise<Socket> {
  const proxy = direct || 'path' in address ? undefined : findProxy(address.host);
  const socket = await (proxy === undefined || 'path' in address
    ? connectDirectly(address, signal)
    : connectThroughProxy(proxy, address, signal));
  socket.setNoDelay();
  if (tls === undefined) return socket;
  try {
    return connectTls({ ...address, ...tls(), ALPNProtocols: ['h2'], socket });
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

function connectDirectly(address: DialTarget['address'], signal: AbortSignal): Promise<Socket> {
  // Callers waiting for the connection have their own timers, which keep the process alive.
  const socket = connectTcp(address).unref();
  const removeListener = onAbort(signal, () => socket.destroy(new Error('no response')));
  return new Promise<Socket>((resolve, reject) => {
    socket.on('error', reject).once('connect', () => resolve(socket));
  }).finally(removeListener);
}
