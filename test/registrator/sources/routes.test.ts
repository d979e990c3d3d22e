import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { boundRouteList, declareRoutes } from '../../../model/routes/declaration.ts';
import { isProtected } from '../../../model/routes/options.ts';
import {
  INSTANCE_ROUTES_MAX,
  parseDeclaredRoutes,
  parseRouteOrPlaceholder,
  ROUTE_CHARS_MAX,
  splitRoutes,
} from '../../../model/routes/route.ts';
import { type Instance, parseInstanceDocument } from '../../../model/services/instance.ts';
import { serializeInstance } from '../../../model/services/layout.ts';
import { PLACEHOLDER_CONTEXT } from '../../../registrator/definitions/consul/config-file.ts';
import { parseConsulRegistration, toRegistration } from '../../../registrator/definitions/consul/form.ts';
import { parseNativeRegistration } from '../../../registrator/definitions/native/registration.ts';
import { explainContainer } from '../../../registrator/explain/container.ts';
import { createDefaultLayouts, parseLayout } from '../../../registrator/layouts/layouts.ts';
import { NodeDraft } from '../../../registrator/serve/consul/external/draft.ts';
import type { AgentService } from '../../../registrator/service/service.ts';
import { parseDefinitions } from '../../../registrator/sources/files/format.ts';
import { resolveDefinitions } from '../../../registrator/sources/files/read.ts';
import { InstanceDigest } from '../../../registrator/sources/kubernetes/digest.ts';
import { acceptedHostileName, hostileRoutes, LONGEST_ROUTE } from '../../support/route-arbitraries.ts';
import { scaleRuns } from '../../support/tier.ts';
import { buildContainer, evaluate, evaluateAnnotations } from './route-fixtures.ts';

interface Declaration {
  readonly name: string;
  readonly id: string;
  readonly routes: readonly string[];
}

const listServices = (...args: Parameters<typeof buildContainer>): AgentService[] =>
  evaluate(buildContainer(...args)).ports.flatMap(({ services }) => services);
const listPods = (...args: Parameters<typeof evaluateAnnotations>): AgentService[] =>
  evaluateAnnotations(...args).ports.flatMap(({ instances }) => instances);

/** Labels lose one pair of surrounding quotes. */
const toLabel = (routes: readonly string[]): string => `"${routes.join(',')}"`;
const toConsul = ({ routes, ...rest }: Declaration) => ({ ...rest, port: 80, meta: { 'roster-route': routes.join() } });
/** Valid in JSON, TOML and YAML. */
const quote = (value: unknown): string =>
  JSON.stringify(value).replace(/[\x7f-\xa0\u2028\u2029\ufeff\ufffe\uffff]/g, (text) => {
    return `\\u${text.charCodeAt(0).toString(16).padStart(4, '0')}`;
  });

function readFile(file: string, text: string): AgentService[] {
  const { services, consul } = parseDefinitions(file, text);
  const found = consul?.services.map((definition) => toRegistration({ definition, file }, PLACEHOLDER_CONTEXT, false));
  return found?.map(({ service }) => service) ?? resolveDefinitions(services, file, PLACEHOLDER_CONTEXT);
}

async function registerExternal({ name, ...rest }: Declaration): Promise<AgentService[]> {
  const { name: service, ...fields } = toConsul({ name, ...rest });
  const draft = new NodeDraft('db', { instances: [], isLeased: () => false }, false);
  await draft.register({ node: 'db', address: '10.0.0.9', service: { service, ...fields }, checks: [] });
  return draft.edits.map(({ after }) => after!);
}

/** `exec` and `client.register` need a store, so test/registrator/agent/routes.test.ts covers them. */
const SOURCES: Record<string, (declaration: Declaration) => AgentService[] | Promise<AgentService[]>> = {
  label: ({ name, id, routes }) =>
    listServices({ 'roster.name': name, 'roster.id': id, 'roster.route': toLabel(routes) }),
  'port label': ({ name, id, routes }) =>
    listServices({ 'roster.name': name, 'roster.id': id, 'roster.80.route': toLabel(routes) }),
  variable: ({ name, id, routes }) =>
    listServices({}, { SERVICE_NAME: name, SERVICE_ID: id, ROSTER_ROUTE: toLabel(routes) }),
  'port variable': ({ name, id, routes }) =>
    listServices({}, { SERVICE_NAME: name, SERVICE_ID: id, ROSTER_80_ROUTE: toLabel(routes) }),
  annotation: ({ name, routes }) => listPods({ 'roster.name': name, 'roster.route': toLabel(routes) }),
  JSON: (declaration) => readFile('a.json', quote({ ...declaration, port: 80 })),
  TOML: ({ name, id, routes }) =>
    readFile('a.toml', `name = ${quote(name)}\nid = ${quote(id)}\nport = 80\nroute = ${quote(routes.join())}`),
  YAML: ({ name, id, routes }) =>
    readFile('a.yaml', `name: ${quote(name)}\nid: ${quote(id)}\nport: 80\nroutes: ${quote(routes)}`),
  API: (declaration) => [parseNativeRegistration({ ...declaration, port: 80 }, PLACEHOLDER_CONTEXT, false).service],
  'Consul API': (declaration) => [parseConsulRegistration(toConsul(declaration), PLACEHOLDER_CONTEXT, false).service],
  'Consul file': (declaration) => readFile('a.json', quote({ service: toConsul(declaration) })),
  'Consul catalog': registerExternal,
};

