import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Heartbeats } from '../../../../health-checks/heartbeats.ts';
import { resolveAnyAddress } from '../../../../health-checks/resolver.ts';
import { BODY_BYTES_MAX, CONCURRENT_INSPECTIONS_MAX, EVENT_CHARS_MAX } from '../../../../lib/docker/engine.ts';
import type { AgentService } from '../../../../registrator/service/service.ts';
import {
  computeFingerprint,
  computePodmanPollMs,
  DockerSource,
  type DockerSourceOptions,
} from '../../../../registrator/sources/docker/source.ts';
import { createRecordingLog } from '../../store.ts';
import { eventually, pause } from '../../wait.ts';
import { FakeEngine } from './fake-engine.ts';

let engine: FakeEngine;
let source: DockerSource | undefined;
let groups: Map<string, readonly AgentService[]>;
/** Number of reports from the source. */
let reportCount: number;
let isReady: boolean;
let log: ReturnType<typeof createRecordingLog>;

beforeEach(async () => {
  engine = new FakeEngine();
  await engine.open();
  groups = new Map();
  reportCount = 0;
  isReady = false;
  log = createRecordingLog();
});
afterEach(async () => {
  await source?.close();
  source = undefined;
  await engine.close();
});

async function startSource(overrides: Partial<DockerSourceOptions> = {}): Promise<void> {
  source = new DockerSource(
    {
      engine: { socketPath: engine.socketPath },
      hostname: 'h1',
      address: [{ kind: 'host' }],
      hostAddresses: () => [{ ip: '10.0.0.7', interface: 'eth0' }],
      allowLoopback: false,
      allAddresses: false,
      taggedAddresses: {},
      explicit: false,
      suffix: 'auto',
      tags: [],
      include: [],
      exclude: [],
      variableAttributes: [],
      checks: { resolve: resolveAnyAddress, heartbeats: new Heartbeats() },
      resyncMs: 60_000,
      crashGraceMs: 0,
      callTimeoutMs: 2_000,
      ...overrides,
    },
    log,
  );
  source.start({
    set: (group, services) => {
      groups.set(group, services);
      reportCount++;
    },
    setHostChecks() {},
    ready: () => {
      isReady = true;
    },
  });
}

/** Returns the host ports of healthy services, keyed by container. */
function listPublishedPorts(): Record<string, number[]> {
  const entries = [...groups].map(([group, services]) => [
    group.slice('docker:'.length),
    services.filter((s) => s.state === 'up').map((s) => s.port),
  ]);
  return Object.fromEntries(entries.filter(([, ports]) => ports!.length > 0).sort());
}
const waitForPorts = (expected: Record<string, number[]>) =>
  eventually(`${JSON.stringify(expected)} published`, () => {
    return JSON.stringify(listPublishedPorts()) === JSON.stringify(Object.fromEntries(Object.entries(expected).sort()));
  });
const waitUntilReady = () => eventually('ready', () => isReady);

