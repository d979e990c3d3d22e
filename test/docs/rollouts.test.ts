import { it } from 'vitest';
import { startEmbedded } from '../support/embedded.ts';
import { followPage, formatWaitLoop, type Step } from './pages.ts';

/** Captures standard error too, as a terminal shows it, and expects the block to end with `status`. */
const inTerminal = (status: number, expectedOutput: RegExp): Step => ({
  before: 'set +e; exec 3>&2 2>&1',
  after: `status=$?; exec 2>&3; set -e; [ $status = ${status} ]`,
  expectedOutput,
});

it('the rollouts page shows the actual output of its commands', async () => {
  const store = await startEmbedded();
  try {
    await followPage('docs/rollouts.md', {
      endpoint: store.endpoint,
      steps: {
        'rosterctl config publish /config/shop/ pool=10': {
          after: formatWaitLoop(
            "rosterctl config status /config/shop/ && rosterctl config status /config/shop/ | grep '3 of 3'",
          ),
        },
        'rosterctl config publish /config/shop/ pool=20': inTerminal(
          0,
          /^~ .*\n {4}"10" -> "20"\nPublished release 2 .*\n(?:Waiting: .*\n)*Rolled out to \/config\/shop\/: 3 of 3 instances updated \(\d+s\)\.\n$/,
        ),
        'rosterctl config publish /config/shop/ pool=50': inTerminal(
          1,
          /^~ .*\n {4}"20" -> "50"\nPublished release 3 .*\n(?:Waiting: .*\n)*Error: the rollout halted after 0 of 3 instances: shop-\d exited with status 1 and returned to its previous values\.\n {2}Change: {7}release 3 of \/config\/shop\/\n {2}Output: {7}in the log of roster exec on \S+\n {2}To undo: {6}rosterctl config rollback \/config\/shop\/\n {2}To continue: {2}rosterctl config resume \/config\/shop\/\n$/,
        ),
        'rosterctl config rollback': inTerminal(
          0,
          /^~ .*\n {4}"50" -> "20"\nPublished release 4 .*\(rollback to release 2\)\.\n(?:Waiting: .*\n)*Rolled out to \/config\/shop\/: 3 of 3 instances updated \(\d+s\)\.\nRelease 4: running on 3 of 3 instances\.\n$/,
        ),
        'rosterctl config restart': {
          expectedOutput:
            /^Asked the instances of \/config\/shop\/ to restart in turn\.\nRolled out to \/config\/shop\/: 3 of 3 instances updated \(\d+s\)\.\n$/,
        },
        'rosterctl config publish /config/shop/ pool=1 ': {
          expectedOutput:
            /^~ .*\n {4}"1" -> "20"\nPublished release 6 .*\(rollback to release 4\)\.\nRolled out to \/config\/shop\/: 3 of 3 instances updated \(\d+s\)\.\n$/,
        },
      },
    });
  } finally {
    await store.stop();
  }
});
