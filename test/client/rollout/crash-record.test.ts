import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { recordCrash } from '../../../client/rollout/crash-record.ts';
import { GroupKeys } from '../../../client/rollout/group-keys.ts';
import { STARTUP_MS } from '../../../model/rollouts/policy.ts';
import { parseCrash } from '../../../model/rollouts/records.ts';
import { startNode } from '../../../server/programs/embedded/embedded.ts';

it.each([
  [1_000, true],
  [STARTUP_MS, false],
])('after a crash loop, one exit %i ms into a run with new values continues the loop: %s', async (ranMs, isRepeat) => {
  const node = await startNode();
  const client = new Client({ endpoints: [node.endpoint] });
  onTestFinished(async () => {
    client.close();
    await node.stop();
  });
  const keys = new GroupKeys({ prefix: '/web/', group: 'web' });
  for (const revision of [1, 1, 2]) {
    const change = { track: 't', revision, stamps: { '/web/': [revision, 1] as const }, releases: {} };
    await recordCrash(client, keys, { instance: 'a', change, reason: 'exited' }, ranMs, {});
  }
  const stored = await client.get(keys.record('crashes', 'a'));
  expect(parseCrash(Buffer.from(stored!.value).toString())).toMatchObject({ isRepeat });
});
