import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { createCatalogFileStorage } from '../../../client/catalog/catalog-storage.ts';
import type { Client } from '../../../client/etcd/client.ts';
import type { MirrorClient } from '../../../client/mirror/mirror.ts';
import type { RendererOptions } from '../../../confd/render/renderer-options.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { computeRenderedState } from '../../../model/fleet/rendered.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import {
  PUBLISHED_SERVICES_MAX,
  type PublishedTemplate,
  parsePublishedTemplate,
} from '../../../model/renderer-report.ts';
import { MARKERS_PREFIX, serializeMarker } from '../../../model/services/hold-marker.ts';
import { parseInstanceRecord } from '../../../model/services/layout.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const fixture = new RendererFixture();
const IDS_TEMPLATE = '{{range service "web"}}{{.ID}}{{if .Held}}*{{end}} {{end}}';
const document = (fields: object = {}) => JSON.stringify({ ip: '10.0.0.1', port: 80, ...fields });
const eventually = <T>(read: () => T) => expect.poll(read, { interval: 10, timeout: 20_000 });
const expectOutput = (name: string, text: string) => eventually(() => fixture.read(name)).toBe(text);

async function defineResource(name: string, template: string, fields = ''): Promise<void> {
  await fixture.writeTemplate(name, template);
  await fixture.writeResource(name, `[template]\nsrc = "${name}"\ndest = "OUT/${name}"\n${fields}`);
}

const leases: bigint[] = [];
afterEach(async () => {
  for (const lease of leases.splice(0)) await fixture.client.leaseRevoke(lease).catch(() => {});
});

/** Registers instances with hold markers, as an agent does. Returns a function that expires them. */
async function registerMarked(instances: Record<string, object>): Promise<() => Promise<unknown>> {
  const { ID: lease } = await fixture.client.leaseGrant(600);
  leases.push(lease);
  for (const [port, [id, fields]] of Object.entries(instances).entries()) {
    const hex = lease.toString(16);
    await fixture.client.put(
      `${MARKERS_PREFIX}web/${id}`,
      serializeMarker({ leases: { '/services/': hex, '/catalog/': hex }, writer: 'a', writtenMs: 1 }),
    );
    const address = { ip: `10.0.1.${leases.length}`, port: port + 1 };
    await fixture.client.put(`/catalog/web/${id}`, document({ ...address, ...fields }), { lease });
    await fixture.client.put(`/services/web/${id}`, `${address.ip}:${address.port}`, { lease });
  }
  return () => fixture.client.leaseRevoke(lease);
}

const catalogPath = () => join(fixture.directory, 'services.json');
const withHolds = (): Partial<RendererOptions> => ({
  services: { client: fixture.client, hold: { probe: false, storage: createCatalogFileStorage(catalogPath()) } },
});
const waitForMarkers = (count: number) =>
  eventually(() => readFileSync(catalogPath(), 'utf8').split('"present"').length - 1).toBe(count);

/** Starts a publishing renderer and returns helpers that read a resource's report and check it against the store. */
function startPublishing(options: Partial<RendererOptions> = {}) {
  let read: () => readonly PublishedTemplate[] = () => [];
  const publisher = {
    withOutput: false,
    update: (latest: typeof read) => {
      read = latest;
    },
  };
  fixture.start({ ...options, publisher });
  const report = (name: string) =>
    parsePublishedTemplate(JSON.stringify(read().find(({ resource }) => resource === `${name}.toml`) ?? {}));
  const verdict = async (name: string, service = 'web') => {
    const lists = await Promise.all(
      ['services', 'catalog'].map((root) =>
        fixture.client.range({ key: `/${root}/${service}/`, range_end: `/${root}/${service}0` }),
      ),
    );
    const records = lists.flatMap(({ kvs }) =>
      kvs.map(({ key, value }) =>
        parseInstanceRecord(key.split('/').slice(2).join('/'), Buffer.from(value).toString()),
      ),
    );
    const found = report(name);
    return (
      found &&
      computeRenderedState(
        found,
        service,
        records.flatMap((record) => (record instanceof InvalidRecord ? [] : record)),
      ).state
    );
  };
  return { report, verdict };
}

