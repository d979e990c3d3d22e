import { setMaxListeners } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import * as fc from 'fast-check';
import { expect, it, onTestFinished, vi } from 'vitest';
import { formatExternalNodeKey } from '../../../../model/fleet/node-record.ts';
import {
  CACHED_BYTES_MAX,
  CACHED_RESPONSES_MAX,
  ResponseCache,
} from '../../../../registrator/serve/consul/catalog/response-cache.ts';
import { BATCH_ROWS } from '../../../../registrator/serve/consul/catalog/serialize.ts';
import { compileFilter, FILTER_BUDGET_MS } from '../../../../registrator/serve/consul/filter/filter.ts';
import { Pacer, QUEUE_LENGTH_MAX, SerialQueue } from '../../../../registrator/serve/http/pacer.ts';
import { scaleRuns } from '../../../support/tier.ts';
import { agentRecord, livenessRecord, startFakeFleet, type Write } from './fake-fleet.ts';

const node = fc.constantFrom('h1', 'H1', 'h2');
const address = fc.constantFrom('10.0.0.2', '10.0.0.3');
const checks = fc.array(fc.record({ id: fc.constant('c'), status: fc.constantFrom('warning', 'critical') }), {
  maxLength: 1,
});
const details = fc.record({ address, checks, meta: fc.constantFrom({}, { rack: 'a' }), isServer: fc.boolean() });
const instance = fc.record(
  {
    ip: address,
    port: fc.constant(80),
    node,
    state: fc.constantFrom('up', 'failing'),
    tags: fc.subarray(['v1']),
    host: fc.record({ state: fc.constant('up'), checks }),
    consul: fc.record({ id: fc.constantFrom('x', 'y'), checks }),
  },
  { requiredKeys: ['ip', 'port', 'node'] },
);
const instanceKey = fc.constantFrom('/catalog/web/a', '/catalog/web/b', '/catalog/Web/a', '/catalog/db/a');
const put = fc.oneof(
  { weight: 3, arbitrary: fc.tuple(instanceKey, instance) },
  fc.tuple(node, details).map((args) => agentRecord(...args)),
  fc.tuple(node.map(formatExternalNodeKey), details),
  node.map((name) => livenessRecord(name, true)),
);
const write = fc.oneof(
  put,
  put,
  put.map(([key]): Write => [key]),
);

const AFFECTED_PATHS = [
  ...['services?', 'services?node-meta=rack:a', 'nodes?', 'node/h1?', 'node-services/h2?', 'service/db?'].map(
    (path) => `catalog/${path}`,
  ),
  ...['web?', 'web?passing&tag=v1', 'consul?'].map((path) => `health/service/${path}`),
  ...['checks/web?', 'node/h1?', 'state/any?', 'state/critical?', 'state/passing?'].map((path) => `health/${path}`),
];
const UNRELATED_PATHS = ['health/service/other?', 'health/node/h9?', 'catalog/node/self?'];

it('wakes every query whose response changed, and no query for another service or node', async () => {
  const property = fc.property(fc.array(write, { minLength: 12, maxLength: 20 }), async (writes) => {
    const fleet = await startFakeFleet();
    const disconnect = new AbortController();
    setMaxListeners(0, disconnect.signal);
    let nonce = 0;
    const watch = async (path: string) => {
      const before = await fleet.get(path);
      return { path, before, woken: fleet.get(`${path}&index=${before.index}`, disconnect.signal) };
    };
    try {
      await fleet.write(['/catalog/other/h9:other:80', { ip: '10.0.0.9', port: 80 }]);
      const unrelated = await Promise.all(UNRELATED_PATHS.map(watch));
      const watches = await Promise.all(AFFECTED_PATHS.map(watch));
      for (const operation of writes) {
        await setImmediate();
        await fleet.write(operation);
        for (const [position, { path, before, woken }] of watches.entries()) {
          const uncached = await fleet.get(`${path}&nonce=${nonce++}`);
          expect(uncached.index, path).toBeGreaterThanOrEqual(before.index);
          if (uncached.text === before.text) continue;
          expect(uncached.index, path).toBeGreaterThan(before.index);
          expect((await woken).index, path).toBeGreaterThan(before.index);
          watches[position] = await watch(path);
          expect(watches[position].before.text, path).toBe(uncached.text);
        }
      }
      expect(await Promise.race([...unrelated.map(({ woken }) => woken), setImmediate('waiting')])).toBe('waiting');
    } finally {
      disconnect.abort();
      await fleet.close();
    }
  });
  await fc.assert(property, { numRuns: scaleRuns(20) });
});

