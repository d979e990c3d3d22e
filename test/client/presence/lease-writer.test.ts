import { describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { LeaseWriter } from '../../../client/presence/lease-writer.ts';
import { startEtcd } from '../../support/etcd.ts';
import { requirePeers } from '../../support/peers.ts';

describe.for(['etcd', 'etcd-oldest'] as const)('on %s', (peer) => {
  it("tells its own keys from another writer's", async (context) => {
    const store = await startEtcd(requirePeers(context, peer)[peer]);
    const client = new Client({ endpoints: [store.endpoint], timeoutMs: 60_000 });
    onTestFinished(async () => {
      client.close();
      await store.stop();
    });
    const writer = new LeaseWriter(client, { ttlSeconds: 600, allowWriteOnly: false, onLeaseInDoubt: () => {} });
    const reconcile = (...keys: string[]) =>
      writer.reconcile(() => new Map(keys.map((key) => [key, Buffer.from('own')])), context.signal);

    await reconcile('a', 'b');
    expect(await reconcile('a', 'b')).toMatchObject({ hasWritten: false, conflict: undefined });
    await reconcile('a');
    expect(await client.get('b')).toBeUndefined();

    await client.put('a', 'unleased');
    expect(await reconcile('a')).toMatchObject({ hasWritten: true, conflict: undefined });
    await client.put('a', 'other', { lease: (await client.leaseGrant(600)).ID });
    expect(await reconcile('a')).toMatchObject({ hasWritten: false, conflict: 'a' });
    await reconcile();
    expect(await client.get('a')).toBeDefined();
  });
});
