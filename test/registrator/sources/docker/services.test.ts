import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Heartbeats } from '../../../../health-checks/heartbeats.ts';
import { resolveAnyAddress } from '../../../../health-checks/resolver.ts';
import { type ContainerInspect, negotiateApiVersion, parseEngineAddress } from '../../../../lib/docker/engine.ts';
import { formatEndpoint } from '../../../../model/services/instance.ts';
import { parseAddressRules } from '../../../../registrator/address/rules.ts';
import { parseTaggedRules } from '../../../../registrator/address/tagged.ts';
import type { AgentService } from '../../../../registrator/service/service.ts';
import { parseSignal, parseUnixNanos } from '../../../../registrator/sources/docker/container.ts';
import { parseFilter } from '../../../../registrator/sources/docker/filter.ts';
import {
  type ContainerOptions,
  deriveContainerState,
  evaluateContainer,
} from '../../../../registrator/sources/docker/services.ts';

const options: ContainerOptions = {
  hostname: 'h1',
  address: parseAddressRules('host'),
  hostAddresses: () => [
    { ip: '10.0.0.7', interface: 'eth0' },
    { ip: '10.1.0.7', interface: 'eth1' },
    { ip: '2001:db8::7', interface: 'eth0' },
  ],
  allowLoopback: false,
  allAddresses: false,
  taggedAddresses: {},
  explicit: false,
  suffix: 'auto',
  tags: [],
  include: [],
  exclude: [],
  variableAttributes: [],
};
const withAddressRules = (rules: string): Partial<ContainerOptions> => ({ address: parseAddressRules(rules) });
const internalSettings = withAddressRules('container,host');

function describeWithOptions(
  inspected: ContainerInspect,
  overrides: Partial<ContainerOptions> = {},
  peer?: ContainerInspect,
) {
  const checks = { resolve: resolveAnyAddress, heartbeats: new Heartbeats() };
  const script = (text: string) => ({ text: `script ${text}`, run: async () => {} });
  return evaluateContainer({ container: inspected, state: 'up', peer, checks, script }, { ...options, ...overrides });
}
const listServices = (inspected: ContainerInspect, overrides = {}, peer?: ContainerInspect): AgentService[] =>
  describeWithOptions(inspected, overrides, peer).ports.flatMap(({ services }) => services);
/** Returns the reason why each skipped port was not registered, keyed by port. */
const listSkipReasons = (inspected: ContainerInspect, overrides = {}): Record<string, string> =>
  Object.fromEntries(
    describeWithOptions(inspected, overrides).ports.flatMap(({ port, reason }) =>
      reason === undefined ? [] : [[port, reason]],
    ),
  );

function container(overrides: Partial<ContainerInspect> = {}): ContainerInspect {
  return {
    Id: 'c1',
    Name: '/web-1',
    State: { Running: true },
    Config: { Image: 'team/web:2', Env: null, Labels: null, ExposedPorts: { '8080/tcp': {}, '9000/tcp': {} } },
    HostConfig: { NetworkMode: 'default' },
    NetworkSettings: {
      IPAddress: '172.17.0.5',
      Ports: {
        '8080/tcp': [
          { HostIp: '0.0.0.0', HostPort: '32768' },
          { HostIp: '::', HostPort: '32768' },
        ],
        '9000/tcp': null,
      },
      Networks: { bridge: { IPAddress: '172.17.0.5' } },
    },
    ...overrides,
  };
}

const listEndpoints = (
  inspected: ContainerInspect,
  overrides: Partial<ContainerOptions> = {},
  peer?: ContainerInspect,
): string[] =>
  listServices(inspected, overrides, peer).map((service) => `${service.name} ${service.id} ${formatEndpoint(service)}`);

