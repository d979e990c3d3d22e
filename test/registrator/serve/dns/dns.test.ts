import { createSocket } from 'node:dgram';
import { Resolver } from 'node:dns/promises';
import { connect } from 'node:net';
import { decode, encode, type Packet, type RecordType } from 'dns-packet';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Catalog } from '../../../../registrator/catalog/catalog.ts';
import { parseQuery } from '../../../../registrator/serve/dns/message.ts';
import { CLIENT_RATE, CLIENTS_MAX, RateLimiter } from '../../../../registrator/serve/dns/rate-limit.ts';
import {
  type DnsServer,
  QUERY_BYTES_MAX,
  serveDns,
  TCP_CONNECTIONS_MAX,
} from '../../../../registrator/serve/dns/server.ts';
import {
  computeUdpLimit,
  LOOPBACK_BYTES_MAX,
  PRIVATE_BYTES_MAX,
  PUBLIC_BYTES_MAX,
} from '../../../../registrator/serve/dns/udp-size.ts';
import { Zone } from '../../../../registrator/serve/dns/zone.ts';
import { jsonPair, ROOT, startFixedCatalog } from './fake-catalog.ts';

/** More instances than fit in one UDP response. */
const LARGE_INSTANCE_COUNT = 200;

describe('the DNS server', () => {
  let catalog: Catalog;
  let server: DnsServer;
  let resolver: Resolver;

  beforeEach(async () => {
    catalog = await startFixedCatalog([
      jsonPair('shop', 'a', { port: 8080, tags: ['blue', 'v1.2'], weight: 5, attrs: { zone: 'eu', priority: '2' } }),
      jsonPair('shop', 'b', { ip: '10.0.0.8', port: 8081, tags: ['green'] }),
      jsonPair('shop', 'c', { ip: 'fd00::1', port: 8082 }),
      jsonPair('shop', 'd', { ip: '10.0.0.9', state: 'failing' }),
      jsonPair('Cache_1', 'a', { ip: '10.0.1.1', protocol: 'udp' }),
      jsonPair('down', 'a', { ip: '10.0.1.2', state: 'maintenance' }),
      ...Array.from({ length: LARGE_INSTANCE_COUNT }, (_, i) =>
        jsonPair('many', `m${i}`, { ip: `10.9.0.${i}`, port: 1_000 + i }),
      ),
      [`${ROOT}plain/h1:plain:53:udp`, '[fd00::2]:53'],
      [`${ROOT}garbage/a`, '{"ip":1}'],
      [`${ROOT}too/many/parts`, '10.0.0.1:1'],
    ]);
    server = await serveDns(new Zone({ domain: 'roster.', catalog, ownAddress: () => '10.0.0.7' }), {
      host: '127.0.0.1',
      port: 0,
    });
    resolver = new Resolver({ timeout: 5_000, tries: 2 });
    resolver.setServers([`127.0.0.1:${server.port}`]);
  });
  afterEach(async () => {
    resolver.cancel();
    await server.close();
    await catalog.close();
  });

  it('answers with the IPv4 and IPv6 addresses of healthy instances', async () => {
    expect((await resolver.resolve4('shop.service.roster')).sort()).toEqual(['10.0.0.7', '10.0.0.8']);
    expect(await resolver.resolve6('shop.service.roster')).toEqual(['fd00::1']);
    expect(await resolver.resolve4('shop.service.roster', { ttl: true })).toContainEqual({
      address: '10.0.0.7',
      ttl: 1,
    });
    expect(await resolver.resolve6('plain.service.roster')).toEqual(['fd00::2']);
  });

  it('selects instances by tag, case-insensitively', async () => {
    expect(await resolver.resolve4('blue.shop.service.roster')).toEqual(['10.0.0.7']);
    expect(await resolver.resolve4('V1.2.Shop.SERVICE.Roster')).toEqual(['10.0.0.7']);
    // A name that is not a valid DNS label can also be resolved by the label that the skydns layout assigns to it.
    for (const name of ['cache_1', 'cache-1']) {
      expect(await resolver.resolve4(`${name}.service.roster`)).toEqual(['10.0.1.1']);
    }
    await expect(resolver.resolve4('red.shop.service.roster')).rejects.toThrow('ENOTFOUND');
  });

  it('answers SRV queries with the port, weight and a resolvable target', async () => {
    const found = await resolver.resolveSrv('_shop._tcp.service.roster');
    expect(found.sort((a, b) => a.port - b.port)).toMatchObject([
      { name: '0a000007.addr.roster', port: 8080, priority: 2, weight: 5 },
      { name: '0a000008.addr.roster', port: 8081, priority: 1, weight: 1 },
      { name: 'fd000000000000000000000000000001.addr.roster', port: 8082, priority: 1, weight: 1 },
    ]);
    expect(await resolver.resolve4('0a000007.addr.roster')).toEqual(['10.0.0.7']);
    expect(await resolver.resolve6('fd000000000000000000000000000001.addr.roster')).toEqual(['fd00::1']);
    expect(await resolver.resolveSrv('_shop._green.service.roster')).toMatchObject([{ port: 8081 }]);
    expect(await resolver.resolveSrv('_cache-1._udp.service.roster')).toHaveLength(1);
    await expect(resolver.resolveSrv('_cache-1._tcp.service.roster')).rejects.toThrow('ENOTFOUND');
  });

  it('answers TXT queries with the ID, tags and attributes, and PTR queries with the services at an address', async () => {
    expect(await resolver.resolveTxt('blue.shop.service.roster')).toEqual([
      ['id=a', 'tag=blue', 'tag=v1.2', 'zone=eu', 'priority=2'],
    ]);
    expect(await resolver.reverse('10.0.0.8')).toEqual(['shop.service.roster']);
    expect(await resolver.reverse('fd00::1')).toEqual(['shop.service.roster']);
  });

  it("advertises itself as the domain's name server", async () => {
    expect(await resolver.resolveNs('roster')).toEqual(['ns.roster']);
    expect(await resolver.resolve4('ns.roster')).toEqual(['10.0.0.7']);
    expect(await resolver.resolveSoa('roster')).toMatchObject({ nsname: 'ns.roster', serial: 7, minttl: 1 });
  });

  it('sends a long answer over TCP', async () => {
    expect(await resolver.resolve4('many.service.roster')).toHaveLength(LARGE_INSTANCE_COUNT);
    expect(await resolver.resolveSrv('many.service.roster')).toHaveLength(LARGE_INSTANCE_COUNT);
  });

  function buildQuery(name: string, fields: Partial<Packet> = {}, type: string = 'A'): Buffer {
    const questions = [{ type: type as RecordType, name, class: 'IN' as const }];
    return encode({ type: 'query', id: 9, flags: 1 << 8, questions, ...fields });
  }
  /** Sends one datagram and resolves with the response. */
  async function sendDatagram(bytes: Buffer): Promise<Buffer> {
    const socket = createSocket('udp4');
    try {
      return await new Promise<Buffer>((resolve, reject) => {
        socket.once('message', resolve).once('error', reject);
        socket.send(bytes, server.port, '127.0.0.1');
      });
    } finally {
      socket.close();
    }
  }
  const opt = (udpPayloadSize: number, ednsVersion = 0) => ({
    additionals: [
      {
        type: 'OPT' as const,
        name: '.' as const,
        udpPayloadSize,
        ednsVersion,
        extendedRcode: 0,
        flags: 0,
        flag_do: false,
        options: [],
      },
    ],
  });
  const readRcode = (bytes: Buffer): number => bytes[3]! & 15;

  it('truncates a response to the size that the client accepts', async () => {
    for (const [fields, bytesMax] of [
      [{}, 512],
      [opt(900), 900],
      [opt(3_000), 3_000],
    ] as const) {
      const response = await sendDatagram(buildQuery('many.service.roster', fields));
      const { flag_tc: truncated, answers } = decode(response);
      expect(truncated).toBe(true);
      expect(response.length).toBeLessThanOrEqual(bytesMax);
      expect(response.length).toBeGreaterThan(bytesMax - 50);
      expect(answers!.length).toBeGreaterThan(5);
    }
  });

  it('distinguishes NXDOMAIN from NODATA, and includes the SOA record in both', async () => {
    for (const [name, code] of [
      ['nothing.service.roster', 3],
      ['down.service.roster', 3],
      ['service.roster', 0],
      // These names have subdomains: the "blue" and "v1.2" tags of "shop".
      ['_tcp.service.roster', 0],
      ['_blue.service.roster', 0],
      ['2.shop.service.roster', 0],
      ['1.shop.service.roster', 3],
      ['plain.service.roster', 0],
      ['00000000.addr.roster', 3],
    ] as const) {
      const response = await sendDatagram(buildQuery(name));
      const { answers, authorities, flag_aa: authoritative } = decode(response);
      expect([name, readRcode(response), answers, authorities![0]!.type]).toEqual([name, code, [], 'SOA']);
      expect(authoritative).toBe(true);
    }
  });

  it('returns REFUSED for names outside its zone, without amplification', async () => {
    for (const name of ['example.org', 'notroster', '1.1.1.1.in-addr.arpa', '']) {
      const question = buildQuery(name, {}, 'TXT');
      const response = await sendDatagram(question);
      expect([name, readRcode(response), response.length]).toEqual([name, 5, question.length]);
      expect(decode(response).flag_ra).toBe(false);
    }
    expect(readRcode(await sendDatagram(buildQuery('roster', {}, 'AXFR')))).toBe(5);
    expect(decode(await sendDatagram(buildQuery('many.service.roster', {}, 'ANY'))).answers).toHaveLength(1);
  });

  it('preserves the case of the query name in the question and the answers', async () => {
    const name = 'SHoP.service.rOSTER';
    const { questions, answers } = decode(await sendDatagram(buildQuery(name)));
    expect([questions![0]!.name, ...answers!.map((answer) => answer.name)]).toEqual([name, name, name]);
  });

  it('handles arbitrary query bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), fc.boolean(), (tail, isQuery) => {
        const bytes = Buffer.concat([Buffer.from([0, 1, isQuery ? 1 : 0x81, 0, 0, 1, 0, 0, 0, 0, 0, 0]), tail]);
        const read = parseQuery(bytes);
        if (!isQuery) expect(read).toBeUndefined();
        else expect(Buffer.isBuffer(read) || read!.head.length <= bytes.length).toBe(true);
      }),
    );
  });

  it('reports malformed and unsupported queries', async () => {
    const good = buildQuery('shop.service.roster');
    expect(readRcode(await sendDatagram(good.subarray(0, 20)))).toBe(1);
    const twoQuestions = { questions: [decode(good).questions![0]!, decode(good).questions![0]!] };
    expect(readRcode(await sendDatagram(buildQuery('a', twoQuestions)))).toBe(1);
    expect(readRcode(await sendDatagram(encode({ type: 'query', id: 9, questions: [] })))).toBe(1);
    const notify = Buffer.from(good);
    notify[2] = 4 << 3;
    expect(readRcode(await sendDatagram(notify))).toBe(4);
    const unsupportedVersion = decode(await sendDatagram(buildQuery('shop.service.roster', opt(1_232, 1))));
    expect(unsupportedVersion.additionals![0]).toMatchObject({ type: 'OPT', extendedRcode: 1 });
    // Responses and short packets are ignored, so the first reply belongs to the query that follows them.
    const socket = createSocket('udp4');
    const first = new Promise<Buffer>((resolve) => socket.once('message', resolve));
    for (const bytes of [encode({ type: 'response', id: 1 }), Buffer.alloc(5), buildQuery('shop.service.roster')]) {
      socket.send(bytes, server.port, '127.0.0.1');
    }
    expect(decode(await first).id).toBe(9);
    socket.close();
  });

  it('answers multiple queries on one TCP connection, and closes it after an oversized query', async () => {
    const socket = connect(server.port, '127.0.0.1');
    const addLengthPrefix = (bytes: Buffer): Buffer =>
      Buffer.concat([Buffer.from([bytes.length >> 8, bytes.length & 255]), bytes]);
    let received = Buffer.alloc(0);
    const closed = new Promise((resolve) => socket.once('close', resolve));
    socket.on('error', () => {});
    socket.on('data', (chunk: Buffer) => {
      received = Buffer.concat([received, chunk]);
    });
    const both = Buffer.concat([
      addLengthPrefix(buildQuery('shop.service.roster')),
      addLengthPrefix(buildQuery('nothing.service.roster')),
    ]);
    socket.write(both.subarray(0, 30));
    socket.write(both.subarray(30));
    const second = () => received.subarray(2 + received.readUInt16BE(0) + 2);
    await expect.poll(() => received.length > 2 && second().length > 12).toBe(true);
    expect(readRcode(received.subarray(2))).toBe(0);
    expect(readRcode(second())).toBe(3);
    socket.write(addLengthPrefix(Buffer.alloc(QUERY_BYTES_MAX + 1)));
    await closed;
  });

  it('limits the number of TCP connections', async () => {
    const sockets = Array.from({ length: TCP_CONNECTIONS_MAX + 1 }, () => connect(server.port, '127.0.0.1'));
    let closed = 0;
    for (const socket of sockets) socket.on('error', () => {}).once('close', () => closed++);
    await expect.poll(() => closed).toBe(1);
    for (const socket of sockets) socket.destroy();
  });

  it('fails to start if the address is in use', async () => {
    const zone = new Zone({ domain: 'roster', catalog, ownAddress: () => undefined });
    await expect(serveDns(zone, { host: '127.0.0.1', port: server.port })).rejects.toThrow('EADDRINUSE');
  });
});

