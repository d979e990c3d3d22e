import { describe, expect, it, onTestFinished } from 'vitest';
import { type DockerOptions, type Engine, findDockerSkipReason, startDocker } from '../../support/docker.ts';
import { startEmbedded } from '../../support/embedded.ts';
import { requireNamespaces } from '../../support/namespaces.ts';
import { requirePeers } from '../../support/peers.ts';
import { startPodman } from '../../support/podman.ts';
import { TestDeployment } from './deployment.ts';

const CONTAINER: DockerOptions = {
  command: ['/bin/busybox', 'sleep', '1000'],
  publishedPorts: ['8080/tcp'],
  labels: { 'roster.name': 'shop' },
};
const ID = 'h1:shop-1:8080';

async function startSite(engine: Engine, ...flags: string[]): Promise<TestDeployment> {
  const store = await startEmbedded();
  onTestFinished(() => store.stop());
  const site = new TestDeployment(store.endpoint);
  onTestFinished(() => site.close());
  await site.startAgentWithArgs(['--docker', engine.host, '--hostname', 'h1', ...flags]);
  return site;
}

describe.skipIf(findDockerSkipReason())('with a real engine', () => {
  it('the agent registers the private address that a port is published on', async (context) => {
    const { dockerd, busybox } = requirePeers(context, 'dockerd', 'busybox');
    requireNamespaces(context, 'net');
    const engine = await startDocker(dockerd, busybox, { isolated: true, address: '10.0.0.7' });
    onTestFinished(() => engine.stop());
    const site = await startSite(engine);
    await engine.start('shop-1', { ...CONTAINER, hostIp: '10.0.0.7' });
    expect(await site.waitForOutput(`get --print-value-only /services/shop/${ID}`, /:/)).toBe(
      `10.0.0.7:${await engine.findHostPort('shop-1', '8080/tcp')}\n`,
    );
  });

  it.for(['dockerd', 'podman'] as const)(
    'a drain survives a restart and ends with a replacement (%s)',
    async (name, context) => {
      const peers = requirePeers(context, name, 'busybox');
      const engine = await (name === 'podman' ? startPodman : startDocker)(peers[name], peers.busybox);
      onTestFinished(() => engine.stop());
      const site = await startSite(engine, '--allow-loopback');
      const waitFor = (state: string, container: string) =>
        site.waitForOutput(`get /catalog/shop/${ID}`, new RegExp(`"state":"${state}".*"container":"${container}"`));
      const old = await engine.start('shop-1', CONTAINER);
      await waitFor('up', old);
      expect(await site.ctl(`service drain shop ${ID} --force`)).toMatchObject({ code: 0 });
      await engine.api('POST', '/containers/shop-1/stop?t=0');
      await site.waitForOutput(`get /catalog/shop/${ID}`, /^$/);
      await engine.api('POST', '/containers/shop-1/start');
      await waitFor('draining', old);
      await engine.api('DELETE', '/containers/shop-1?force=1');
      await waitFor('up', await engine.start('shop-1', CONTAINER));
    },
  );
});
