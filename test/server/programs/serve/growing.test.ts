import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type RunningCluster, startCluster } from '../../../support/roster.ts';

/** The first member is killed while the entry that adds the second member exists only in its log. */
describe('growing a cluster from one member to two', () => {
  let cluster: RunningCluster;
  beforeAll(async () => {
    // Keep applied entries in memory for the duration of the test.
    cluster = await startCluster(1, ['--backend-batch-interval', '60s']);
  });
  afterAll(() => cluster.stop());

  it('recovers if the first member is killed right after adding the second', async () => {
    const first = cluster.members[0]!;
    const second = await cluster.prepareMember('m2');
    const added = await fetch(`http://${first.endpoint}/v3/cluster/member/add`, {
      method: 'POST',
      body: JSON.stringify({ peerURLs: [second.peerUrl] }),
    });
    expect(added.status).toBe(200);
    await first.kill();
    first.launch();
    // The second member needs the first for the member list, and the first needs the second's vote.
    await expect
      .poll(
        () =>
          fetch(`${first.peerUrl}/version`).then(
            ({ ok }) => ok,
            () => false,
          ),
        { timeout: 60_000 },
      )
      .toBe(true);
    await second.start();
    for (const { endpoint } of cluster.members) {
      const list = await fetch(`http://${endpoint}/v3/cluster/member/list`, { method: 'POST', body: '{}' });
      expect(((await list.json()) as { members: unknown[] }).members).toHaveLength(2);
    }
  });
});
