/** A loopback DNS server that resolves every name, over both TCP and UDP. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer, isIP, type Socket } from 'node:net';
import { type Answer, AUTHORITATIVE_ANSWER, decode, encode, type Packet, streamEncode } from 'dns-packet';
import { freePort } from './ports.ts';

const NXDOMAIN = 3;

export interface WildcardDns {
  /** `127.0.0.1:port` */
  readonly address: string;
  /** Addresses by lowercase name. An empty list returns NXDOMAIN. Other names resolve to 127.0.0.1. */
  readonly overrides: Map<string, readonly string[]>;
  stop(): Promise<void>;
}

export async function startWildcardDns(): Promise<WildcardDns> {
  const overrides = new Map<string, readonly string[]>();
  const connections = new Set<Socket>();
  const udp = createSocket('udp4', (query, { port, address }) => {
    udp.send(encode(buildReply(query, overrides)), port, address);
  });
  const tcp = createServer((socket) => {
    connections.add(socket);
    socket.on('close', () => connections.delete(socket)).on('error', () => {});
    let input = Buffer.alloc(0);
    socket.on('data', (chunk: Buffer) => {
      input = Buffer.concat([input, chunk]);
      while (input.length >= 2 && input.length >= 2 + input.readUInt16BE(0)) {
        const end = 2 + input.readUInt16BE(0);
        socket.write(streamEncode(buildReply(input.subarray(2, end), overrides)));
        input = input.subarray(end);
      }
    });
  });
  const port = await freePort();
  await once(tcp.listen(port, '127.0.0.1'), 'listening');
  await once(udp.bind(port, '127.0.0.1'), 'listening');
  return {
    address: `127.0.0.1:${port}`,
    overrides,
    async stop() {
      for (const socket of connections) socket.destroy();
      await Promise.all([once(tcp.close(), 'close'), once(udp.close(), 'close')]);
    },
  };
}

function buildReply(query: Buffer, overrides: WildcardDns['overrides']): Packet {
  const { id, questions = [] } = decode(query);
  const { name, type } = questions[0]!;
  const addresses = overrides.get(name.toLowerCase()) ?? ['127.0.0.1'];
  const answers = addresses
    .map((data) => ({ name, type: isIP(data) === 4 ? 'A' : 'AAAA', ttl: 0, data }) satisfies Answer)
    .filter((answer) => answer.type === type);
  const flags = AUTHORITATIVE_ANSWER | (addresses.length === 0 ? NXDOMAIN : 0);
  return { id, type: 'response', flags, questions, answers };
}