describe('DockerSource', () => {
  it('subscribes to events before listing containers, and is ready once all are inspected', async () => {
    const a = engine.start('a');
    const b = engine.start('b');
    await startSource();
    await waitUntilReady();
    expect(listPublishedPorts()).toEqual({ a: [a], b: [b] });
    expect(engine.requests.slice(0, 3).map((url) => url.replace(/\?.*/, ''))).toEqual([
      '/_ping',
      '/v1.41/events',
      '/v1.41/containers/json',
    ]);
  });

  it("moves containers to the host's new address", async () => {
    let ip = '10.0.0.7';
    const port = engine.start('a');
    await startSource({ hostAddresses: () => [{ ip, interface: 'eth0' }] });
    await waitForPorts({ a: [port] });
    ip = '10.0.0.8';
    source!.readdress();
    await expect.poll(() => groups.get('docker:a'), { timeout: 30_000 }).toMatchObject([{ ip, port }]);
  });

  it('tracks start, die, restart on a different port, and destroy events', async () => {
    await startSource();
    await waitUntilReady();
    await waitForPorts({ a: [engine.start('a')] });
    engine.die('a', 1);
    await waitForPorts({});
    await waitForPorts({ a: [engine.start('a')] });
    engine.destroy('a');
    await waitForPorts({});
  });

  it('tracks pause, health, rename and network changes', async () => {
    await startSource();
    await waitUntilReady();
    const a = engine.start('a', { State: { Health: { Status: 'starting' } } });
    const container = engine.containers.get('a')!;
    await eventually('known', () => groups.get('docker:a')?.[0]?.state === 'starting');
    await waitForPorts({});
    container.State.Health = { Status: 'healthy' };
    engine.emit('a', 'health_status: healthy');
    await waitForPorts({ a: [a] });
    container.State.Health = { Status: 'unhealthy' };
    engine.emit('a', 'health_status: unhealthy');
    await waitForPorts({});
    container.State.Health = { Status: 'healthy' };
    engine.emit('a', 'health_status: healthy');
    await waitForPorts({ a: [a] });
    container.State.Paused = true;
    engine.emit('a', 'pause');
    await waitForPorts({});
    container.State.Paused = false;
    engine.emit('a', 'unpause');
    await waitForPorts({ a: [a] });
    container.Name = '/b';
    engine.emit('a', 'rename', { name: 'b' });
    await eventually('renamed', () => groups.get('docker:a')?.[0]?.id === 'h1:b:80');
    container.NetworkSettings!.Ports!['80/tcp'] = [{ HostIp: '', HostPort: '99' }];
    engine.send({ Type: 'network', Action: 'connect', Actor: { ID: 'net', Attributes: { container: 'a' } } });
    await waitForPorts({ a: [99] });
  });

  it('accepts a network event whose actor is the container, as Podman sends it', async () => {
    await startSource();
    await waitUntilReady();
    await waitForPorts({ a: [engine.start('a')] });
    engine.containers.get('a')!.NetworkSettings!.Ports!['80/tcp'] = [{ HostIp: '', HostPort: '99' }];
    engine.send({ Type: 'network', Action: 'connect', Actor: { ID: 'a', Attributes: { name: 'web', network: 'n' } } });
    await waitForPorts({ a: [99] });
  });

  it('re-inspects a container when the container whose network it shares changes', async () => {
    const publishing = (HostPort: string) => ({ NetworkSettings: { Ports: { '9000/tcp': [{ HostPort }] } } });
    engine.start('main', publishing('2'));
    engine.start('side', {
      HostConfig: { NetworkMode: 'container:main' },
      Config: { Image: 'side', ExposedPorts: { '9000/tcp': {} } },
      NetworkSettings: { Ports: {} },
    });
    await startSource();
    await eventually('known', () => groups.get('docker:side')?.[0]?.port === 2);
    engine.start('main', publishing('3'));
    await eventually('moved', () => groups.get('docker:side')?.[0]?.port === 3);
  });
});