describe("an agent's container", () => {
  it.each([
    [['roster', 'registrator'], false],
    [['tini', '--', '/usr/bin/roster', 'registrator', '-internal'], false],
    [['sh', '-c', 'sleep 1 && exec roster registrator -ip $IP 2>&1'], false],
    [['roster', 'serve'], true],
    [['roster', 'registrator', 'exec', '--', 'app'], true],
    [['sh', '-c', 'app & roster registrator'], true],
  ])('with the command %j is registered: %s', ([Path = '', ...Args], isRegistered) => {
    expect(listServices(container({ Path, Args }), internalSettings)).toHaveLength(isRegistered ? 2 : 0);
  });

  it('is registered on ports that it names explicitly', () => {
    const agent = container({ Path: 'roster', Args: ['registrator'], Config: { Env: ['SERVICE_9000_NAME=metrics'] } });
    expect(listServices(agent, internalSettings)).toMatchObject([{ name: 'metrics', port: 9000 }]);
  });
});

describe('an address rule that matches no address', () => {
  const Networks = { shop_db: { IPAddress: '172.20.0.5' }, shop_proxy: { IPAddress: '172.21.0.5' } };
  const exposed = (labels: Record<string, string> = {}, ports: string[] = []) =>
    container({
      Config: { Image: 'web', Env: null, Labels: labels, ExposedPorts: { '80/tcp': {} } },
      HostConfig: { NetworkMode: 'shop_db' },
      NetworkSettings: { Networks, Ports: { '80/tcp': ports.map((HostPort) => ({ HostIp: '0.0.0.0', HostPort })) } },
    });

  it('matches Compose and stack networks by their short names', () => {
    for (const label of ['com.docker.compose.project', 'com.docker.stack.namespace']) {
      expect(listEndpoints(exposed({ [label]: 'shop' }), withAddressRules('network:proxy'))).toEqual([
        'web h1:web-1:80 172.21.0.5:80',
      ]);
      expect(listEndpoints(exposed({ [label]: 'other' }), withAddressRules('network:proxy'))).toEqual([]);
    }
  });

  it.each([
    [
      'network:proxy',
      [],
      "no address rule applies (network:proxy): the container's networks are shop_db (172.20.0.5), shop_proxy (172.21.0.5)",
    ],
    ['network:proxy', ['81'], 'shop_proxy (172.21.0.5)'],
    ['interface:eth9', ['81'], "the host's interfaces are eth0 (10.0.0.7), eth1 (10.1.0.7), eth0 (2001:db8::7)"],
    ['interface:eth0', [], 'the port is not published on the host (docker run -p)'],
    ['cidr:192.0.2.0/24', [], 'shop_db (172.20.0.5)'],
    ['label:site.ip', ['81'], 'a container label whose value is an IP address'],
  ])('explains the mismatch for %s with published ports %j', (rules, ports, reason) => {
    const [port] = describeWithOptions(exposed({}, ports), withAddressRules(rules)).ports;
    expect(port?.reason).toContain(reason);
    expect({ mistake: port?.mistake, unplaced: port?.unplaced }).toEqual({
      mistake: ports.length > 0,
      unplaced: ports.length === 0,
    });
  });
});

