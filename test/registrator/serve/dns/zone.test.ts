import { type Answer, decode, encode, type RecordType } from 'dns-packet';
import { describe, expect, it, onTestFinished } from 'vitest';
import { LocalNode } from '../../../../registrator/catalog/local-node.ts';
import { NodeDirectory } from '../../../../registrator/catalog/nodes.ts';
import { type DnsQuery, encodeReply, parseQuery, TCP_BYTES_MAX } from '../../../../registrator/serve/dns/message.ts';
import { Zone } from '../../../../registrator/serve/dns/zone.ts';
import { jsonPair, startFixedCatalog } from './fake-catalog.ts';

const check = <Status>(status: Status) => ({ id: 'c', name: 'c', status, notes: '', output: '', type: 'ttl' });

function formatRecord(record: Answer): string {
  if (record.type === 'SRV') return `${record.data.weight} ${record.data.target}:${record.data.port}`;
  if (record.type === 'TXT') return [record.data].flat().join('');
  return (record as { data: string }).data;
}

async function openZone(...pairs: ReturnType<typeof jsonPair>[]) {
  const catalog = await startFixedCatalog(pairs);
  const meta = { Rack: 'r'.repeat(300), 'rfc1035-note': 'plain' };
  const local = new LocalNode('H1.lan', { meta, isServer: true }, () => '10.0.9.1');
  const nodes = new NodeDirectory(catalog, { local });
  onTestFinished(async () => {
    await Promise.all([catalog.close(), nodes.close()]);
  });
  const zone = new Zone({ domain: 'consul', datacenter: 'eu', catalog, nodes, ownAddress: () => undefined });
  const respond = (name: string, type: RecordType, bytesMax = TCP_BYTES_MAX, client = '') => {
    const query = parseQuery(encode({ type: 'query', questions: [{ name, type }] })) as DnsQuery;
    return decode(encodeReply(query, zone.answer(query.question), bytesMax, client));
  };
  const ask = (name: string, type: RecordType = 'A') => {
    const { rcode } = zone.answer({ name, type });
    return rcode === 'NOERROR' ? respond(name, type).answers!.map(formatRecord).sort() : rcode;
  };
  expect(ask('h1.lan.node.consul')).toBe('SERVFAIL');
  await nodes.waitUntilReady(60_000);
  return { ask, respond, local };
}

describe('names', () => {
  it('may include the datacenter', async () => {
    const { ask } = await openZone(jsonPair('web', 'a', { tags: ['blue'] }));
    for (const name of [
      'web.service.EU',
      'blue.web.service.eu',
      '_web._tcp.service.eu',
      '_web._blue.eu',
      '_web._tcp',
      '0a000007.addr.eu',
      'web.service.eu.dc',
      'web.service.default.ns',
      'blue.web.service.default.ns.default.ap.eu.dc',
    ]) {
      expect(ask(`${name}.consul`), name).toEqual(['10.0.0.7']);
    }
    for (const parent of ['eu', 'service.eu', 'node', 'lan.node', '_tcp', 'dc', 'eu.dc', 'ns.eu.dc', 'default.ap'])
      expect(ask(`${parent}.consul`), parent).toEqual([]);
    for (const other of ['dc1', 'dc1.dc', 'staging.ns', 'staging.ap.eu.dc', 'west.peer'])
      expect(ask(`web.service.${other}.consul`), other).toBe('NXDOMAIN');
  });

  it('distinguish similar services and tags, even if one is failing', async () => {
    const { ask } = await openZone(
      jsonPair('order_db', 'a', { ip: '10.0.0.1', tags: ['a_b', 'c_d', 'e_f'] }),
      jsonPair('order_db', 'b', { ip: '10.0.0.2', tags: ['a-b'] }),
      jsonPair('order_db', 'c', { tags: ['e-f'], state: 'failing' }),
      jsonPair('order-db', 'a', { ip: '10.0.0.3', tags: ['c-d'] }),
      jsonPair('user_db', 'a'),
      jsonPair('user-db', 'a', { state: 'failing' }),
    );
    expect(ask('order_db.service.consul')).toEqual(['10.0.0.1', '10.0.0.2']);
    expect(ask('order-db.service.consul')).toEqual(['10.0.0.3']);
    expect(ask('a-b.order_db.service.consul')).toEqual(['10.0.0.2']);
    expect(ask('c-d.order_db.service.consul')).toEqual(['10.0.0.1']);
    expect(ask('e-f.order_db.service.consul')).toBe('NXDOMAIN');
    expect(ask('user-db.service.consul')).toBe('NXDOMAIN');
    expect(ask('1.0.0.10.in-addr.arpa', 'PTR')).toEqual(['order_db.service.consul']);
  });

  it('resolve for nodes, and for servers while they are healthy', async () => {
    const { ask, local } = await openZone();
    expect(ask('consul.service.consul', 'SRV')).toEqual(['1 0a000901.addr.consul:8300']);
    expect(ask('0a000901.addr.consul')).toEqual(['10.0.9.1']);
    local.setChecks([check('critical' as const)]);
    expect(ask('consul.service.consul')).toBe('NXDOMAIN');
    expect(ask('h1.lan.node.eu.consul')).toEqual(['10.0.9.1']);
    expect(ask('h1.lan.node.consul', 'AAAA')).toEqual([]);
    expect(ask('h1.lan.node.consul', 'TXT')).toEqual([`Rack=${'r'.repeat(300)}`, 'plain']);
    expect(ask('1.9.0.10.in-addr.arpa', 'PTR')).toEqual(['H1.lan.node.eu.consul']);
    expect(ask('h2.node.consul')).toBe('NXDOMAIN');
  });
});

