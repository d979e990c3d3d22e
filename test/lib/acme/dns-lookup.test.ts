import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { type Answer, decode, encode } from 'dns-packet';
import { expect, it, onTestFinished, type TestContext } from 'vitest';
import { ALIASES_MAX, DnsLookup } from '../../../lib/acme/dns-lookup.ts';
import { freePort } from '../../support/ports.ts';

const NAME = '_acme-challenge.shop.example.com';
const TXT = { name: NAME, value: 'proof' };
const [REFUSED, NXDOMAIN] = [5, 3];

/** Each record is `NAME TYPE DATA`. */
async function serve(address: string, port: number, records: string[]) {
  const server = { records, asked: [] as string[], isRefusing: false };
  const socket = createSocket('udp4', (query, peer) => {
    const { id, questions = [] } = decode(query);
    const { name, type } = questions[0]!;
    server.asked.push(name);
    const find = (owner: string) => records.map((line) => line.split(' ')).filter(([own]) => own === owner);
    const found = find(name).length > 0 ? find(name) : find(name.replace(/^[^.]+/, '*'));
    const answers = found.flatMap(([, own, data]) => (own === type ? ({ name, type, data } as Answer) : []));
    const flags = server.isRefusing ? REFUSED : found.length === 0 ? NXDOMAIN : 0;
    socket.send(encode({ id, type: 'response', flags, questions, answers }), peer.port, peer.address);
  });
  await once(socket.bind(port, address), 'listening');
  onTestFinished(() => void socket.close());
  return server;
}

async function setUp({ signal }: TestContext, records: readonly string[] = []) {
  const port = await freePort();
  const resolver = await serve('127.0.0.1', port, [
    'example.com NS ns1.test',
    'example.com NS ns2.test',
    'example.net NS ns2.test',
    'ns1.test A 127.0.0.2',
    'ns2.test A 127.0.0.3',
  ]);
  const [ns1, ns2] = [await serve('127.0.0.2', port, [...records]), await serve('127.0.0.3', port, [...records])];
  return { resolver, ns1, ns2, lookup: new DnsLookup({ resolvers: [`127.0.0.1:${port}`], port, signal }) };
}

it('waits for every name server, and never makes the resolver cache a missing record', async (context) => {
  const { lookup, resolver, ns1, ns2 } = await setUp(context);
  expect(await lookup.findChallengeName('*.shop.example.com')).toBe(NAME);
  expect(await lookup.listLagging(TXT)).toEqual(['ns1.test', 'ns2.test']);
  ns1.records.push(`${NAME} TXT other`, `${NAME} TXT proof`);
  expect(await lookup.listLagging(TXT)).toEqual(['ns2.test']);
  expect(resolver.asked).not.toContain(NAME);
  ns2.records.push(`${NAME} TXT proof`);
  expect(await lookup.listLagging(TXT)).toEqual([]);
});

it('ignores a broken name server, and asks the resolver if all are broken', async (context) => {
  const { lookup, resolver, ns1, ns2 } = await setUp(context, [`${NAME} TXT proof`]);
  ns1.isRefusing = true;
  expect(await lookup.listLagging(TXT)).toEqual([]);
  ns2.isRefusing = true;
  expect(await lookup.listLagging(TXT)).toEqual(['the resolver']);
  resolver.isRefusing = true;
  await expect(lookup.listLagging(TXT)).rejects.toThrow('the resolver gave no answer');
});

it('asks the servers of a challenge name that is a zone of its own', async (context) => {
  const { lookup, resolver, ns2 } = await setUp(context, [`${NAME} NS ns2.test`]);
  resolver.records.push(`${NAME} NS ns2.test`);
  ns2.records.push(`${NAME} TXT proof`);
  expect(await lookup.listLagging(TXT)).toEqual([]);
});

it('follows CNAME records into other zones, but not a wildcard', async (context) => {
  const { lookup, ns2 } = await setUp(context, [`${NAME} CNAME A.example.net`, '*.example.com CNAME lb.example.net']);
  ns2.records.push('a.example.net CNAME b.example.net');
  expect(await lookup.findChallengeName('shop.example.com')).toBe('b.example.net');
  expect(await lookup.findChallengeName('*.example.com')).toBe('_acme-challenge.example.com');
});

it.for([
  [NAME, `more than ${ALIASES_MAX} CNAME records`],
  ['-f.example.net', 'invalid target'],
])('rejects a CNAME record for %s', async ([target, message], context) => {
  const { lookup } = await setUp(context, [`${NAME} CNAME ${target}`]);
  await expect(lookup.findChallengeName('shop.example.com')).rejects.toThrow(message);
});