describe('stop signals', () => {
  it('deregister a container before it dies, for that run only', async () => {
    await startSource();
    await waitUntilReady();
    await waitForPorts({ a: [engine.start('a')] });
    engine.emit('a', 'kill', { signal: '15' });
    await waitForPorts({});
    expect(engine.containers.get('a')!.State.Running).toBe(true);
    await waitForPorts({ a: [engine.start('a')] });
  });

  it('are detected by polling Podman every second, or less often if listing is slow', () => {
    expect([1, 40, 2_000].map(computePodmanPollMs)).toEqual([1_000, 2_000, 10_000]);
  });

  it('are ignored if they were sent before the latest start', async () => {
    await startSource();
    await waitUntilReady();
    engine.dropsEvents = true;
    engine.start('a');
    const killedAt = Date.now() * 1e6 - 5e12;
    engine.dropsEvents = false;
    const port = engine.start('a');
    await waitForPorts({ a: [port] });
    const before = reportCount;
    engine.send({
      Type: 'container',
      Action: 'kill',
      Actor: { ID: 'a', Attributes: { signal: '15' } },
      timeNano: killedAt,
    });
    await eventually('looked at', () => reportCount > before);
    expect(listPublishedPorts()).toEqual({ a: [port] });
  });

  it('stop applying after a timeout if the container ignores them', async () => {
    await startSource({ stopDrainMs: 200 });
    await waitUntilReady();
    const a = engine.start('a');
    await waitForPorts({ a: [a] });
    engine.emit('a', 'kill', { signal: '15' });
    await waitForPorts({});
    await waitForPorts({ a: [a] });
  });

  it("count only if they match the container's configured stop signal", async () => {
    await startSource();
    await waitUntilReady();
    const a = engine.start('a');
    const q = engine.start('q', { Config: { Image: 'nginx', StopSignal: 'SIGQUIT' } });
    await waitForPorts({ a: [a], q: [q] });
    engine.emit('a', 'kill', { signal: '1' });
    engine.emit('a', 'kill', { signal: '3' });
    engine.emit('q', 'kill', { signal: '3' });
    await waitForPorts({ a: [a] });
  });
});

describe('Podman', () => {
  beforeEach(() => {
    engine.isPodman = true;
  });

  it('marks a stopping container as draining although Podman sends no event', async () => {
    const [a, b] = [engine.start('a'), engine.start('b')];
    await startSource({ crashGraceMs: 60_000 });
    await waitForPorts({ a: [a], b: [b] });
    engine.beginStop('a');
    await waitForPorts({ b: [b] });
    expect(groups.get('docker:a')?.[0]?.state).toBe('draining');
    // The container exited on its stop signal, so this is not a crash.
    engine.die('a', 1);
    await eventually('gone', () => groups.get('docker:a')?.length === 0);
    await waitForPorts({ a: [engine.start('a')], b: [b] });
  });

  it('handles a container that stops before it was ever listed', async () => {
    await startSource();
    await waitUntilReady();
    await waitForPorts({ a: [engine.start('a')] });
    engine.beginStop('a');
    await waitForPorts({});
  });

  it('polls health status, because health events can be disabled', async () => {
    engine.dropsEvents = true;
    const a = engine.start('a', { State: { Health: { Status: 'starting' } } });
    const b = engine.start('b');
    await startSource({ resyncMs: 100 });
    await eventually('known', () => groups.get('docker:a')?.[0]?.state === 'starting');
    engine.containers.get('a')!.State.Health = { Status: 'healthy' };
    await waitForPorts({ a: [a], b: [b] });
    engine.containers.get('a')!.State.Health = { Status: 'unhealthy' };
    await waitForPorts({ b: [b] });
  });

  it('handles containers whose image is missing or was never set', async () => {
    const [a, b] = [engine.start('a', { Image: 'sha256:gone' }), engine.start('b', { Image: '' })];
    await startSource();
    await waitForPorts({ a: [a], b: [b] });
  });

  it('handles the `remove` event', async () => {
    engine.start('a');
    await startSource();
    await waitUntilReady();
    engine.containers.delete('a');
    engine.emit('a', 'remove');
    await waitForPorts({});
  });
});

describe('a crash with --deregister on-success', () => {
  it('keeps the services registered temporarily, unlike a clean exit or a signal', async () => {
    await startSource({ crashGraceMs: 300 });
    await waitUntilReady();
    const a = engine.start('a');
    const b = engine.start('b');
    const c = engine.start('c');
    await waitForPorts({ a: [a], b: [b], c: [c] });
    engine.die('b', 0);
    engine.die('c', 137);
    engine.die('a', 1);
    await waitForPorts({ a: [a] });
    await waitForPorts({});
  });

  it('registers the new port after a restart', async () => {
    await startSource({ crashGraceMs: 60_000 });
    await waitUntilReady();
    await waitForPorts({ a: [engine.start('a')] });
    const previousInspections = engine.inspectionsCompleted;
    engine.die('a', 1);
    await eventually('the crash is noticed', () => engine.inspectionsCompleted > previousInspections);
    await waitForPorts({ a: [engine.start('a')] });
  });
});

