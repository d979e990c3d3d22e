import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { loadVersion } from '../../../client/rollout/version-values.ts';
import { readChange } from '../../../client/rollout/offer.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { startEmbedded } from '../../support/embedded.ts';

it('loads a version that an instance with wider permissions has recorded', async () => {
  const store = await startEmbedded();
  onTestFinished(() => store.stop());
  const setup = [
    'put /shop/pool 10',
    'user add root:pw',
    'user add shop:pw --preset renderer --prefix /shop/',
    'auth enable',
  ];
  for (const line of setup) expect((await rosterctl(['--endpoints', store.endpoint, ...line.split(' ')])).code).toBe(0);
  const [root, shop] = ['root', 'shop'].map((user) => {
    const client = new Client({ endpoints: [store.endpoint], user, password: 'pw' });
    onTestFinished(() => client.close());
    return client;
  }) as [Client, Client];
  const read = (client: Client) =>
    readChange(client, ['/shop', '/shop/'], { revision: 2, releases: {}, canaries: [] }, undefined, {});

  const baseline = await loadVersion(shop, await read(root), await read(shop), {});
  expect(baseline?.values).toEqual(new Map([['/shop/pool', '10']]));
});