describe('published ports', () => {
  it('are registered, unlike ports that are only exposed', () => {
    expect(listServices(container())).toEqual([
      {
        container: 'c1',
        id: 'h1:web-1:8080',
        name: 'web',
        ip: '10.0.0.7',
        port: 32768,
        protocol: 'tcp',
        state: 'up',
        tags: [],
        attrs: {},
        origin: 'docker:web-1',
        unchecked: true,
      },
    ]);
    expect(listSkipReasons(container())).toEqual({ '9000/tcp': expect.stringContaining('not published') });
  });

  it('--ip overrides every host address', () => {
    const bound = container({ NetworkSettings: { Ports: { '80/tcp': [{ HostIp: '10.0.0.9', HostPort: '81' }] } } });
    expect(listEndpoints(bound)).toEqual(['web h1:web-1:80 10.0.0.9:81']);
    expect(listEndpoints(bound, withAddressRules('1.2.3.4'))).toEqual(['web h1:web-1:80 1.2.3.4:81']);
    expect(listEndpoints(container(), withAddressRules('fd00::7'))).toEqual(['web h1:web-1:8080 [fd00::7]:32768']);
  });

  it('a port bound to loopback is skipped unless loopback is allowed', () => {
    const bound = container({ NetworkSettings: { Ports: { '80/tcp': [{ HostIp: '127.0.0.1', HostPort: '81' }] } } });
    expect(listSkipReasons(bound)).toMatchObject({
      '80/tcp': expect.stringMatching(/only on 127\.0\.0\.1.*--allow-loopback/),
    });
    expect(listEndpoints(bound, withAddressRules('1.2.3.4'))).toEqual([]);
    expect(listEndpoints(bound, withAddressRules('127.0.0.1'))).toEqual(['web h1:web-1:80 127.0.0.1:81']);
    expect(listEndpoints(bound, { allowLoopback: true })).toEqual(['web h1:web-1:80 127.0.0.1:81']);
  });

  it('a port published on IPv6, or on a host without IPv4, gets an IPv6 address', () => {
    const six = container({ NetworkSettings: { Ports: { '80/tcp': [{ HostIp: '::', HostPort: '81' }] } } });
    expect(listEndpoints(six)).toEqual(['web h1:web-1:80 [2001:db8::7]:81']);
    const hostAddresses = () => [{ ip: '2001:db8::9', interface: 'eth0' }];
    expect(listEndpoints(container(), { hostAddresses })).toEqual(['web h1:web-1:8080 [2001:db8::9]:32768']);
    expect(listEndpoints(container(), { hostAddresses: () => [] })).toEqual([]);
  });

  it("prefer the host's IPv6 address if the host is reached over IPv6", () => {
    const hostAddresses = () => [
      { ip: '2001:db8::9', interface: 'eth0' },
      { ip: '172.17.0.1', interface: 'docker0' },
    ];
    expect(listEndpoints(container(), { hostAddresses })).toEqual(['web h1:web-1:8080 [2001:db8::9]:32768']);
  });

  it("a skipped port does not add a suffix to the other ports' names", () => {
    const two = container({
      Config: { Image: 'web', Env: ['SERVICE_443_IGNORE=true'] },
      NetworkSettings: { Ports: { '80/tcp': [{ HostPort: '81' }], '443/tcp': [{ HostPort: '444' }] } },
    });
    expect(listEndpoints(two)).toEqual(['web h1:web-1:80 10.0.0.7:81']);
    expect(listSkipReasons(two)).toEqual({ '443/tcp': 'environment variable SERVICE_443_IGNORE is set' });
  });

  it('a container started by image ID uses its own name as the service name', () => {
    const Image = `sha256:${'0123456789ab'.repeat(5)}0123`;
    for (const given of [Image, '0123456789ab']) {
      expect(listServices(container({ Image, Config: { Image: given } })).map(({ name }) => name)).toEqual(['web-1']);
    }
  });

  it('an invalid setting skips only the affected port', () => {
    const two = container({
      Config: { Image: 'web', Env: ['SERVICE_443_ID=a/b'] },
      NetworkSettings: { Ports: { '80/tcp': [{ HostPort: '81' }], '443/tcp': [{ HostPort: '444' }] } },
    });
    expect(listEndpoints(two)).toEqual(['web-80 h1:web-1:80 10.0.0.7:81']);
    expect(describeWithOptions(two).ports[1]).toMatchObject({
      mistake: true,
      reason: expect.stringContaining('SERVICE_443_ID'),
    });
  });

  it('the agent runs the checks that the settings define', () => {
    const Env = [
      'SERVICE_CHECK_HTTP=/up',
      'SERVICE_CHECK_INTERVAL=3s',
      'SERVICE_CHECK_SCRIPT=test -e /ok',
      'SERVICE_CHECK_TTL=30s',
      'SERVICE_CHECK_ACCEPT_STATUS=200-204',
    ];
    const [service] = listServices(container({ Config: { Image: 'web', Env } }));
    expect(service!.checks!.map(({ probe, intervalMs }) => ({ text: probe.text, intervalMs }))).toEqual([
      { text: 'GET http://10.0.0.7:32768/up for status 200-204', intervalMs: 3_000 },
      { text: 'heartbeat from web/h1:web-1:8080 within 30000 ms', intervalMs: 100 },
      { text: 'script test -e /ok', intervalMs: 3_000 },
    ]);
    const invalid = container({
      Config: { Image: 'web', Env: ['SERVICE_CHECK_TCP=1', 'SERVICE_CHECK_INTERVAL=soon'] },
    });
    expect(listSkipReasons(invalid)['8080/tcp']).toMatch(/SERVICE_CHECK_INTERVAL: expected .* not "soon"/);
    const status = container({ Config: { Image: 'web', Env: ['SERVICE_CHECK_ACCEPT_STATUS=ok'] } });
    expect(listSkipReasons(status)['8080/tcp']).toMatch(/SERVICE_CHECK_ACCEPT_STATUS: expected HTTP status codes/);
  });

  it('names get a suffix if several ports are published, even TCP and UDP on the same port number', () => {
    const dns = container({
      NetworkSettings: {
        Ports: { '53/udp': [{ HostIp: '', HostPort: '53' }], '53/tcp': [{ HostIp: '', HostPort: '53' }] },
      },
    });
    expect(listEndpoints(dns)).toEqual(['web-53 h1:web-1:53 10.0.0.7:53', 'web-53 h1:web-1:53:udp 10.0.0.7:53']);
  });

  it('host networking publishes the exposed ports on the host', () => {
    const host = container({ HostConfig: { NetworkMode: 'host' }, NetworkSettings: { Ports: {}, Networks: {} } });
    expect(listEndpoints(host)).toEqual([
      'web-8080 h1:web-1:8080 10.0.0.7:8080',
      'web-9000 h1:web-1:9000 10.0.0.7:9000',
    ]);
    expect(listEndpoints(host, internalSettings)).toEqual(listEndpoints(host));
  });

  it('a container without a network has no services', () => {
    const none = container({ HostConfig: { NetworkMode: 'none' }, NetworkSettings: { Ports: {}, Networks: {} } });
    expect(listEndpoints(none)).toEqual([]);
    expect(listEndpoints(none, internalSettings)).toEqual([]);
  });

  it("a container that shares another container's network uses that container's published ports", () => {
    const sidecar = container({ HostConfig: { NetworkMode: 'container:c2' }, NetworkSettings: { Ports: {} } });
    expect(listEndpoints(sidecar, {}, container())).toEqual(['web h1:web-1:8080 10.0.0.7:32768']);
    expect(listEndpoints(sidecar, internalSettings, container())).toEqual([
      'web-8080 h1:web-1:8080 172.17.0.5:8080',
      'web-9000 h1:web-1:9000 172.17.0.5:9000',
    ]);
    expect(listEndpoints(sidecar)).toEqual([]);
  });
});

