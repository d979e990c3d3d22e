import { it } from 'vitest';
import { startEmbedded } from '../support/embedded.ts';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { followPage, formatWaitLoop } from './pages.ts';

it('the agent API page shows the actual output of its commands', async (context) => {
  requirePeers(context, 'dig', 'curl', 'jq');
  const [api, dns] = [await freePort(), await freePort()];
  const store = await startEmbedded();
  try {
    await followPage('docs/registrator-api.md', {
      endpoint: store.endpoint,
      replace: {
        'localhost:8500': `localhost:${api}`,
        '--api 8500': `--api ${api}`,
        '--dns-listen 8600': `--dns-listen ${dns}`,
        '-p 8600': `-p ${dns}`,
        '/run/roster/': './',
      },
      steps: {
        // DNS lags slightly behind the store, and a service's state lags slightly behind its health reports.
        'curl -s "localhost:8500/v1/health': {
          before: formatWaitLoop('curl -s "localhost:8500/v1/health/service/shop?passing" | grep -q 8080'),
        },
        dig: { before: formatWaitLoop('dig @127.0.0.1 -p 8600 +short shop.service.roster | grep -q .') },
        'curl -s localhost:8500/services -d \'{"name": "worker"': {
          until: {
            'curl -s -X PUT "localhost:8500/services/worker/w1/fail':
              'curl -s localhost:8500/services/worker/w1 | grep -q failing',
          },
        },
        'roster registrator --no-docker --api /run/roster/api.sock': {
          background: {
            'roster registrator': 'curl -sf --unix-socket /run/roster/api.sock http://localhost/ready',
          },
          expectedOutput: '[]',
        },
      },
    });
  } finally {
    await store.stop();
  }
});
