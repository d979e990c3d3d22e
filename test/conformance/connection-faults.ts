import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { type Client, connect, type RosterClient } from '../../client/index.ts';
import { type FaultProxyGroup, startFaultProxies } from '../support/fault-proxy.ts';
import { byTier, readEnvInteger } from '../support/tier.ts';
import { listEndpoints, type Store } from './client.ts';

/** Number of write rounds, each with one fault. Set `ROSTER_LINE_ROUNDS` to run more. */
const ROUND_COUNT = readEnvInteger('ROSTER_LINE_ROUNDS', byTier({ ci: 6, soak: 100 }));
const WRITES_PER_ROUND = 15;
const TTL_SECONDS = 3;

/** Tests the guarantees that clients must uphold when a proxy drops, delays or half-closes their connections. */
export function connectionFaultsSuite(startStore: () => Promise<Store>): void {
  let store: Store;
  const clients: RosterClient[] = [];
  const proxies: FaultProxyGroup[] = [];
  const open = (endpoints: readonly string[]): RosterClient<Client> => {
    const client = connect({ endpoints, timeoutMs: 60_000, dialTimeoutMs: 30_000 });
    clients.push(client);
    return client;
  };
  const startProxy = async () => {
    const proxy = await startFaultProxies(listEndpoints(store));
    proxies.push(proxy);
    return proxy;
  };
  beforeAll(async () => {
    store = await startStore();
  });
  afterEach(async () => {
    for (const client of clients.splice(0)) client.close();
    for (const proxy of proxies.splice(0)) await proxy.close();
  });
  afterAll(() => store?.stop());

  it('no watch event is lost or duplicated', async () => {
    const proxy = await startProxy();
    const faults: ((round: number) => void)[] = [
      () => proxy.cut(),
      () => proxy.halfClose('client'),
      (round) => {
        proxy.answerDelayMs = 10 * (round % 7);
      },
      () => proxy.halfClose('server'),
      () => {
        // Also drop the data sent to the client just before the connection is cut.
        proxy.silent = true;
        setTimeout(() => {
          proxy.cut();
          proxy.silent = false;
        }, 20);
      },
    ];
    const writer = open(listEndpoints(store));
    const changes = open(proxy.endpoints).watch('line/', { prefix: true });
    await changes.started;
    const seen: { revision: number; value: string }[] = [];
    const reading = (async () => {
      for await (const change of changes) {
        if (change.type !== 'put' || change.gap) throw new Error(`unexpected: ${JSON.stringify(change)}`);
        seen.push({ revision: change.revision, value: change.value });
        if (change.key === 'line/end') break;
      }
    })();
    const written: typeof seen = [];
    const put = async (key: string, value: string) => {
      written.push({ revision: await writer.put(key, value), value });
    };
    for (let round = 0; round < ROUND_COUNT; round++) {
      for (let i = 0; i < WRITES_PER_ROUND; i++) {
        await put(`line/${i % 4}`, `${round}:${i}`);
        if (i === round % WRITES_PER_ROUND) faults[round % faults.length]!(round);
      }
      // Some faults hit while events are arriving, and others after the client has reconnected.
      if (round % 2 === 0) await expect.poll(() => seen.length).toBeGreaterThan(written.length - WRITES_PER_ROUND);
    }
    await put('line/end', '');
    await reading;
    expect(seen).toEqual(written);
  });

  it('a lease holder detects the loss of its lease within the TTL', async () => {
    const observer = open(listEndpoints(store));
    const faults: Record<string, (proxy: FaultProxyGroup) => void> = {
      silent: (proxy) => {
        proxy.silent = true;
      },
      'cut and refused': (proxy) => {
        proxy.refuses = true;
        proxy.cut();
      },
      'half-closed and refused': (proxy) => {
        proxy.refuses = true;
        proxy.halfClose('client');
      },
    };
    const outcomes = await Promise.all(
      Object.entries(faults).map(async ([name, fault]) => {
        const proxy = await startProxy();
        const holder = open(proxy.endpoints);
        const [expiring, revoked] = [await holder.lease(TTL_SECONDS), await holder.lease(TTL_SECONDS)];
        const key = `lease/${name}`;
        await observer.put(key, '', { lease: expiring });
        const changes = observer.watch(key);
        await changes.started;
        fault(proxy);
        // The holder cannot be notified of this revocation.
        await observer.etcd.leaseRevoke(revoked.id);
        await delay(revoked.ttlSeconds * 1_000);
        const noticedRevocation = revoked.lost.aborted;
        for await (const change of changes) if (change.type === 'delete') break;
        return [name, { noticedRevocation, noticedExpiry: expiring.lost.aborted }];
      }),
    );
    const noticed = { noticedRevocation: true, noticedExpiry: true };
    expect(Object.fromEntries(outcomes)).toEqual(
      Object.fromEntries(Object.keys(faults).map((name) => [name, noticed])),
    );
  });

  it('a lease survives broken connections', async () => {
    const proxy = await startProxy();
    const holder = open(proxy.endpoints);
    const lease = await holder.lease(20);
    await open(listEndpoints(store)).put('lease/kept', '', { lease });
    for (const side of ['client', 'server', 'client'] as const) {
      proxy.halfClose(side);
      await holder.get('lease/kept');
      proxy.cut();
      await holder.get('lease/kept');
    }
    const { answers } = proxy;
    await expect.poll(() => proxy.answers).toBeGreaterThan(answers);
    expect({ lost: lease.lost.aborted, key: await holder.get('lease/kept') }).toEqual({ lost: false, key: '' });
  });
}
