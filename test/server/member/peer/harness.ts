/**
 * Peer transport test harness. Provides members without a store (real servers and transports on 127.0.0.1 that record
 * what they receive and report), plus raw peers, sockets and a proxy for fault injection. `closeAll` closes everything
 * started here.
 */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { Writable } from 'node:stream';
import pino from 'pino';
import { WebSocket, WebSocketServer } from 'ws';
import { Chunk, PeerMessage } from '../../../../core/node/peer-message.ts';
import { Message, RaftMessageType } from '../../../../core/raft/messages.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import type { Member } from '../../../../core/wire/messages.ts';
import { buildVersions } from '../../../../server/config/version.ts';
import { buildHandshakeHeaders, LANE_PATHS, type Lane } from '../../../../server/member/peer/handshake.ts';
import type { PeerLimits } from '../../../../server/member/peer/limits.ts';
import type { PeerHandlers } from '../../../../server/member/peer/peer-app.ts';
import { decodeFrame, encodeFrame } from '../../../../server/member/peer/peer-frame.ts';
import { PeerServer } from '../../../../server/member/peer/server.ts';
import { PeerTransport } from '../../../../server/member/peer/transport.ts';
import type { Tls } from '../../../../server/transport/tls/tls.ts';

export const CLUSTER_ID = 0xc1a5n;
const HOST = '127.0.0.1';

/**
 * Short enough for tests that wait for these timeouts, and long enough for the other tests to pass on a busy machine.
 */
const FAST_LIMITS: Partial<PeerLimits> = { redialMinMs: 5, redialMaxMs: 20, stableMs: 0, closeGraceMs: 200 };

const cleanups: (() => unknown)[] = [];

export async function closeAll(): Promise<void> {
  await Promise.all(
    cleanups
      .splice(0)
      .reverse()
      .map((close) => close()),
  );
}

export async function pollUntil(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 2));
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

export interface MemberOptions {
  clusterId?: bigint;
  tls?: Tls;
  /** The URL to listen on. Its host is also used for dialing. */
  url?: string;
  limits?: Partial<PeerLimits>;
  /** The snapshot from which the member's cluster was restored. */
  origin?: string;
  hasLeader?: boolean;
  /** By default, every caller is admitted. */
  admission?: PeerHandlers['admission'];
  version?: PeerHandlers['version'];
  members?: () => readonly Member[];
  hashKv?: NonNullable<PeerHandlers['hashKv']>;
  health?: () => Promise<string>;
}

export interface TestMember {
  readonly id: bigint;
  readonly transport: PeerTransport;
  readonly server: PeerServer;
  readonly url: string;
  readonly received: PeerMessage[];
  readonly unreachableIds: bigint[];
  readonly removed: string[];
  /** Records the member's own ID when it learns that its data belongs to another cluster. */
  readonly clusterMismatches: bigint[];
  /** The peer URLs that each member has announced. */
  readonly announcedUrls: ReadonlyMap<bigint, readonly string[]>;
  /** Parsed log records. */
  readonly log: Record<string, unknown>[];
  address(): { id: bigint; peerUrls: string[] };
}

