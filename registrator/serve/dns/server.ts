/** The DNS server. Receives queries over UDP and TCP and passes them to the zone. */
import { createServer, type Socket } from 'node:net';
import { hostname } from 'node:os';
import { startListening } from '../../../lib/net/listen.ts';
import { isLoopback } from '../../address/host.ts';
import { type DnsQuery, encodeReply, encodeTruncatedReply, parseQuery, TCP_BYTES_MAX } from './message.ts';
import { type DnsTransport, QueryCounts } from './query-counts.ts';
import { RateLimiter } from './rate-limit.ts';
import { computeUdpLimit } from './udp-size.ts';
import { listenUdp, type UdpSockets } from './udp-sockets.ts';
import type { Zone } from './zone.ts';

/** Maximum number of TCP connections. Additional connections are closed immediately. */
export const TCP_CONNECTIONS_MAX = 200;
/** Maximum size of a TCP query. A real query, even with options, is much smaller. */
export const QUERY_BYTES_MAX = 4_096;
/** An idle TCP connection is closed after this time. */
const TCP_IDLE_MS = 10_000;
/** Maximum response data buffered for a TCP client that is not reading. */
const UNREAD_BYTES_MAX = 1024 * 1024;
/** Number of attempts to find a port that is free for both UDP and TCP when no port is specified. */
const PORT_ATTEMPTS = 20;
/** Client identity for loopback queries, so that different hosts get different subsets of a large service. */
const LOCAL_CLIENT = hostname();

export interface DnsServer {
  readonly port: number;
  close(): Promise<void>;
}

/** Rejects if the server cannot listen on the address. Port 0 selects a free port. */
export async function serveDns(
  zone: Zone,
  { host, port }: { host: string; port: number },
  counts = new QueryCounts(),
): Promise<DnsServer> {
  const connections = new Set<Socket>();
  for (let attempt = 1; ; attempt++) {
    const tcp = createServer((socket) => handleConnection(socket, zone, connections, counts));
    tcp.maxConnections = TCP_CONNECTIONS_MAX;
    const boundPort = await startListening(tcp, { host, port });
    const limit = new RateLimiter();
    let udp: UdpSockets;
    try {
      udp = await listenUdp({ host, port: boundPort }, (bytes, client, reply) => {
        const query = parseQuery(bytes);
        if (query === undefined) return;
        whenZoneReady(query, zone, () => {
          const response = answerDatagram(query, zone, unmapIpv4(client.address), limit, counts);
          if (response !== undefined) reply(response);
        });
      });
    } catch (error) {
      tcp.close();
      if (port !== 0 || attempt === PORT_ATTEMPTS) throw error;
      continue;
    }
    return {
      port: boundPort,
      async close() {
        udp.close();
        for (const socket of connections) socket.destroy();
        await new Promise((resolve) => tcp.close(resolve));
      },
    };
  }
}

/** Calls `respond` once the zone is ready to answer. The catalog bounds the number of waiting queries. */
function whenZoneReady(query: DnsQuery | Buffer, zone: Zone, respond: () => void): void {
  const pending = Buffer.isBuffer(query) ? undefined : zone.prepare(query.question.name);
  if (pending === undefined) respond();
  else void pending.then(respond);
}

function answerDatagram(
  query: DnsQuery | Buffer,
  zone: Zone,
  client: string,
  limit: RateLimiter,
  counts: QueryCounts,
): Buffer | undefined {
  if (limit.allow(client)) {
    const response = answerQuery(query, zone, 'udp', client, counts);
    limit.charge(client, response.length);
    return response;
  }
  counts.add('udp', Buffer.isBuffer(query) ? undefined : query.question.type, 'LIMITED');
  // A legitimate client can retry over TCP.
  return Buffer.isBuffer(query) ? undefined : encodeTruncatedReply(query);
}

/** `query` is either a parsed query or the error response for a rejected query. */
function answerQuery(
  query: DnsQuery | Buffer,
  zone: Zone,
  transport: DnsTransport,
  client: string,
  counts: QueryCounts,
): Buffer {
  if (Buffer.isBuffer(query)) {
    counts.add(transport, undefined, 'INVALID');
    return query;
  }
  const reply = zone.answer(query.question);
  counts.add(transport, query.question.type, reply.rcode);
  const bytesMax = transport === 'udp' ? computeUdpLimit(client, query.udpBytes) : TCP_BYTES_MAX;
  return encodeReply(query, reply, bytesMax, isLoopback(client) ? LOCAL_CLIENT : client);
}

/** A dual-stack socket reports IPv4 clients as IPv6 addresses. */
const unmapIpv4 = (address = ''): string => address.replace(/^::ffff:/, '');

/** Over TCP, each message has a two-byte length prefix. */
function handleConnection(socket: Socket, zone: Zone, connections: Set<Socket>, counts: QueryCounts): void {
  let received = Buffer.alloc(0);
  connections.add(socket);
  socket.setTimeout(TCP_IDLE_MS, () => socket.destroy());
  socket.on('error', () => {});
  socket.on('close', () => connections.delete(socket));
  socket.on('data', (chunk: Buffer<ArrayBuffer>) => {
    received = received.length === 0 ? chunk : Buffer.concat([received, chunk]);
    while (received.length >= 2) {
      const length = received.readUInt16BE(0);
      if (length > QUERY_BYTES_MAX || socket.writableLength > UNREAD_BYTES_MAX) {
        socket.destroy();
        return;
      }
      if (received.length < 2 + length) return;
      const query = parseQuery(received.subarray(2, 2 + length));
      received = received.subarray(2 + length);
      if (query === undefined) {
        socket.destroy();
        return;
      }
      whenZoneReady(query, zone, () => {
        const response = answerQuery(query, zone, 'tcp', unmapIpv4(socket.remoteAddress), counts);
        const head = Buffer.alloc(2);
        head.writeUInt16BE(response.length);
        socket.write(Buffer.concat([head, response]));
      });
    }
  });
}
