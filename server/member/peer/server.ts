/**
 * The receiving side of the traffic between members: listens on the peer URLs, accepts connections of members, one for
 * each member and lane, and passes on their messages. transport.ts is the sending side.
 */
import { type IncomingMessage, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { getRequestListener } from '@hono/node-server';
import { WebSocketServer } from 'ws';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import type { PeerMessage } from '../../../core/node/peer-message.ts';
import type { Identity } from '../../config/identity.ts';
import type { Logger } from '../../config/log.ts';
import { Listening } from '../../transport/listen/listen.ts';
import type { Tls } from '../../transport/tls/tls.ts';
import { type Accepted, checkHandshake, hexId, type Refused, removedText } from './handshake.ts';
import { CloseCode, IncomingConnection, type ReceivedCounters } from './incoming.ts';
import { type PeerLimits, peerLimits } from './limits.ts';
import { createPeerApp, type PeerAnswers } from './peer-app.ts';
import { PeerListener } from './peer-listener.ts';

export interface PeerServerOptions extends PeerAnswers {
  readonly identity: Identity;
  /** For https:// URLs. */
  readonly tls?: Tls | undefined;
  readonly log: Logger;
  /**
   * Called with the messages of each frame. Their `bytes` are views into the frame, which is never overwritten. An
   * exception is not caught.
   */
  readonly onMessages: (messages: readonly PeerMessage[]) => void;
  /**
   * Member `id` is connected and can be reached at `peerUrls`. Called when it connects and then at every ping interval.
   */
  readonly onAddress?: (id: bigint, peerUrls: readonly string[]) => void;
  /** Members with another origin are rejected; see handshake.ts. */
  readonly origin?: () => string | undefined;
  readonly followsLiveLeader?: () => boolean;
  readonly limits?: Partial<PeerLimits>;
}

export class PeerServer {
  readonly #options: PeerServerOptions;
  readonly #limits: PeerLimits;
  readonly #upgrades: WebSocketServer;
  readonly #sockets = new Set<Socket>();
  readonly #listeners: PeerListener[] = [];
  readonly #listening = new Listening();
  #urls: readonly string[] = [];
  /** By lane and member. */
  readonly #connections = new Map<string, IncomingConnection>();
  readonly #counters = new Map<bigint, ReceivedCounters>();
  readonly #removed = new Set<bigint>();
  #members: ReadonlySet<bigint> = new Set();
  #ticker: NodeJS.Timeout | undefined;
  #closing: Promise<void> | undefined;

  constructor(options: PeerServerOptions) {
    this.#options = options;
    this.#limits = peerLimits(options.limits);
    this.#upgrades = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      perMessageDeflate: false,
      maxPayload: this.#limits.messageBytesMax,
    });
  }

  /** The URLs it listens on, with their actual ports. */
  get urls(): readonly string[] {
    return this.#urls;
  }

  /** Rejects with a RosterError that names the URL that cannot be used; the server must still be closed then. */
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
        onUpgrade: (request, socket, head) => this.#upgrade(request, socket, head),
      });
      this.#listeners.push(listener);
      return { url, server: listener.server, serves: 'peers' };
    });
    this.#urls = await this.#listening.open(bindings, (url, error) =>
      otherError(GrpcStatus.UNAVAILABLE, `cannot listen for peers on ${url}: ${error.message}`, { cause: error }),
    );
  }

  /**
   * Sets the ids of all members, and adds to those of removed ones, which are never forgotten. A removed member is told
   * so and stops its server, so being absent from `members` is not enough.
   */
  setMembers(members: Iterable<bigint>, removed: Iterable<bigint>): void {
    this.#members = new Set(members);
    for (const id of removed) this.#removed.add(id);
    for (const id of this.#counters.keys()) this.#forgetStranger(id);
    for (const connection of this.#connections.values()) {
      // It dials again and is rejected with the same reason.
      if (this.#removed.has(connection.from)) connection.end(CloseCode.REMOVED, removedText(connection.from));
    }
  }

  /** By member id. Unknown members are included only while they are connected. */
  counters(): Map<bigint, Readonly<ReceivedCounters>> {
    return new Map(this.#counters);
  }

  /** Number of open sockets, whatever their protocol. */
  get sockets(): number {
    return this.#sockets.size;
  }

  /**
   * Stops listening, tells the members that this one is stopping, and waits until all connections have ended, for at
   * most `closeGraceMs`.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    for (const connection of this.#connections.values()) connection.end(CloseCode.GOING_AWAY, 'going away');
    const timer = setTimeout(() => {
      for (const socket of this.#sockets) socket.destroy();
    }, this.#limits.closeGraceMs);
    this.#listening.close();
    await Promise.all(this.#listeners.map((listener) => listener.close()));
    for (const socket of this.#sockets) await new Promise((resolve) => socket.once('close', resolve));
    clearTimeout(timer);
    clearInterval(this.#ticker);
  }

  #upgrade(request: IncomingMessage, socket: Socket, head: Buffer): void {
    const verdict = this.#check(request);
    if (!('from' in verdict)) {
      refuse(socket, verdict);
      const { status, text } = verdict;
      this.#options.log.debug(
        { remote: request.socket.remoteAddress, status, reason: text },
        'rejected peer connection',
      );
      return;
    }
    this.#upgrades.handleUpgrade(request, socket, head, (websocket) => {
      const { log, onMessages, identity } = this.#options;
      const connection = new IncomingConnection(verdict, websocket, socket, {
        self: identity.memberId,
        counters: this.#countersOf(verdict.from),
        limits: this.#limits,
        log,
        onMessages,
      });
      this.#add(connection);
    });
  }

  #check(request: IncomingMessage): Accepted | Refused {
    if (this.#closing !== undefined) return { status: 503, text: 'this member is stopping' };
    const { url, headers } = request;
    const { identity, origin, followsLiveLeader } = this.#options;
    const verdict = checkHandshake(url, headers, identity, {
      isRemoved: (id) => this.#removed.has(id),
      origin: origin?.(),
      followsLiveLeader: followsLiveLeader?.() ?? false,
    });
    if (!('from' in verdict) || this.#members.has(verdict.from)) return verdict;
    const strangers = [...this.#connections.values()].filter(({ from }) => !this.#members.has(from));
    if (strangers.length < this.#limits.strangersMax || this.#connections.has(keyOf(verdict))) return verdict;
    return { status: 503, text: 'too many connections from unknown members' };
  }

  #add(connection: IncomingConnection): void {
    const { log } = this.#options;
    const key = keyOf(connection);
    const fields = { member: hexId(connection.from), lane: connection.lane };
    const older = this.#connections.get(key);
    if (older !== undefined) {
      log.info(fields, 'peer reconnected; closing its previous connection');
      older.end(CloseCode.REPLACED, 'replaced by a newer connection');
    }
    this.#connections.set(key, connection);
    log.debug(fields, 'peer connected');
    this.#options.onAddress?.(connection.from, connection.peerUrls);
    connection.onClose(() => {
      if (this.#connections.get(key) === connection) this.#connections.delete(key);
      this.#forgetStranger(connection.from);
    });
  }

  /** Anyone can invent ids, so the counters of an unknown member are dropped when it disconnects. */
  #forgetStranger(id: bigint): void {
    if (this.#members.has(id)) return;
    if ([...this.#connections.values()].every(({ from }) => from !== id)) this.#counters.delete(id);
  }

  #countersOf(id: bigint): ReceivedCounters {
    let counters = this.#counters.get(id);
    if (counters === undefined) {
      counters = { receivedMessages: 0, receivedBytes: 0, receiveFailures: 0 };
      this.#counters.set(id, counters);
    }
    return counters;
  }
}

function keyOf({ from, lane }: Accepted): string {
  return `${lane} ${hexId(from)}`;
}

/** Rejects a WebSocket request with an HTTP response. */
function refuse(socket: Socket, { status, text, headers }: Refused): void {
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
