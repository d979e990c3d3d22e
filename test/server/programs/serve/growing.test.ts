import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type RunningCluster, startCluster } from '../../../support/roster.ts';

/** The first member is killed when the addition of the second one exists only in its log. */
describe('a cluster that grows from one member to two', () => {
  let cluster: RunningCluster;
  beforeAll(async () => {
    // Applied entries stay in memory for longer than the test takes.
    cluster = await startCluster(1, ['--backend-batch-interval', '60s']);
  });
  afterAll(() => cluster.stop());

  it('continues with its second member if the first is killed right after the addition', async () => {
    const first = cluster.members[0]!;
    const second = await cluster.place('m2');
    const added = await fetch(`http://${first.endpoint}/v3/cluster/member/add`, {
      method: 'POST',
      body: JSON.stringify({ peerURLs: [second.peerUrl] }),
    });
    expect(added.status).toBe(200);
    await first.kill();
    first.launch();
    // The second member asks the first one for the members, and the first one needs the vote of the second.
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