const readBack = (service: AgentService) =>
  parseInstanceDocument(service, serializeInstance('json', service)!) as Instance;

describe('every source', () => {
  it('registers the service and stores the same routes, however hostile', async () => {
    const declarations = fc.record({ name: acceptedHostileName, id: acceptedHostileName, routes: hostileRoutes });
    const property = fc.property(declarations, async (declaration) => {
      const { routes } = declareRoutes(declaration.routes);
      for (const [source, read] of Object.entries(SOURCES)) {
        const stored = (await read(declaration)).map(readBack).map((each) => [each.name, each.routes]);
        expect(stored, source).toEqual([[declaration.name, routes]]);
      }
    });
    await fc.assert(property, { numRuns: scaleRuns(200) });
  });

  it.for(Object.entries(SOURCES))('bounds the record and omits an empty list: %s', async ([, read]) => {
    const [huge] = await read({ name: 'web', id: 'a', routes: Array(100).fill('x'.repeat(5_000)) });
    expect(huge!.routes).toHaveLength(INSTANCE_ROUTES_MAX + 1);
    expect(serializeInstance('json', huge!)!.length).toBeLessThan(100_000);
    const [none] = await read({ name: 'web', id: 'a', routes: [' ', ''] });
    expect(serializeInstance('json', none!)).not.toContain('"routes"');
  });

  it('never changes which routes are valid by bounding them', async () => {
    expect(LONGEST_ROUTE.length).toBeLessThan(ROUTE_CHARS_MAX);
    const property = fc.property(hostileRoutes, (texts) => {
      const { routes } = declareRoutes(texts);
      const all = splitRoutes(texts.join());
      const [bounded, whole] = [parseDeclaredRoutes(routes), parseDeclaredRoutes(all)];
      // Protected routes move to the front of a list that is too long.
      const hasProtected = all.some((text) => isProtected(parseRouteOrPlaceholder(text)?.options));
      fc.pre(!(hasProtected && all.length > INSTANCE_ROUTES_MAX));
      expect([bounded.routes, bounded.invalid.length]).toEqual([whole.routes, whole.invalid.length]);
      // Truncation can cut an invalid route that contains commas at any point.
      if (!routes?.some((text) => text.includes(',')))
        expect(declareRoutes([boundRouteList(texts.join())]).routes).toEqual(routes);
    });
    await fc.assert(property);
  });
});

describe('what is not a route', () => {
  it('stays an attribute or a tag', () => {
    const fields = { name: 'web', port: 80, tags: ['route=a.test'], meta: { route: 'a.test' } };
    const services = [
      ...listServices({ SERVICE_ROUTE: 'a.test' }),
      ...listServices({ SERVICE_80_ROUTE: 'a.test', ROSTER_ROUTE: 'a.test', route: 'a.test' }),
      parseNativeRegistration(fields, PLACEHOLDER_CONTEXT, false).service,
      parseConsulRegistration(fields, PLACEHOLDER_CONTEXT, false).service,
    ];
    expect(services.map(({ attrs, routes }) => [attrs, routes])).toEqual(
      Array(4).fill([{ route: 'a.test' }, undefined]),
    );
  });

  it('does not shadow the label, which remains an attribute', () => {
    expect(listServices({ 'roster.route': 'a.test' })).toMatchObject([{ attrs: { route: 'a.test' } }]);
    expect(listServices({ 'roster.route': 'a.test', SERVICE_80_ROUTE: 'b.test' })).toMatchObject([
      { attrs: { route: 'b.test' }, routes: ['a.test'] },
    ]);
  });

  it('has no meaning in a ROSTER_ variable', () => {
    const env = { ROSTER_NAME: 'x', ROSTER_IGNORE: '1', ROSTER_ROUTES: 'a.test', ROSTER_81_NAME: 'x' };
    expect(listServices({}, env)).toEqual(listServices({}));
  });

  it("is pointed to the metadata key in Consul's format", () => {
    const { errors } = parseDefinitions('a.hcl', 'service {\n name = "web"\n routes = ["a.test"]\n}');
    expect(errors).toEqual([expect.stringContaining('set the metadata key roster-route')]);
  });
});

