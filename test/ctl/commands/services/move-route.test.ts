import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { formatPublishedKey } from '../../../../model/renderer-report.ts';
import { DEFAULT_POLICY } from '../../../../model/routes/policy.ts';
import { REPORTED_OWNERS_MAX, type RoutingReport } from '../../../../model/routing-report.ts';
import { OWNERS_PREFIX } from '../../../../model/routes/owner-record.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { rosterctl } from '../../run-ctl.ts';

let store: EmbeddedStore;
let client: Client;
beforeAll(async () => {
  store = await startEmbedded();
  client = new Client({ endpoints: [store.endpoint] });
});
afterAll(async () => {
  client.close();
  await store.stop();
});
beforeEach(async () => {
  await client.delete('/', { prefix: true });
  await client.put(`${OWNERS_PREFIX}a.com/x,shop`, '{"sinceMs":1}');
  await register('next', 'a.com/x:strip');
  await register('shop', 'a.com/x');
  await report('lb-1', { readsOwners: true, owners: [{ route: 'a.com/x', service: 'shop' }] });
});

const run = (command: string) => rosterctl(['--endpoints', store.endpoint, ...command.split(' ')], { columns: 200 });
const register = (name: string, route: string, fields = {}) =>
  client.put(`/catalog/${name}/1`, JSON.stringify({ ip: '10.0.0.1', port: 80, routes: [route], ...fields }));
const listOwners = async () => (await client.getPrefix(OWNERS_PREFIX)).kvs.map(({ key }) => key.split(',')[1]);

function report(node: string, fields: Partial<RoutingReport>) {
  const routing = { policy: DEFAULT_POLICY, retained: [], held: [], refused: [], certificateProblems: [], ...fields };
  const record = { resource: 'r', prefixes: [], reloads: 1, state: 'ok', services: {}, otherServices: {}, routing };
  return client.put(formatPublishedKey(node, 'r'), JSON.stringify(record));
}

it('names the owner and the command, also while the owner has no instance', async () => {
  await client.delete('/catalog/shop/1');
  const reason = 'the route belongs to shop; to move it, run: rosterctl route move a.com/x next';
  const { stdout } = await run('route list');
  expect(stdout).toMatch(/a\.com\/x +shop +0\/0 +retained \(503\)/);
  expect(stdout).toContain(reason);
  expect((await run('failing')).stdout).toContain(reason);
});

it('shows where a renderer without owners serves another service', async () => {
  await report('lb-2', {});
  expect((await run('route list shop')).stdout).toContain('active on lb-1; conflict on lb-2');
  expect((await run('route move a.com/x next')).stderr).toContain('Warning: route owners are not read on lb-2');
});

it('does not guess an owner that the report has no room for', async () => {
  const owners = Array.from({ length: REPORTED_OWNERS_MAX }, (_, at) => ({ route: `${at}.com`, service: 'other' }));
  await report('lb-1', { readsOwners: true, owners });
  expect((await run('route list shop')).stdout).toMatch(/shop +\S+ +unknown/);
});

it('moves a route, whatever its options and case, and repeats without a change', async () => {
  expect(await run('route move A.com/x:strip next -w json')).toMatchObject({
    code: 0,
    stdout: '{"route":"a.com/x","service":"next","previous":"shop"}\n',
  });
  expect(await listOwners()).toEqual(['next']);
  expect(await run('route move a.com/x next')).toMatchObject({ code: 0, stdout: 'a.com/x already belongs to next.\n' });
});

it.each([
  ['b.com next', 'no service declares this route', async () => {}],
  ['https://a.com next', 'remove the scheme', async () => {}],
  ['a.com/x nxet', 'no instance of "nxet" declares this route', async () => {}],
  ['a.com/x next', 'no instance of "next" declares this route', () => register('next', 'a.com')],
  ['a.com/x next --force', 'cannot be served', () => register('next', 'a.com/x:typo')],
  ['a.com/x next', 'has no healthy instance', () => register('next', 'a.com/x', { state: 'failing' })],
  ['a.com/x next', 'route owners are not read on lb-1', () => report('lb-1', {})],
  [
    'a.com/x next --force',
    'a.com is assigned to shop',
    () => report('lb-1', { readsOwners: true, policy: { ...DEFAULT_POLICY, domains: { 'a.com': ['shop'] } } }),
  ],
])('fails and changes nothing for %s: %s', async (words, message, prepare) => {
  await prepare();
  const { code, stderr } = await run(`route move ${words}`);
  expect([code === 0, stderr, await listOwners()]).toEqual([false, expect.stringContaining(message), ['shop']]);
});

it('moves a route to a service without a healthy instance with --force', async () => {
  await register('next', 'a.com/x', { state: 'failing' });
  expect([(await run('route move a.com/x next --force')).code, await listOwners()]).toEqual([0, ['next']]);
});
