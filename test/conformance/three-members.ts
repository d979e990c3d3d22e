import { afterAll, beforeAll } from 'vitest';
import { type Cluster, farAway, storeOf } from '../support/stores.ts';
import { brokenClusterSuite } from './broken-cluster.ts';
import { brokenLinesSuite } from './broken-lines.ts';
import { clientSuite } from './client.ts';
import { textClientSuite } from './text-client.ts';

/**
 * Runs the single-member client suites and the cluster-only tests, with a faulty connection to each member. If
 * `isComplete` is false, runs only the cluster-only tests.
 */
export function threeMembersSuite(startCluster: () => Promise<Cluster>, { isComplete = true } = {}): void {
  // All suites share one cluster, because they use different keys.
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster();
  });
  afterAll(() => cluster?.stop());
  const store = async () => ({ ...storeOf(cluster), stop: async () => {} });

  // The first two suites count revisions, so they must run before the suites that leave leased keys behind.
  if (isComplete) {
    clientSuite(async () => farAway(await store()));
    textClientSuite(async () => farAway(await store()));
    brokenLinesSuite(store);
  }
  brokenClusterSuite(() => cluster);
}