describe('the routed port', () => {
  const TWO = ['80/tcp', '9090/tcp'];
  const SEVERAL = 'it matches several TCP ports (80, 9090); use';

  it.for<[Record<string, string>, Record<string, string>, string[], string[], string?]>([
    [{ 'roster.route': 'a' }, {}, TWO, [], `label roster.route is ignored: ${SEVERAL} roster.PORT.route`],
    [{}, { ROSTER_ROUTE: 'a' }, TWO, [], `${SEVERAL} ROSTER_PORT_ROUTE`],
    [{ 'roster.routes': 'a' }, {}, ['80/tcp'], [], 'label roster.routes is ignored: the name is singular'],
    [{ 'roster.1-9999.route': 'a' }, {}, TWO, [], SEVERAL],
    [{ 'roster.80.route': 'a' }, { ROSTER_9090_ROUTE: 'b' }, TWO, ['web-80 a', 'web-9090 b']],
    [{ 'roster.80.route': 'a', 'roster.route': 'b' }, {}, TWO, ['web-80 a'], SEVERAL],
    [{ 'roster.route': 'a', 'roster.9090.ignore': 'true' }, {}, TWO, ['web a']],
    [{ 'roster.route': 'a', 'roster.80.name': 'x/y' }, {}, TWO, [], SEVERAL],
    [{ 'roster.route': 'a' }, {}, ['80/tcp', '53/udp'], ['web-80 a']],
    [{ 'roster.route': 'a' }, {}, ['53/udp'], [], 'no TCP port is registered'],
    [{ 'roster.route': 'a' }, {}, [], [], 'no TCP port is registered'],
    [{ 'roster.81.route': 'a' }, {}, ['80/tcp'], [], 'it names none of the registered TCP ports (80)'],
    [{ 'roster.route': 'a' }, { ROSTER_ROUTE: 'b' }, ['80/tcp'], ['web a']],
    [{ 'roster.route': '' }, { ROSTER_ROUTE: 'b' }, TWO, []],
    [{ 'roster.route': 'a' }, { ROSTER_80_ROUTE: 'b' }, ['80/tcp'], ['web b']],
    [{ 'roster.route': 'a', 'roster.name': 'shop,store' }, {}, ['80/tcp'], ['shop a']],
  ])('of a container with %j, %j and %j', ([labels, env, ports, expected, problem]) => {
    const report = evaluate(buildContainer(labels, env, ports));
    const services = report.ports.flatMap((port) => port.services);
    expect(services.flatMap(({ name, routes }) => (routes ? `${name} ${routes.join()}` : []))).toEqual(expected);
    expect(report.routeProblems ?? []).toMatchObject(problem ? [{ reason: expect.stringContaining(problem) }] : []);
  });

  it("is declared by its variable on the host's network", () => {
    const container = { ...buildContainer({}, { ROSTER_81_ROUTE: 'a' }, []), HostConfig: { NetworkMode: 'host' } };
    expect(evaluate(container).ports).toMatchObject([{ services: [{ port: 81, routes: ['a'] }] }]);
  });

  it('of a Kubernetes Service follows the same rules', () => {
    const listRoutes = (annotations: Record<string, string>) =>
      listPods(annotations, [80, 9090]).map((pod) => pod.routes);
    expect(listRoutes({ 'roster.route': 'a' })).toEqual([undefined, undefined]);
    expect(listRoutes({ 'roster.80.route': 'a', 'roster.80.name': 'x,y' })).toEqual([['a'], undefined, undefined]);
    expect(evaluateAnnotations({ 'roster.route': 'a' }, [80, 9090]).routeProblems).toEqual([
      `annotation roster.route is ignored: ${SEVERAL} roster.PORT.route, where PORT is the one to route to`,
    ]);
  });
});

it('makes Kubernetes replicas with different routes disagree', () => {
  const [pod] = listPods({});
  const [first, second] = ['a', 'b'].map((route) => {
    const digest = new InstanceDigest();
    digest.set('shop/web', [{ ...pod!, routes: [route] }]);
    return digest.value;
  });
  expect(first).not.toBe(second);
});

describe('explain', () => {
  const explain = (container: ReturnType<typeof buildContainer>, layouts = createDefaultLayouts()): string =>
    explainContainer({ name: 'web-1', node: 'h1', state: 'up', account: evaluate(container) }, layouts);

  it('shows valid routes, and why others are skipped', () => {
    const text = explain(buildContainer({ 'roster.route': 'Shop.test/api/:strip, http://\x1b[2J' }));
    expect(text.split('\n').filter((line) => line.includes('label roster.route'))).toEqual([
      '    route shop.test/api:strip from label roster.route',
      expect.stringContaining('warning: label roster.route: route "http://\\u001b[2J" is skipped: remove the scheme'),
    ]);
  });

  it('says why a route has no effect', () => {
    const labels = { 'roster.route': 'a.test' };
    expect(explain(buildContainer(labels, {}, []))).toMatch(/any ports\n {2}warning: label roster.route is ignored/);
    expect(explain(buildContainer(labels), [parseLayout('json:/other')])).toContain('--layout address --layout json');
    expect(explain(buildContainer({ SERVICE_ROUTE: 'a.test' }))).toContain('to declare a route, use roster.route');
    expect(explain(buildContainer({}, { SERVICE_ROUTE: 'a.test' }))).toContain('SERVICE_ROUTE is not published');
  });
});
