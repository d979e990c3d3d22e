import { it } from 'vitest';
import { startCluster } from '../support/roster.ts';
import { followPage } from './pages.ts';

it('the commands on the upgrade page check a cluster, and start and end a downgrade', async () => {
  const cluster = await startCluster(3);
  try {
    await followPage('docs/upgrading.md', {
      endpoint: cluster.endpoints[0]!,
      steps: {
        'rosterctl snapshot save': { expectedOutput: /before-upgrade\.db/ },
        'rosterctl doctor --before-upgrade': { expectedOutput: /you can downgrade to .*\nReady to upgrade\./s },
        'rosterctl downgrade cancel': { expectedOutput: /^Downgrade cancel success/ },
      },
    });
  } finally {
    await cluster.stop();
  }
});
