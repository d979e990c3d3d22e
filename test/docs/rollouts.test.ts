import { it } from 'vitest';
import { startRoster } from '../support/roster.ts';
import { followPage, formatWaitLoop } from './pages.ts';

it('the rollouts page shows the actual output of its commands', async () => {
  const store = await startRoster();
  try {
    await followPage('docs/rollouts.md', {
      endpoint: store.endpoint,
      steps: {
        'rosterctl config publish /config/shop/ pool=10': {
          after: formatWaitLoop("rosterctl config status /config/shop/ | grep '^Release 1: running on 3 of 3'"),
        },
        'rosterctl config publish /config/shop/ pool=20': {
          expectedOutput: /^Rolled out to \/config\/shop\/: 3 of 3 instances updated \(\d+s\)\.\n$/,
        },
        'rosterctl config publish /config/shop/ pool=50': {
          expectedOutput:
            /^Error: the rollout halted after 0 of 3 instances: shop-\d exited with status 1 and returned to its previous values\.\n {2}Change: {7}release 3 of \/config\/shop\/\n {2}Output: {7}in the log of roster exec on \S+\n {2}To undo: {6}rosterctl config rollback \/config\/shop\/\n {2}To continue: {2}rosterctl config resume \/config\/shop\/\n$/,
        },
        'rosterctl config pause': {
          expectedOutput: /^Rolled out to \/config\/shop\/: 3 of 3 instances updated \(\d+s\)\.\n$/,
        },
      },
    });
  } finally {
    await store.stop();
  }
});
