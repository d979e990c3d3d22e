import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { answerRateQueries } from '../../../../confd/traffic/rate-responder.ts';
import { formatPublishedKey, type PublishedTemplate } from '../../../../model/renderer-report.ts';
import { DEFAULT_POLICY } from '../../../../model/routes/policy.ts';
import type { RoutingReport } from '../../../../model/routing-report.ts';
import type { InstanceDefinition } from '../../../../model/services/instance.ts';
import { createLatency, observeLatency } from '../../../../model/traffic/latency.ts';
import type { CountedWindow } from '../../../../model/traffic/rate-records.ts';
import { buildInstanceKeys, buildProcessKeys, type Keys } from '../../../model/fleet/keys.ts';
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
beforeEach(() => client.delete('/', { prefix: true }));

const run = (...args: string[]) => rosterctl(['--endpoints', store.endpoint, ...args], { columns: 80 });

async function put(keys: Keys): Promise<void> {
  for (const [key, value] of Object.entries(keys)) await client.put(key, value);
}

const register = (name: string, routes: string[], fields: Partial<InstanceDefinition> = {}, node = 'app-1') =>
  put(buildInstanceKeys(name, node, { routes, ...fields }));

/** A list without digests matches any instances. */
async function report(node: string, routing: Partial<RoutingReport> = {}, fields: Partial<PublishedTemplate> = {}) {
  const record: PublishedTemplate = {
    resource: 'r.toml',
    dest: '/lb.conf',
    prefixes: [],
    reloads: 1,
    state: 'ok',
    services: {},
    otherServices: {},
    routing: { policy: DEFAULT_POLICY, retained: [], held: [], refused: [], certificateProblems: [], ...routing },
    ...fields,
  };
  await client.put(formatPublishedKey(node, 'r.toml'), JSON.stringify(record));
}

async function listStatuses(...args: string[]): Promise<string[]> {
  const routes = JSON.parse((await run('route', 'list', '-w', 'json', ...args)).stdout) as Record<string, string>[];
  return routes.map(({ route, service, status }) => `${route} ${service}: ${status}`);
}

describe('route list --traffic', () => {
  function answer(node: string, windows: CountedWindow[]): void {
    const stop = new AbortController();
    const answering = answerRateQueries(client, node, () => ({ node, windows }), stop.signal);
    onTestFinished(() => {
      stop.abort();
      return answering;
    });
  }
  const latency = createLatency();
  for (let at = 0; at < 100; at++) observeLatency(latency, at < 90 ? 0.02 : 2);
  const shop = { service: 'shop', route: 'shop.example.com', requests: 600, errors: 3 };

  beforeEach(async () => {
    await register('shop', ['shop.example.com:sticky']);
    await register('blog', ['blog.example.com']);
    for (const node of ['lb-1', 'lb-2']) await report(node);
  });

  it('adds up the load balancers, and does not take a silent log for an idle route', async () => {
    answer('lb-1', [{ seconds: 60, routes: [{ ...shop, latency }], isComplete: false }]);
    answer('lb-2', [{ seconds: 30, routes: [shop], isComplete: true }]);
    const { stdout, stderr } = await run('route', 'list', '--traffic');
    expect(stderr).toBe('');
    expect(stdout).toMatchInlineSnapshot(`
      "ROUTE                    SERVICE  HEALTHY  REQ/S  5XX   P50   P99   STATUS
      blog.example.com         blog     1/1      ?      ?     ?     ?     active
      shop.example.com:sticky  shop     1/1      30     0.5%  18ms  2.4s  active

      ? means unknown: no load balancer reported a request in the last minute.
      "
    `);
    expect((await client.getPrefix('/_roster/traffic/')).kvs).toEqual([]);
  });

  it('shows zero only if every load balancer confirms it', async () => {
    answer('lb-1', [{ seconds: 60, routes: [shop], isComplete: true }]);
    const partial = await run('route', 'list', '--traffic');
    expect(partial.stderr).toContain('no request counts from lb-2');
    expect(partial.stdout).toMatch(/blog +1\/1 +\? +\? .*shop +1\/1 +>=10 +0.5% +\? /s);
    answer('lb-2', [{ seconds: 60, routes: [], isComplete: true }]);
    expect((await run('route', 'list', '--traffic')).stdout).toMatch(/blog +1\/1 +0 +- .*shop +1\/1 +10 /s);
  });
});