export async function startMember(id: bigint, options: MemberOptions = {}): Promise<TestMember> {
  const identity = { clusterId: options.clusterId ?? CLUSTER_ID, memberId: id };
  const received: PeerMessage[] = [];
  const unreachable: bigint[] = [];
  const removed: string[] = [];
  const foreign: bigint[] = [];
  const announced = new Map<bigint, readonly string[]>();
  const log: Record<string, unknown>[] = [];
  const lines = new Writable({
    write: (line: Buffer, _encoding, done) => {
      log.push(JSON.parse(line.toString()));
      done();
    },
  });
  const shared = {
    identity,
    tls: options.tls,
    log: pino({ base: null, level: 'debug' }, lines),
    limits: { ...FAST_LIMITS, ...options.limits },
  };
  const transport: PeerTransport = new PeerTransport({
    ...shared,
    getHandshakeInfo: () => ({ peerUrls: server.urls, origin: options.origin }),
    onForeign: () => foreign.push(id),
    hasLiveLeader: () => options.hasLeader === true,
    onUnreachable: (member) => unreachable.push(member),
    onRemoved: (text) => removed.push(text),
  });
  cleanups.push(() => transport.close());
  const server: PeerServer = new PeerServer({
    ...shared,
    onMessages: (messages) => received.push(...messages),
    origin: () => options.origin,
    hasLiveLeader: () => options.hasLeader === true,
    onAddress: (member, peerUrls) => announced.set(member, peerUrls),
    onConnect: (member) => transport.retryNow(member),
    admission: options.admission ?? { admit: async () => ({}), confirms: () => false },
    members: options.members ?? (() => []),
    version: options.version ?? (() => buildVersions('3.7.0', '')),
    health: options.health ?? (() => Promise.resolve('')),
    ...(options.hashKv === undefined ? {} : { hashKv: options.hashKv }),
  });
  cleanups.push(() => server.close());
  await server.listen([options.url ?? `http://${HOST}:0`]);
  const url = server.urls[0]!;
  return {
    id,
    transport,
    server,
    url,
    received,
    unreachableIds: unreachable,
    removed,
    clusterMismatches: foreign,
    announcedUrls: announced,
    log,
    address: () => ({ id, peerUrls: [url] }),
  };
}

/** Waits until both of `from`'s connections to `to` are open. */
export async function waitForConnection(from: TestMember, to: { id: bigint }): Promise<void> {
  await pollUntil(() => from.transport.counters().get(to.id)?.connections === 2);
}

export function raftMessage(
  type: keyof typeof RaftMessageType.values,
  from: bigint,
  to: bigint,
  overrides: Partial<Message> = {},
) {
  const message = { ...createDefaultMessage(Message), type: RaftMessageType.values[type], from, to, ...overrides };
  return { ...createDefaultMessage(PeerMessage), from, to, raft: message } satisfies PeerMessage;
}

export function heartbeat(from: bigint, to: bigint, context = 0): PeerMessage {
  return raftMessage('HEARTBEAT', from, to, { context });
}

export function append(from: bigint, to: bigint, index: number, bytes = 10): PeerMessage {
  return raftMessage('APPEND', from, to, {
    index,
    entries: [{ type: 0, term: 1, index: index + 1, data: Buffer.alloc(bytes) }],
  });
}

export function chunk(from: bigint, to: bigint, snapshot: bigint, bytes = 10): PeerMessage {
  return {
    ...createDefaultMessage(PeerMessage),
    from,
    to,
    chunk: { ...createDefaultMessage(Chunk), snapshot, rows: Buffer.alloc(bytes) },
  };
}

export interface RawConnection {
  readonly lane: Lane;
  readonly socket: WebSocket;
  /** The messages in each received frame. */
  readonly frames: PeerMessage[][];
}

/** Starts a bare WebSocket server that acts as the receiving peer. It records frames and can stop reading. */
export async function startRawMember(id: bigint, options: { paused?: boolean } = {}) {
  const connections: RawConnection[] = [];
  const server = new WebSocketServer({ host: HOST, port: 0, perMessageDeflate: false });
  cleanups.push(() => {
    for (const socket of server.clients) socket.terminate();
    return new Promise((resolve) => server.close(resolve));
  });
  server.on('connection', (socket, request) => {
    const lane: Lane = request.url === LANE_PATHS.bulk ? 'bulk' : 'stream';
    const frames: PeerMessage[][] = [];
    connections.push({ lane, socket, frames });
    socket.on('message', (data) => frames.push(decodeFrame(data as Buffer, 100_000)));
    socket.on('error', () => {});
    if (options.paused === true) socket.pause();
  });
  await new Promise((resolve) => server.once('listening', resolve));
  const { port } = server.address() as { port: number };
  const findConnection = (lane: Lane): RawConnection => {
    const found = connections.findLast((connection) => connection.lane === lane);
    if (found === undefined) throw new Error(`there is no ${lane} connection`);
    return found;
  };
  return { id, connections, of: findConnection, address: () => ({ id, peerUrls: [`http://${HOST}:${port}`] }) };
}

