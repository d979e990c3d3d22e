import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { KeyTree } from '../../../../confd/keys/key-tree.ts';
import { TrackingReader } from '../../../../confd/keys/reader.ts';
import { RouteCatalog } from '../../../../confd/routes/route-catalog.ts';
import { ServiceCatalog } from '../../../../confd/services/service-catalog.ts';
import { ServiceReader } from '../../../../confd/services/service-reader.ts';
import { consulVariants } from '../../../../confd/templates/go/consul-helpers.ts';
import { DIALECTS } from '../../../../confd/templates/go/dialects.ts';
import type { NameLookups } from '../../../../confd/templates/go/render-context.ts';
import { listHelperNames } from '../../../../confd/templates/handlebars-environment.ts';
import { compileTemplate } from '../../../../confd/templates/template-engine.ts';
import { METHODS } from '../../../../lib/go-template/scratch.ts';
import { silentLogger } from '../../../../lib/log/log.ts';
import { KnownNodes } from '../../../../model/fleet/known-nodes.ts';
import { formatDefaultId } from '../../../../model/services/instance.ts';
import type { TemplateLanguage } from '../../../../packaging/docgen/templates/functions/function.ts';
import { FUNCTION_GROUPS } from '../../../../packaging/docgen/templates/functions/groups.ts';
import { INSTANCE_FIELDS } from '../../../../packaging/docgen/templates/instance-fields.ts';
import {
  SAMPLE_HOST,
  SAMPLE_INSTANCES,
  SAMPLE_KEYS,
  SAMPLE_ROUTES,
} from '../../../../packaging/docgen/templates/sample.ts';

const { variable, device, include, dns, srv } = SAMPLE_HOST;

const functions = FUNCTION_GROUPS.flatMap((group) => Object.entries(group.functions));
const usages = functions.flatMap(([name, usage]) =>
  [usage, usage.ctmpl ?? []].flat().flatMap(({ parameters, example: { templates, output } }) =>
    Object.entries(templates).map(([language, template]) => ({
      name,
      parameters,
      language: language as TemplateLanguage,
      template,
      output,
    })),
  ),
);

const instances = SAMPLE_INSTANCES.map((instance) => ({
  ...instance,
  id: formatDefaultId(instance.node, instance.name, instance.port, 'tcp'),
  protocol: 'tcp',
  weight: 1,
  addresses: {},
  created: 1,
  modified: 1,
  routes: [SAMPLE_ROUTES[instance.name] ?? []].flat(),
}));
const catalog = {
  nodes: { known: new KnownNodes() },
  requestNodes: () => true,
  isLeased: () => true,
  request: () => true,
  checkFilter: () => {},
  checkRoutes: () => {},
  listHeld: () => [],
  findDetailsError: () => undefined,
  names: () => [...new Set(instances.map(({ name }) => name))],
  findIndex: () => undefined,
  select: (name: string, filter = (_instance: object) => true) =>
    instances.filter((instance) => instance.name === name && filter(instance)),
  selectSorted: ServiceCatalog.prototype.selectSorted,
} as unknown as ServiceCatalog;
const routes = new RouteCatalog(catalog, {}, silentLogger, { onChange: () => {}, onProbe: () => {} });
Object.assign(catalog, { routes });
routes.request();
await routes.load();
const names: NameLookups = {
  addresses: (name) => (name === dns.name ? dns.addresses : []),
  services: (name) => (name === srv.name ? [srv] : []),
};

function render(language: TemplateLanguage, template: string): string {
  const tree = new KeyTree();
  for (const [key, value] of Object.entries(SAMPLE_KEYS)) tree.set(key, value);
  const keys = new TrackingReader(tree, '', ['']);
  const engine = language === 'handlebars' ? 'handlebars' : 'go';
  const included = new Map([[include.name, Buffer.from(include.text)]]);
  const services = new ServiceReader(catalog, keys, true);
  return compileTemplate(`example.${language}`, Buffer.from(template), engine, {}, included)
    .render(keys, { names, services, routes: services, now: new Date(SAMPLE_HOST.time) })
    .toString();
}

function listDocumented(language: TemplateLanguage): string[] {
  return usages.flatMap((usage) => (usage.language === language ? usage.name : [])).sort();
}

describe('the reference describes exactly', () => {
  it('the functions of Go templates', () => {
    const all = Object.values(DIALECTS).flatMap((dialect) => [...dialect.keys()]);
    expect(listDocumented('go')).toEqual([...new Set(all)].sort());
  });

  it('the Handlebars helpers', () => {
    expect(listDocumented('handlebars')).toEqual(listHelperNames().sort());
  });

  it("the functions that differ in consul-template's dialect", () => {
    const overridden = [...DIALECTS.consul].filter(([name, variant]) => variant !== DIALECTS.mixed.get(name));
    const variants = new Set([...Object.keys(consulVariants), ...overridden.map(([name]) => name)]);
    expect(listDocumented('ctmpl')).toEqual([...variants].sort());
  });

  it('the fields of an instance', () => {
    const listFields = (language: TemplateLanguage): string[] =>
      Object.keys(JSON.parse(render(language, '{{toJson (index (service "web") 0)}}'))).sort();
    expect(Object.keys(INSTANCE_FIELDS).sort()).toEqual(
      [...new Set([...listFields('go'), ...listFields('ctmpl')])].sort(),
    );
    const inHandlebars = Object.values(INSTANCE_FIELDS).flatMap(({ handlebars }) => handlebars ?? []);
    expect(inHandlebars.sort()).toEqual(listFields('handlebars'));
  });

  it('the methods of scratch', () => {
    const { description } = new Map(functions).get('scratch')!;
    expect(description.match(/(?<=`\.)\w+/g)!.sort()).toEqual(Object.keys(METHODS).sort());
  });
});

it('gives each Go function as many parameters as it declares', () => {
  for (const { name, parameters, language } of usages.filter((usage) => usage.language !== 'handlebars')) {
    const declared = DIALECTS[language === 'go' ? 'mixed' : 'consul'].get(name)!;
    const required = parameters.replace(/\[.*?\]/g, '').match(/\w+/g) ?? [];
    // As in Go, `eq` declares one parameter and checks for the second when it runs.
    expect.soft(required.length, name).toBe(name === 'eq' ? 2 : declared.parameters.length);
    expect.soft(parameters.includes('['), name).toBe(declared.variadic !== undefined);
  }
});

describe('the example', () => {
  beforeAll(() => {
    const addresses = (['IPv4', 'IPv6'] as const).map((family) => ({ family, address: device[family] }));
    vi.spyOn(os, 'networkInterfaces').mockReturnValue({ [device.name]: addresses as os.NetworkInterfaceInfo[] });
    vi.spyOn(os, 'hostname').mockReturnValue(SAMPLE_HOST.name);
    syncBuiltinESMExports();
    vi.stubEnv(variable.name, variable.value).stubEnv('LOG_LEVEL', undefined);
  });

  afterAll(() => {
    vi.restoreAllMocks().unstubAllEnvs();
    syncBuiltinESMExports();
  });

  it.each(usages)('of $name in $language calls it and has the output shown', ({ name, language, template, output }) => {
    expect(template).toMatch(new RegExp(`[{(# ]${name}\\b`));
    expect(render(language, template)).toBe(output);
  });
});
