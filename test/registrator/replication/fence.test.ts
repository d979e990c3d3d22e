import { expect, it, vi } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { campaign } from '../../../client/recipes/election.ts';
import { isSerializable } from '../../../core/apply/txn.ts';
import { fenceClient } from '../../../registrator/replication/fence.ts';
import { EtcdRegistry } from '../../../registrator/write/registries/etcd-registry.ts';
import { BATCH_KEYS_MAX, type RegistryWrite } from '../../../registrator/write/registries/registry.ts';
import { startEmbedded } from '../../support/embedded.ts';
import { startEtcd } from '../../support/etcd.ts';
import { requirePeers } from '../../support/peers.ts';

it.for(['Roster', 'etcd'])(
  '%s applies full batches from the leader and nothing from a deposed leader',
  async (kind, context) => {
    const store = await (kind === 'etcd' ? startEtcd(requirePeers(context, 'etcd').etcd) : startEmbedded());
    const client = new Client({ endpoints: [store.endpoint] });
    context.onTestFinished(() => {
      client.close();
      return store.stop();
    });
    const leadership = await campaign(client, 'election', '', { ttlSeconds: 600 });
    const onDeposed = vi.fn();
    const fenced = fenceClient(client, leadership, onDeposed);
    const registry = new EtcdRegistry(fenced);
    const { ID: lease } = await client.leaseGrant(600);
    const keys = Array.from({ length: BATCH_KEYS_MAX }, (_, n) => `/k/${n}`);
    const puts = keys.map((key): RegistryWrite => ({ kind: 'put', key, value: '', lease, holder: 0n }));
    const deletes = keys.map((key): RegistryWrite => ({ kind: 'delete', key, lease }));
    for (const batch of [puts, deletes, puts]) expect(await registry.write(batch, {})).toBe(true);
    expect(await registry.write(puts, {})).toBe(false);
    expect(onDeposed).not.toHaveBeenCalled();

    await leadership.resign();
    await expect(registry.write(deletes, {})).rejects.toThrow('no longer the leader');
    const txn = vi.spyOn(client, 'txn');
    await expect(fenced.leaseRevoke(lease)).rejects.toThrow('no longer the leader');
    const checks = txn.mock.calls.map(([{ compare = [], success = [], failure = [] }]) => ({
      compare,
      success,
      failure,
    }));
    expect(checks.map(isSerializable), 'a lagging follower must not evaluate the fence').toEqual([false]);
    txn.mockRestore();
    expect(onDeposed).toHaveBeenCalled();
    expect(await registry.list('/k/', {})).toHaveLength(BATCH_KEYS_MAX);
  },
);