export interface DialedConnection {
  readonly socket: WebSocket;
  /** Resolves when the connection closes. For a rejected handshake, the result is the HTTP status and body. */
  readonly ended: Promise<{ code: number; text: string }>;
  /** Resolves when the connection opens or closes. */
  readonly ready: Promise<unknown>;
}

/** Opens a connection to a member with arbitrary headers. */
export function dialRaw(
  url: string,
  options: { from?: bigint; to?: bigint; lane?: Lane; headers?: Record<string, string> } = {},
): DialedConnection {
  const identity = { clusterId: CLUSTER_ID, memberId: options.from ?? 2n };
  const headers = { ...buildHandshakeHeaders(identity, options.to ?? 1n), ...options.headers };
  const socket = new WebSocket(`${url}${LANE_PATHS[options.lane ?? 'stream']}`, { headers, perMessageDeflate: false });
  cleanups.push(() => socket.terminate());
  const ended = new Promise<{ code: number; text: string }>((resolve) => {
    socket.on('unexpected-response', (_request, response) => {
      let text = '';
      response.on('data', (piece) => {
        text += piece;
      });
      response.on('close', () => {
        resolve({ code: response.statusCode!, text: text.trim() });
        socket.terminate();
      });
    });
    socket.on('error', () => {});
    socket.on('close', (code, reason) => resolve({ code, text: reason.toString() }));
  });
  const opened = new Promise((resolve) => socket.once('open', resolve));
  return { socket, ended, ready: Promise.race([opened, ended]) };
}

export function sendFrame(socket: WebSocket, ...messages: PeerMessage[]): void {
  socket.send(Buffer.concat(messages.map(encodeFrame)));
}

/** Opens a raw TCP connection and records the data it receives. */
export function connectTcp(url: string): { socket: Socket; text: () => string; closed: Promise<void> } {
  const socket = connect(Number(new URL(url).port), HOST);
  cleanups.push(() => socket.destroy());
  let text = '';
  socket.on('data', (data) => {
    text += data.toString('latin1');
  });
  socket.on('error', () => {});
  return { socket, text: () => text, closed: new Promise((resolve) => socket.once('close', () => resolve())) };
}

/** Starts a TCP server on a free port. */
export async function startTcp(onConnection: (socket: Socket) => void): Promise<{ url: string; server: Server }> {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => {});
    socket.once('close', () => sockets.delete(socket));
    onConnection(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve));
  cleanups.push(() => {
    for (const socket of sockets) socket.destroy();
    return new Promise((resolve) => server.close(resolve));
  });
  return { url: `http://${HOST}:${(server.address() as { port: number }).port}`, server };
}

/**
 * Forwards connections to `target`. `freeze` drops all data without closing any socket, and `cut` closes all sockets.
 */
export async function startProxy(target: string) {
  const pairs = new Set<[Socket, Socket]>();
  let frozen = false;
  const { url } = await startTcp((downstream) => {
    const upstream = connect(Number(new URL(target).port), HOST);
    const pair: [Socket, Socket] = [downstream, upstream];
    pairs.add(pair);
    for (const [source, destination] of [pair, [upstream, downstream] as const]) {
      source.on('data', (data) => {
        if (!frozen) destination.write(data);
      });
      source.on('error', () => {});
      source.on('close', () => {
        if (!frozen) destination.destroy();
      });
    }
    cleanups.push(() => upstream.destroy());
  });
  return {
    url,
    freeze: () => {
      frozen = true;
    },
    thaw: () => {
      frozen = false;
    },
    cut: () => {
      for (const pair of pairs) for (const socket of pair) socket.destroy();
      pairs.clear();
    },
  };
}
