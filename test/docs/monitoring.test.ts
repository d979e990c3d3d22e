import { it } from 'vitest';
import { requirePeers } from '../support/peers.ts';
import { startRoster } from '../support/roster.ts';
import { followPage } from './pages.ts';

it('the monitoring page shows the actual output of its commands', async (context) => {
  requirePeers(context, 'curl');
  const store = await startRoster();
  try {
    await followPage('docs/monitoring.md', { replace: { '10.0.0.1:2379': store.endpoint } });
  } finally {
    await store.stop();
  }
});