describe('route list URL', () => {
  it('names the route, the forwarded path, and only the instances in use', async () => {
    await register('shop', ['shop.example.com']);
    await register('api', ['shop.example.com/api:strip'], { ip: '10.0.0.7', port: 80 });
    await register('api', ['shop.example.com/api:strip'], { state: 'failing' }, 'app-2');
    await register('api', ['shop.example.com/admin'], {}, 'app-3');
    await report('lb-1');
    const { stdout, stderr } = await run('route', 'list', 'https://Shop.example.com:8443/api/users?id=1');
    expect(stderr).toBe('');
    expect(stdout).toMatchInlineSnapshot(`
      "shop.example.com/api/users goes to api as /users, by the route
        shop.example.com/api:strip.

      INSTANCE      ADDRESS      WEIGHT
      app-1:api:80  10.0.0.7:80  1

      ROUTE                       SERVICE  HEALTHY  STATUS
      shop.example.com/api:strip  api      1/2      active
      "
    `);
  });

  it('says why the proxy answers by itself, for each load balancer that differs', async () => {
    await register('status', ['/status']);
    await register('admin', ['a.test/admin:use=sso', 'a.test/typo:stiky']);
    await report('lb-1', { refused: [{ route: 'a.test/admin', reason: 'no snippet' }] });
    await report('lb-2', { policy: { ...DEFAULT_POLICY, allowHostless: true } });
    const ask = async (url: string) => (await run('route', 'list', url)).stdout.replace(/\s+/g, ' ');
    expect(await ask('b.test/status')).toMatch(/^On lb-1, \S+ gets 404.* On lb-2, \S+ goes to status/);
    expect(await ask('a.test/admin')).toMatch(/^On lb-1, \S+ gets 503.* On lb-2, \S+ goes to admin.*no snippet/);
    expect(await ask('a.test/ADMIN')).toMatch(/^a.test\/ADMIN gets 400, because .* protected route/);
    expect(await ask('a.test/typo')).toMatch(/^a.test\/typo gets 503 .*"a.test\/typo:stiky" admin/);
  });

  it('counts held instances, and warns if no load balancer reports its policy', async () => {
    await register('shop', ['shop.example.com']);
    expect((await run('route', 'list', 'shop.example.com/')).stderr).toContain('may route the URL differently');
    await report('lb-1', { held: [{ route: 'shop.example.com', service: 'shop', count: 2 }] });
    const { answers } = JSON.parse((await run('route', 'list', '-w', 'json', 'shop.example.com/')).stdout);
    expect(answers).toMatchObject([{ service: 'shop', instances: [{ weight: 1 }], held: 2 }]);
  });

  it('explains how to write a URL', async () => {
    expect((await run('route', 'list', '/api')).stderr).toContain('write it as https://HOST/PATH');
    expect((await run('route', 'list', 'a.test')).stderr).toContain('rosterctl route list a.test/');
  });
});

