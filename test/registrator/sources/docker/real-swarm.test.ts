import { expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { startAgent } from '../../../../registrator/agent/agent.ts';
import { findDockerSkipReason, startDocker } from '../../../support/docker.ts';
import { requireNamespaces } from '../../../support/namespaces.ts';
import { requirePeers } from '../../../support/peers.ts';
import { readContents, startStore } from '../../store.ts';
import { eventually } from '../../wait.ts';

const ADDRESS = '10.77.0.1';

it('registers and deregisters a service in a real swarm', async (context) => {
  const { dockerd, busybox } = requirePeers(context, 'dockerd', 'busybox');
  const skipReason = findDockerSkipReason();
  if (skipReason !== undefined) context.skip(skipReason);
  requireNamespaces(context, 'net');
  const cleanups: (() => unknown)[] = [];
  try {
    // A swarm needs a non-loopback address, so the engine runs in its own network namespace.
    const docker = await startDocker(dockerd, busybox, { isolated: true, address: ADDRESS });
    cleanups.push(() => docker.stop());
    await docker.api('POST', '/swarm/init', { ListenAddr: `${ADDRESS}:2377`, AdvertiseAddr: ADDRESS });
    cleanups.push(() => docker.api('POST', '/swarm/leave?force=1'));
    const store = await startStore();
    cleanups.push(() => store.stop());
    const client = new Client({ endpoints: [store.endpoint] });
    cleanups.push(() => client.close());
    const address = [{ kind: 'ip', ip: ADDRESS }] as const;
    const agent = await startAgent({ hostname: 'h1', docker: docker.host, swarm: true, address }, { client });
    cleanups.push(() => agent.close());

    const { ID } = (await docker.api('POST', '/services/create', {
      Name: 'shop',
      TaskTemplate: { ContainerSpec: { Image: docker.image, Command: ['/bin/busybox', 'sleep', '1000'] } },
      EndpointSpec: { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080 }] },
    })) as { ID: string };
    const readPairs = async () => (await readContents(client, '/services/')).pairs;
    await eventually('a running task', async () => {
      const tasks = (await docker.api('GET', '/tasks')) as { Status: { State: string } }[];
      return tasks.some(({ Status }) => Status.State === 'running');
    });
    await eventually('registered', async () => Object.keys(await readPairs()).length > 0);
    expect(await readPairs()).toEqual({ '/services/shop/h1:shop:80': `${ADDRESS}:8080` });
    await docker.api('DELETE', `/services/${ID}`);
    await eventually('removed', async () => Object.keys(await readPairs()).length === 0);
  } finally {
    for (const cleanup of cleanups.reverse()) await cleanup();
  }
});
