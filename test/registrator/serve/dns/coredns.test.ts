import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { parseLayout } from '../../../../registrator/layouts/layouts.ts';
import { type RunningStore, startStore } from '../../store.ts';
import { startApiAgent } from '../api/agent.ts';

/** CoreDNS' default for records without a priority. */
const PRIORITY = 10;

interface Found {
  host: string;
  port: number;
  priority: number;
  ttl: number;
}

/**
 * Looks a name up in the order of CoreDNS' etcd plugin: first everything below the name, then the name itself. Its TTL
 * is the smaller one of the record's and the lower 32 bits of the lease id.
 */
async function lookUp(client: Client, name: string): Promise<Found[]> {
  const path = `/skydns/${name.split('.').reverse().join('/')}`;
  const below = await client.getPrefix(`${path}/`);
  const exact = below.kvs.length === 0 ? await client.get(path) : undefined;
  return [...below.kvs, ...(exact === undefined ? [] : [exact])].map(({ value, lease }) => {
    const record = JSON.parse(Buffer.from(value).toString());
    const ofLease = Number(BigInt.asUintN(32, lease)) || Number.POSITIVE_INFINITY;
    const ttl = Math.min(ofLease, record.ttl || Number.POSITIVE_INFINITY);
    return { host: record.host, port: record.port, priority: record.priority || PRIORITY, ttl };
  });
}

describe('lookups of CoreDNS in the skydns layout', () => {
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

  it('find the healthy services of a name and of the domain, with a short TTL', async () => {
    for (const port of [8080, 8081]) await agent.ask('POST', '/services', { name: 'shop', port });
    await agent.ask('POST', '/services', { name: 'db', port: 5432 });
    await agent.ask('POST', '/services', { name: 'shop', port: 1, check: { ttl: '1m' } });
    const all = await lookUp(client, 'shop.example.org');
    expect(all.map(({ host, port }) => `${host}:${port}`).sort()).toEqual(['10.0.0.7:8080', '10.0.0.7:8081']);
    for (const { priority, ttl } of all) expect([priority, ttl <= 5]).toEqual([PRIORITY, true]);
    // The target of an SRV record is a name below the service.
    expect(await lookUp(client, 'h1-shop-8081.shop.example.org')).toMatchObject([{ port: 8081 }]);
    expect(await lookUp(client, 'example.org')).toHaveLength(3);
    expect(await lookUp(client, 'nothing.example.org')).toEqual([]);
  });
});
