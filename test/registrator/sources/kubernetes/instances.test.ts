import { expect, it } from 'vitest';
import { SERVICES, SLICES } from '../../../../registrator/sources/kubernetes/api/resources.ts';
import { evaluateService } from '../../../../registrator/sources/kubernetes/instances.ts';
import { findTargets, resolveNamedPorts } from '../../../../registrator/sources/kubernetes/targets.ts';

const slice = (addressType: string, address: string, ports: object[] | null = [{ port: 8080 }]) => ({
  addressType,
  ports,
  endpoints: [{ addresses: [address], targetRef: { kind: 'Pod', name: 'p' } }],
});

function summarize(annotations: object, spec: object = {}, slices: object[] = [slice('IPv4', '10.1.0.1')]): string {
  const object = {
    metadata: { namespace: 'shop', name: 'web', annotations: { 'roster.register': 'true', ...annotations } },
    spec: { ports: [{ port: 80 }], ...spec },
    status: { loadBalancer: { ingress: [{ hostname: 'lb.example.org' }] } },
  };
  const { omission, ports, warnings } = evaluateService(
    { service: SERVICES.reduce(object), slices: slices.map((raw) => SLICES.reduce(raw)), nodes: new Map() },
    { cluster: 'east', address: 'pod', suffix: 'auto', tags: [] },
  );
  const lines = ports.flatMap(
    (portResult) =>
      portResult.omission?.reason ??
      portResult.instances.map(({ name, id, ip, port }) => `${name}/${id} ${ip} ${port}`),
  );
  return omission?.reason ?? [...lines, ...warnings].join('\n');
}

it.each([
  [{ 'roster.register': 'ture' }, {}, 'must be "true" or "false"'],
  [{ 'roster.register': 'false' }, {}, 'roster.register is "false"'],
  [{}, { type: 'ExternalName' }, 'ExternalName'],
  [{}, { ports: [] }, 'it has no ports'],
  [{ 'roster.name': 'a/b' }, {}, 'annotation roster.name: "a/b" is not allowed'],
  [{ 'roster.name': '{{.metadata.namespace}}-web' }, {}, 'shop-web/east:'],
  [{ 'roster.address': 'host' }, {}, 'must be one of pod, node-port, load-balancer'],
  [{ 'roster.address': 'node-port' }, {}, 'change the Service type to NodePort'],
  [{ 'roster.address': 'load-balancer' }, {}, 'change the Service type to LoadBalancer'],
  [{ 'roster.address': 'load-balancer' }, { type: 'LoadBalancer' }, 'lb.example.org has no IP address'],
  [{ 'roster.weight': '10%' }, {}, 'annotation roster.weight is ignored'],
  [{ 'roster.check-http': '/' }, {}, 'annotation roster.check-http is ignored'],
  [{ 'roster.8080.name': 'x' }, {}, 'annotations for port 8080 are ignored'],
  [{ 'roster.http.name': 'x' }, { ports: [{ name: 'http', port: 80 }] }, 'does not select a port; use roster.80.name'],
])('explains %j with %j', (annotations, spec, expected) => {
  expect(summarize(annotations, spec)).toContain(expected);
});

it('matches target ports by name, and names services the same way as for containers', () => {
  const ports = [
    { name: 'a', port: 80 },
    { name: 'b', port: 53, protocol: 'UDP' },
    { name: 'c', port: 90 },
  ];
  const slices = [
    slice('IPv4', '10.1.0.1', [
      { name: 'b', port: 5353 },
      { name: 'a', port: 8080 },
    ]),
  ];
  expect(summarize({ 'roster.53.name': 'dns', 'roster.90.ignore': 'true' }, { ports }, slices).split('\n')).toEqual([
    'web-80/east:shop.web.p:80 10.1.0.1 8080',
    'dns/east:shop.web.p:53:udp 10.1.0.1 5353',
    'annotation roster.90.ignore is set',
  ]);
});

it('limits the size of metadata that every endpoint repeats, including template output', () => {
  expect(summarize({ 'roster.note': 'x'.repeat(4_000) })).toContain('10.1.0.1');
  expect(summarize({ 'roster.note': 'é'.repeat(2_100) })).toContain('exceed 4096 bytes');
  expect(summarize({ 'roster.tags': '{{printf "%05000d" 1}}' })).toContain('exceed 4096 bytes');
  expect(summarize({ 'roster.name': 'abcdefghijklmnopq'.split('').join() })).toContain('more than 16 names');
});

it("keeps a renamed port's endpoints until its slices are updated", () => {
  const ports = [
    { name: 'http', port: 80, targetPort: 8080 },
    { name: 'metrics', port: 9100 },
  ];
  expect(summarize({ 'roster.80.name': 'web' }, { ports })).toMatch(/^web\/\S+ 10.1.0.1 8080\nit has no endpoints/);
});

it.each([
  ['web', 'web'],
  ['web', 'http'],
])('tracks a port rename as targetPort goes from %s to %s, whichever object changes first', (before, after) => {
  const version = (name: string, ...others: object[]) => ({
    service: SERVICES.reduce({
      metadata: {},
      spec: { ports: [{ name, port: 80, targetPort: name === '' ? before : after }, ...others] },
    } as object),
    slices: [8080, 8081].map((port) =>
      SLICES.reduce({
        ...slice('IPv4', '', [...others, { name, port }]),
        endpoints: [{ addresses: [`10.1.0.${port - 8079}`] }],
      } as object),
    ),
  });
  const [old, next] = [version(''), version('http', { name: 'metrics', port: 9100 })];
  for (const service of [old.service, next.service]) {
    for (const slices of [old.slices, [old.slices[0]!, next.slices[1]!], next.slices]) {
      const namedPorts = resolveNamedPorts(service, slices, resolveNamedPorts(old.service, old.slices));
      const targets = findTargets({ service, slices, namedPorts, nodes: new Map() }, service.ports[0]!, 'pod');
      expect(targets).toMatchObject([{ port: 8080 }, { port: 8081 }]);
    }
  }
});

it('registers a dual-stack pod once', () => {
  const slices = [slice('IPv4', '10.1.0.1'), slice('IPv6', 'fd00::1')];
  expect(summarize({}, { ipFamilies: ['IPv6', 'IPv4'] }, slices)).toBe('web/east:shop.web.p:80 fd00::1 8080');
});

it('skips hostnames and slices without ports or endpoints', () => {
  for (const invalidSlice of [slice('FQDN', 'example.org'), slice('IPv4', '10.1.0.1', null), { endpoints: null }]) {
    expect(summarize({}, {}, [invalidSlice])).toContain('it has no endpoints');
  }
});