describe('faults', () => {
  it('changes missed while the event stream was broken are picked up after reconnecting', async () => {
    await startSource();
    await waitUntilReady();
    let port = engine.start('a');
    await waitForPorts({ a: [port] });
    for (let i = 0; i < 10; i++) {
      await eventually('subscribed', () => engine.streamCount === 1);
      engine.dropsEvents = true;
      if (i % 2 === 0) engine.endStreams();
      else engine.breakStreams();
      engine.die('a');
      engine.start(`b${i}`);
      engine.destroy(`b${i}`);
      port = engine.start('a');
      engine.dropsEvents = false;
      await waitForPorts({ a: [port] });
    }
  });

  it('services are kept while the engine is unreachable, and updated when it returns', async () => {
    const a = engine.start('a');
    engine.start('b');
    await startSource();
    await waitUntilReady();
    await engine.stopListening();
    await eventually('a warning', () => log.lines.some((line) => line.includes('cannot watch Docker')));
    expect(Object.keys(listPublishedPorts())).toEqual(['a', 'b']);
    engine.die('b');
    const c = engine.start('c');
    await engine.open();
    await waitForPorts({ a: [a], c: [c] });
  });

  it('an engine that returns 500 is retried, and readiness waits until it recovers', async () => {
    engine.failStatus = 500;
    const a = engine.start('a');
    await startSource();
    await eventually('three attempts', () => engine.requests.filter((url) => url.includes('/events')).length >= 3);
    expect(isReady).toBe(false);
    engine.failStatus = 0;
    await waitUntilReady();
    expect(listPublishedPorts()).toEqual({ a: [a] });
  });

  it('the periodic resync recovers from lost events and inspects only changed containers', async () => {
    const a = engine.start('a');
    engine.start('b');
    await startSource({ resyncMs: 20 });
    await waitUntilReady();
    engine.dropsEvents = true;
    engine.requests.length = 0;
    const c = engine.start('c');
    engine.die('b');
    await waitForPorts({ a: [a], c: [c] });
    const lists = engine.requests.filter((url) => url.endsWith('/containers/json')).length;
    await eventually('more comparisons', () => {
      return engine.requests.filter((url) => url.endsWith('/containers/json')).length > lists + 2;
    });
    const inspections = engine.requests.filter((url) => /containers\/[abc]\/json$/.test(url)).sort();
    expect(inspections).toEqual(['/v1.41/containers/b/json', '/v1.41/containers/c/json']);
  });

  it('a slow inspection does not delay other containers', async () => {
    engine.inspectDelayMs = (id) => (id === 'slow' ? 1_000 : 0);
    await startSource();
    await waitUntilReady();
    const slow = engine.start('slow');
    const quick = engine.start('quick');
    await waitForPorts({ quick: [quick] });
    await waitForPorts({ quick: [quick], slow: [slow] });
  });

  it('a late, stale response does not overwrite the current state', async () => {
    await startSource();
    await waitUntilReady();
    engine.staleInspections = true;
    engine.inspectDelayMs = () => 100;
    const previousRequests = engine.requests.length;
    engine.start('a');
    await eventually('an inspection', () => engine.requests.length > previousRequests);
    engine.die('a');
    const port = engine.start('a');
    await waitForPorts({ a: [port] });
  });

  it('the state converges after random starts and stops with late, duplicate, lost and reordered events', async () => {
    await startSource({ resyncMs: 50 });
    await waitUntilReady();
    const step = fc.record({
      id: fc.constantFrom('a', 'b', 'c'),
      act: fc.constantFrom('start', 'die', 'kill', 'destroy', 'deaf', 'break', 'pause'),
    });
    const steps = (
      await fc.sample(fc.array(step, { minLength: 300, maxLength: 300, size: 'max' }), {
        numRuns: 1,
        seed: 7,
      })
    )[0]!;
    engine.inspectDelayMs = () => (engine.requests.length % 5) * 3;
    for (const { id, act } of steps) {
      const known = engine.containers.get(id);
      if (act === 'start') engine.start(id);
      else if (act === 'deaf') engine.dropsEvents = !engine.dropsEvents;
      else if (act === 'break') engine.breakStreams();
      else if (act === 'pause') await pause(2);
      else if (known?.State.Running && act === 'die') engine.die(id, 1);
      else if (known?.State.Running && act === 'kill') {
        engine.emit(id, 'kill', { signal: '9' });
        engine.die(id, 137);
      } else if (known !== undefined && act === 'destroy') {
        engine.destroy(id);
        // Reorder the events: report the start after the destroy.
        engine.emit(id, 'start');
      }
    }
    const running = [...engine.containers.values()].filter(({ State }) => State.Running);
    await waitForPorts(
      Object.fromEntries(running.map((c) => [c.Id, [Number(c.NetworkSettings!.Ports!['80/tcp']![0]!.HostPort)]])),
    );
  });
});