it('registers ports that are named only in settings when using host networking', () => {
  const Config = {
    Image: 'web',
    Env: ['PATH=/bin', 'SERVICE_443_NAME=torrent', 'SERVICE_53_UDP_TAGS=x', 'SERVICE_1-9_TAGS=y'],
  };
  const host = container({ Config, HostConfig: { NetworkMode: 'host' }, NetworkSettings: { Ports: {} } });
  expect(listEndpoints(host)).toEqual(['web-53 h1:web-1:53:udp 10.0.0.7:53', 'torrent h1:web-1:443 10.0.0.7:443']);
  expect(listEndpoints(container({ Config, NetworkSettings: { Ports: {} } }))).toEqual([]);
});

describe('port binding selection', () => {
  const bindings = [
    { HostIp: '::', HostPort: '80' },
    { HostIp: '127.0.0.1', HostPort: '80' },
    { HostIp: '10.0.0.9', HostPort: '82' },
    { HostIp: '10.0.0.8', HostPort: '82' },
    { HostIp: '0.0.0.0', HostPort: '' },
  ];
  const bound = (order: typeof bindings): ContainerInspect =>
    container({ Config: { Image: 'web' }, NetworkSettings: { Ports: { '8080/tcp': order } } });

  it('does not depend on the order in which the engine lists the bindings', async () => {
    await fc.assert(
      fc.property(fc.shuffledSubarray(bindings, { minLength: bindings.length }), (order) => {
        expect(listEndpoints(bound(order))).toEqual(['web h1:web-1:8080 10.0.0.8:82']);
      }),
    );
    expect(listEndpoints(bound([]))).toEqual([]);
  });

  it('registers every binding under its own ID with allAddresses', () => {
    expect(listEndpoints(bound(bindings), { allAddresses: true })).toEqual([
      'web h1:web-1:8080 10.0.0.8:82',
      'web h1:web-1:8080@10.0.0.9:82 10.0.0.9:82',
      'web h1:web-1:8080@[2001:db8::7]:80 [2001:db8::7]:80',
    ]);
  });
});

