import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { buildCheck } from '../../../health-checks/definition.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { gatherServices, type ServiceCollector } from '../../../registrator/agent/service-collector.ts';
import { REPLACEMENT_AGE_MAX_MS } from '../../../registrator/health/replacements.ts';
import type { AgentService } from '../../../registrator/service/service.ts';
import type { Sink } from '../../../registrator/service/sink.ts';
import { buildService } from '../agent/random-changes.ts';

let collector: ServiceCollector;
let sink: Sink;
let listening: Set<number>;

function define(id: string, port: number): AgentService {
  const run = async (): Promise<void> => {
    if (!listening.has(port)) throw new Error('refused');
  };
  return { ...buildService({ name: 'web', id, port }), checks: [buildCheck({ text: `tcp ${port}`, run }, {})] };
}

const listServing = (): number[] =>
  [...collector.state.services().values()].filter(({ state }) => state === 'up').map(({ port }) => port);

async function listServingAfter(ms: number): Promise<number[]> {
  await vi.advanceTimersByTimeAsync(ms);
  return listServing();
}

beforeEach(async () => {
  vi.useFakeTimers();
  listening = new Set([1]);
  const source = { name: 'test', start: (given: Sink) => (sink = given), close: async () => {} };
  collector = gatherServices({ hostname: 'h1', sources: [source] }, silentLogger, () => {});
  sink.set('file:a', [define('old', 1)]);
  expect(await listServingAfter(0)).toEqual([1]);
});
afterEach(async () => {
  await collector.close();
  vi.useRealTimers();
});

it.each(['old', 'new'])('keeps an instance until its replacement with the %s ID is healthy', async (id) => {
  sink.set('file:a', [define(id, 2)]);
  expect(listServing()).toEqual([1]);
  expect(await listServingAfter(2 * REPLACEMENT_AGE_MAX_MS)).toEqual([1]);
  expect(collector.problems()).toMatchObject([{ services: ['web'], reason: expect.stringContaining('is unhealthy') }]);
  listening.add(2);
  expect(await listServingAfter(1_000)).toEqual([2]);
  expect([collector.state.services().size, collector.problems()]).toEqual([1, []]);
});

it('removes the old instance when it stops', async () => {
  sink.set('file:a', [define('old', 2)]);
  listening.clear();
  await vi.advanceTimersByTimeAsync(2_000);
  expect([...collector.state.services().values()]).toMatchObject([{ port: 2, state: 'starting' }]);
});

it('keeps an instance while its file is renamed', async () => {
  sink.set('file:b', [define('old', 1)]);
  sink.set('file:a', []);
  expect([listServing(), await listServingAfter(1_000)]).toEqual([[1], [1]]);
  sink.set('file:b', []);
  expect(listServing()).toEqual([]);
});

it('keeps an instance through a second edit and a revert', async () => {
  for (const port of [2, 3, 1]) {
    sink.set('file:a', [define(`web-${port}`, port)]);
    expect([listServing(), await listServingAfter(1_000)]).toEqual([[1], [1]]);
  }
  expect([...collector.state.services().keys()]).toEqual(['web/web-1']);
});

it('removes the old instance with its replacement', () => {
  sink.set('file:a', [define('new', 2)]);
  sink.set('file:a', []);
  expect(collector.state.services().size).toBe(0);
});

it('does not wait for an instance that has been unhealthy for long', async () => {
  sink.set('file:b', [define('broken', 2)]);
  await vi.advanceTimersByTimeAsync(REPLACEMENT_AGE_MAX_MS + 1);
  sink.set('file:a', []);
  expect(listServing()).toEqual([]);
});

it('keeps a renamed container healthy, and removes a stopped one at once', async () => {
  sink.set('file:a', []);
  sink.set('docker:c', [{ ...define('before', 1), container: 'c' }]);
  await vi.advanceTimersByTimeAsync(0);
  sink.set('docker:c', [{ ...define('after', 1), container: 'c' }]);
  expect(listServing()).toEqual([1]);
  sink.set('docker:d', [define('next', 2)]);
  sink.set('docker:c', []);
  expect(listServing()).toEqual([]);
});
