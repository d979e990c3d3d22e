import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { buildInstanceKeys, buildProcessKeys } from '../../../model/fleet/keys.ts';
import { readContents, startStore } from '../../../registrator/store.ts';
import { rosterctl } from '../../run-ctl.ts';

it('clears only the overrides of the stopped node', async () => {
  const store = await startStore();
  const client = new Client({ endpoints: [store.endpoint] });
  onTestFinished(() => {
    client.close();
    return store.stop();
  });
  const buildDrainKeys = (instance: string, node: string) => ({
    [`/_roster/overrides/${instance}`]: '{"state":"draining"}',
    [`/_roster/drains/${instance}`]: JSON.stringify({ state: 'draining', node }),
  });
  const others = {
    ...buildDrainKeys('web/running:web:80', 'running'),
    ...buildDrainKeys('web/old:web:80', 'old'),
    ...buildDrainKeys('web/moved', 'gone'),
    '/_roster/drains/web/running:replaced:80': '{}',
  };
  const keys = {
    ...others,
    ...buildDrainKeys('web/gone:web:80', 'gone'),
    ...buildDrainKeys('web/custom', 'gone'),
    '/_roster/drains/web/gone:replaced:80': '{}',
    '/_roster/overrides/db/gone:db:80': '{"weight":3}',
    ...buildProcessKeys('running', { services: { web: 1 } }),
    ...buildInstanceKeys('web', 'old', { state: 'draining' }),
    ...buildInstanceKeys('web', 'running', { id: 'moved', state: 'draining' }),
  };
  for (const [key, value] of Object.entries(keys)) await client.put(key, value);
  const forget = (node: string) => rosterctl(['--endpoints', store.endpoint, 'node', 'forget', node]);
  expect(await forget('gone')).toEqual({ code: 0, stdout: 'Forgot 3 overrides on gone.\n', stderr: '' });
  expect(await forget('gone')).toMatchObject({ code: 1, stderr: expect.stringContaining('not found') });
  for (const node of ['running', 'old']) {
    expect(await forget(node)).toMatchObject({ code: 1, stderr: expect.stringContaining('is alive') });
  }
  const remaining = await Promise.all(['overrides', 'drains'].map((kind) => readContents(client, `/_roster/${kind}/`)));
  expect({ ...remaining[0]!.pairs, ...remaining[1]!.pairs }).toEqual(others);
});