describe('address rules', () => {
  const createContainer = (labels: Record<string, string> = {}): ContainerInspect => {
    const Ports = { '8080/tcp': [{ HostIp: '0.0.0.0', HostPort: '32768' }] };
    const Networks = {
      bridge: { IPAddress: '172.17.0.5' },
      edge: { IPAddress: '10.9.0.2', GlobalIPv6Address: 'fd00::2' },
    };
    return {
      ...container(),
      Config: { Image: 'web', Labels: labels },
      NetworkSettings: { Ports, Networks },
    };
  };

  it.each([
    ['interface:eth1', '10.1.0.7:32768'],
    ['network:edge', '10.9.0.2:8080'],
    ['cidr:10.1.0.0/16', '10.1.0.7:32768'],
    ['cidr:10.9.0.0/16', '10.9.0.2:8080'],
    ['cidr:fd00::/8', '[fd00::2]:8080'],
    ['label:site.ip', '192.0.2.44:32768'],
    ['network:other,interface:eth9,container', '172.17.0.5:8080'],
    ['network:other', undefined],
  ])('rule %s registers %s', (rules, endpoint) => {
    const labels = { 'site.ip': '192.0.2.44/24' };
    expect(listServices(createContainer(labels), withAddressRules(rules)).map(formatEndpoint)).toEqual(
      endpoint === undefined ? [] : [endpoint],
    );
    expect(listServices(createContainer({ ...labels, 'roster.address': rules })).map(formatEndpoint)).toEqual(
      endpoint === undefined ? [] : [endpoint],
    );
  });

  it('an invalid rule is quoted in the error', () => {
    expect(() => parseAddressRules('eth0')).toThrow(/"eth0" is not a valid address rule: expected host, container/);
    expect(() => parseAddressRules('cidr:10.0.0.0/33')).toThrow(/cidr:10.0.0.0\/33/);
    expect(listSkipReasons(createContainer({ 'roster.address': 'eth0' }))['8080/tcp']).toMatch(
      /^label roster.address: "eth0" is not a valid address rule/,
    );
  });
});

describe('tagged addresses', () => {
  const createContainer = (setting: string) =>
    container({ Config: { Image: 'web', Env: [`SERVICE_ADDRESSES=${setting}`] } });
  const taggedAddresses = Object.fromEntries(['lan=host', 'own=container'].map(parseTaggedRules));

  it('come from the agent and the container, with the container taking precedence', () => {
    const resolveAddresses = (setting: string) =>
      listServices(createContainer(setting), { taggedAddresses })[0]!.addresses;
    expect(resolveAddresses('')).toEqual({ lan: '10.0.0.7:32768', own: '172.17.0.5:8080' });
    expect(resolveAddresses('lan=interface:eth1,host; WAN=203.0.113.7; none=network:none')).toEqual({
      lan: '10.1.0.7:32768',
      own: '172.17.0.5:8080',
      wan: '203.0.113.7:32768',
    });
    expect(listServices(createContainer(''))[0]).not.toHaveProperty('addresses');
  });

  it('skip the port and name the setting if they are invalid', () => {
    expect(listSkipReasons(createContainer('lan'))['8080/tcp']).toMatch(
      /^environment variable SERVICE_ADDRESSES: "lan" is not a valid tagged address/,
    );
    expect(listSkipReasons(createContainer('lan=eth0'))['8080/tcp']).toMatch(
      /^environment variable SERVICE_ADDRESSES: "eth0" is not a valid address rule/,
    );
  });
});

