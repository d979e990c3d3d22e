import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { type RunningAgent, startAgent } from '../../../../registrator/agent/agent.ts';
import { findDockerSkipReason } from '../../../support/docker.ts';
import { findPeer } from '../../../support/peers.ts';
import { type RunningPodman, startPodman } from '../../../support/podman.ts';
import { createRecordingLog, type RunningStore, readContents, startStore } from '../../store.ts';
import { eventually } from '../../wait.ts';

const binary = findPeer('podman');
const busybox = findPeer('busybox');
const shouldSkip = binary === undefined || busybox === undefined || findDockerSkipReason() !== undefined;

describe.skipIf(shouldSkip)('the agent with a real Podman engine', () => {
  let podman: RunningPodman;
  let store: RunningStore;
  let client: Client;
  let agent: RunningAgent;

  beforeAll(async () => {
    [podman, store] = await Promise.all([startPodman(binary!, busybox!), startStore()]);
    client = new Client({ endpoints: [store.endpoint] });
    const options = { hostname: 'h1', docker: podman.host, allowLoopback: true, resyncMs: 1_000 };
    agent = await startAgent(options, { client, log: createRecordingLog() });
    await agent.ready;
  });
  afterAll(async () => {
    await agent?.close();
    client?.close();
    await Promise.all([podman?.stop(), store?.stop()]);
  });
  afterEach(async () => {
    const containers = (await podman.api('GET', '/containers/json?all=1')) as { Id: string; Names: string[] }[];
    const isInfra = ({ Names }: { Names: string[] }): boolean => Names[0]!.endsWith('-infra');
    for (const { Id } of containers.filter((container) => !isInfra(container))) {
      await podman.api('DELETE', `/containers/${Id}?force=1`);
    }
    if (containers.some(isInfra)) {
      await podman.api('POST', '/v4.0.0/libpod/pods/shop/kill');
      await podman.api('DELETE', '/v4.0.0/libpod/pods/shop?force=true');
    }
    await waitForPairs({});
  });

  const waitForPairs = (expected: Record<string, string>) =>
    eventually(`${JSON.stringify(expected)} in the store`, async () => {
      const { pairs } = await readContents(client, '/services/');
      return JSON.stringify(pairs) === JSON.stringify(expected);
    });

  it('registers a published port and deregisters it when the container is removed', async () => {
    await podman.start('web', { command: ['/bin/busybox', 'sleep', '1000'], publishedPorts: ['80/tcp'] });
    await waitForPairs({ '/services/busybox/h1:web:80': `127.0.0.1:${await podman.findHostPort('web', '80/tcp')}` });
    await podman.api('DELETE', '/containers/web?force=1');
    await waitForPairs({});
  });

  it('deregisters a container while it is still handling its stop signal', async () => {
    const script = `trap 'stopping=1' TERM; while [ ! -e /done ]; do /bin/busybox sleep 0.05; done`;
    await podman.start('slow', { command: ['/bin/sh', '-c', script], publishedPorts: ['80/tcp'] });
    await waitForPairs({ '/services/busybox/h1:slow:80': `127.0.0.1:${await podman.findHostPort('slow', '80/tcp')}` });
    const stopped = podman.api('POST', '/containers/slow/stop?t=600');
    await waitForPairs({});
    expect(agent.services().get('busybox/h1:slow:80')?.state).toBe('draining');
    await podman.api('POST', '/containers/slow/kill');
    await stopped;
  });

  it("registers a pod's containers at the pod's ports, excluding the infra container", async () => {
    const command = ['/bin/busybox', 'sleep', '1000'];
    const image = 'docker.io/library/shop';
    await podman.start('base', { command });
    await podman.api('POST', '/commit?container=base&repo=shop&changes=EXPOSE%2080', {});
    await podman.api('POST', '/v4.0.0/libpod/pods/create', {
      name: 'shop',
      infra_image: 'docker.io/library/busybox',
      infra_command: command,
      portmappings: [{ container_port: 80, host_ip: '127.0.0.1', host_port: 8080 }],
    });
    await podman.api('POST', '/v4.0.0/libpod/containers/create', { name: 'web', pod: 'shop', image, command });
    await podman.api('POST', '/v4.0.0/libpod/pods/shop/start');
    await waitForPairs({ '/services/shop/h1:web:80': '127.0.0.1:8080' });
  });
});
