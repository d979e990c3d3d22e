import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { formatTrafficKey } from '../../../model/traffic/records.ts';
import { RELEASE_WAIT_MS_MAX, type ReleaseDeps, waitForRelease } from '../../../registrator/agent/release-wait.ts';
import { advanceTime } from '../../support/advance-time.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A load balancer's count of connections to the instance. `listed` means that it has not removed the instance. */
type Balancers = Record<string, number | 'listed' | 'settling'>;

/** `timeline` has the load balancers' records for each second, and the last entry stays. */
async function measure(timeline: Balancers[], { routes = ['web.test'], hasStore = true, skipAtMs = 1e6 } = {}) {
  const startMs = performance.now();
  const reasons: unknown[] = [];
  const toPair = ([node, connections]: [string, Balancers[string]]) => {
    const drained = connections === 'listed' ? [] : [{ id: 'a', ...(connections !== 'settling' && { connections }) }];
    const record = { node, routes: [{ route: 'web.test', state: 'active' }], applied: { drained } };
    return { key: formatTrafficKey('web', 'routes', node), value: Buffer.from(JSON.stringify(record)) };
  };
  const readNow = () => timeline[Math.floor((performance.now() - startMs) / 1_000)] ?? timeline.at(-1)!;
  const deps = {
    agent: { flush: async () => hasStore, services: () => new Map([['web/a', { name: 'web', id: 'a', routes }]]) },
    store: { getPrefix: async () => ({ kvs: Object.entries(readNow()).map(toPair) }) },
    log: { info() {}, warn: ({ reason }: { reason?: string }) => reason && reasons.push(reason) },
  } as unknown as ReleaseDeps;
  const skip = new AbortController();
  setTimeout(() => skip.abort(), skipAtMs);
  const waited = waitForRelease(deps, 1_000, skip.signal).then(() => performance.now() - startMs);
  await advanceTime(10_000);
  return [await waited, ...reasons];
}

it('waits for the last load balancer, and for its last request', async () => {
  const timeline: Balancers[] = [
    { lb1: 'listed', lb2: 'listed' },
    { lb1: 0, lb2: 'settling' },
    { lb1: 0, lb2: 2 },
    { lb1: 0, lb2: 0 },
  ];
  expect(await measure(timeline)).toEqual([3_000]);
});

it('keeps waiting for a load balancer whose renderer restarts', async () => {
  expect(await measure([{ lb1: 0, lb2: 'listed' }, { lb1: 0 }, { lb1: 0 }, { lb1: 0, lb2: 0 }])).toEqual([3_000]);
});

it.each<[Balancers, string]>([
  [{}, 'no load balancer reports its routes'],
  [{ lb1: 'listed' }, 'lb1 has not confirmed that it removed a'],
  [{ lb1: 1 }, 'lb1 still has open connections to a'],
])('gives up on %j, and says why', async (balancers, reason) => {
  expect(await measure([balancers])).toEqual([RELEASE_WAIT_MS_MAX, reason]);
});

it('waits only for the drain period without routes, without a store, or if all is confirmed', async () => {
  expect(await measure([{}], { routes: [] })).toEqual([1_000]);
  expect(await measure([{}], { hasStore: false })).toEqual([1_000]);
  expect(await measure([{ lb1: 0 }])).toEqual([1_000]);
});

it('ends at a second signal', async () => {
  expect(await measure([{ lb1: 1 }], { skipAtMs: 250 })).toEqual([250]);
});