describe('filters', () => {
  const labeled = container({ Config: { Image: 'acme/web:2', Labels: { tier: 'front' } } });
  it.each([
    [['name:web-*'], [], true],
    [['label:tier=front'], [], true],
    [['label:tier'], [], true],
    [['label:tier=back', 'image:acme/*'], [], true],
    [['network:edge'], [], false],
    [[], ['network:bridge'], false],
    [['name:web-*'], ['image:acme/*'], false],
  ])('with include %j and exclude %j, the container is registered: %s', (include, exclude, registered) => {
    const filters = { include: include.map(parseFilter), exclude: exclude.map(parseFilter) };
    expect(listEndpoints(labeled, filters)).toHaveLength(registered ? 1 : 0);
  });
});

describe('pod infra containers', () => {
  const kubernetesConfig = {
    Image: 'registry.k8s.io/pause:3.9',
    Labels: { 'io.kubernetes.docker.type': 'podsandbox' },
  };
  it.each([
    ['Podman', { Name: '/0a1b2c3d4e5f-infra' }],
    ['Podman, with a named image', { Config: { Image: 'localhost/podman-pause:4.3.1-0' } }],
    ['Kubernetes', { Config: kubernetesConfig }],
  ])('are not registered for %s', (_, overrides) => {
    expect(describeWithOptions(container(overrides))).toEqual({
      reason: expect.stringContaining("pod's infra container"),
      ports: [],
    });
  });

  it('are not confused with ordinary containers', () => {
    const others = [{ Name: '/shop-infra' }, { Config: { Image: 'acme/pause:1' } }];
    for (const other of others) expect(describeWithOptions(container(other)).reason).toBeUndefined();
  });
});

describe('internal addresses', () => {
  it('exclude the `ingress` network for a Swarm task', () => {
    const networks = { ingress: { IPAddress: '10.0.0.12' }, shop_default: { IPAddress: '10.0.1.5' } };
    const settings = { HostConfig: { NetworkMode: 'bridge' }, NetworkSettings: { Networks: networks } };
    const Config = { Image: 'web', ExposedPorts: { '80/tcp': {} } };
    const Labels = { 'com.docker.swarm.task.id': 'x' };
    expect(listEndpoints(container({ ...settings, Config: { ...Config, Labels } }), internalSettings)).toEqual([
      'web h1:web-1:80 10.0.1.5:80',
    ]);
    // Outside Swarm, `ingress` is an ordinary network.
    expect(listEndpoints(container({ ...settings, Config }), internalSettings)).toEqual([
      'web h1:web-1:80 10.0.0.12:80',
    ]);
  });

  const networks = {
    zeta: { IPAddress: '10.9.0.2' },
    alpha: { IPAddress: '10.1.0.2', GlobalIPv6Address: 'fd00::2' },
    mid: { IPAddress: '', GlobalIPv6Address: 'fd00::3' },
  };

  it('do not depend on the order of the networks', async () => {
    await fc.assert(
      fc.property(fc.shuffledSubarray(Object.entries(networks), { minLength: 3 }), (order) => {
        const resolveIp = (mode: string): string | undefined => {
          const settings = { Networks: Object.fromEntries(order) };
          return listServices(
            container({ HostConfig: { NetworkMode: mode }, NetworkSettings: settings }),
            internalSettings,
          )[0]?.ip;
        };
        expect({ zeta: resolveIp('zeta'), default: resolveIp('default'), mid: resolveIp('mid') }).toEqual({
          zeta: '10.9.0.2',
          default: '10.1.0.2',
          mid: '10.1.0.2',
        });
      }),
    );
  });

  it('fall back to IPv6', () => {
    const six = container({ NetworkSettings: { Networks: { mid: networks.mid } } });
    expect(listEndpoints(six, internalSettings)).toEqual([
      'web-8080 h1:web-1:8080 [fd00::3]:8080',
      'web-9000 h1:web-1:9000 [fd00::3]:9000',
    ]);
  });
});

it('SERVICE_READS lists the keys that a service reads, and is kept as an attribute', () => {
  const Env = ['SERVICE_READS=/config/shop/, /config/tax', 'SERVICE_9000_IGNORE=1'];
  const [service] = listServices(container({ Config: { Env } }));
  expect(service).toMatchObject({
    reads: ['/config/shop/', '/config/tax'],
    attrs: { reads: '/config/shop/, /config/tax' },
  });
  expect(listServices(container())[0]).not.toHaveProperty('reads');
});

