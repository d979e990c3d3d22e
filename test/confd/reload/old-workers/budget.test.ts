import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  GRACE_MS_MIN,
  groupGenerations,
  type OldWorker,
  OVERDRAFT,
  planStops,
  sumBytes,
} from '../../../../confd/reload/old-workers/budget.ts';

const DAY_MS = 86_400_000;

const worker = (ageSeconds: number, fields: Partial<OldWorker> = {}): OldWorker => ({
  startMs: -ageSeconds * 1_000,
  ageMs: ageSeconds * 1_000,
  graceMs: 0,
  ageMsMax: DAY_MS,
  bytes: 100,
  writtenBytes: 100,
  ...fields,
});
const listStoppedAges = (workers: OldWorker[], budgetBytes: number): number[] =>
  planStops(workers, budgetBytes).stops.flatMap((stop) => stop.workers.map(({ ageMs }) => ageMs / 1_000));

describe('planStops', () => {
  it('stops the oldest workers, and only as many as the budget requires', () => {
    const workers = [70, 90, 80, 100].map((age) => worker(age));
    expect(listStoppedAges(workers, 400)).toEqual([]);
    expect(listStoppedAges(workers, 250)).toEqual([100, 90]);
  });

  it('spares workers within the default timeout, whatever they use', () => {
    expect(listStoppedAges([worker(60), worker(59), worker(1)], 1)).toEqual([60]);
  });

  it('spares a worker within a longer timeout, at the expense of a younger one', () => {
    expect(listStoppedAges([worker(100, { graceMs: 101_000 }), worker(90), worker(80)], 200)).toEqual([90]);
  });

  it('does not let a long timeout exhaust the memory', () => {
    const workers = [100, 90, 80, 70].map((age) => worker(age, { graceMs: DAY_MS }));
    expect(listStoppedAges(workers, 200)).toEqual([]);
    expect(listStoppedAges(workers, 100)).toEqual([100, 90]);
  });

  it('stops a worker at the old worker timeout, and counts the memory that this frees', () => {
    const expired = worker(2, { ageMsMax: 2_000 });
    expect(planStops([worker(70), expired], 100).stops).toEqual([
      { workers: [expired], bytes: 100, reason: 'timeout' },
    ]);
  });

  it('reports an overload once the young workers leave no room for two more reloads', () => {
    const workers = [worker(500), worker(20), worker(10)];
    expect(planStops(workers, 400).isOverloaded).toBe(false);
    expect(planStops(workers, 399).isOverloaded).toBe(true);
    expect(planStops([worker(500, { graceMs: DAY_MS })], 60).isOverloaded).toBe(false);
  });

  it('leaves only protected workers above each limit', async () => {
    const fields = fc.record({ graceMs: fc.nat(300_000), bytes: fc.nat(100) });
    const workers = fc.uniqueArray(fc.tuple(fc.nat(300), fields), { selector: ([age]) => age });
    await fc.assert(
      fc.property(workers, fc.nat(500), (pairs, budgetBytes) => {
        const all = pairs.map(([age, rest]) => worker(age, rest));
        const stopped = planStops(all, budgetBytes).stops.flatMap((stop) => stop.workers);
        const kept = all.filter((each) => !stopped.includes(each));
        const old = kept.filter(({ ageMs }) => ageMs >= GRACE_MS_MIN);
        expect(stopped.filter(({ ageMs }) => ageMs < GRACE_MS_MIN)).toEqual([]);
        if (sumBytes(all) <= OVERDRAFT * budgetBytes)
          expect(stopped.filter(({ ageMs, graceMs }) => ageMs < graceMs)).toEqual([]);
        if (sumBytes(kept) > budgetBytes) expect(old.filter(({ ageMs, graceMs }) => ageMs >= graceMs)).toEqual([]);
        if (sumBytes(kept) > OVERDRAFT * budgetBytes) expect(old).toEqual([]);
      }),
    );
  });
});

describe('groupGenerations', () => {
  const measure = (...workers: [startMs: number, bytes: number, writtenBytes: number][]): number[] =>
    groupGenerations(workers.map(([startMs, bytes, writtenBytes]) => worker(0, { startMs, bytes, writtenBytes }))).map(
      ({ bytes }) => bytes,
    );

  it('counts the memory that the workers of one reload share once', () => {
    expect(measure([0, 100, 5], [10, 100, 5], [20, 100, 5], [500, 100, 5])).toEqual([110, 100]);
  });

  it('separates workers that were replaced at different times', () => {
    expect(groupGenerations([worker(2, { startMs: 0 }), worker(1, { startMs: 10 })])).toHaveLength(2);
  });

  it('counts growth that took few page faults, as huge pages do', () => {
    expect(measure([0, 100, 0], [0, 300, 0], [0, 300, 0])).toEqual([500]);
  });
});
