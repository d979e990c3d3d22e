import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect, type RosterClient } from '../../../client/index.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';

let store: EmbeddedStore;
let client: RosterClient;

beforeAll(async () => {
  store = await startEmbedded();
  client = connect({ endpoints: [store.endpoint] });
});
afterAll(async () => {
  client.close();
  await store.stop();
});

async function ctl(line: string): Promise<void> {
  expect(await rosterctl(['--endpoints', store.endpoint, ...line.split(' ')])).toMatchObject({ code: 0 });
}

it.each([
  ['/config/anonymous/', {}],
  ['/config/named/', { instance: 'a' }],
])('keeps the values of the released prefix %s until a release empties it', async (prefix, options) => {
  await ctl(`config publish ${prefix} pool=1 -m First`);
  using running = await client.config(prefix, options);
  running.on('problem', () => {});
  await ctl(`del --prefix ${prefix}`);
  await expect.poll(() => running.problem?.message).toContain(`all keys under ${prefix} were deleted`);
  using started = await client.config(prefix, options);
  started.on('problem', () => {});
  expect([running.value, started.value]).toEqual([{ pool: '1' }, { pool: '1' }]);
  await ctl(`config publish ${prefix} --allow-empty -m Empty`);
  await expect.poll(() => [running.value, started.value, running.problem]).toEqual([{}, {}, undefined]);
});

it('applies the deletion of a prefix without releases', async () => {
  await client.put('/config/plain/pool', '1');
  using config = await client.config('/config/plain/');
  await ctl('del --prefix /config/plain/');
  await expect.poll(() => config.value).toEqual({});
});
