/** Renders that reuse the indexes of unchanged services must equal renders from scratch, byte for byte. */
import * as fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import { KeyTree } from '../../../confd/keys/key-tree.ts';
import { TrackingReader } from '../../../confd/keys/reader.ts';
import { ServiceCatalog } from '../../../confd/services/service-catalog.ts';
import { ServiceReader } from '../../../confd/services/service-reader.ts';
import { NameCache } from '../../../confd/templates/name-lookups.ts';
import { compileTemplate } from '../../../confd/templates/template-engine.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { ALL_SERVICES } from '../../../model/holds/hold-records.ts';
import { MARKERS_PREFIX, serializeMarker } from '../../../model/services/hold-marker.ts';
import { scaleRuns } from '../../support/tier.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const fixture = new RendererFixture();

const GO = `{{range reverse services}}{{.Name}} {{reverse .Tags}} {{.Tags}}
{{range reverse (service .Name "state=any")}}{{.ID}} {{.Endpoint}} {{.State}} {{.Held}} {{reverse .Tags}} {{.Tags}};{{end}}
{{range service .Name}}{{.ID}};{{end}} {{range service .Name "tag=blue"}}{{.ID}};{{end}}
{{range $tag, $tagged := service .Name | byTag}}{{$tag}}={{len $tagged}}{{end}}
{{end}}`;
const HANDLEBARS = `{{#each (reverse (services))}}{{this}}
{{#each (reverse (service this state="any"))}}{{id}} {{endpoint}} {{state}} {{held}} {{reverse tags}} {{tags}};{{/each}}
{{#each (service this tag="blue")}}{{id}};{{/each}}
{{/each}}`;
const TEMPLATES = [
  compileTemplate('a.tmpl', Buffer.from(GO), 'go'),
  compileTemplate('a.ctmpl', Buffer.from(GO), 'consul'),
  compileTemplate('a.hbs', Buffer.from(HANDLEBARS), 'handlebars'),
];

/** Also returns what the renderer would report about held and unusable instances. */
function render(catalog: ServiceCatalog, includeHeld: boolean): unknown[] {
  return TEMPLATES.map((template) => {
    const keys = new TrackingReader(new KeyTree(), '', []);
    const services = new ServiceReader(catalog, keys, includeHeld);
    const output = template.render(keys, { names: new NameCache(), now: new Date(0), services, routes: services });
    return [output.toString(), services.held, services.unusable];
  });
}

function renderWithoutIndexes(catalog: ServiceCatalog): unknown[] {
  const spy = vi.spyOn(catalog, 'findIndex').mockReturnValue(undefined);
  try {
    return render(catalog, true);
  } finally {
    spy.mockRestore();
  }
}

async function openCatalog(onChange: () => void = () => {}): Promise<ServiceCatalog> {
  const listener = { onImmediateChange: onChange, onChange() {} };
  const catalog = new ServiceCatalog({ client: fixture.client, hold: { probe: false } }, silentLogger, listener);
  catalog.request(ALL_SERVICES);
  await catalog.load(new AbortController().signal);
  return catalog;
}

const pick = fc.constantFrom;
const [path, host] = [
  fc.tuple(pick('web', 'db'), pick('b', 'a', 'é', 'C')).map((parts) => parts.join('/')),
  pick(0, 1),
];
const step = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      kind: pick('register'),
      path,
      host,
      port: fc.integer({ min: 1, max: 50 }),
      state: pick('up', 'up', 'up', 'failing', 'draining'),
      tags: fc.shuffledSubarray(['blue', 'green', 'x']),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: pick('deregister'), path }) },
  { weight: 2, arbitrary: fc.record({ kind: pick('expire'), host }) },
);

it('renders the same with and without indexes through changes, holds and drains', async () => {
  const { client } = fixture;
  const grant = async () => (await client.leaseGrant(600)).ID;
  const run = async (steps: (typeof step extends fc.Arbitrary<infer T> ? T : never)[]) => {
    const leases = [await grant(), await grant()];
    const comparisons: [unknown, unknown][] = [];
    let catalog: ServiceCatalog | undefined;
    const compare = () => catalog && comparisons.push([render(catalog, true), renderWithoutIndexes(catalog)]);
    catalog = await openCatalog(compare);
    try {
      for (const each of steps) {
        if (each.kind === 'expire') {
          await client.leaseRevoke(leases[each.host]!);
          leases[each.host] = await grant();
        } else if (each.kind === 'deregister') {
          for (const prefix of [MARKERS_PREFIX, '/catalog/']) await client.delete(prefix + each.path);
        } else {
          const [lease, { port, state, tags }] = [leases[each.host]!, each];
          const marker = { leases: { '/catalog/': lease.toString(16) }, writer: 'a', writtenMs: 1 };
          await client.put(MARKERS_PREFIX + each.path, serializeMarker(marker));
          await client.put(`/catalog/${each.path}`, JSON.stringify({ ip: '10.0.0.1', port, state, tags }), { lease });
        }
      }
      // A new reader holds nothing, so this comparison leaves out the held instances.
      const fresh = await openCatalog();
      const expected = render(fresh, false);
      await fresh.close();
      await expect.poll(() => render(catalog, false), { interval: 5 }).toEqual(expected);
      compare();
      for (const [actual, fromScratch] of comparisons) expect(actual).toEqual(fromScratch);
    } finally {
      await catalog.close();
      for (const lease of leases) await client.leaseRevoke(lease);
      await client.delete(MARKERS_PREFIX, { prefix: true });
    }
  };
  await fc.assert(fc.property(fc.array(step, { maxLength: 30, size: 'max' }), run), {
    numRuns: scaleRuns(30),
    endOnFailure: true,
  });
});
