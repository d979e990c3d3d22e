import { it } from 'vitest';
import { freePort } from '../support/ports.ts';
import { startCluster } from '../support/roster.ts';
import { followPage } from './pages.ts';

const THROUGH_PROXY = 'rosterctl --endpoints 127.0.0.1:23790';

it('the commands on the proxy page reach a cluster through both the gateway and the gRPC proxy', async () => {
  const cluster = await startCluster(3);
  try {
    await followPage('docs/proxy.md', {
      replace: {
        ...Object.fromEntries(cluster.endpoints.map((endpoint, i) => [`10.0.0.${i + 1}:2379`, endpoint])),
        '127.0.0.1:23790': `127.0.0.1:${await freePort()}`,
      },
      steps: {
        'roster gateway start': {
          background: { 'roster gateway': `${THROUGH_PROXY} put a 1` },
        },
        [`${THROUGH_PROXY} put`]: { after: 'kill $!; wait $!' },
        'roster grpc-proxy start': {
          background: { 'roster grpc-proxy': `${THROUGH_PROXY} put a 2` },
        },
        [`${THROUGH_PROXY} get`]: { after: 'kill $!; wait $!' },
      },
    });
  } finally {
    await cluster.stop();
  }
});
