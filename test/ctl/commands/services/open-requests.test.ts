import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { formatPublishedKey } from '../../../../model/renderer-report.ts';
import { startEmbedded } from '../../../support/embedded.ts';
import { rosterctl } from '../../run-ctl.ts';

const [INSTANCE, REPORT] = ['/catalog/web/a', formatPublishedKey('lb1', 'routes.toml')];
const ADDRESS = { ip: '10.0.0.7', port: 80 };

const formatReport = (services: object): string =>
  JSON.stringify({ resource: 'routes.toml', prefixes: [], state: 'ok', reloads: 1, services });
const formatCount = (connections: number): string =>
  formatReport({ web: { drained: [{ id: 'a', ...ADDRESS, connections }] } });

it.each<[string, (client: Client) => Promise<unknown>, number]>([
  ['fails if the renderer stops', (client) => client.delete(REPORT), 1],
  ['fails if the renderer no longer counts', (client) => client.put(REPORT, formatReport({ web: {} })), 1],
  ['succeeds once the count is 0', (client) => client.put(REPORT, formatCount(0)), 0],
  ['succeeds if the instance is gone', (client) => client.delete(INSTANCE).then(() => client.delete(REPORT)), 0],
])('drain --wait with an open request %s', async (_, change, code) => {
  const store = await startEmbedded();
  const client = new Client({ endpoints: [store.endpoint] });
  onTestFinished(async () => {
    client.close();
    await store.stop();
  });
  await client.put(INSTANCE, JSON.stringify({ ...ADDRESS, state: 'draining' }));
  await client.put(REPORT, formatCount(1));
  let changed: Promise<unknown> | undefined;
  const onStderr = (text: string): void => {
    if (text.includes('Waiting')) changed ??= change(client);
  };
  const line = `service drain web a --wait --timeout ${code === 0 ? '2m' : '3s'}`;
  const outcome = await rosterctl(['--endpoints', store.endpoint, ...line.split(' ')], { onStderr });
  await changed;
  expect(outcome.code, outcome.stderr).toBe(code);
  expect(outcome.stderr.includes('timed out')).toBe(code === 1);
});
