import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { utf8ToByteString } from '../../../../core/util/bytes.ts';
import { startRoster } from '../../../support/roster.ts';

const TTL_SECONDS = 10;

it("does not count the time a member was paused against a lease's TTL", async () => {
  const store = await startRoster();
  onTestFinished(() => store.stop());
  const client = new Client({ endpoints: [store.endpoint] });
  onTestFinished(() => client.close());
  const { ID } = await client.leaseGrant(TTL_SECONDS);
  await client.putRequest({ key: utf8ToByteString('/a'), lease: ID });

  process.kill(store.pid, 'SIGSTOP');
  await sleep((TTL_SECONDS + 1) * 1_000);
  process.kill(store.pid, 'SIGCONT');
  expect((await client.leaseTimeToLive(ID)).TTL).toBeGreaterThan(0);
  expect(await client.get('/a')).toBeDefined();

  await expect.poll(() => client.get('/a')).toBeUndefined();
});
