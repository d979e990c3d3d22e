/** Removing a service's last serving instance needs `--force`, and `--min-remaining` keeps more of them. */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { TestDeployment } from '../../../e2e/fleet/deployment.ts';
import { buildInstanceKeys, type Keys } from '../../../model/fleet/keys.ts';
import { type Store, tieredStores } from '../../stores.ts';

const WARNING = 'Warning: no healthy instance of "web" will remain in use; --min-remaining 1 prevents this\n';
const REJECTION =
  'Error: service "web" would have no serving instance left; nothing was changed\n' +
  'hint: start or resume another instance first, or add --force to accept the outage\n';

describe.each(tieredStores)('on %s', (_kind, start) => {
  let store: Store;
  let client: Client;
  let fixture: TestDeployment;
  const put = (keys: Keys) => Promise.all(Object.entries(keys).map(([key, value]) => client.put(key, value)));
  const listOverrides = async () =>
    (await fixture.ctl('get --prefix --keys-only /_roster/overrides/')).stdout.match(/\S+/g) ?? [];
  const startAgents = async (...nodes: string[]) => {
    await Promise.all(nodes.map((node, index) => fixture.startAgent(node, [{ name: 'web', port: 81 + index }])));
    await fixture.waitForOutput('service list', new RegExp(`web +${nodes.length}/`));
  };

  beforeAll(async () => {
    store = await start();
    client = new Client({ endpoints: [store.endpoint] });
  });
  beforeEach(() => {
    fixture = new TestDeployment(store.endpoint);
    return async () => {
      await fixture.close();
      await client.delete('/', { prefix: true });
    };
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });

  it.each([
    ['service drain web --node b', 'draining'],
    ['service maintenance web --node b', 'maintenance'],
    ['node drain b', 'draining'],
    ['service weight web --node b 0', '"weight":0'],
  ])('%s removes the last instance only deliberately, and never with --min-remaining', async (line, override) => {
    await startAgents('a', 'b');
    expect(await fixture.ctl('service drain web --node a --min-remaining 2')).toMatchObject({ code: 1 });
    expect(await fixture.ctl('service drain web --node a --min-remaining 1')).toMatchObject({ code: 0, stderr: '' });
    expect(await fixture.ctl(`${line} --min-remaining 1`)).toMatchObject({
      code: 1,
      stderr: 'Error: service "web" would keep 0 healthy instances, but --min-remaining is 1; nothing was changed\n',
    });
    const isDeliberate = override === 'maintenance';
    if (!isDeliberate) {
      expect(await fixture.ctl(line)).toMatchObject({ code: 1, stderr: REJECTION });
      expect(await fixture.ctl(`${line} --force --min-remaining 1`)).toMatchObject({ code: 1 });
    }
    expect(await listOverrides()).toHaveLength(1);
    const { code, stderr } = await fixture.ctl(isDeliberate ? line : `${line} --force`);
    expect(code).toBe(0);
    expect(stderr).toMatch(line.includes('weight') ? /^Warning: all weights .*\n$/ : isDeliberate ? WARNING : /^$/);
    expect((await fixture.ctl('get /_roster/overrides/web/b:web:82')).stdout).toContain(override);
  });

  it("protects a route's last instance if the others lack the route, or have misspelled it", async () => {
    await put({
      ...buildInstanceKeys('web', 'old', { routes: ['a.test', 'b.test/api:strip', 'c.test'] }),
      ...buildInstanceKeys('web', 'new', { routes: ['a.test:sticky', 'b.test/api:stirp'] }),
    });
    expect(await fixture.ctl('service drain web --node old --min-remaining 1')).toMatchObject({
      code: 1,
      stderr: REJECTION.replace('service "web"', 'routes "b.test/api" and "c.test"'),
    });
    const routes = [
      { route: 'b.test/api:strip', state: 'conflict' },
      { route: 'c.test', state: 'active' },
    ];
    await put({ '/_roster/traffic/web/routes/lb': JSON.stringify({ node: 'lb', routes }) });
    const { stderr } = await fixture.ctl('service drain web --node old');
    expect(stderr).toBe(REJECTION.replace('service "web"', 'route "c.test"'));
    expect(await listOverrides()).toEqual([]);
    // No agent applies it.
    await fixture.ctl('service drain web --node old --min-remaining 1 --force --timeout 1ms');
    expect(await listOverrides()).toHaveLength(1);
  });

  it('counts only healthy instances that receive traffic', async () => {
    await startAgents('a');
    const failure = { since: '2026-03-03T07:12:04.000Z', address: '10.0.0.1:80', agent: 'e', host: 'e', checks: [] };
    await put({
      ...buildInstanceKeys('web', 'b', { state: 'starting' }),
      ...buildInstanceKeys('web', 'c', { attrs: { weight: '0' } }),
      ...buildInstanceKeys('web', 'd'),
      '/_roster/overrides/web/d:web:80': '{"state":"draining"}',
      ...buildInstanceKeys('web', 'e'),
      '/_roster/failures/web/e:web:80': JSON.stringify(failure),
      '/catalog/web/f:web:80': 'junk',
    });
    const crashed = await fixture.startAgent('g', [{ name: 'web', port: 87 }], ['--ttl', '60']);
    await fixture.waitForOutput('get --prefix --keys-only /_roster/holds/', /g:web:87/);
    await crashed.stop('SIGUSR2');
    for (const root of ['services', 'catalog']) await client.delete(`/${root}/web/g:web:87`);
    await fixture.waitForOutput('service get web', /g:web:87 .* expired/);
    expect((await fixture.ctl('node drain a --min-remaining 1')).stderr).toContain('would keep 0 healthy instances');
    expect(await fixture.ctl('node drain a')).toMatchObject({ code: 1, stderr: REJECTION });
  });

  it('lets all but one of many concurrent drains succeed', async () => {
    const nodes = [...'abcdefghijkl'];
    await startAgents(...nodes);
    const outcomes = await Promise.all(
      nodes.map((node, at) =>
        fixture.ctl(
          [`node drain ${node}`, `service drain web --node ${node}`, `service weight web --node ${node} 0`][at % 3]!,
        ),
      ),
    );
    expect(outcomes.filter(({ code }) => code !== 0).map(({ stderr }) => stderr)).toEqual([REJECTION]);
  });

  it('names every service that a node drain would empty', async () => {
    await fixture.startAgent(
      'a',
      ['api', 'db', 'web'].map((name, at) => ({ name, port: 81 + at })),
    );
    await put(buildInstanceKeys('db', 'b'));
    expect((await fixture.ctl('node drain a')).stderr).toContain('services "api" and "web" would have no serving');
    expect(await listOverrides()).toEqual([]);
  });

  it('enforces --min-remaining across concurrent commands', async () => {
    const nodes = ['a', 'b', 'c', 'd', 'e'];
    await startAgents(...nodes);
    const outcomes = await Promise.all(
      nodes.map((node) => fixture.ctl(`service drain web --node ${node} --min-remaining 3`)),
    );
    expect(outcomes.filter(({ code }) => code === 0)).toHaveLength(2);
    expect(outcomes.filter(({ stderr }) => stderr.includes('would keep 2 healthy instances'))).toHaveLength(3);
    expect(await listOverrides()).toHaveLength(2);
  });

  it('drains either all or none of the services on a large node', async () => {
    const services = Array.from({ length: 70 }, (_, index) => ({ name: `s${index}`, port: 100 + index }));
    await fixture.startAgent('a', services);
    for (const { name } of services.slice(0, -1)) await put(buildInstanceKeys(name, 'b'));
    await fixture.waitForOutput('node list', /^a .* 70 /m);
    expect((await fixture.ctl('node drain a --min-remaining 1')).stderr).toContain('service "s69" would keep 0');
    expect(await listOverrides()).toEqual([]);
    await put(buildInstanceKeys('s69', 'b'));
    expect(await fixture.ctl('node drain a --min-remaining 1')).toMatchObject({ code: 0, stderr: '' });
    expect(await listOverrides()).toHaveLength(71);
  });
});