describe('the service and services functions', () => {
  it('merge layouts, apply filters and skip invalid records in both template engines', async () => {
    await fixture.put({
      '/services/web/c': '[::1]:82',
      '/services/web/b': '10.0.0.1:80',
      '/services/web/broken': 'nowhere',
      '/catalog/web/b': document({ tags: ['blue'], weight: 3, node: 'n1', attrs: { zone: 'a', v: '2' } }),
      '/catalog/web/a': document({ tags: ['blue'], state: 'failing', weight: 0, attrs: { weight: '5' } }),
      '/catalog/web/portless': document({ port: 0 }),
      '/services/my.db/x': '10.0.0.9:5432',
    });
    const queries = [
      ['"web"', '"web"', 'b n1 10.0.0.1:80 3 a up;c ::1 [::1]:82 1  up;'],
      ['"blue.web"', '"web" tag="blue"', 'b n1 10.0.0.1:80 3 a up;'],
      ['"web" "zone=a" "attr=v=2"', '"web" zone="a" attr="v=2"', 'b n1 10.0.0.1:80 3 a up;'],
      ['"web" "zone=b"', '"web" zone="b"', ''],
      ['"web" "state=failing"', '"web" state="failing"', 'a 10.0.0.1 10.0.0.1:80 5  failing;'],
      ['"my.db" "tag="', '"my.db" tag=""', 'x 10.0.0.9 10.0.0.9:5432 1  up;'],
    ];
    const go = queries.map(
      ([q]) => `{{range service ${q}}}{{.ID}} {{.Node}} {{.Endpoint}} {{.Weight}} {{.Zone}} {{.State}};{{end}}|`,
    );
    const hbs = queries.map(
      ([, q]) => `{{#service ${q}}}{{id}} {{node}} {{endpoint}} {{weight}} {{zone}} {{state}};{{/service}}|`,
    );
    await defineResource('go', `${go.join('')}{{range services}}{{.}}={{len (service . "any")}} {{end}}`);
    await defineResource(
      'hbs',
      `${hbs.join('')}{{#services}}{{this}}={{len (service this state="any")}} {{/services}}`,
    );
    const warnings: object[] = [];
    const log = { ...silentLogger, warn: (fields: object) => void warnings.push(fields) };
    expect(await fixture.createRenderer({ log }).once(new AbortController().signal)).toBe(0);
    const expected = `${queries.map(([, , text]) => `${text}|`).join('')}my.db=1 web=3 `;
    expect([fixture.read('go'), fixture.read('hbs')]).toEqual([expected, expected]);
    expect(warnings).toEqual([
      expect.objectContaining({ key: '/services/web/broken' }),
      { service: 'web', instances: ['c'] },
    ]);
  });

  it('re-render only the templates that use a changed service', async () => {
    await fixture.put({ '/services/web/a': '10.0.0.1:80', '/services/db/a': '10.0.0.2:80' });
    await defineResource('web', IDS_TEMPLATE);
    await defineResource('db', IDS_TEMPLATE.replace('web', 'db'));
    await defineResource('names', '{{range services}}{{.Name}} {{end}}');
    const runs = new Set<string>();
    fixture.start({ hooks: { onRun: (dest) => void runs.add(dest) } });
    await Promise.all([expectOutput('web', 'a '), expectOutput('db', 'a '), expectOutput('names', 'db web ')]);
    runs.clear();
    await fixture.put({ '/services/web/b': '10.0.0.3:80' });
    await expectOutput('web', 'a b ');
    expect([...runs]).toEqual([fixture.outPath('web')]);
    await fixture.client.delete('/services/db/a');
    await Promise.all([expectOutput('db', ''), expectOutput('names', 'web ')]);
  });

  it('stop watching a service that no template uses, and reload it on demand', async () => {
    await fixture.put({ '/services/web/a': '10.0.0.1:80' });
    await defineResource('web', IDS_TEMPLATE);
    const renderer = fixture.start({}, 20);
    await expectOutput('web', 'a ');
    await fixture.writeTemplate('web', 'none');
    await eventually(() => renderer.freshness).toBeUndefined();
    await fixture.put({ '/services/web/b': '10.0.0.2:80' });
    await fixture.writeTemplate('web', IDS_TEMPLATE);
    await expectOutput('web', 'a b ');
  });

  it('hold expired instances per filter and across a restart, unless hold = false', async () => {
    const expire = await registerMarked({ a: { tags: ['blue'] }, b: { tags: ['green'] } });
    await defineResource('all', IDS_TEMPLATE);
    await defineResource('blue', IDS_TEMPLATE.replace('web', 'blue.web'));
    await defineResource('strict', IDS_TEMPLATE, 'hold = false');
    fixture.start(withHolds());
    await waitForMarkers(2);
    await fixture.stop();
    await expire();
    const { verdict } = startPublishing(withHolds());
    await Promise.all([expectOutput('all', 'a* b* '), expectOutput('blue', 'a* '), expectOutput('strict', '')]);
    await eventually(() => verdict('strict')).toBe('applied');
    expect(await verdict('all')).toBe('pending');
    await registerMarked({ c: { tags: ['green'] } });
    await expectOutput('all', 'a* c ');
    expect(fixture.read('blue')).toBe('a* ');
    await fixture.client.delete(`${MARKERS_PREFIX}web/a`);
    await Promise.all([expectOutput('all', 'c '), expectOutput('blue', '')]);
  });

  it('report an instance held for its tag only in the files that list it', async () => {
    const expire = await registerMarked({ a: { tags: ['blue'] } });
    await registerMarked({ b: {}, c: {} });
    await defineResource('all', IDS_TEMPLATE);
    await defineResource('blue', IDS_TEMPLATE.replace('web', 'blue.web'));
    const { verdict } = startPublishing(withHolds());
    await waitForMarkers(3);
    await expire();
    await Promise.all([expectOutput('all', 'b c '), expectOutput('blue', 'a* ')]);
    await eventually(() => verdict('all')).toBe('applied');
    expect(await verdict('blue')).toBe('pending');
  });

  it('do not bring back a drained instance while the address watch is lagging', async () => {
    await fixture.put({ '/services/web/a': '10.0.0.1:80', '/catalog/web/a': document(), '/catalog/web/z': document() });
    let resume = () => {};
    const resumed = new Promise<void>((resolve) => {
      resume = resolve;
    });
    async function* delayed(items: ReturnType<Client['watch']>) {
      for await (const item of items) {
        await resumed;
        yield item;
      }
    }
    const client: MirrorClient = {
      range: (...args) => fixture.client.range(...args),
      watch: (key, options) => {
        const items = fixture.client.watch(key, options);
        return String(key).startsWith('/services/') ? (delayed(items) as unknown as typeof items) : items;
      },
    };
    await defineResource('web', IDS_TEMPLATE);
    const seen = new Set<string | undefined>();
    fixture.start({ services: { client }, hooks: { onRender: () => void seen.add(fixture.read('web')) } });
    try {
      await expectOutput('web', 'a z ');
      await fixture.client.delete('/services/web/a');
      await fixture.put({ '/catalog/web/a': document({ state: 'draining' }) });
      await expectOutput('web', 'z ');
      await fixture.client.delete('/catalog/web/a');
      await fixture.client.delete('/catalog/web/z');
      await expectOutput('web', '');
    } finally {
      resume();
    }
    await fixture.put({ '/services/web/b': '10.0.0.2:80', '/catalog/web/b': document({ state: 'failing' }) });
    await fixture.client.delete('/catalog/web/b');
    await expectOutput('web', 'b ');
    expect([...seen].filter((text) => text?.includes('a'))).toEqual(['a z ']);
  });
});

