/**
 * The receiving side of peer traffic: listens on the peer URLs, accepts one connection per member and lane, and
 * delivers their messages. transport.ts is the sending side.
 */
import { type IncomingMessage, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { getRequestListener } from '@hono/node-server';
import { WebSocketServer } from 'ws';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import type { PeerMessage } from '../../../core/node/peer-message.ts';
import type { Identity } from '../../config/identity.ts';
import type { Logger } from '../../config/log.ts';
import { ListenerGroup } from '../../transport/listen/listen.ts';
import type { Tls } from '../../transport/tls/tls.ts';
import {
  type AcceptedHandshake,
  checkHandshake,
  formatHexId,
  formatRemovedMessage,
  formatUnconfirmedMessage,
  HANDOVER_HEADER,
  type RejectedHandshake,
} from './handshake.ts';
import { CloseCode, IncomingConnection, type ReceivedCounters } from './incoming.ts';
import { type PeerLimits, resolvePeerLimits } from './limits.ts';
import { createPeerApp, type PeerHandlers } from './peer-app.ts';
import { PeerListener } from './peer-listener.ts';

export interface PeerServerOptions extends PeerHandlers {
  readonly identity: Identity;
  /** For https:// URLs. */
  readonly tls?: Tls | undefined;
  readonly log: Logger;
  /**
   * Called with the messages of each frame. Their `bytes` are views into the frame, which is never overwritten.
   * Exceptions are not caught.
   */
  readonly onMessages: (messages: readonly PeerMessage[]) => void;
  /**
   * Reports that member `id` is connected and reachable at `peerUrls`. Called on connect and then at every ping
   * interval.
   */
  readonly onAddress?: (id: bigint, peerUrls: readonly string[]) => void;
  /** Called for each connection that is accepted. */
  readonly onConnect?: (id: bigint) => void;
  /** Members with a different origin are rejected (see handshake.ts). */
  readonly origin?: () => string | undefined;
  readonly hasLiveLeader?: () => boolean;
  readonly limits?: Partial<PeerLimits>;
}

export class PeerServer {
  readonly #options: PeerServerOptions;
  readonly #limits: PeerLimits;
  readonly #webSocketServer: WebSocketServer;
  readonly #sockets = new Set<Socket>();
  readonly #listeners: PeerListener[] = [];
  readonly #listenerGroup = new ListenerGroup();
  #urls: readonly string[] = [];
  /** Keyed by lane and member ID. */
  readonly #connections = new Map<string, IncomingConnection>();
  readonly #counters = new Map<bigint, ReceivedCounters>();
  readonly #removedIds = new Set<bigint>();
  readonly #handovers = new WeakMap<IncomingMessage, string>();
  #members: ReadonlySet<bigint> = new Set();
  #ticker: NodeJS.Timeout | undefined;
  #closePromise: Promise<void> | undefined;

  constructor(options: PeerServerOptions) {
    this.#options = options;
    this.#limits = resolvePeerLimits(options.limits);
    this.#webSocketServer = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      perMessageDeflate: false,
      maxPayload: this.#limits.messageBytesMax,
    });
    this.#webSocketServer.on('headers', (headers, request) => {
      const handover = this.#handovers.get(request);
      if (handover !== undefined) headers.push(`${HANDOVER_HEADER}: ${handover}`);
    });
  }

  /** The listen URLs, with their actual ports. */
  get urls(): readonly string[] {
    return this.#urls;
  }

  /** Rejects with a RosterError that names the unusable URL. The caller must still close the server in that case. */
  async listen(urls: readonly string[]): Promise<void> {
    const { identity, tls, log } = this.#options;
    const app = createPeerApp(identity, this.#options, (error) => log.error({ error }, 'peer HTTP request failed'));
    const handle = getRequestListener(app.fetch, { overrideGlobalObjects: false });
    this.#ticker ??= setInterval(() => {
      for (const connection of this.#connections.values()) {
        connection.tick();
        this.#options.onAddress?.(connection.from, connection.peerUrls);
      }
    }, this.#limits.pingIntervalMs);
    const bindings = urls.map((url) => {
      const listener = new PeerListener(url, {
        tls,
        log,
        limits: this.#limits,
        sockets: this.#sockets,
        onRequest: (request, response) => {
          void handle(request, response);
        },
        onUpgrade: (request, socket, head) => {
          void this.#upgrade(request, socket, head);
        },
      });
      this.#listeners.push(listener);
      return { url, server: listener.server, serves: 'peers' };
    });
    this.#urls = await this.#listenerGroup.open(bindings, (url, error) =>
      otherError(GrpcStatus.UNAVAILABLE, `cannot listen for peers on ${url}: ${error.message}`, { cause: error }),
    );
  }

  /**
   * Sets the current member IDs and adds to the set of removed IDs, which is never pruned. A member shuts down when it
   * is notified of its removal, so mere absence from `members` does not count as removal.
   */
  setMembers(members: Iterable<bigint>, removed: Iterable<bigint>): void {
    const previous = this.#members;
    this.#members = new Set(members);
    const hasChanged = previous.size !== this.#members.size || [...previous].some((id) => !this.#members.has(id));
    for (const id of removed) this.#removedIds.add(id);
    for (const id of this.#counters.keys()) this.#pruneUnknownPeer(id);
    for (const connection of this.#connections.values()) {
      // The peer will redial and be rejected for the same reason.
      if (this.#removedIds.has(connection.from))
        connection.end(CloseCode.REMOVED, formatRemovedMessage(connection.from));
      // It was admitted on the word of a member that may be gone now.
      else if (hasChanged && !previous.has(connection.from))
        connection.end(CloseCode.GOING_AWAY, 'the membership has changed; reconnect');
    }
  }

  /** Keyed by member ID. Unknown members are included only while they are connected. */
  counters(): Map<bigint, Readonly<ReceivedCounters>> {
    return new Map(this.#counters);
  }

  /** Number of open sockets, regardless of protocol. */
  get socketCount(): number {
    return this.#sockets.size;
  }

  /** Stops listening, notifies peers of the shutdown, and waits up to `closeGraceMs` for all connections to close. */
  close(): Promise<void> {
    this.#closePromise ??= this.#close();
    return this.#closePromise;
  }

  async #close(): Promise<void> {
    for (const connection of this.#connections.values()) connection.end(CloseCode.GOING_AWAY, 'going away');
    const timer = setTimeout(() => {
      for (const socket of this.#sockets) socket.destroy();
    }, this.#limits.closeGraceMs);
    this.#listenerGroup.close();
    await Promise.all(this.#listeners.map((listener) => listener.close()));
    for (const socket of this.#sockets) await new Promise((resolve) => socket.once('close', resolve));
    clearTimeout(timer);
    clearInterval(this.#ticker);
  }

  async #upgrade(request: IncomingMessage, socket: Socket, head: Buffer): Promise<void> {
    // The HTTP server has stopped listening for this socket's errors.
    socket.on('error', () => socket.destroy());
    const result = await this.#admit(request);
    if (!('from' in result)) {
      rejectUpgrade(socket, result);
      const { status, text } = result;
      this.#options.log.debug(
        { remote: request.socket.remoteAddress, status, reason: text },
        'rejected peer connection',
      );
      return;
    }
    this.#webSocketServer.handleUpgrade(request, socket, head, (websocket) => {
      const { log, onMessages, identity } = this.#options;
      const connection = new IncomingConnection(result, websocket, socket, {
        selfId: identity.memberId,
        counters: this.#getOrCreateCounters(result.from),
        limits: this.#limits,
        log,
        onMessages,
      });
      this.#add(connection);
    });
  }

  async #admit(request: IncomingMessage): Promise<AcceptedHandshake | RejectedHandshake> {
    const claim = this.#checkHandshake(request);
    if (!('from' in claim)) return claim;
    const admitted = await this.#options.admission.admit(request.headers);
    if (admitted === undefined) return { status: 403, text: formatUnconfirmedMessage(claim.from) };
    if (admitted.handover !== undefined) this.#handovers.set(request, admitted.handover);
    // The membership may have changed during a callback.
    return this.#checkHandshake(request);
  }

  #checkHandshake(request: IncomingMessage): AcceptedHandshake | RejectedHandshake {
    if (this.#closePromise !== undefined) return { status: 503, text: 'this member is stopping' };
    const { url, headers } = request;
    const { identity, origin, hasLiveLeader } = this.#options;
    const result = checkHandshake(url, headers, identity, {
      isRemoved: (id) => this.#removedIds.has(id),
      origin: origin?.(),
      hasLiveLeader: hasLiveLeader?.() ?? false,
    });
    if (!('from' in result) || this.#members.has(result.from)) return result;
    const unknownPeers = [...this.#connections.values()].filter(({ from }) => !this.#members.has(from));
    if (unknownPeers.length < this.#limits.strangersMax || this.#connections.has(toConnectionKey(result)))
      return result;
    return { status: 503, text: 'too many connections from unknown members' };
  }

  #add(connection: IncomingConnection): void {
    const { log } = this.#options;
    const key = toConnectionKey(connection);
    const fields = { member: formatHexId(connection.from), lane: connection.lane };
    const previous = this.#connections.get(key);
    if (previous !== undefined) {
      log.info(fields, 'peer reconnected; closing its previous connection');
      previous.end(CloseCode.REPLACED, 'replaced by a newer connection');
    }
    this.#connections.set(key, connection);
    log.debug(fields, 'peer connected');
    this.#options.onAddress?.(connection.from, connection.peerUrls);
    this.#options.onConnect?.(connection.from);
    connection.onClose(() => {
      if (this.#connections.get(key) === connection) this.#connections.delete(key);
      this.#pruneUnknownPeer(connection.from);
    });
  }

  /** An unknown member may never become known, so its counters are dropped when it disconnects. */
  #pruneUnknownPeer(id: bigint): void {
    if (this.#members.has(id)) return;
    if ([...this.#connections.values()].every(({ from }) => from !== id)) this.#counters.delete(id);
  }

  #getOrCreateCounters(id: bigint): ReceivedCounters {
    let counters = this.#counters.get(id);
    if (counters === undefined) {
      counters = { receivedMessages: 0, receivedBytes: 0, receiveFailures: 0 };
      this.#counters.set(id, counters);
    }
    return counters;
  }
}

function toConnectionKey({ from, lane }: AcceptedHandshake): string {
  return `${lane} ${formatHexId(from)}`;
}

/** Rejects a WebSocket request with an HTTP response. */
function rejectUpgrade(socket: Socket, { status, text, headers }: RejectedHandshake): void {
  const body = `${text}\n`;
  const lines = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}`,
    'Connection: close',
    'Content-Type: text/plain; charset=utf-8',
    `Content-Length: ${Buffer.byteLength(body)}`,
    ...Object.entries(headers ?? {}).map(([name, value]) => `${name}: ${value}`),
  ];
  socket.once('finish', () => socket.destroy());
  socket.end(`${lines.join('\r\n')}\r\n\r\n${body}`);
}