describe('limits', () => {
  it('at most CONCURRENT_INSPECTIONS_MAX containers are inspected at a time', async () => {
    engine.inspectDelayMs = () => 1_000;
    for (let i = 0; i <= CONCURRENT_INSPECTIONS_MAX; i++) engine.start(`c${i}`);
    await startSource();
    await waitUntilReady();
    expect(Object.keys(listPublishedPorts())).toHaveLength(CONCURRENT_INSPECTIONS_MAX + 1);
    expect(engine.concurrentInspectionsMax).toBe(CONCURRENT_INSPECTIONS_MAX);
  });

  it('the source reconnects after an oversized event', async () => {
    await startSource();
    await waitUntilReady();
    engine.emit('a', 'rename', { name: 'x'.repeat(EVENT_CHARS_MAX) });
    await eventually('a warning', () =>
      log.reasons.some((reason) => reason.startsWith('received an event longer than')),
    );
    await eventually('subscribed again', () => engine.streamCount === 1);
    await waitForPorts({ a: [engine.start('a')] });
  });

  it('an oversized response is rejected', async () => {
    await startSource({ callTimeoutMs: 600_000 });
    await waitUntilReady();
    engine.start('a', { Config: { Image: 'x'.repeat(BODY_BYTES_MAX) } });
    await eventually('a warning', () => log.reasons.some((reason) => reason.startsWith('the response is larger than')));
    expect(listPublishedPorts()).toEqual({});
  });
});

describe('computeFingerprint()', () => {
  it('changes with ports, names, health and networks, but not with uptime', () => {
    const base = {
      Id: 'a',
      Names: ['/a'],
      State: 'running',
      Status: 'Up 3 minutes (healthy)',
      Ports: [
        { IP: '0.0.0.0', PublicPort: 1, PrivatePort: 80, Type: 'tcp' },
        { IP: '::', PublicPort: 1, PrivatePort: 80, Type: 'tcp' },
      ],
      NetworkSettings: { Networks: { x: { IPAddress: '10.0.0.2' } } },
    };
    const original = computeFingerprint(base);
    expect(computeFingerprint({ ...base, Status: 'Up 2 hours (healthy)', Ports: [...base.Ports].reverse() })).toBe(
      original,
    );
    for (const change of [
      { Status: 'Up 3 minutes (unhealthy)' },
      { Names: ['/b'] },
      { State: 'paused' },
      { Ports: base.Ports.slice(1) },
      { NetworkSettings: { Networks: { x: { IPAddress: '10.0.0.3' } } } },
    ]) {
      expect(computeFingerprint({ ...base, ...change })).not.toBe(original);
    }
  });
});