it('a failing HEALTHCHECK reports its output', () => {
  const results = [{ Output: 'first' }, { End: '2026-01-02T03:04:05.123456789+01:00', Output: 'disk full' }];
  const found = container({ State: { Running: true, Health: { Status: 'unhealthy', Log: results } } });
  const checks = { resolve: resolveAnyAddress, heartbeats: new Heartbeats() };
  const script = (text: string) => ({ text, run: async () => {} });
  const { ports } = evaluateContainer({ container: found, state: 'failing', peer: undefined, checks, script }, options);
  const sinceMs = Date.UTC(2026, 0, 2, 2, 4, 5, 123);
  expect(ports[0]!.services[0]!.failures).toEqual([{ check: 'HEALTHCHECK', sinceMs, output: 'disk full' }]);
});

describe('deriveContainerState()', () => {
  it.each([
    [{ Running: true }, 'up'],
    [{ Running: false }, undefined],
    [{ Running: true, Paused: true }, 'maintenance'],
    [{ Running: true, Restarting: true }, undefined],
    [{ Running: true, Health: { Status: 'starting' } }, 'starting'],
    [{ Running: true, Health: { Status: 'unhealthy' } }, 'failing'],
    [{ Running: true, Health: { Status: 'healthy' } }, 'up'],
    [{ Running: true, Health: { Status: 'none' } }, 'up'],
    [{ Running: true, Health: null }, 'up'],
  ])('maps %j to %s', (State, state) => {
    expect(deriveContainerState(container({ State }))).toBe(state);
  });
});

describe('values from the engine', () => {
  it('engineAddress() accepts Unix sockets and TCP addresses', () => {
    expect(parseEngineAddress('unix:///run/d.sock')).toEqual({ socketPath: '/run/d.sock' });
    expect(parseEngineAddress('/run/d.sock')).toEqual({ socketPath: '/run/d.sock' });
    expect(parseEngineAddress('tcp://10.0.0.1:2375')).toEqual({ host: '10.0.0.1', port: 2375 });
    expect(parseEngineAddress('tcp://[fd00::1]')).toEqual({ host: 'fd00::1', port: 2375 });
    expect(parseEngineAddress('tcp://:2375')).toEqual({ host: 'localhost', port: 2375 });
    expect(parseEngineAddress('tcp://h:80/engine/')).toEqual({ host: 'h', port: 80, basePath: '/engine' });
    expect(() => parseEngineAddress('npipe:////./pipe/docker_engine')).toThrow(/invalid Docker address/);
    expect(() => parseEngineAddress('ssh://user@host')).toThrow(/forward the Docker socket with ssh -L/);
  });

  it('negotiate() picks an API version that both sides support', () => {
    expect(negotiateApiVersion('1.41')).toBe('1.41');
    expect(negotiateApiVersion('1.9')).toBe('1.9');
    expect(negotiateApiVersion('9.99')).toBe('1.51');
    expect(negotiateApiVersion(undefined)).toBeUndefined();
    expect(negotiateApiVersion('../x')).toBeUndefined();
  });

  it('signal names and timestamps are parsed', () => {
    const names = ['15', 'SIGTERM', 'quit', 'PWR', 'SIGRTMIN', 'SIGRTMIN+3', 'RTMAX-1', 'SIGNONE', ''];
    expect(names.map(parseSignal)).toEqual([15, 15, 3, 30, 34, 37, 63, 0, 0]);
    const base = BigInt(Date.parse('2026-01-02T03:04:05Z')) * 1_000_000n;
    expect(parseUnixNanos('2026-01-02T03:04:05.000000001Z')).toBe(base + 1n);
    expect(parseUnixNanos('2026-01-02T03:04:05.5Z')).toBe(base + 500_000_000n);
    expect(parseUnixNanos('2026-01-02T05:04:05+02:00')).toBe(base);
    expect(parseUnixNanos('0001-01-01T00:00:00Z')).toBeLessThan(0n);
    expect(parseUnixNanos(undefined)).toBe(0n);
  });
});