describe('published services', () => {
  it('are confirmed even if the output is unchanged, regardless of how the template reads them', async () => {
    await fixture.put({ '/services/web/a': '10.0.0.1:80' });
    const keys = 'keys = ["/services"]';
    await defineResource('filtered', IDS_TEMPLATE.replace('web', 'blue.web'));
    await defineResource('names', '{{range services}}{{.}}{{end}}');
    await defineResource('single', '{{getv "/services/web/a" ""}}', keys);
    await defineResource('directories', '{{range lsdir "/services"}}{{.}}{{end}}', keys);
    await defineResource('other', '{{range gets "/services/db/*"}}{{.Value}}{{end}}', keys);
    await fixture.writeTemplate('each', '{{range gets (printf "%s/*" .Key)}}{{.Value}}{{end}}');
    await fixture.writeResource('each', '[template]\nsrc = "each"\ndest = "OUT/each-{{name}}"\nfor_each = "/services"');
    const { verdict } = startPublishing();
    const verdicts = () =>
      Promise.all(['filtered', 'names', 'single', 'directories', 'each', 'other'].map((name) => verdict(name)));
    const changes = [
      async () => {},
      () => fixture.put({ '/services/web/b': '10.0.0.2:80' }),
      () => fixture.client.delete('/services/web/', { prefix: true }),
    ];
    for (const change of changes) {
      await change();
      await eventually(verdicts).toEqual(['applied', 'applied', 'applied', 'applied', 'applied', 'unused']);
    }
    expect(await fixture.listFiles()).not.toContain('each-web');
  });

  it('are not confirmed until the reload succeeds', async () => {
    await defineResource('web', IDS_TEMPLATE, 'reload_cmd = "test ! -e OUT/broken"');
    const { verdict } = startPublishing();
    await eventually(() => verdict('web')).toBe('applied');
    await defineResource('broken', '');
    await expectOutput('broken', '');
    await fixture.put({ '/services/web/a': '10.0.0.1:80' });
    expect(await verdict('web')).not.toBe('applied');
    await eventually(() => verdict('web')).toBe('failed');
    await expectOutput('web', 'a ');
    await defineResource('web', IDS_TEMPLATE, 'reload_cmd = "true"');
    await eventually(() => verdict('web')).toBe('applied');
  });

  it('are not confirmed while a template that calls service has never rendered successfully', async () => {
    await defineResource('invalid', '{{range service "web"}}');
    await defineResource('early', `{{key "missing"}}${IDS_TEMPLATE}`);
    await defineResource('unrelated', '{{key "missing"}}');
    const { verdict } = startPublishing();
    const verdicts = () => Promise.all(['invalid', 'early', 'unrelated'].map((name) => verdict(name)));
    await eventually(verdicts).toEqual(['failed', 'failed', 'unused']);
  });

  it('are limited to the most recently changed', async () => {
    const names = Array.from({ length: PUBLISHED_SERVICES_MAX + 20 }, (_, i) => `s${i + 100}`);
    await Promise.all(names.map((name) => fixture.client.put(`/services/${name}/a`, '10.0.0.1:80')));
    await defineResource('all', '{{range services}}{{len (service .Name)}}{{end}}');
    const { report, verdict } = startPublishing();
    await eventually(() => report('all')?.servicesTruncated).toBe(true);
    const { services = {} } = report('all')!;
    expect(Object.keys(services)).toHaveLength(PUBLISHED_SERVICES_MAX);
    const omitted = names.find((name) => !(name in services))!;
    expect(await verdict('all', omitted)).toBe('pending');
    await fixture.client.delete(`/services/${omitted}/a`);
    await eventually(() => verdict('all', omitted)).toBe('applied');
  });
});
