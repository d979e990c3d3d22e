import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { parseLayout } from '../../../../registrator/layouts/layouts.ts';
import { type RunningStore, startStore } from '../../store.ts';
import { startApiAgent } from '../api/agent.ts';

/** The CoreDNS default for records without a priority. */
const DEFAULT_PRIORITY = 10;

interface LookupResult {
  host: string;
  port: number;
  priority: number;
  ttl: number;
}

/**
 * Looks up a name in the same order as the CoreDNS etcd plugin: first every key under the name, then the name itself.
 * The TTL is the minimum of the record's TTL and the low 32 bits of the lease ID.
 */
async function lookUp(client: Client, name: string): Promise<LookupResult[]> {
  const path = `/skydns/${name.split('.').reverse().join('/')}`;
  const children = await client.getPrefix(`${path}/`);
  const exact = children.kvs.length === 0 ? await client.get(path) : undefined;
  return [...children.kvs, ...(exact === undefined ? [] : [exact])].map(({ value, lease }) => {
    const record = JSON.parse(Buffer.from(value).toString());
    const leaseTtl = Number(BigInt.asUintN(32, lease)) || Number.POSITIVE_INFINITY;
    const ttl = Math.min(leaseTtl, record.ttl || Number.POSITIVE_INFINITY);
    return { host: record.host, port: record.port, priority: record.priority || DEFAULT_PRIORITY, ttl };
  });
}

describe('CoreDNS lookups in the skydns layout', () => {
  let store: RunningStore;
  let client: Client;
  let agent: Awaited<ReturnType<typeof startApiAgent>>;

  beforeAll(async () => {
    store = await startStore();
    client = new Client({ endpoints: [store.endpoint] });
    agent = await startApiAgent({ endpoint: store.endpoint, layouts: [parseLayout('skydns:example.org')] });
  });
  afterAll(async () => {
    await agent?.stop();
    client?.close();
    await store?.stop();
  });

  it('return the healthy instances for a service or the whole domain, with a short TTL', async () => {
    for (const port of [8080, 8081]) await agent.ask('POST', '/services', { name: 'shop', port });
    await agent.ask('POST', '/services', { name: 'db', port: 5432 });
    await agent.ask('POST', '/services', { name: 'shop', port: 1, check: { ttl: '1m' } });
    const all = await lookUp(client, 'shop.example.org');
    expect(all.map(({ host, port }) => `${host}:${port}`).sort()).toEqual(['10.0.0.7:8080', '10.0.0.7:8081']);
    for (const { priority, ttl } of all) expect([priority, ttl <= 5]).toEqual([DEFAULT_PRIORITY, true]);
    // An SRV record's target is a subdomain of the service name.
    expect(await lookUp(client, 'h1-shop-8081.shop.example.org')).toMatchObject([{ port: 8081 }]);
    expect(await lookUp(client, 'example.org')).toHaveLength(3);
    expect(await lookUp(client, 'nothing.example.org')).toEqual([]);
  });
});
