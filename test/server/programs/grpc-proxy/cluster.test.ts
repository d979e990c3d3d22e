import { afterAll, beforeAll, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { type RunningCluster, startCluster } from '../../../support/roster.ts';
import { WAIT_TIMEOUT_MS } from '../../../support/timeouts.ts';
import { startTestProxy } from './start.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS, interval: 100 };

let cluster: RunningCluster;
beforeAll(async () => {
  cluster = await startCluster(3, ['--heartbeat-interval', '50', '--election-timeout', '500']);
});
afterAll(() => cluster.stop());

it('proxy clients lose no events or leases when the upstream member is killed', async () => {
  const proxy = await startTestProxy(cluster.endpoints.join(','));
  const clients = Array.from({ length: 5 }, () => new Client({ endpoints: [proxy.endpoint] }));
  try {
    const seen = clients.map((client) => {
      const values: string[] = [];
      const read = async () => {
        for await (const item of client.watch('k/', { prefix: true, start_revision: 1 })) {
          if (item.kind === 'events') values.push(...item.events.map(({ kv }) => Buffer.from(kv!.value).toString()));
        }
      };
      void read().catch(() => {});
      return values;
    });
    const writer = clients[0]!;
    const lease = await writer.keepLease(5);
    await writer.put('k/lease', 'alive', { lease: lease.id });
    const written = ['alive'];
    for (let round = 0; round < 2; round++) {
      const member = cluster.members[round]!;
      await member.kill();
      for (let i = 0; i < 3; i++) {
        const value = `${round}/${i}`;
        // The client does not retry a put whose response was lost, so the test does. The watches show how many times
        // the put took effect.
        await expect.poll(() => writer.put(`k/${i}`, value).then(Boolean, () => false), POLL_OPTIONS).toBe(true);
        written.push(value);
      }
      await member.start();
    }
    for (const values of seen) {
      await expect.poll(() => values.at(-1), POLL_OPTIONS).toBe(written.at(-1));
      expect([...new Set(values)]).toEqual(written);
      expect(values).toEqual(seen[0]);
    }
    expect(lease.lost.aborted).toBe(false);
    expect(Buffer.from((await writer.get('k/lease'))!.value).toString()).toBe('alive');
  } finally {
    for (const client of clients) client.close();
    await proxy.close();
  }
});
