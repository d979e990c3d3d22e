import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../client/index.ts';
import { startNode } from '../../../server/programs/embedded/embedded.ts';
import { startCluster } from '../../support/roster.ts';

const QUOTA_BYTES = 1_000_000;

function openClient(endpoint: string): Client {
  const client = new Client({ endpoints: [endpoint], timeoutMs: 60_000 });
  onTestFinished(() => client.close());
  return client;
}

/** Rewrites three keys from 32 writers at full speed, and expects the store to end up within its quota. */
async function rewrite(endpoint: string, writes: number, valueBytes: number): Promise<void> {
  const client = openClient(endpoint);
  const value = 'v'.repeat(valueBytes);
  let left = writes;
  const write = async () => {
    while (left-- > 0) await client.put(`k${left % 3}`, value);
  };
  await Promise.all(Array.from({ length: 32 }, write));
  await expect.poll(async () => (await client.status(endpoint)).dbSizeInUse).toBeLessThanOrEqual(0.9 * QUOTA_BYTES);
  expect(await client.alarms()).toEqual([]);
}

it('never rejects rewrites on an embedded server', async () => {
  await using node = await startNode({ flags: { 'quota-backend-bytes': QUOTA_BYTES } });
  await rewrite(node.endpoint, 500, 100_000);
  await rewrite(node.endpoint, 20_000, 100);
});

it.each([[[]], [['--auto-compaction-retention=24h']]])(
  'never rejects rewrites through a follower with %j',
  async (flags) => {
    const cluster = await startCluster(3, [`--quota-backend-bytes=${QUOTA_BYTES}`, ...flags]);
    onTestFinished(() => cluster.stop());
    const statuses = await Promise.all(cluster.endpoints.map((endpoint) => openClient(endpoint).status(endpoint)));
    const follower = cluster.endpoints[statuses.findIndex(({ header, leader }) => header!.member_id !== leader)]!;
    await rewrite(follower, 300, 100_000);
    await rewrite(follower, 5000, 500);
  },
);

it('keeps all history and rejects writes with an explicit retention of 0', async () => {
  await using node = await startNode({ flags: { 'quota-backend-bytes': QUOTA_BYTES, 'auto-compaction-retention': 0 } });
  await expect(rewrite(node.endpoint, 100, 100_000)).rejects.toMatchObject({ code: 'NoSpace' });
  expect((await openClient(node.endpoint).range({ key: 'k0', revision: 2 })).kvs).toHaveLength(1);
});
