import { describe, expect, it } from 'vitest';
import { buildEntries, createEncodeErrorLogger } from '../../../registrator/layouts/entries.ts';
import { LAYOUT_NAMES, parseLayout } from '../../../registrator/layouts/layouts.ts';
import type { AgentService } from '../../../registrator/service/service.ts';

const web: AgentService = {
  id: 'h1:web-1:80',
  name: 'web',
  ip: '10.0.0.1',
  port: 8080,
  protocol: 'tcp',
  state: 'up',
  tags: ['blue'],
  attrs: { zone: 'a' },
  origin: 'docker:web-1',
};
const renderEntries = (service: AgentService, ...layouts: string[]): Record<string, unknown> =>
  Object.fromEntries(
    [...buildEntries([service], layouts.map(parseLayout))].map(([key, { value }]) => [
      key,
      value.startsWith('{') ? JSON.parse(value) : value,
    ]),
  );

describe('layouts', () => {
  it("address: writes ip:port in registrator's format", () => {
    expect(renderEntries(web, 'address')).toEqual({ '/services/web/h1:web-1:80': '10.0.0.1:8080' });
    expect(renderEntries(web, 'address:/')).toEqual({ '/web/h1:web-1:80': '10.0.0.1:8080' });
  });

  it('json: writes a document with tags, attributes and state', () => {
    const document = {
      name: 'web',
      id: 'h1:web-1:80',
      ip: '10.0.0.1',
      port: 8080,
      protocol: 'tcp',
      state: 'up',
      weight: 1,
      tags: ['blue'],
      attrs: { zone: 'a' },
      origin: 'docker:web-1',
    };
    expect(renderEntries(web, 'json')).toEqual({ '/catalog/web/h1:web-1:80': document });
    const addresses = { lan: '10.1.0.1:80' };
    expect(renderEntries({ ...web, addresses }, 'json')).toEqual({
      '/catalog/web/h1:web-1:80': { ...document, addresses },
    });
    expect(renderEntries({ ...web, state: 'draining' }, 'json:/x')).toEqual({
      '/x/web/h1:web-1:80': { ...document, state: 'draining', weight: 0 },
    });
  });

  it('writes services without a port only in the json layout', () => {
    const layouts = LAYOUT_NAMES.map((name) => (name === 'template' ? 'template:/x/{{.id}}={{.address}}' : name));
    expect(Object.keys(renderEntries(web, ...layouts))).toHaveLength(LAYOUT_NAMES.length);
    expect(renderEntries({ ...web, port: 0 }, ...layouts)).toMatchObject({ '/catalog/web/h1:web-1:80': { port: 0 } });
    expect(Object.keys(renderEntries({ ...web, port: 0 }, ...layouts))).toHaveLength(1);
  });

  it('skydns: writes a record under the domain, with valid DNS names', () => {
    expect(renderEntries(web, 'skydns')).toEqual({
      '/skydns/local/skydns/web/h1-web-1-80': { host: '10.0.0.1', port: 8080, ttl: 5 },
    });
    expect(renderEntries({ ...web, name: 'Web_App', attrs: { weight: '5' } }, 'skydns:svc.example.org.')).toEqual({
      '/skydns/org/example/svc/web-app/h1-web-1-80': { host: '10.0.0.1', port: 8080, ttl: 5, weight: 5 },
    });
    const [long] = Object.keys(renderEntries({ ...web, id: 'x'.repeat(100) }, 'skydns'));
    expect(long!.split('/').at(-1)!.length).toBeLessThanOrEqual(63);
  });

  it("grpc: matches the format of etcd's naming package", () => {
    expect(renderEntries({ ...web, attrs: {} }, 'grpc')).toEqual({
      'grpc/web/10.0.0.1:8080': { Op: 0, Addr: '10.0.0.1:8080', Metadata: null },
    });
  });

  it('traefik: writes a numbered server whose number is stable for each ID', () => {
    const [[key, url]] = Object.entries(renderEntries(web, 'traefik')) as [[string, string]];
    expect(key).toMatch(/^traefik\/http\/services\/web\/loadBalancer\/servers\/\d+\/url$/);
    expect(url).toBe('http://10.0.0.1:8080');
    expect(Object.keys(renderEntries({ ...web, port: 9 }, 'traefik'))).toEqual([key]);
    expect(Object.keys(renderEntries({ ...web, id: 'other' }, 'traefik'))).not.toEqual([key]);
  });

  it('supports several layouts together, but only json includes services that are not up', () => {
    const all = ['address', 'json', 'skydns', 'grpc', 'traefik'];
    expect(Object.keys(renderEntries(web, ...all))).toHaveLength(5);
    for (const state of ['starting', 'failing', 'draining', 'maintenance'] as const) {
      expect(Object.keys(renderEntries({ ...web, state }, ...all))).toEqual(['/catalog/web/h1:web-1:80']);
    }
  });

  it("template: renders the key and value from the document's fields", () => {
    const layout =
      'template:/hosts/{{.name}}/{{.id}}={{.address}} {{$z := .attrs.zone}}{{$z}}{{range .tags}} {{.}}{{end}}';
    expect(renderEntries(web, layout)).toEqual({ '/hosts/web/h1:web-1:80': '10.0.0.1:8080 a blue' });
    expect(renderEntries({ ...web, state: 'failing' }, layout)).toEqual({});
    expect(parseLayout(layout)).toMatchObject({ root: '/hosts/', endsWithId: true });
    expect(parseLayout('template:/a/b{{.port}}=x')).toMatchObject({ root: '/a/', endsWithId: false });
  });

  it('skips only the service for which a template fails, and logs the reason once', () => {
    const reasons: unknown[] = [];
    const noop = () => {};
    const error = ({ reason }: { reason?: string }) => void reasons.push(reason);
    const onFault = createEncodeErrorLogger({ debug: noop, info: noop, warn: noop, error });
    const bare = { ...web, id: 'bare', attrs: {} };
    const layouts = [parseLayout('template:/zones/{{.attrs.zone}}/{{.id}}={{.ip}}')];
    for (let pass = 0; pass < 2; pass++) {
      expect([...buildEntries([bare, web], layouts, onFault).keys()]).toEqual(['/zones/a/h1:web-1:80']);
    }
    expect(reasons).toEqual(['the key template uses a field that the service does not have']);
  });

  it.each([
    ['template', 'Expected a key template and a value template'],
    ['template:/a/{{.id}}', 'Expected a key template and a value template'],
    ['template:{{.id}}=x', 'must start with a fixed path'],
    ['template:/a/{{.id=x', 'Expected a key template and a value template'],
    ['template:/a/{{if}}=x', 'key:1'],
    ['template:/a/{{nothing}}=x', 'nothing'],
  ])('rejects %s', (text, message) => {
    expect(() => parseLayout(text)).toThrow(message);
  });

  it('rejects an unknown layout and lists the valid layouts', () => {
    expect(() => parseLayout('xml')).toThrow(
      'Expected one of address, json, skydns, grpc, traefik, template, optionally followed by a prefix',
    );
    expect(() => parseLayout('json:')).toThrow(/Expected one of/);
  });
});
