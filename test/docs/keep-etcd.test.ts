import { it, onTestFinished } from 'vitest';
import { startEtcd } from '../support/etcd.ts';
import { requirePeers } from '../support/peers.ts';
import { followPage, formatWaitLoop } from './pages.ts';

it('the commands in keep-etcd.md work on etcd', async (context) => {
  const store = await startEtcd(requirePeers(context, 'etcd').etcd);
  onTestFinished(() => store.stop());
  await followPage('docs/keep-etcd.md', {
    endpoint: store.endpoint,
    steps: {
      'rosterctl config publish /config/shop/ pool=10': {
        after: formatWaitLoop("rosterctl config status /config/shop/ | grep '^Release 1: running on 2 of 2'"),
      },
      'rosterctl config publish /config/shop/ pool=20': {
        expectedOutput: /^Rolled out to \/config\/shop\/: 2 of 2 instances updated \(\d+s\)\.\n$/,
      },
    },
  });
});