it.each([
  ['127.0.0.1', LOOPBACK_BYTES_MAX],
  ['::1', LOOPBACK_BYTES_MAX],
  ['172.17.0.2', PRIVATE_BYTES_MAX],
  ['fd00::1', PRIVATE_BYTES_MAX],
  ['192.0.2.1', PUBLIC_BYTES_MAX],
  ['2001:db8::1', PUBLIC_BYTES_MAX],
  ['fe80::1%eth0', PUBLIC_BYTES_MAX],
])('limits UDP responses for client %s to %i bytes', (client, bytesMax) => {
  expect([computeUdpLimit(client, 512), computeUdpLimit(client, 65_535)]).toEqual([512, bytesMax]);
});

describe('the rate limit', () => {
  it('counts a large response once per packet', () => {
    const limit = new RateLimiter(() => 0);
    let sent = 0;
    for (; limit.allow('10.0.0.1'); sent++) limit.charge('10.0.0.1', 4 * PUBLIC_BYTES_MAX);
    expect(sent).toBe(CLIENT_RATE / 4);
  });

  it('applies per client and exempts loopback clients', () => {
    let nowMs = 0;
    const limit = new RateLimiter(() => nowMs);
    const allowed = (address: string) =>
      Array.from({ length: 2 * CLIENT_RATE }, () => limit.allow(address)).filter(Boolean);
    expect(allowed('10.0.0.1')).toHaveLength(CLIENT_RATE);
    expect(allowed('10.0.0.2')).toHaveLength(CLIENT_RATE);
    expect(allowed('127.0.0.1')).toHaveLength(2 * CLIENT_RATE);
    nowMs = 500;
    expect(allowed('10.0.0.1')).toHaveLength(CLIENT_RATE / 2);
    for (let i = 0; i < CLIENTS_MAX; i++) limit.allow(`client ${i}`);
    expect(limit.allow('10.0.0.1')).toBe(true);
  });
});
