import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { InconclusiveResult, type Probe } from '../../health-checks/check.ts';
import {
  type ConnectOutcome,
  commandPortProbe,
  createProbeNetwork,
  NEW_CONTAINER_MS,
  type ProbedContainer,
  type ProbeNetwork,
  refusalProbe,
} from '../../health-checks/port-probes.ts';
import { resolveAnyAddress } from '../../health-checks/resolver.ts';
import type { TcpEndpoint } from '../../lib/net/tcp-table.ts';

const judge = (probe: Probe): Promise<string> =>
  probe.run(10_000).then(
    () => 'healthy',
    (error) => (error instanceof InconclusiveResult ? 'unchecked' : 'unhealthy'),
  );

const [OWN, REMOTE, CONTAINER, UNUSED] = ['10.0.0.7', '203.0.113.7', '172.17.0.2', '172.17.0.0'];

function createNetwork(outcomes: Record<string, ConnectOutcome>, listeners?: readonly TcpEndpoint[]): ProbeNetwork {
  return {
    connect: async ({ ip }) => outcomes[ip] ?? 'unknown',
    readListeners: async () => listeners,
    locate: (ip) => (ip === OWN ? 'own' : ip === CONTAINER ? 'attached' : 'remote'),
    findUnusedAddress: (ip) => (ip === CONTAINER ? UNUSED : undefined),
  };
}

async function listen(host: string, onConnection: (socket: Socket) => void) {
  const server = createServer(onConnection).listen(0, host);
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  return { server, port: (server.address() as AddressInfo).port };
}

describe('the default check of a process', () => {
  it.each([
    ['it accepts', OWN, 'accepted', [], 'healthy'],
    ['nothing listens', OWN, 'refused', [{ ip: '0.0.0.0', port: 81 }], 'unhealthy'],
    ['a firewall drops', OWN, 'unknown', [], 'unchecked'],
    ['a firewall rejects', OWN, 'refused', [{ ip: '0.0.0.0', port: 80 }], 'unchecked'],
    ['it listens on another address', OWN, 'refused', [{ ip: '127.0.0.1', port: 80 }], 'unchecked'],
    ["another host's address refuses", REMOTE, 'refused', [], 'unchecked'],
  ] as const)('judges an instance if %s', async (_, ip, outcome, listeners, expected) => {
    const probe = refusalProbe({ ip, port: 80 }, undefined, createNetwork({ [ip]: outcome }, listeners));
    expect(await judge(probe)).toBe(expected);
  });

  it.each([OWN, REMOTE])('trusts a refusal by %s once it has accepted, also after a restart', async (ip) => {
    const outcomes: Record<string, ConnectOutcome> = { [ip]: 'accepted' };
    const create = () => refusalProbe({ ip, port: 80 }, undefined, createNetwork(outcomes, [{ ip: '::1', port: 80 }]));
    const [first, second] = [create(), create()];
    await judge(first);
    outcomes[ip] = 'refused';
    second.restore!({ ...first.save!(), health: 'up' });
    expect([await judge(first), await judge(second)]).toEqual(['unhealthy', 'unhealthy']);
  });

  it('admits an application that starts later on another address', async () => {
    const listeners: TcpEndpoint[] = [];
    const probe = refusalProbe({ ip: OWN, port: 80 }, undefined, createNetwork({ [OWN]: 'refused' }, listeners));
    expect(await judge(probe)).toBe('unhealthy');
    listeners.push({ ip: '127.0.0.1', port: 80 });
    expect(await judge(probe)).toBe('unchecked');
  });

  it.runIf(process.platform === 'linux')("reads this host's sockets", async () => {
    const { server, port } = await listen('127.0.0.2', (socket) => socket.resume());
    const create = (ip: string) => refusalProbe({ ip, port }, undefined, createProbeNetwork(resolveAnyAddress));
    expect([await judge(create('127.0.0.2')), await judge(create('127.0.0.1'))]).toEqual(['healthy', 'unchecked']);
    server.close();
    expect(await judge(create('127.0.0.1'))).toBe('unhealthy');
  });
});

describe('the default check of a container', () => {
  const describeContainer = (ageMs: number): ProbedContainer => ({
    addresses: [{ ip: CONTAINER, port: 80 }],
    pid: 7,
    startedMs: Date.now() - ageMs,
  });

  it.each([
    ['it accepts', 'accepted', 'unknown', 0, undefined, 'healthy'],
    ['it is new and refuses', 'refused', 'refused', 0, undefined, 'unhealthy'],
    ['only its own address is reachable', 'refused', 'unknown', 0, undefined, 'unhealthy'],
    ['only the published port is reachable', 'unknown', 'refused', 0, undefined, 'unhealthy'],
    ['another container has its address', 'refused', 'accepted', 0, undefined, 'healthy'],
    ['it is unreachable', 'unknown', 'unknown', 0, undefined, 'unchecked'],
    ['it is old and may be behind a firewall', 'refused', 'refused', NEW_CONTAINER_MS, undefined, 'unchecked'],
    ['it is old and has no socket', 'refused', 'refused', NEW_CONTAINER_MS, [], 'unhealthy'],
    ['a firewall rejects', 'refused', 'refused', 0, [{ ip: '::', port: 80 }], 'unchecked'],
    ['it listens only on loopback', 'refused', 'refused', 0, [{ ip: '127.0.0.1', port: 80 }], 'unhealthy'],
  ] as const)('judges an instance if %s', async (_, direct, published, ageMs, listeners, expected) => {
    const network = createNetwork({ [CONTAINER]: direct, [OWN]: published }, listeners);
    expect(await judge(refusalProbe({ ip: OWN, port: 32_768 }, describeContainer(ageMs), network))).toBe(expected);
  });

  it('recognizes a firewall without seeing the sockets, also one that is added later', async () => {
    const outcomes: Record<string, ConnectOutcome> = { [CONTAINER]: 'accepted' };
    const create = () => refusalProbe({ ip: OWN, port: 32_768 }, describeContainer(0), createNetwork(outcomes));
    const earlier = create();
    expect(await judge(earlier)).toBe('healthy');
    for (const ip of [CONTAINER, OWN, UNUSED]) outcomes[ip] = 'refused';
    expect([await judge(earlier), await judge(create())]).toEqual(['unchecked', 'unchecked']);
  });

  it('counts a connection that the proxy closes as refused', async () => {
    let isListening = false;
    const { port } = await listen('127.0.0.1', (socket) => (isListening ? socket.resume() : socket.destroy()));
    const network: ProbeNetwork = { ...createProbeNetwork(resolveAnyAddress), locate: () => 'remote' };
    const probe = refusalProbe({ ip: '127.0.0.1', port }, { ...describeContainer(0), pid: undefined }, network);
    expect(await judge(probe)).toBe('unhealthy');
    isListening = true;
    expect(await judge(probe)).toBe('healthy');
  });
});

it.runIf(process.platform === 'linux')("checks a command's port without connecting to it", async () => {
  let connections = 0;
  const { server, port } = await listen('127.0.0.1', (socket) => {
    connections++;
    socket.destroy();
  });
  const probe = commandPortProbe({ ip: '127.0.0.1', port });
  expect([await judge(probe), await judge(probe), connections]).toEqual(['healthy', 'healthy', 0]);
  server.close();
  expect(await judge(probe)).toBe('unhealthy');
});
