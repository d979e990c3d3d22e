import { afterAll, beforeAll } from 'vitest';
import { type Cluster, withLatency, wrapClusterAsStore } from '../support/stores.ts';
import { TIER } from '../support/tier.ts';
import { clientSuite } from './client.ts';
import { clusterFaultsSuite } from './cluster-faults.ts';
import { connectionFaultsSuite } from './connection-faults.ts';
import { textClientSuite } from './text-client.ts';

/** Runs the cluster-only tests, with a faulty connection to each member. Soak runs add the single-member suites. */
export function threeMembersSuite(startCluster: () => Promise<Cluster>): void {
  // All suites share one cluster, because they use different keys.
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster();
  });
  afterAll(() => cluster?.stop());
  const store = async () => ({ ...wrapClusterAsStore(cluster), stop: async () => {} });

  // The first two suites count revisions, so they must run before the suites that leave leased keys behind.
  if (TIER === 'soak') {
    clientSuite(async () => withLatency(await store()));
    textClientSuite(async () => withLatency(await store()));
    connectionFaultsSuite(store);
  }
  clusterFaultsSuite(() => cluster);
}