describe('route list', () => {
  it('shows the options, and the renderers that do not apply them', async () => {
    await register('chat', ['chat.example.com:sticky']);
    await register('chat', ['chat.example.com:use=sso', 'chat.example.com/x:ues=sso'], {}, 'app-2');
    await report('lb-1', { refused: [] });
    await report('lb-2', { refused: [{ route: 'chat.example.com', reason: 'no snippet' }] });
    await report('lb-3', { refused: [{ reason: 'too many' }] });
    expect(await listStatuses()).toEqual([
      'chat.example.com/x:ues=sso chat: invalid',
      'chat.example.com:sticky:use=sso chat: active on lb-1; refused (503) on lb-2; unknown on lb-3',
    ]);
    expect((await run('route', 'list')).stdout).toMatch(/sticky:use=sso +chat +2\/2 /);
    const { stdout, code } = await run('failing');
    expect([code, stdout]).toEqual([1, expect.stringMatching(/on lb-2.*no snippet/s)]);
  });

  it('shows every declaration with its status and reason', async () => {
    await register('shop', ['Shop.example.com']);
    await register('shop', ['shop.example.com'], { ip: '127.0.0.1' }, 'app-2');
    await register('api', ['shop.example.com/api'], { state: 'failing' });
    await register('new', ['shop.example.com', '/all', 'a b']);
    await register('late', ['db.example.com']);
    await report('lb-1', {
      retained: [{ route: 'old.example.com', service: 'old' }],
      held: [{ route: 'db.example.com', service: 'db', count: 2 }],
    });
    expect((await run('route', 'list')).stdout).toMatchInlineSnapshot(`
      "ROUTE                 SERVICE  HEALTHY  STATUS
      /all                  new      1/1      rejected
      "a b"                 new      1/1      invalid
      db.example.com        db       0/2      active; 2 held
      db.example.com        late     1/1      conflict
      old.example.com       old      0/0      retained (503)
      shop.example.com      new      1/1      conflict
      shop.example.com      shop     2/2      active; instances rejected
      shop.example.com/api  api      0/1      no healthy instances (503)

      /all (new): a route without a host requires --allow-hostless-routes
      "a b" (new): a route cannot contain spaces or semicolons; separate routes with
        commas
      db.example.com (late): the route is served by db
      shop.example.com (new): the route is served by shop
      shop.example.com (shop): 127.0.0.1 is a loopback address; set --allow-loopback
        to route to it
      shop.example.com/api (api): no instance is in use: 1 unhealthy
      "
    `);
  });

  it('calls a route active only if a renderer confirms it', async () => {
    await register('shop', ['a.example.com']);
    const expectStatus = async (status: string) =>
      expect(await listStatuses()).toEqual([`a.example.com shop: ${status}`]);
    await expectStatus('no renderer');
    await client.put(formatPublishedKey('lb-1', 'r.toml'), '{');
    await expectStatus('unknown');
    for (const [fields, status] of [
      [{ state: 'failed', error: 'check: no' }, 'update failed'],
      [{ state: 'waiting' }, 'pending'],
      [{ services: { shop: { json: 'outdated' } } }, 'pending'],
      [{ otherServices: undefined }, 'pending'],
      [{ reload: 'nginx -s reload', reloadConfirmed: false }, 'reload not confirmed'],
      [{ reload: 'nginx -s reload', reloadConfirmed: true }, 'active'],
    ] as const) {
      await report('lb-1', {}, fields);
      await expectStatus(status);
    }
    await put(buildProcessKeys('lb-1', { role: 'renderer', stale: [{ reader: 'renderer', cause: 'lagging' }] }));
    await expectStatus('unknown');
  });

  it("does not call a route active if the proxy fails the renderer's probe", async () => {
    await register('shop', ['a.example.com/x:strip', 'b.example.com', 'c.example.com']);
    await report('lb-1', { unserved: [{ host: 'a.example.com', reason: 'status 200' }, { host: 'b.example.com' }] });
    expect((await listStatuses()).map((line) => line.split(': ')[1])).toEqual(['not served', 'pending', 'active']);
    expect(await run('failing')).toMatchObject({ code: 1, stdout: expect.stringContaining('on lb-1, status 200') });
    await report('lb-1', { unserved: [{ reason: 'no answer' }] });
    expect((await listStatuses()).filter((line) => line.endsWith('not served'))).toHaveLength(3);
  });

  it('names a load balancer without a report until its node is forgotten', async () => {
    const balancer = { role: 'renderer', certificateGroup: 'default' } as const;
    await register('shop', ['a.example.com', '/all']);
    await put(buildProcessKeys('lb-1', balancer, false, 'renderer'));
    await put(buildProcessKeys('app-1', { role: 'renderer' }, false, 'renderer'));
    expect(await listStatuses()).toEqual(['/all shop: unknown', 'a.example.com shop: unknown']);

    await report('lb-2', { retained: [{ route: 'old.example.com', service: 'old' }] });
    const expected = [
      '/all shop: rejected',
      'a.example.com shop: active on lb-2; unknown on lb-1',
      'old.example.com old: retained (503) on lb-2; unknown on lb-1',
    ];
    expect(await listStatuses()).toEqual(expected);
    for (const command of ['route list', 'service get shop'])
      expect((await run(...command.split(' '))).stdout).toContain('unknown: the renderer on lb-1 is unreachable');
    expect((await run('failing')).stdout).toMatch(/lb-1.*unreachable/s);

    // Another renderer on the node does not vouch for the one that is gone.
    await put(buildProcessKeys('lb-1', { role: 'renderer' }, true, 'other'));
    expect(await listStatuses()).toEqual(expected);
    await report('lb-1');
    expect(await listStatuses('shop')).toContain('a.example.com shop: unknown on lb-1; active on lb-2');
    await client.delete(formatPublishedKey('lb-1', 'r.toml'));

    expect(await run('node', 'forget', 'lb-1')).toMatchObject({ code: 0 });
    expect(await listStatuses()).toContain('a.example.com shop: active');
    await put(buildProcessKeys('lb-1', balancer, true, 'renderer'));
    expect((await run('route', 'list')).stdout).toContain('unknown: the report of lb-1 is missing');
  });

  it('names the renderers where their policies disagree', async () => {
    await register('first', ['a.example.com']);
    await register('owner', ['a.example.com']);
    await report('lb-1');
    await report('lb-2', { policy: { ...DEFAULT_POLICY, domains: { 'example.com': ['owner'] } } });
    expect(await listStatuses('first')).toEqual(['a.example.com first: active on lb-1; rejected on lb-2']);
    expect(await listStatuses('owner')).toEqual(['a.example.com owner: conflict on lb-1; active on lb-2']);
    expect(await run('route', 'list', 'ownr')).toMatchObject({ code: 1, stderr: expect.stringContaining('"owner"') });
  });

  it('fits long and hostile text in 80 columns', async () => {
    const long = `${'a'.repeat(60)}.example.com/${'b'.repeat(100)}`;
    await register(`evil\u001b[2J${'x'.repeat(90)}`, [long, '\u001b]0;x\u0007\u009b\u202e\nshop.example.com  active']);
    await register('shop', ['shop.example.com']);
    const { stdout } = await run('route', 'list');
    expect(stdout.split('\n').filter((line) => line.length > 80 || /[^ -~]/.test(line))).toEqual([]);
    expect(stdout).toMatch(/^shop\.example\.com +shop +1\/1 +no renderer$/m);
    expect(stdout.replaceAll(/\s/g, '')).toContain(long);
    expect((await run('failing')).stdout).not.toMatch(/[^ -~\n]/);
  });
});

