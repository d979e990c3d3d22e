import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { type Client, connect, type RosterClient } from '../../client/index.ts';
import { type SlowLines, slowLines } from '../support/slow-line.ts';
import { byTier, setting } from '../support/tier.ts';
import { endpointsOf, type Store } from './client.ts';

/** Number of write rounds, each with one fault. Set `ROSTER_LINE_ROUNDS` to run more. */
const ROUNDS = setting('ROSTER_LINE_ROUNDS', byTier({ ci: 6, soak: 100 }));
const WRITES_PER_ROUND = 15;
const TTL_SECONDS = 3;

/** Tests the guarantees that clients must uphold when a proxy drops, delays or half-closes their connections. */
export function brokenLinesSuite(startStore: () => Promise<Store>): void {
  let store: Store;
  const clients: RosterClient[] = [];
  const lines: SlowLines[] = [];
  const open = (endpoints: readonly string[]): RosterClient<Client> => {
    const client = connect({ endpoints, timeoutMs: 60_000, dialTimeoutMs: 30_000 });
    clients.push(client);
    return client;
  };
  const line = async () => {
    const made = await slowLines(endpointsOf(store));
    lines.push(made);
    return made;
  };
  beforeAll(async () => {
    store = await startStore();
  });
  afterEach(async () => {
    for (const client of clients.splice(0)) client.close();
    for (const one of lines.splice(0)) await one.close();
  });
  afterAll(() => store?.stop());

  it('no watch event is lost or duplicated', async () => {
    const broken = await line();
    const faults: ((round: number) => void)[] = [
      () => broken.cut(),
      () => broken.halfClose('client'),
      (round) => {
        broken.answerDelayMs = 10 * (round % 7);
      },
      () => broken.halfClose('server'),
      () => {
        // Also drop the data sent to the client just before the connection is cut.
        broken.silent = true;
        setTimeout(() => {
          broken.cut();
          broken.silent = false;
        }, 20);
      },
    ];
    const writer = open(endpointsOf(store));
    const changes = open(broken.endpoints).watch('line/', { prefix: true });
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
    for (let round = 0; round < ROUNDS; round++) {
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
    const observer = open(endpointsOf(store));
    const faults: Record<string, (broken: SlowLines) => void> = {
      silent: (broken) => {
        broken.silent = true;
      },
      'cut and refused': (broken) => {
        broken.refuses = true;
        broken.cut();
      },
      'half-closed and refused': (broken) => {
        broken.refuses = true;
        broken.halfClose('client');
      },
    };
    const outcomes = await Promise.all(
      Object.entries(faults).map(async ([name, fault]) => {
        const broken = await line();
        const holder = open(broken.endpoints);
        const [expiring, revoked] = [await holder.lease(TTL_SECONDS), await holder.lease(TTL_SECONDS)];
        const key = `lease/${name}`;
        await observer.put(key, '', { lease: expiring });
        const changes = observer.watch(key);
        await changes.started;
        fault(broken);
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
    const broken = await line();
    const holder = open(broken.endpoints);
    const lease = await holder.lease(20);
    await open(endpointsOf(store)).put('lease/kept', '', { lease });
    for (const side of ['client', 'server', 'client'] as const) {
      broken.halfClose(side);
      await holder.get('lease/kept');
      broken.cut();
      await holder.get('lease/kept');
    }
    const { answers } = broken;
    await expect.poll(() => broken.answers).toBeGreaterThan(answers);
    expect({ lost: lease.lost.aborted, key: await holder.get('lease/kept') }).toEqual({ lost: false, key: '' });
  });
}
