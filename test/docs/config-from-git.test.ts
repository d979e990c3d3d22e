import { it } from 'vitest';
import { startEmbedded } from '../support/embedded.ts';
import { followPage, formatWaitLoop } from './pages.ts';

it('the config-from-git page shows the actual output of its commands', async () => {
  const store = await startEmbedded();
  const dir = 'config/prod';
  try {
    await followPage('docs/config-from-git.md', {
      endpoint: store.endpoint,
      steps: {
        'deploy() {': {
          before: `for prefix in /apps/{staging,prod}/{blog,shop}/; do
            roster exec --endpoints ${store.endpoint} --config $prefix --min-healthy 1s -- sleep 600 &
            ${formatWaitLoop("rosterctl config status $prefix | grep 'running on 1 of 1'")}
          done`,
          expectedOutput:
            /^(?:blog:\n(?:.*\n)+?blog: Nothing to change\.\nshop: Published release 2 of \/apps\/\w+\/shop\/ to all instances\.\n(?:\w+: Rolled out to \/apps\/\S+ 1 of 1 instances? updated \(\d+s\)\.\n){2}){2}$/,
        },
        // Simulate a pull request that adds a key. The plan exits with code 2.
        'rosterctl apply config/prod --prefix /config/prod/ --plan       ': {
          before: `printf me > ${dir}/owner; set +e`,
          after: `set -e; rm ${dir}/owner; rosterctl apply ${dir} --prefix /config/prod/ --prune | tail -n 1`,
          expectedOutput:
            /^\+ .*owner.*\n\n1 to create.*\nPlan only.*\n\+ .*owner.*\n(?:.*\n)*Changed 1 key .*\n0 to create, 0 to change, 0 to delete, 3 unchanged\n(?:.*\n)*Changed 1 key/,
        },
      },
    });
  } finally {
    await store.stop();
  }
});
