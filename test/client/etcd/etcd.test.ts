import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { GrpcStatus } from '../../../client/index.ts';
import { clientSuite } from '../../conformance/client.ts';
import { textClientSuite } from '../../conformance/text-client.ts';
import { startEtcd } from '../../support/etcd.ts';
import { findPeer, requirePeers } from '../../support/peers.ts';
import { TIER } from '../../support/tier.ts';

const etcd = findPeer('etcd');

describe.skipIf(etcd === undefined)('client against etcd', () => {
  clientSuite(() => startEtcd(etcd));
  textClientSuite(() => startEtcd(etcd));
});

const oldestEtcd = findPeer('etcd-oldest');

describe.skipIf(oldestEtcd === undefined || TIER !== 'soak')('client against the oldest etcd', () => {
  clientSuite(() => startEtcd(oldestEtcd));
  textClientSuite(() => startEtcd(oldestEtcd));
});

describe('client against an etcd process', () => {
  it('includes the endpoint in a timeout error', async (context) => {
    const store = await startEtcd(requirePeers(context, 'etcd').etcd);
    const client = new Client({ endpoints: [store.endpoint] });
    try {
      await client.put('a', '1');
      process.kill(store.pid, 'SIGSTOP');
      // The signal is not immediate: each thread stops when it is next scheduled.
      await expect.poll(() => readFileSync(`/proc/${store.pid}/stat`, 'utf8')).toMatch(/\) T /);
      const error = await client.get('a', { timeoutMs: 300 }).catch((reason: unknown) => reason);
      expect(error).toMatchObject({ status: GrpcStatus.DEADLINE_EXCEEDED });
      expect(String(error)).toContain(store.endpoint);
    } finally {
      client.close();
      await store.stop();
    }
  });

  it('removes its watchers from the server', async (context) => {
    const store = await startEtcd(requirePeers(context, 'etcd').etcd);
    const client = new Client({ endpoints: [store.endpoint] });
    const watchers = async (): Promise<string | undefined> => {
      const text = await (await fetch(`http://${store.endpoint}/metrics`)).text();
      return /^etcd_debugging_mvcc_watcher_total (\d+)$/m.exec(text)?.[1];
    };
    try {
      let created = 0;
      const watches = Array.from({ length: 3 }, () => client.watch('a', { onCreated: () => created++ }));
      await expect.poll(() => created).toBe(3);
      expect(await watchers()).toBe('3');
      for (const expected of ['2', '1', '0']) {
        await watches.pop()!.return!();
        await expect.poll(watchers).toBe(expected);
      }
    } finally {
      client.close();
      await store.stop();
    }
  });
});
