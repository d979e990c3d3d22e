import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type ConfigOptions, connect, type RosterClient } from '../../../../client/index.ts';
import { SUBSCRIBERS_PREFIX } from '../../../../model/releases/report.ts';
import { rosterctl } from '../../run-ctl.ts';
import { type Store, tieredStores } from '../../stores.ts';

const PROD = '/config/prod/';
const [SHOP, DB] = [`${PROD}shop/`, `${PROD}db/`];
const schema = z.object({ pool: z.coerce.number<string>().max(40) });
const POLL = { timeout: 60_000 };

describe.each(tieredStores)('a release that encloses the prefixes of its instances, on %s', (_kind, start) => {
  let store: Store;
  let client: RosterClient;
  const opened: { close(): void }[] = [];
  const run = (...args: string[]) => rosterctl(args, { env: { ETCDCTL_ENDPOINTS: store.endpoint } });
  const publish = (...args: string[]) => run('config', 'publish', PROD, ...args, '-m', 'Change');
  const readStatusOf = async (prefix: string) => (await run('config', 'status', prefix, '--all')).stdout;
  const readStatus = () => readStatusOf(PROD);
  const open = async <T>(prefixes: string | string[], options: ConfigOptions<T>) => {
    const config = await client.config(prefixes, options);
    opened.push(config);
    return config;
  };
  const awaitInstances = (count: number) => expect.poll(readStatus, POLL).toContain(`on ${count} of ${count} `);
  const listReportKeys = async () => (await client.etcd.getPrefix(SUBSCRIBERS_PREFIX)).kvs.map(({ key }) => key);

  beforeAll(async () => {
    store = await start();
    client = connect({ endpoints: [store.endpoint], timeoutMs: 30_000 });
  });
  beforeEach(async () => {
    await client.put(`${SHOP}pool`, '10');
    await client.put(`${DB}pool`, '5');
  });
  afterEach(async () => {
    for (const config of opened.splice(0)) config.close();
    await expect.poll(listReportKeys, POLL).toEqual([]);
    await client.etcd.delete('/', { prefix: true });
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });

  it('adopts the instances that started before it', async () => {
    await open(SHOP, { instance: 'shop-1' });
    await open(DB, { instance: 'db-1' });
    await expect.poll(listReportKeys, POLL).toHaveLength(2);
    await publish();
    await expect.poll(listReportKeys, POLL).toEqual(['db-1', 'shop-1'].map((name) => SUBSCRIBERS_PREFIX + PROD + name));
    expect(await readStatusOf(SHOP)).toBe(
      `${SHOP} is released as part of ${PROD}.\nRelease 1: running on 1 of 1 instances.\n  shop-1\n`,
    );
  });

  it('chooses its canaries among the instances that read a changed key', async () => {
    await publish();
    const shop = await open(SHOP, { schema, instance: 'shop-1' });
    for (const n of [1, 2, 3]) await open(DB, { schema, instance: `db-${n}` });
    await awaitInstances(4);
    expect((await publish('mail/pool=1', '--canary', '1')).stderr).toContain('no instance reads a key');
    expect((await publish('shop/pool=20', '--canary', 'instance=db-1')).stderr).toContain(
      'no instance with instance=db-1 reads a key',
    );
    expect(await publish('shop/pool=50', '--canary', '10%', '--promote-after', '1m')).toMatchObject({
      code: 1,
      stdout: expect.stringContaining('on 1 of 1 instances (shop-1)'),
      stderr: expect.stringContaining('shop-1 rejected release 2'),
    });
    await publish('shop/pool=20', '--canary', '1');
    await expect.poll(() => shop.value.pool, POLL).toBe(20);
    expect(await client.get(`${SHOP}pool`)).toBe('10');
  });

  it('never promotes a canary whose keys a later layer overrides', async () => {
    await publish();
    await open([DB, SHOP], { instance: 'shop-1' });
    await awaitInstances(1);
    expect(await publish('db/pool=6', '--canary', '1', '--promote-after', '1s')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('the canary proves nothing'),
    });
    expect(await client.get(`${DB}pool`)).toBe('5');
    await publish('db/pool=6', '--canary', '1');
    await expect.poll(async () => (await run('config', 'status', PROD)).stderr, POLL).toContain('proves nothing');
    expect((await run('config', 'promote', PROD)).stderr).toContain('Warning: the canary proves nothing');
  });

  it('keeps the rejection of one part while the same instance accepts another', async () => {
    await publish();
    await open(SHOP, { schema, instance: 'app' });
    const db = await open(DB, { schema, instance: 'app' });
    await publish('shop/pool=50', 'db/pool=6');
    await expect.poll(() => db.value.pool, POLL).toBe(6);
    await expect.poll(readStatus, POLL).toContain('app is running release 1 because it rejected release 2');
  });

  it('provides the values for an instance that cannot start with the current keys', async () => {
    await publish();
    await publish('shop/pool=50');
    expect((await open(SHOP, { schema, instance: 'shop-1' })).value).toEqual({ pool: 10 });
    await expect.poll(readStatus, POLL).toContain('shop-1 is running release 1 because it rejected release 2');
  });

  it('protects against the deletion of the whole prefix, but not of one part', async () => {
    await publish();
    const [shop, db] = [await open(SHOP, { instance: 'shop-1' }), await open(DB, { instance: 'db-1' })];
    shop.on('problem', () => {});
    db.on('problem', () => {});
    await client.etcd.delete(DB, { prefix: true });
    await expect.poll(() => db.value, POLL).toEqual({});
    await client.etcd.delete(PROD, { prefix: true });
    await expect.poll(() => shop.problem?.message, POLL).toContain(`all keys under ${PROD} were deleted`);
    expect(shop.value).toEqual({ pool: '10' });
  });
});
