/**
 * Simulates the network between members with a TCP proxy in front of each member's peer port. The proxy identifies the
 * connecting process, so that each direction between two members can be stalled, slowed or cut independently. It never
 * inspects the traffic.
 */
import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { freePort } from '../../support/ports.ts';
import { findSocketOwner } from './socket-owner.ts';

/** The behavior of one direction of the link between two members. */
export type LinkState =
  | { readonly kind: 'open' }
  /** Silently delivers nothing: there is no reset or end of stream, and new connections still succeed. */
  | { readonly kind: 'stalled' }
  /** Delays each chunk by `delayMs` plus its size divided by the rate. */
  | { readonly kind: 'slow'; readonly delayMs: number; readonly bytesPerSecond: number };

const OPEN: LinkState = { kind: 'open' };

/** One direction of the link between two members. */
class Link {
  state: LinkState = OPEN;
  #waiters: (() => void)[] = [];

  set(state: LinkState): void {
    this.state = state;
    if (state.kind !== 'stalled') for (const resume of this.#waiters.splice(0)) resume();
  }

  /** Resolves when `bytes` may be delivered. */
  async waitToDeliver(bytes: number): Promise<void> {
    if (this.state.kind === 'slow') {
      const { delayMs, bytesPerSecond } = this.state;
      await new Promise((resolve) => setTimeout(resolve, delayMs + (bytes / bytesPerSecond) * 1000));
    }
    await this.waitWhileStalled();
  }

  async waitWhileStalled(): Promise<void> {
    while (this.state.kind === 'stalled') await new Promise<void>((resolve) => this.#waiters.push(resolve));
  }
}

/** A proxied connection, with its two members and both sockets. */
interface ProxiedConnection {
  readonly from: string;
  readonly to: string;
  readonly near: Socket;
  readonly far: Socket;
}

export class Links {
  readonly #links = new Map<string, Link>();
  readonly #servers = new Map<string, Server>();
  readonly #connections = new Set<ProxiedConnection>();
  /** Accepted connections whose process has yet to be identified. */
  readonly #pendingSockets = new Set<Socket>();
  readonly #blockedPairs = new Set<string>();
  readonly #getPidsByName: () => ReadonlyMap<string, number>;
  #closed = false;

  /** `pidsByName` returns the process IDs of the running members. */
  constructor(pidsByName: () => ReadonlyMap<string, number>) {
    this.#getPidsByName = pidsByName;
  }

  /** Adds a proxy in front of a member. Resolves with the port that other members use. */
  async add(name: string, peerPort: number): Promise<number> {
    const port = await freePort();
    const server = createServer({ pauseOnConnect: true }, (socket) => void this.#accept(socket, name, port, peerPort));
    server.listen(port, '127.0.0.1');
    await once(server, 'listening');
    this.#servers.set(name, server);
    return port;
  }

  /** Removes the proxy and connections of a member that has left the cluster. */
  remove(name: string): void {
    this.#servers.get(name)?.close();
    this.#servers.delete(name);
    this.#dropConnections((connection) => connection.from === name || connection.to === name);
  }

  /** Sets the state for traffic from `from` to `to`, regardless of which member opened the connection. */
  set(from: string, to: string, state: LinkState): void {
    this.#getOrCreateLink(from, to).set(state);
  }

  /** Resets the connections between two members, and rejects new ones until `restore` is called. */
  cut(a: string, b: string): void {
    this.#blockedPairs.add(toPairKey(a, b));
    this.reset(a, b);
  }

  /** Resets the connections between two members. They may reconnect immediately. */
  reset(a: string, b: string): void {
    this.#dropConnections(({ from, to }) => toPairKey(from, to) === toPairKey(a, b));
  }

  restore(a: string, b: string): void {
    this.#blockedPairs.delete(toPairKey(a, b));
    for (const link of [this.#getOrCreateLink(a, b), this.#getOrCreateLink(b, a)]) link.set(OPEN);
  }

  close(): void {
    this.#closed = true;
    for (const server of this.#servers.values()) server.close();
    this.#dropConnections(() => true);
    for (const socket of this.#pendingSockets) socket.destroy();
    // Reopen all links so that stalled connections can finish.
    for (const link of this.#links.values()) link.set(OPEN);
  }

  #getOrCreateLink(from: string, to: string): Link {
    const key = `${from}>${to}`;
    const link = this.#links.get(key) ?? new Link();
    this.#links.set(key, link);
    return link;
  }

  #dropConnections(predicate: (connection: ProxiedConnection) => boolean): void {
    for (const connection of this.#connections) {
      if (!predicate(connection)) continue;
      this.#connections.delete(connection);
      for (const socket of [connection.near, connection.far]) {
        if (!socket.destroyed) socket.resetAndDestroy();
      }
    }
  }

  async #accept(clientSocket: Socket, to: string, port: number, peerPort: number): Promise<void> {
    clientSocket.on('error', () => clientSocket.destroy());
    this.#pendingSockets.add(clientSocket);
    const pids = this.#getPidsByName();
    const pid = await findSocketOwner(clientSocket.remotePort ?? 0, port, [...pids.values()]);
    this.#pendingSockets.delete(clientSocket);
    const from = [...pids].find(([, known]) => known === pid)?.[0];
    // The process has since been killed or is not a member, or the link is cut or closed.
    if (from === undefined || this.#closed || this.#blockedPairs.has(toPairKey(from, to))) {
      if (!clientSocket.destroyed) clientSocket.resetAndDestroy();
      return;
    }
    const far = connect({ port: peerPort, host: '127.0.0.1', noDelay: true });
    clientSocket.setNoDelay(true);
    const connection = { from, to, near: clientSocket, far };
    this.#connections.add(connection);
    far.on('error', () => far.destroy());
    await Promise.all([
      this.#pump(clientSocket, far, this.#getOrCreateLink(from, to)),
      this.#pump(far, clientSocket, this.#getOrCreateLink(to, from)),
    ]);
    this.#connections.delete(connection);
  }

  /** Forwards bytes at the link's pace, then forwards the end of the stream. */
  async #pump(source: Socket, sink: Socket, link: Link): Promise<void> {
    try {
      for await (const chunk of source as AsyncIterable<Buffer>) {
        if (link.state.kind !== 'open') await link.waitToDeliver(chunk.length);
        if (sink.destroyed) break;
        if (!sink.write(chunk)) await waitForDrain(sink);
      }
    } catch {
      // Like an end of stream, a reset is forwarded once the link allows it.
    }
    await link.waitWhileStalled();
    if (source.errored === null) sink.end();
    else sink.destroy();
  }
}

/** Resolves when the socket is writable again or closed. */
function waitForDrain(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      socket.off('drain', done);
      socket.off('close', done);
      resolve();
    };
    socket.on('drain', done);
    socket.on('close', done);
  });
}

function toPairKey(a: string, b: string): string {
  return [a, b].sort().join('-');
}
