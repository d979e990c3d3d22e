import { rm } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { createProbeNetwork, refusalProbe } from '../../../../health-checks/port-probes.ts';
import { resolveAnyAddress } from '../../../../health-checks/resolver.ts';
import { FAILURES_PREFIX } from '../../../../model/services/failure.ts';
import { type RunningAgent, startAgent } from '../../../../registrator/agent/agent.ts';
import {
  buildHttpServerCommand,
  findDockerSkipReason,
  type RunningDocker,
  startDocker,
} from '../../../support/docker.ts';
import { findPeer } from '../../../support/peers.ts';
import { SOAK_ONLY } from '../../../support/tier.ts';
import { createRecordingLog, type RunningStore, readContents, startStore } from '../../store.ts';
import { eventually } from '../../wait.ts';

const dockerd = findPeer('dockerd');
const busybox = findPeer('busybox');
const shouldSkip = dockerd === undefined || busybox === undefined || findDockerSkipReason() !== undefined;

/** Starts a relay in front of the engine's socket, so that tests can drop its connections. */
async function startSocketRelay(target: string) {
  const path = join(tmpdir(), `roster-relay-${process.pid}.sock`);
  await rm(path, { force: true });
  const sockets = new Set<Socket>();
  const server = createServer((downstream) => {
    const upstream = connect(target);
    for (const [socket, other] of [
      [downstream, upstream],
      [upstream, downstream],
    ] as const) {
      sockets.add(socket);
      socket
        .on('error', () => {})
        .on('close', () => {
          sockets.delete(socket);
          other.destroy();
        });
      socket.pipe(other);
    }
  });
  await new Promise<void>((resolve) => server.listen(path, resolve));
  const cut = (): void => {
    for (const socket of sockets) socket.destroy();
  };
  return {
    host: `unix://${path}`,
    cut,
    async close() {
      cut();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}

describe.skipIf(shouldSkip)('the agent with a real Docker engine', () => {
  let docker: RunningDocker;
  let store: RunningStore;
  let client: Client;
  let agent: RunningAgent;
  let relay: Awaited<ReturnType<typeof startSocketRelay>>;
  const log = createRecordingLog();

  beforeAll(async () => {
    [docker, store] = await Promise.all([startDocker(dockerd, busybox), startStore()]);
    client = new Client({ endpoints: [store.endpoint] });
    relay = await startSocketRelay(docker.socketPath);
    agent = await startAgent(
      { hostname: 'h1', docker: relay.host, tags: ['site'], allowLoopback: true, deregister: 'on-success' },
      { client, log },
    );
    await agent.ready;
  });
  afterAll(async () => {
    await agent?.close();
    await relay?.close();
    client?.close();
    await Promise.all([docker?.stop(), store?.stop()]);
  });

  afterEach(async () => {
    const containers = (await docker.api('GET', '/containers/json?all=1')) as { Id: string }[];
    for (const { Id } of containers) await docker.api('DELETE', `/containers/${Id}?force=1`);
    await waitForPairs({});
  });

  const readPairs = async (): Promise<Record<string, string>> => (await readContents(client, '/services/')).pairs;
  const waitForPairs = (expected: Record<string, string>) =>
    eventually(`${JSON.stringify(expected)} in the store`, async () => {
      const found = await readPairs();
      return JSON.stringify(found) === JSON.stringify(Object.fromEntries(Object.entries(expected).sort()));
    });

  it('registers a published port with its labels, tracks stops and starts, and deregisters it when the container is removed', async () => {
    await docker.start('web-1', {
      command: buildHttpServerCommand(8080, 'one'),
      publishedPorts: ['8080/tcp'],
      env: ['SERVICE_NAME=env', 'SERVICE_ZONE=a'],
      labels: { SERVICE_NAME: 'web', SERVICE_TAGS: 'x,y' },
    });
    const port = await docker.findHostPort('web-1', '8080/tcp');
    await waitForPairs({ '/services/web/h1:web-1:8080': `127.0.0.1:${port}` });
    expect(agent.services().get('web/h1:web-1:8080')).toMatchObject({
      tags: ['x', 'y', 'site'],
      attrs: { zone: 'a' },
      origin: 'docker:web-1',
    });
    await eventually('an answer', async () => {
      const response = await fetch(`http://127.0.0.1:${port}/`).catch(() => undefined);
      return (await response?.text())?.trim() === 'one';
    });
    await docker.api('POST', '/containers/web-1/stop');
    await waitForPairs({});
    await docker.api('POST', '/containers/web-1/start');
    await waitForPairs({
      '/services/web/h1:web-1:8080': `127.0.0.1:${await docker.findHostPort('web-1', '8080/tcp')}`,
    });
    await docker.api('POST', '/containers/web-1/kill');
    await waitForPairs({});
    await docker.api('POST', '/containers/web-1/start');
    await waitForPairs({
      '/services/web/h1:web-1:8080': `127.0.0.1:${await docker.findHostPort('web-1', '8080/tcp')}`,
    });
    await docker.api('DELETE', '/containers/web-1?force=1');
    await waitForPairs({});
  });

  it('deregisters a container while it is still handling its stop signal', async () => {
    const script = `trap 'stopping=1' TERM; while [ ! -e /done ]; do /bin/busybox sleep 0.05; done`;
    await docker.start('slow', { command: ['/bin/sh', '-c', script], publishedPorts: ['80/tcp'] });
    await eventually('registered', async () => Object.keys(await readPairs()).length === 1);
    const stopped = docker.api('POST', '/containers/slow/stop?t=30');
    await waitForPairs({});
    const inspect = (await docker.api('GET', '/containers/slow/json')) as { State: { Running: boolean } };
    expect(inspect.State.Running).toBe(true);
    await docker.api('POST', '/containers/slow/kill');
    await stopped;
  });

  it('tracks HEALTHCHECK status, pauses and renames', async () => {
    await docker.start('sick', {
      command: ['/bin/sh', '-c', '/bin/busybox mkdir -p /tmp; while true; do /bin/busybox sleep 1; done'],
      publishedPorts: ['80/tcp'],
      health: 'test -e /tmp/ok || { echo file is missing; exit 1; }',
    });
    const value = `127.0.0.1:${await docker.findHostPort('sick', '80/tcp')}`;
    const exec = async (command: string, name = 'sick'): Promise<void> => {
      const { Id } = (await docker.api('POST', `/containers/${name}/exec`, { Cmd: ['/bin/sh', '-c', command] })) as {
        Id: string;
      };
      await docker.api('POST', `/exec/${Id}/start`, { Detach: true });
    };
    expect(await readPairs()).toEqual({});
    await exec('echo > /tmp/ok');
    await waitForPairs({ '/services/busybox/h1:sick:80': value });
    await docker.api('POST', '/containers/sick/pause');
    await waitForPairs({});
    await docker.api('POST', '/containers/sick/unpause');
    await waitForPairs({ '/services/busybox/h1:sick:80': value });
    await docker.api('POST', '/containers/sick/rename?name=sane');
    await waitForPairs({ '/services/busybox/h1:sane:80': value });
    await exec('/bin/busybox rm /tmp/ok', 'sane');
    await waitForPairs({});
    const reasons = await eventually('the reason', async () => {
      const { pairs } = await readContents(client, FAILURES_PREFIX);
      return pairs[`${FAILURES_PREFIX}busybox/h1:sane:80`];
    });
    expect(JSON.parse(reasons)).toMatchObject({ checks: [{ check: 'HEALTHCHECK', output: 'file is missing' }] });
  });

  it('registers the exposed ports of a container with host networking', async () => {
    await docker.start('host', {
      command: ['/bin/busybox', 'sleep', '1000'],
      network: 'host',
      exposedPorts: ['9001/tcp', '9001/udp'],
      labels: { SERVICE_NAME: 'h', SERVICE_9001_UDP_NAME: 'hu' },
    });
    const main = await docker.start('main', { command: ['/bin/busybox', 'sleep', '1000'] });
    await docker.start('side', {
      command: ['/bin/busybox', 'sleep', '1000'],
      network: `container:${main}`,
    });
    const found = await eventually('the host service', async () => {
      const now = await readPairs();
      return Object.keys(now).length === 2 && now;
    });
    expect(Object.keys(found)).toEqual(['/services/h-9001/h1:host:9001', '/services/hu/h1:host:9001:udp']);
  });

  it('registers the published port after ten quick restarts', SOAK_ONLY, async () => {
    await docker.start('fast', { command: ['/bin/busybox', 'sleep', '1000'], publishedPorts: ['80/tcp'] });
    for (let i = 0; i < 10; i++) await docker.api('POST', '/containers/fast/restart?t=0');
    await waitForPairs({ '/services/busybox/h1:fast:80': `127.0.0.1:${await docker.findHostPort('fast', '80/tcp')}` });
  });

  it('misses no containers when the engine connection drops ten times', SOAK_ONLY, async () => {
    const expected: Record<string, string> = {};
    for (let i = 0; i < 10; i++) {
      relay.cut();
      const name = `c${i}`;
      await docker.start(name, { command: ['/bin/busybox', 'sleep', '1000'], publishedPorts: ['80/tcp'] });
      expected[`/services/busybox/h1:${name}:80`] = `127.0.0.1:${await docker.findHostPort(name, '80/tcp')}`;
    }
    await waitForPairs(expected);
  });

  it('registers the new port of a container that crashed and restarted', async () => {
    const script = `trap 'exit 3' USR1; while true; do /bin/busybox sleep 0.1; done`;
    await docker.start('crash', { command: ['/bin/sh', '-c', script], publishedPorts: ['80/tcp'] });
    const first = `127.0.0.1:${await docker.findHostPort('crash', '80/tcp')}`;
    await waitForPairs({ '/services/busybox/h1:crash:80': first });
    await docker.api('POST', '/containers/crash/kill?signal=USR1');
    await docker.api('POST', '/containers/crash/wait');
    // Occupy the old port, so that the engine has to choose a different one.
    await docker.start('thief', { command: ['/bin/busybox', 'sleep', '1000'], publishedPorts: ['80/tcp'] });
    await docker.api('POST', '/containers/crash/start');
    await waitForPairs({
      '/services/busybox/h1:crash:80': `127.0.0.1:${await docker.findHostPort('crash', '80/tcp')}`,
      '/services/busybox/h1:thief:80': `127.0.0.1:${await docker.findHostPort('thief', '80/tcp')}`,
    });
  });

  it('runs a script check inside the container', async () => {
    await docker.start('checked', {
      command: ['/bin/sh', '-c', '/bin/busybox mkdir -p /tmp; while true; do /bin/busybox sleep 1; done'],
      publishedPorts: ['80/tcp'],
      labels: {
        'roster.check.script': 'test -e /tmp/ok && test "$SERVICE_IP" = 127.0.0.1',
        'roster.check.interval': '200ms',
      },
    });
    await eventually('the check is known', () => agent.services().get('busybox/h1:checked:80')?.state === 'starting');
    expect(await readPairs()).toEqual({});
    const { Id } = (await docker.api('POST', '/containers/checked/exec', {
      Cmd: ['/bin/sh', '-c', 'echo > /tmp/ok'],
    })) as {
      Id: string;
    };
    await docker.api('POST', `/exec/${Id}/start`, { Detach: true });
    await waitForPairs({
      '/services/busybox/h1:checked:80': `127.0.0.1:${await docker.findHostPort('checked', '80/tcp')}`,
    });
  });

  it.each([
    ['no check', {}],
    ['a TCP check', { 'roster.check.tcp': 'true' }],
  ])('registers a container with a route and %s only while it listens', async (_, labels) => {
    const run = async (script: string): Promise<void> => {
      const exec = await docker.api('POST', '/containers/late/exec', { Cmd: ['/bin/sh', '-c', script] });
      await docker.api('POST', `/exec/${(exec as { Id: string }).Id}/start`, { Detach: true });
    };
    await docker.start('late', {
      command: ['/bin/busybox', 'sleep', '1000'],
      publishedPorts: ['80/tcp'],
      labels: { 'roster.route': 'late.example.com', ...labels },
    });
    const target = { ip: '127.0.0.1', port: await docker.findHostPort('late', '80/tcp') };
    const network = createProbeNetwork(resolveAnyAddress);
    // The userland proxy accepts the connection.
    expect(await network.connect(target, 10_000, 0)).toBe('accepted');
    // An agent that cannot reach the container's own address has only the proxy to ask.
    const container = { addresses: [{ ip: '192.0.2.1', port: 80 }], pid: undefined, startedMs: Date.now() };
    const throughProxy = refusalProbe(target, container, { ...network, locate: () => 'remote' });
    await expect(throughProxy.run(10_000)).rejects.toThrow('connection refused on port 80');
    const states = new Set<string | undefined>();
    await eventually('the failure', () => states.add(agent.services().get('busybox/h1:late:80')?.state).has('failing'));
    expect(states).not.toContain('up');
    await run('echo $$ > /pid; exec /bin/busybox httpd -f -p 80');
    await waitForPairs({ '/services/busybox/h1:late:80': `127.0.0.1:${target.port}` });
    await throughProxy.run(10_000);
    await run('read pid < /pid; kill $pid');
    await waitForPairs({});
  });

  it('removes its keys when it stops', async () => {
    await docker.start('last', { command: ['/bin/busybox', 'sleep', '1000'], publishedPorts: ['80/tcp'] });
    await eventually('registered', async () => Object.keys(await readPairs()).length === 1);
    await agent.close();
    expect(await readPairs()).toEqual({});
    expect(log.lines.filter((line) => line.startsWith('error'))).toEqual([]);
  });
});