it('builds a single response for identical queries, in multiple batches', async () => {
  const fleet = await startFakeFleet();
  onTestFinished(fleet.close);
  const path = 'health/service/web?cached&pretty';
  const { index, headers } = await fleet.get(path);
  expect(headers.get('x-cache')).toBe('MISS');
  const reads = vi.spyOn(fleet.catalog, 'instancesOf');
  const waiting = [1, 2, 3].map((minutes) => fleet.get(`${path}&index=${index}&wait=${minutes}m`));
  const length = BATCH_ROWS + 1;
  await fleet.write(...Array.from({ length }, (_, port): Write => [`/catalog/web/${port}`, { ip: '10.0.0.2', port }]));
  for (const response of await Promise.all(waiting)) {
    expect([response.body.length, response.headers.get('x-cache')]).toEqual([length, 'HIT']);
    expect(response.text).toBe(`${JSON.stringify(response.body, null, 4)}\n`);
  }
  expect(reads).toHaveBeenCalledTimes(1);
});

it('limits the number and size of cached responses', async () => {
  const cache = new ResponseCache();
  const add = (key: string, bytes: number) =>
    cache.get(
      key,
      1,
      () => false,
      async () => Buffer.allocUnsafe(bytes),
    );
  for (let i = 0; i <= CACHED_RESPONSES_MAX; i++) await add(String(i), 1);
  expect([cache.has('0'), cache.has('1')]).toEqual([false, true]);
  for (const key of ['a', 'b']) await add(key, CACHED_BYTES_MAX / 2);
  expect([cache.has('a'), cache.has('b')]).toEqual([false, true]);
});

function mockClock(read: () => number): void {
  const clock = vi.spyOn(performance, 'now').mockImplementation(read);
  onTestFinished(() => clock.mockRestore());
}

it('yields to the event loop between slices of work', async () => {
  let nowMs = 0;
  mockClock(() => nowMs);
  const pacer = new Pacer();
  const firstPauseMs = setImmediate().then(() => nowMs);
  const work = async (): Promise<void> => {
    await pacer.waitForTurn();
    for (let step = 0; step < 10; step++) await Promise.resolve();
    nowMs++;
  };
  await Promise.all(Array.from({ length: 100 }, work));
  expect(await firstPauseMs).toBeLessThanOrEqual(10);
});

it('limits queued requests', async () => {
  const [pacer, queue] = [new Pacer(), new SerialQueue()];
  for (const enter of [() => pacer.waitForTurn(), () => queue.run(async () => {})]) {
    const results = await Promise.allSettled(Array.from({ length: QUEUE_LENGTH_MAX + 2 }, enter));
    expect(results.at(-1)).toMatchObject({ reason: { status: 429 } });
    await enter();
  }
});

it('shares one CPU time budget across all batches of a filter', () => {
  let readings = 0;
  mockClock(() => readings++ * FILTER_BUDGET_MS);
  let user = 0;
  let cpuStepMs = 0;
  const usage = vi.spyOn(process, 'cpuUsage').mockImplementation(() => {
    user += cpuStepMs * 1_000;
    return { user, system: 0 };
  });
  onTestFinished(() => usage.mockRestore());
  const select = compileFilter('Node == a', { Node: 'text' });
  // Time in which the process does not run is free.
  expect([[], [], []].map(select)).toEqual([[], [], []]);
  cpuStepMs = FILTER_BUDGET_MS;
  expect(() => [[], [], []].map(select)).toThrow('timed out');
});