it('reports a conflict in failing and service get, until the losing service is drained', async () => {
  await register('shop', ['a.example.com']);
  await register('store', ['a.example.com']);
  await report('lb-1');
  const stdout = 'route "a.example.com" of store\n  conflict: the route is served by shop\n';
  expect(await run('failing')).toMatchObject({ code: 1, stdout });
  expect(await run('failing', 'store')).toMatchObject({ code: 1, stdout });
  expect(await run('failing', 'shop')).toMatchObject({ code: 0 });
  expect((await run('service', 'get', 'store')).stdout).toMatch(/^a\.example\.com +store +1\/1 +conflict$/m);
  await register('shop', ['a.example.com'], { state: 'draining' });
  expect(await listStatuses()).toEqual(['a.example.com shop: conflict', 'a.example.com store: active']);
  expect(await run('failing')).toMatchObject({ code: 0 });
});

it('says why a route with registered instances answers 503', async () => {
  await register('shop', ['a.example.com'], { state: 'draining' });
  await register('shop', ['a.example.com'], { state: 'draining' }, 'app-2');
  await register('shop', ['a.example.com'], { state: 'maintenance' }, 'app-3');
  await register('shop', ['a.example.com'], { state: 'starting' }, 'app-4');
  const outage = '2 drained, 1 in maintenance, 1 starting';
  const stdout = `route "a.example.com" of shop\n  no healthy instances (503): ${outage}\n`;
  // A renderer that does not publish its status answers 503 too.
  expect(await run('failing')).toMatchObject({ code: 1, stdout });
  await report('lb-1', { retained: [{ route: 'old.example.com', service: 'old' }] });
  expect(await run('failing')).toMatchObject({ code: 1, stdout });
  expect(await run('failing', 'shop')).toMatchObject({ code: 1, stdout });
  expect(JSON.parse((await run('route', 'list', 'shop', '-w', 'json')).stdout)).toMatchObject([
    { status: 'no healthy instances (503)', outage },
  ]);
  await register('shop', ['a.example.com'], { attrs: { weight: '0' } });
  expect((await run('route', 'list')).stdout.replaceAll(/\s+/g, ' ')).toContain(
    'a.example.com (shop): no instance is in use: 1 drained, 1 in maintenance, 1 starting, 1 with weight 0',
  );
  await register('shop', ['a.example.com']);
  expect(await run('failing')).toMatchObject({ code: 0 });
});

it('reports certificate problems in failing', async () => {
  await report('lb-1', { certificateProblems: ['a.pem has expired'] });
  const stdout = 'certificates for /lb.conf on lb-1\n  a.pem has expired\n';
  expect(await run('failing')).toMatchObject({ code: 1, stdout });
});

it('reports unusable include files in failing', async () => {
  await report('lb-1', { includeProblems: ['global.conf: unknown directive'] });
  const stdout = 'include files for /lb.conf on lb-1\n  global.conf: unknown directive\n';
  expect(await run('failing')).toMatchObject({ code: 1, stdout });
});

it('warns about an outdated template in doctor, but not in failing', async () => {
  await report('lb-1', { outdatedTemplate: { path: '/routes.tmpl', version: 'unmarked' } });
  await report('lb-2');
  const { code, stdout } = await run('doctor');
  expect(stdout.replaceAll(/\s+/g, ' ')).toContain(
    'outdated copy of the proxy template: lb-1 (unmarked). On each node',
  );
  expect([code, (await run('failing')).code]).toEqual([0, 0]);
});
