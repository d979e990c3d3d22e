import { it } from 'vitest';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { startRoster } from '../support/roster.ts';
import { followPage } from './pages.ts';

it('the agent on the sizing page resolves a service on demand', async (context) => {
  requirePeers(context, 'dig');
  const store = await startRoster();
  // The store's own port stands in for a service that accepts connections.
  const definition = `[[service]]\nname = "web"\nport = ${store.endpoint.split(':').at(-1)}`;
  const dnsPort = await freePort();
  try {
    await followPage('docs/sizing.md', {
      replace: {
        '10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379': `${store.endpoint} --ip 127.0.0.1`,
        '/var/lib/roster-agent': 'state',
        '/etc/roster/services.d': 'services',
        '127.0.0.1:8600': `127.0.0.1:${dnsPort}`,
        '-p 8600': `-p ${dnsPort}`,
      },
      steps: {
        'roster registrator': {
          before: `mkdir services; echo '${definition}' > services/web.toml`,
          background: { 'roster registrator': 'dig @127.0.0.1 -p 8600 +short web.service.roster | grep -x 127.0.0.1' },
        },
        dig: { expectedOutput: '127.0.0.1\n' },
      },
    });
  } finally {
    await store.stop();
  }
});
