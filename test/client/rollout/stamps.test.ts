import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { put } from '../../../client/kv/txn.ts';
import { readChange } from '../../../client/rollout/offer.ts';
import { areStampsCurrent } from '../../../client/rollout/stamps.ts';
import { startEmbedded } from '../../support/embedded.ts';

async function startWith(value: string) {
  const store = await startEmbedded();
  const client = new Client({ endpoints: [store.endpoint] });
  onTestFinished(async () => {
    client.close();
    await store.stop();
  });
  const { revision } = (await client.put('/config/web/pool', value)).header!;
  const { stamps } = await readChange(
    client,
    ['/config/web/'],
    { revision, releases: {}, canaries: [] },
    undefined,
    {},
  );
  return { client, stamps };
}

it('does not take values for current if a restored store has reused their revision', async () => {
  const [lost, restored] = [await startWith('tested'), await startWith('untested')];
  expect(restored.stamps).toEqual(lost.stamps);
  expect(await areStampsCurrent(lost.client, lost.stamps, {})).toBe(true);
  expect(await areStampsCurrent(restored.client, lost.stamps, {})).toBe(false);
});

it('takes values for current if one transaction has written many keys', async () => {
  const { client } = await startWith('first');
  const keys = Array.from({ length: 40 }, (_, at) => `/config/web/${at}`);
  const { revision } = (await client.txn({ success: keys.map((key) => put(key, Buffer.from(key))) })).header!;
  await client.put('/other', 'later');
  const origin = { revision, releases: {}, canaries: [] };
  const { stamps } = await readChange(client, ['/config/web/'], origin, undefined, {});
  await client.put('/other', 'even later');
  expect(await areStampsCurrent(client, stamps, {})).toBe(true);
});
