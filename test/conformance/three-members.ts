import { afterAll, beforeAll } from 'vitest';
import { type Cluster, farAway, storeOf } from '../support/stores.ts';
import { brokenClusterSuite } from './broken-cluster.ts';
import { brokenLinesSuite } from './broken-lines.ts';
import { clientSuite } from './client.ts';
import { textClientSuite } from './text-client.ts';

/**
 * Everything that a client must do on a single member, and what only a cluster can show, with a bad line to each member.
 * Without `isComplete`, only the latter.
 */
export function threeMembersSuite(startCluster: () => Promise<Cluster>, { isComplete = true } = {}): void {
  // One cluster for all, because the suites use different keys.
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster();
  });
  afterAll(() => cluster?.stop());
  const store = async () => ({ ...storeOf(cluster), stop: async () => {} });

  // The first two count revisions, so they come before those that leave keys with leases behind.
  if (isComplete) {
    clientSuite(async () => farAway(await store()));
    textClientSuite(async () => farAway(await store()));
    brokenLinesSuite(store);
  }
  brokenClusterSuite(() => cluster);
}
