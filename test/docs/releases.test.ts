import { it } from 'vitest';
import { startEmbedded } from '../support/embedded.ts';
import { followPage, formatWaitLoop } from './pages.ts';

it('the releases page shows the actual output of its commands', async () => {
  const store = await startEmbedded();
  const grepStatus = (text: string) => `rosterctl config status /config/web/ | grep '${text}'`;
  try {
    await followPage('docs/releases.md', {
      endpoint: store.endpoint,
      steps: {
        'for name in': { after: formatWaitLoop(grepStatus('^Release 1: running on 2 of 2')) },
        'rosterctl config publish /config/web/ pool=20': {
          until: { 'rosterctl config publish': grepStatus('^Release 3 (canary): running on 1 of 1') },
        },
        'rosterctl config rollback': {
          expectedOutput:
            /^~ .*\n {4}"20" -> "10"\nPublished release 4 .*\(rollback to release 1\)\.\nRELEASE .*\n {4}\* 4 .* all {13}Too\s+many\s+connections\s+\(rollback\s+to\s+release\s+1\)\n {6}3 .*\n {6}2 .* 1 of 2, failed {2}For the sale\n {6}1 .*\n\n\* Stable release/,
        },
      },
    });
  } finally {
    await store.stop();
  }
});
