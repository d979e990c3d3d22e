import { afterEach, describe, expect, it, vi } from 'vitest';
import type { NodeDeps } from '../../../../core/node/deps.ts';
import type { LogEntry } from '../../../../core/wire/stored.ts';
import { DurationHistogram } from '../../../../server/member/measurements/duration-histogram.ts';
import {
  Measurements,
  type SlowApply,
  TRACKED_WRITES_MAX,
  WriteStages,
} from '../../../../server/member/measurements/measurements.ts';

const entry = (index: number) => ({ index, term: 1 }) as LogEntry;

function createFixture(slowApplyMs = 0) {
  const slow: SlowApply[] = [];
  const stages = new WriteStages({ slowApplyMs, onSlowApply: (report) => slow.push(report) });
  const walCallbacks: ((error?: Error) => void)[] = [];
  const scheduled: (() => void)[] = [];
  const wal = {
    append: (_entries: readonly LogEntry[], _state: unknown, done: () => void) => void walCallbacks.push(done),
  };
  const reset = () => {};
  const deps = stages.observe({
    wal: { ...wal, reset },
    schedule: (run: () => void) => void scheduled.push(run),
  } as unknown as NodeDeps);
  const append = (...indexes: number[]) => deps.wal.append(indexes.map(entry), undefined, () => {});
  return { stages, world: deps, append, dones: walCallbacks, runs: scheduled, slow };
}

describe('Measurements', () => {
  afterEach(() => {
    vi.useRealTimers();
  });

  it('counts leader heartbeats that are more than one interval late', () => {
    vi.useFakeTimers({ toFake: ['performance'] });
    const measurements = new Measurements({ slowApplyMs: 0, onSlowApply: () => {} });
    const late: number[] = [];
    for (const [afterMs, isLeader] of [
      [0, true],
      [200, true],
      [201, true],
      [500, false],
      [100, true],
      [900, true],
    ] as const) {
      vi.advanceTimersByTime(afterMs);
      measurements.recordTick(100, isLeader);
      late.push(measurements.lateHeartbeats);
    }
    expect(late).toEqual([0, 0, 1, 1, 1, 2]);
  });
});

describe('WriteStages', () => {
  it('records each stage when it completes', () => {
    const { stages, world, append, dones, runs } = createFixture();
    let ran = 0;
    world.schedule(() => ran++);
    expect({ ran, turn: stages.turn.count }).toEqual({ ran: 0, turn: 0 });
    runs[0]!();
    expect({ ran, turn: stages.turn.count }).toEqual({ ran: 1, turn: 1 });
    append(1, 2);
    append();
    append(3);
    expect(stages.log.count).toBe(0);
    for (const done of dones) done();
    expect(stages.log.count).toBe(3);
    stages.applying(2);
    expect({ commit: stages.commit.count, stages: stages.apply.count }).toEqual({ commit: 1, stages: 0 });
    stages.applied();
    stages.responded();
    expect({ stages: stages.apply.count, answer: stages.answer.count }).toEqual({ stages: 1, answer: 1 });
    stages.applying(3);
    expect(stages.commit.count).toBe(2);
  });

  it('discards entries overwritten by another leader', () => {
    const { stages, append } = createFixture();
    append(1);
    append(2, 3);
    append(4);
    append(3);
    stages.applying(4);
    expect(stages.commit.count).toBe(2);
  });

  it('discards entries replaced by a snapshot', () => {
    const { stages, world, append } = createFixture();
    append(1);
    const hardState = { term: 1, vote: 0n, commit: 9 };
    world.wal.reset(9, 1, hardState, () => {});
    append(10);
    stages.applying(10);
    expect(stages.commit.count).toBe(1);
  });

  it('caps the number of writes tracked at a time', () => {
    const { stages, append } = createFixture();
    for (let index = 1; index <= TRACKED_WRITES_MAX + 1; index++) append(index);
    stages.applying(TRACKED_WRITES_MAX + 1);
    expect(stages.commit.count).toBe(TRACKED_WRITES_MAX);
    append(TRACKED_WRITES_MAX + 2);
    stages.applying(TRACKED_WRITES_MAX + 2);
    expect(stages.commit.count).toBe(TRACKED_WRITES_MAX + 1);
  });

  it('reports batches that exceed the threshold, unless the threshold is 0', () => {
    for (const [limit, reports] of [
      [Number.MIN_VALUE, 1],
      [0, 0],
      [3_600_000, 0],
    ] as const) {
      const { stages, slow } = createFixture(limit);
      stages.applying(7);
      for (const until = performance.now() + 1; performance.now() < until;);
      stages.applied();
      expect({ slowCount: slow.length, slowApplies: stages.slowApplies }).toEqual({
        slowCount: reports,
        slowApplies: reports,
      });
      if (reports > 0) expect(slow[0]!.lastIndex).toBe(7);
    }
  });
});

describe('DurationHistogram', () => {
  it('includes the upper bound in each bucket', () => {
    const histogram = DurationHistogram.exponential(1, 3);
    expect(histogram.boundsMs).toEqual([1, 2, 4]);
    for (const ms of [0, 1, 1.5, 2, 4, 4.1, 100]) histogram.observe(ms);
    expect(histogram.counts).toEqual([2, 2, 1, 2]);
    expect(histogram.count).toBe(7);
    expect(histogram.sumMs).toBeCloseTo(112.6);
  });
});
