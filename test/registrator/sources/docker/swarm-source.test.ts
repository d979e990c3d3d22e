import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Heartbeats } from '../../../../health-checks/heartbeats.ts';
import { resolveAnyAddress } from '../../../../health-checks/resolver.ts';
import type { SwarmService } from '../../../../lib/docker/engine.ts';
import { formatEndpoint } from '../../../../model/services/instance.ts';
import type { AgentService } from '../../../../registrator/service/service.ts';
import { SwarmSource, type SwarmSourceOptions } from '../../../../registrator/sources/docker/swarm-source.ts';
import { eventually } from '../../wait.ts';
import { FakeEngine } from './fake-engine.ts';

describe('SwarmSource', () => {
  let engine: FakeEngine;
  let source: SwarmSource;
  let groups: Map<string, readonly AgentService[]>;
  let ready: boolean;

  beforeEach(async () => {
    engine = new FakeEngine();
    await engine.open();
    groups = new Map();
    ready = false;
  });
  afterEach(async () => {
    await source.close();
    await engine.close();
  });

  function startSource(overrides: Partial<SwarmSourceOptions> = {}): Promise<unknown> {
    const log = { debug() {}, info() {}, warn() {}, error() {} };
    const defaults = {
      allowLoopback: false,
      allAddresses: false,
      taggedAddresses: {},
      explicit: false,
      suffix: 'auto',
    } as const;
    source = new SwarmSource(
      {
        ...defaults,
        engine: { socketPath: engine.socketPath },
        hostname: 'h1',
        address: [{ kind: 'host' }],
        hostAddresses: () => [{ ip: '10.0.0.7', interface: 'eth0' }],
        tags: [],
        include: [],
        exclude: [],
        variableAttributes: [],
        pollMs: 20,
        checks: { resolve: resolveAnyAddress, heartbeats: new Heartbeats() },
        ...overrides,
      },
      log,
    );
    source.start({
      set: (group, services) => void groups.set(group, services),
      setHostChecks() {},
      ready: () => {
        ready = true;
      },
    });
    return eventually('ready', () => ready);
  }
  const shop = (overrides: Partial<SwarmService['Spec']> = {}): SwarmService => ({
    ID: 's1',
    Spec: { Name: 'shop', TaskTemplate: { ContainerSpec: { Env: ['SERVICE_TAGS=blue'] } }, ...overrides },
    Endpoint: {
      Ports: [
        { Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080, PublishMode: 'ingress' },
        { Protocol: 'tcp', TargetPort: 81, PublishedPort: 8081, PublishMode: 'host' },
      ],
      VirtualIPs: [{ NetworkID: 'n1', Addr: '10.0.9.5/24' }],
    },
  });
  const running = [{ ServiceID: 's1', Status: { State: 'running' } }];
  const networks = [{ Id: 'n1', Name: 'front' }];
  const listServices = (): string[] =>
    [...groups.values()]
      .flat()
      .map((service) => `${service.name} ${service.id} ${formatEndpoint(service)} ${service.state} ${service.tags}`);

  it('registers the ingress port, and marks it healthy while a task is running', async () => {
    engine.swarm = { '/services': [shop()], '/tasks': [], '/networks': networks };
    await startSource();
    expect(listServices()).toEqual(['shop h1:shop:80 10.0.0.7:8080 starting blue']);
    engine.swarm['/tasks'] = running;
    await eventually('up', () => listServices()[0] === 'shop h1:shop:80 10.0.0.7:8080 up blue');
    engine.swarm['/services'] = [shop({ Labels: { SERVICE_NAME: 'store' } })];
    await eventually('renamed', () => listServices()[0] === 'store h1:shop:80 10.0.0.7:8080 up blue');
    engine.swarm['/services'] = [];
    await eventually('removed', () => listServices().length === 0);
  });

  it('registers the virtual IP with an address rule for its network', async () => {
    engine.swarm = { '/services': [shop()], '/tasks': running, '/networks': networks };
    await startSource({ address: [{ kind: 'network', name: 'front' }] });
    expect(listServices()).toEqual(['shop h1:shop:80 10.0.9.5:80 up blue']);
  });

  it('never registers the virtual IP on the ingress network', async () => {
    const Endpoint = { ...shop().Endpoint, VirtualIPs: [{ NetworkID: 'n0', Addr: '10.0.0.3/24' }] };
    Endpoint.VirtualIPs.push({ NetworkID: 'n1', Addr: '10.0.9.5/24' });
    const allNetworks = [{ Id: 'n0', Name: 'a-mesh', Ingress: true }, ...networks];
    engine.swarm = { '/services': [{ ...shop(), Endpoint }], '/tasks': running, '/networks': allNetworks };
    await startSource({ address: [{ kind: 'container' }] });
    expect(listServices()).toEqual(['shop h1:shop:80 10.0.9.5:80 up blue']);
  });

  it('keeps its services during engine errors, and is ready immediately on a non-manager node', async () => {
    await startSource();
    expect(listServices()).toEqual([]);
    engine.swarm = { '/services': [shop()], '/tasks': running, '/networks': networks };
    await eventually('registered', () => listServices().length === 1);
    engine.failStatus = 500;
    const previousRequests = engine.requests.length;
    await eventually('further questions', () => engine.requests.length > previousRequests + 3);
    expect(listServices()).toHaveLength(1);
  });
});
