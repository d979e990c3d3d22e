import { describe } from 'vitest';
import { clientSuite, type Store } from '../../../conformance/client.ts';
import { startEtcd } from '../../../support/etcd.ts';
import { findPeer } from '../../../support/peers.ts';
import { startRoster } from '../../../support/roster.ts';
import { TIER } from '../../../support/tier.ts';
import { startTestProxy } from './start.ts';

/** Puts a store behind the proxy for the client test suite. `kill` and `start` act on the store, not on the proxy. */
async function startBehindProxy(start: () => Promise<Store>, ...args: string[]): Promise<Store> {
  const store = await start();
  const proxy = await startTestProxy(store.endpoint, '--advertise-client-url', '', ...args);
  return {
    endpoint: proxy.endpoint,
    kill: () => store.kill(),
    start: () => store.start(),
    async stop() {
      await proxy.close();
      await store.stop();
    },
  };
}

const etcd = findPeer('etcd');

describe('the client against Roster behind a namespaced proxy', () => {
  clientSuite(() => startBehindProxy(startRoster, '--namespace', 'tenants/a/'));
});

// In CI, etcdctl.test.ts covers the proxy in front of etcd.
if (TIER === 'soak') {
  describe.skipIf(etcd === undefined)('the client against etcd behind the proxy', () => {
    clientSuite(() => startBehindProxy(() => startEtcd(etcd)));
  });
}
