import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { RouteMemory } from '../../../confd/routes/route-memory.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { collectClaims } from '../../../model/routes/claims.ts';
import { DEFAULT_POLICY } from '../../../model/routes/policy.ts';
import { RETENTION_MS } from '../../../model/routes/table.ts';
import { MARKERS_PREFIX, serializeMarker } from '../../../model/services/hold-marker.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const fixture = new RendererFixture();
const TEMPLATES = {
  go: '{{range routes}}{{$host := .Host}}{{range .Routes}}{{$host}}{{.Path}}={{range .Servers}}{{.Port}},{{end}} {{end}}{{end}}',
  hbs: '{{#routes}}{{#routes}}{{../host}}{{path}}={{#servers}}{{port}},{{/servers}} {{/routes}}{{/routes}}',
};
const document = (port: number, ...routes: string[]) => JSON.stringify({ ip: '10.0.0.1', port, routes });
const expectOutput = (name: string, text: string) =>
  expect.poll(() => fixture.read(name), { timeout: 20_000 }).toBe(text);

async function define(name: string, template: string, fields = ''): Promise<void> {
  await fixture.writeTemplate(name, template);
  await fixture.writeResource(name, `[template]\nsrc = "${name}"\ndest = "OUT/${name}"\n${fields}`);
}

afterEach(() => void vi.useRealTimers());

it.each(Object.entries(TEMPLATES))(
  'a %s template follows the routes, and ignores services without one',
  async (name, template) => {
    await define(name, template);
    await fixture.put({ '/catalog/web/1': document(1), '/catalog/db/1': document(9) });
    const runs: string[] = [];
    fixture.start({ hooks: { onRun: (dest) => void runs.push(dest) } });
    await expectOutput(name, '');
    await fixture.put({ '/catalog/web/1': document(1, 'a.com', 'a.com/x', 'bad host') });
    await expectOutput(name, 'a.com/x=1, a.com/=1, ');
    runs.length = 0;
    await fixture.put({ '/catalog/db/2': document(8), '/catalog/web/1': document(2, 'a.com') });
    await expectOutput(name, 'a.com/x= a.com/=2, ');
    expect(runs).toHaveLength(1);
  },
);

it('an instance change alters the digest of a site, but not its routes digest', async () => {
  await define('digests', '{{range routes}}{{.Digest}}\n{{.RoutesDigest}}{{end}}');
  const render = async (port: number) => {
    await fixture.put({ '/catalog/web/1': document(port, 'a.com') });
    await fixture.createRenderer().once(new AbortController().signal);
    return fixture.readLines('digests');
  };
  const [before, after] = [await render(1), await render(2)];
  expect(before.map((digest, index) => digest === after[index])).toEqual([false, true]);
});

it('a Handlebars block below the top level still reads a field named routes', async () => {
  await define(
    'hbs',
    '{{#gets "/app/*"}}{{#json value}}{{#routes}}{{this}}{{else}}none{{/routes}};{{/json}}{{/gets}}',
    'keys = ["/app"]',
  );
  await fixture.put({ '/app/a': '{"routes":["x"]}', '/app/b': '{}', '/catalog/web/1': document(1, 'a.com') });
  fixture.start();
  await expectOutput('hbs', 'x;none;');
});

it('holds the instances of a route that are a minority of their service', async () => {
  await define('held', TEMPLATES.go);
  await define('unheld', TEMPLATES.go, 'hold = false');
  const { ID: lease } = await fixture.client.leaseGrant(600);
  const marker = serializeMarker({ leases: { '/catalog/': lease.toString(16) }, writer: 'a', writtenMs: 1 });
  await fixture.put({
    [`${MARKERS_PREFIX}web/1`]: marker,
    '/catalog/web/2': document(2, 'a.com'),
    '/catalog/web/3': document(3, 'a.com'),
  });
  await fixture.client.put('/catalog/web/1', document(1, 'a.com', 'a.com/admin'), { lease });
  fixture.start({ services: { client: fixture.client, hold: { probe: false } } });
  await expectOutput('held', 'a.com/admin=1, a.com/=1,2,3, ');
  await fixture.client.leaseRevoke(lease);
  await expectOutput('unheld', 'a.com/admin= a.com/=2,3, ');
  await expectOutput('held', 'a.com/admin=1, a.com/=2,3, ');
});

it('forgets a route an hour after its last instance has left, however often the renderer restarts', async () => {
  vi.useFakeTimers({ toFake: ['Date', 'setTimeout', 'clearTimeout'] });
  const onExpiry = vi.fn();
  const open = () => new RouteMemory(join(fixture.directory, 'routes.json'), silentLogger, onExpiry);
  const instance = { id: '1', ip: '10.0.0.1', port: 1, protocol: 'tcp', state: 'up', weight: 1, created: 1 } as const;
  const { claims } = collectClaims('web', [{ ...instance, routes: ['a.com'] }], DEFAULT_POLICY);
  const withoutInstances = claims.map((claim) => ({ ...claim, instances: [], usable: [] }));
  const first = open();
  first.update(claims);
  vi.advanceTimersByTime(2 * RETENTION_MS);
  first.update(withoutInstances);
  await first.close();

  vi.advanceTimersByTime(RETENTION_MS - 1);
  const second = open();
  await second.load();
  expect(second.list()).toMatchObject([{ service: 'web', route: { host: 'a.com' } }]);
  second.update(withoutInstances);
  vi.advanceTimersByTime(1);
  expect([second.list(), onExpiry.mock.calls.length]).toEqual([[], 1]);
  await second.close();
});