it('uses the warning weight, unless the weight is 0', async () => {
  const consul = { id: 'a', warningWeight: 2, checks: [check('warning')] };
  const { ask } = await openZone(
    jsonPair('web', 'a', { weight: 9, consul }),
    jsonPair('web', 'b', { weight: 0, port: 81, consul }),
  );
  expect(ask('web.service.consul', 'SRV')).toEqual(['0 0a000007.addr.consul:81', '2 0a000007.addr.consul:80']);
});

it('omits addresses with weight 0, unless there are no others', async () => {
  const { ask } = await openZone(
    jsonPair('web', 'a', {}),
    jsonPair('web', 'b', { ip: '10.0.0.8', weight: 0, tags: ['next'] }),
    jsonPair('web', 'c', { ip: '10.0.0.9', consul: { id: 'c', warningWeight: 0, checks: [check('warning')] } }),
  );
  expect(ask('web.service.consul')).toEqual(['10.0.0.7', '10.0.0.9']);
  expect(ask('next.web.service.consul')).toEqual(['10.0.0.8']);
});

it('compares weights within an IP family', async () => {
  const { ask } = await openZone(jsonPair('web', 'a', { weight: 0 }), jsonPair('web', 'b', { ip: 'fd00::1' }));
  expect(ask('web.service.consul')).toEqual(['10.0.0.7']);
});

it('ignores the SRV priority in Consul metadata', async () => {
  const { respond } = await openZone(jsonPair('web', 'a', { attrs: { priority: '5' }, consul: { id: 'a' } }));
  expect(respond('web.service.consul', 'SRV').answers).toMatchObject([{ data: { priority: 1 } }]);
});

describe('a hostname used as an address', () => {
  const resolved = jsonPair('db', 'a', { node: 'ext', consul: { id: 'a', hostname: 'db.test' } });
  const unresolved = (name: string, hostname: string, status = 'passing') =>
    jsonPair(name, 'u', {
      state: 'starting',
      weight: 0,
      consul: { id: 'u', hostname, isUnresolved: true, checks: [check(status)] },
    });

  it('is returned as a CNAME followed by the resolved address', async () => {
    const { ask, respond } = await openZone(resolved, unresolved('db', 'other.test'));
    const glue = { name: 'db.test', type: 'A', data: '10.0.0.7' };
    expect(respond('db.service.consul', 'A').answers).toMatchObject([{ type: 'CNAME', data: 'db.test' }, glue]);
    expect(ask('db.service.consul', 'SRV')).toEqual(['1 db.test:80', '1 other.test:80']);
    expect(respond('db.service.consul', 'SRV').additionals).toMatchObject([glue]);
    expect(ask('ext.node.consul')).toEqual(['db.test']);
  });

  it('is omitted if any instance has an IP address', async () => {
    const { ask } = await openZone(resolved, jsonPair('db', 'b', { ip: '10.0.0.8' }));
    expect(ask('db.service.consul')).toEqual(['10.0.0.8']);
  });

  it('has no address record while unresolved, and still requires passing checks', async () => {
    const { ask } = await openZone(unresolved('db', 'db.test.'), unresolved('down', 'db.test', 'critical'));
    expect(ask('db.service.consul')).toEqual(['db.test']);
    expect(ask('down.service.consul')).toBe('NXDOMAIN');
    expect(ask('7.0.0.10.in-addr.arpa', 'PTR')).toBe('REFUSED');
  });

  it('is resolved within the zone, without loops', async () => {
    const { ask } = await openZone(unresolved('db', 'h1.lan.node.consul'), unresolved('loop', 'loop.service.consul'));
    expect(ask('db.service.consul')).toEqual(['10.0.9.1', 'h1.lan.node.consul']);
    expect(ask('loop.service.consul')).toEqual(['loop.service.consul']);
  });
});

describe.each(['A', 'SRV'] as const)('a truncated %s answer', (type) => {
  const many = Array.from({ length: 100 }, (_, i) => jsonPair('web', `i${i}`, { ip: `10.0.0.${i}` }));
  async function createSubsetResolver(pairs: typeof many) {
    const { respond } = await openZone(...pairs);
    return (client: string) => respond('web.service.consul', type, 512, client).answers!.map(formatRecord).sort();
  }
  const clients = Array.from({ length: 100 }, (_, i) => `10.1.0.${i}`);

  it('changes by at most one record when an instance is removed, and spreads clients across all instances', async () => {
    const [before, after] = [await createSubsetResolver(many), await createSubsetResolver(many.slice(1).reverse())];
    for (const client of clients) {
      expect(after(client)).toEqual(
        expect.arrayContaining(before(client).filter((text) => !/0\.0\.0$|0a000000/.test(text))),
      );
    }
    expect(new Set(clients.flatMap(before)).size).toBe(many.length);
  });

  it('keeps the records with the preferred priority', async () => {
    const subset = await createSubsetResolver([
      ...many,
      jsonPair('web', 'first', { ip: '10.9.9.9', attrs: { priority: '0' } }),
    ]);
    for (const client of clients) expect(subset(client).join()).toMatch(/10\.9\.9\.9|0a090909/);
  });
});
