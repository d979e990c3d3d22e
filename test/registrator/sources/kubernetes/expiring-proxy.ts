/** Proxies to the real API server, like `kubectl proxy`, and can force the server to expire a watch. */
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { get } from 'node:https';
import type { AddressInfo } from 'node:net';
import { pipeline } from 'node:stream';
import { onTestFinished } from 'vitest';
import type { KubernetesFixture } from './fixture.ts';

export async function startExpiringProxy({ controlPlane, token }: KubernetesFixture) {
  const options = {
    ca: readFileSync(controlPlane.caFile),
    headers: { authorization: `Bearer ${token}` },
    agent: false,
  };
  let isExpiring = false;
  let areListsBlocked = false;
  const server = createServer((request, response) => {
    const url = new URL(`https://127.0.0.1:${controlPlane.port}${request.url}`);
    const isWatch = url.searchParams.has('watch');
    if (areListsBlocked && !isWatch) return void response.destroy();
    if (isExpiring && isWatch && url.pathname.endsWith('/endpointslices')) {
      isExpiring = false;
      url.searchParams.set('resourceVersion', '1');
    }
    get(url, options, (upstream) => {
      // pipeline() throws if the client has already disconnected.
      if (response.destroyed) upstream.destroy();
      else pipeline(upstream, response.writeHead(upstream.statusCode!), () => {});
    }).on('error', () => response.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const kubeconfig = controlPlane.writeKubeconfig({}, `127.0.0.1:${(server.address() as AddressInfo).port}`);
  writeFileSync(kubeconfig, readFileSync(kubeconfig, 'utf8').replace('https:', 'http:'));
  return {
    kubeconfig,
    expireWatch(): void {
      isExpiring = true;
    },
    blockLists(): void {
      areListsBlocked = true;
    },
  };
}
