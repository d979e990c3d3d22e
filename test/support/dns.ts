/** A loopback DNS server for tests. Answers SRV and A queries over UDP from a table. */
import { createSocket, type Socket } from 'node:dgram';
import { isIPv4 } from 'node:net';

export interface SrvAnswer {
  readonly host: string;
  readonly port: number;
  readonly priority?: number;
  readonly weight?: number;
}

export interface DnsTable {
  /** SRV records by lowercase name. */
  readonly srv: Map<string, readonly SrvAnswer[]>;
  /** IPv4 addresses by hostname. */
  readonly a: Map<string, readonly string[]>;
}

export interface RunningDns extends DnsTable {
  /** `127.0.0.1:port` */
  readonly address: string;
  /** The names queried so far. */
  readonly queriedNames: string[];
  stop(): Promise<void>;
}

const TYPE_A = 1;
const TYPE_SRV = 33;
const NXDOMAIN = 3;

/** Starts the server. Names that are in neither table return NXDOMAIN. */
export async function startDns(): Promise<RunningDns> {
  const table: DnsTable = { srv: new Map(), a: new Map() };
  const asked: string[] = [];
  const socket: Socket = createSocket('udp4');
  socket.on('message', (query, { port, address }) => {
    const { name, type, end } = parseQuestion(query);
    asked.push(name);
    socket.send(buildReply(query.subarray(0, end), name, type, table), port, address);
  });
  await new Promise<void>((resolve) => {
    socket.bind(0, '127.0.0.1', resolve);
  });
  return {
    ...table,
    queriedNames: asked,
    address: `127.0.0.1:${socket.address().port}`,
    stop: () => new Promise((resolve) => void socket.close(() => resolve())),
  };
}

function parseQuestion(query: Buffer): { name: string; type: number; end: number } {
  const labels: string[] = [];
  let offset = 12;
  while (query[offset] !== 0) {
    const length = query[offset]!;
    labels.push(query.toString('latin1', offset + 1, offset + 1 + length));
    offset += 1 + length;
  }
  return { name: labels.join('.').toLowerCase(), type: query.readUInt16BE(offset + 1), end: offset + 5 };
}

function buildReply(query: Buffer, name: string, type: number, { srv, a }: DnsTable): Buffer {
  const data =
    type === TYPE_SRV
      ? (srv.get(name) ?? []).map(encodeSrvData)
      : type === TYPE_A
        ? (a.get(name) ?? [])
            .filter((address) => isIPv4(address))
            .map((address) => Buffer.from(address.split('.').map(Number)))
        : [];
  const header = Buffer.from(query);
  // Flags: response, authoritative, recursion desired, recursion available.
  header.writeUInt16BE(0x8580 | (srv.has(name) || a.has(name) ? 0 : NXDOMAIN), 2);
  header.writeUInt16BE(data.length, 6);
  header.writeUInt16BE(0, 10);
  const answers = data.map((bytes) => {
    const answer = Buffer.alloc(12);
    answer.writeUInt16BE(0xc00c, 0);
    answer.writeUInt16BE(type, 2);
    answer.writeUInt16BE(1, 4);
    answer.writeUInt32BE(1, 6);
    answer.writeUInt16BE(bytes.length, 10);
    return Buffer.concat([answer, bytes]);
  });
  return Buffer.concat([header, ...answers]);
}

function encodeSrvData({ host, port, priority = 0, weight = 0 }: SrvAnswer): Buffer {
  const numbers = Buffer.alloc(6);
  [priority, weight, port].forEach((number, i) => void numbers.writeUInt16BE(number, 2 * i));
  const labels = host.split('.').map((label) => Buffer.concat([Buffer.from([label.length]), Buffer.from(label)]));
  return Buffer.concat([numbers, ...labels, Buffer.from([0])]);
}
