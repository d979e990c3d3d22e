import pino from 'pino';
import { describe, expect, it } from 'vitest';
import { UsageError } from '../../../../core/util/usage-error.ts';
import type * as m from '../../../../core/wire/messages.ts';
import type { Retention } from '../../../../server/config/retention.ts';
import { parseRetention } from '../../../../server/config/retention.ts';
import {
  AutoCompaction,
  PeriodicSchedule,
  RevisionSchedule,
} from '../../../../server/member/maintenance/auto-compaction.ts';
import { Quota } from '../../../../server/member/maintenance/quota.ts';
import { RpcHarness } from '../../api/rpc/harness.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;

/** Simulates one revision per minute and returns `[minute, revision]` for each compaction. */
function simulate(
  schedule: PeriodicSchedule | RevisionSchedule,
  minutes: number,
  isLeader = (_minute: number) => true,
) {
  const seen: [number, number][] = [];
  for (let minute = 0; minute <= minutes; minute++) {
    const due = schedule.due(minute * MINUTE, minute + 1, isLeader(minute));
    if (due === undefined) continue;
    seen.push([minute, due]);
    schedule.markCompacted(minute * MINUTE, due);
  }
  return seen;
}

describe('periodic retention', () => {
  it('compacts to the revision from one period ago, first after one period and then at least hourly', () => {
    // As in etcd, the oldest sample is one interval older than the period, except for the first compaction.
    expect(simulate(new PeriodicSchedule(10 * MINUTE, 0), 40)).toEqual([
      [10, 1],
      [20, 10],
      [30, 20],
      [40, 30],
    ]);
    // Samples are taken every six minutes.
    expect(simulate(new PeriodicSchedule(5 * HOUR, 0), 8 * 60)).toEqual([
      [300, 1],
      [360, 55],
      [420, 115],
      [480, 175],
    ]);
  });

  it('collects samples but does not compact while another member is the leader', () => {
    expect(simulate(new PeriodicSchedule(10 * MINUTE, 0), 27, (minute) => minute >= 25)).toEqual([[25, 15]]);
  });

  it('does nothing while there are no writes', () => {
    const schedule = new PeriodicSchedule(10 * MINUTE, 0);
    const due = Array.from({ length: 100 }, (_, minute) => schedule.due(minute * MINUTE, 7, true));
    expect(due.filter((revision) => revision !== undefined).length).toBeGreaterThan(0);
    schedule.markCompacted(100 * MINUTE, 7);
    for (let minute = 101; minute < 200; minute++) expect(schedule.due(minute * MINUTE, 7, true)).toBeUndefined();
  });
});

describe('revision-based retention', () => {
  it('compacts every five minutes if there are enough revisions', () => {
    expect(simulate(new RevisionSchedule(4, 0), 21)).toEqual([
      [5, 2],
      [10, 7],
      [15, 12],
      [20, 17],
    ]);
    expect(simulate(new RevisionSchedule(100, 0), 50)).toEqual([]);
    expect(simulate(new RevisionSchedule(4, 0), 12, (minute) => minute > 6)).toEqual([[10, 7]]);
  });
});

describe('flags', () => {
  it('are parsed the same way as in etcd', () => {
    const cases: [Parameters<typeof parseRetention>, Retention | undefined][] = [
      [['periodic', '0'], undefined],
      [['periodic', '2'], { mode: 'periodic', periodMs: 2 * HOUR }],
      [['periodic', '90m'], { mode: 'periodic', periodMs: 90 * MINUTE }],
      [['revision', '0'], undefined],
      [['revision', '1000'], { mode: 'revision', revisions: 1000 }],
    ];
    for (const [input, expected] of cases) expect(parseRetention(...input)).toEqual(expected);
    for (const text of ['', '-1', 'soon', '1.5']) {
      expect(() => parseRetention('periodic', text)).toThrow(UsageError);
      expect(() => parseRetention('revision', text)).toThrow(UsageError);
    }
    expect(() => parseRetention('revision', '10m')).toThrow('number of revisions');
  });
});

describe('a leader approaching its quota', () => {
  const log = pino({ level: 'silent' });
  const put = (r: RpcHarness, i: number) =>
    r.call('/etcdserverpb.KV/Put', { key: `k${i % 3}`, value: Buffer.alloc(1000) });

  function createCompactor(r: RpcHarness, retention: Retention, bytesMax: number, floorRevisions = 10): AutoCompaction {
    const { machine, node } = r.context;
    const quota = new Quota({ bytesMax, manualDisarm: false, memberId: 1n, machine, node, log });
    return new AutoCompaction({
      retention,
      floorRevisions,
      machine,
      node,
      quota,
      clock: { nowMs: () => r.nowMs },
      log,
    });
  }

  it('compacts early so that overwriting keys never exhausts the quota', () => {
    const r = new RpcHarness();
    const compactor = createCompactor(r, { mode: 'periodic', periodMs: HOUR }, 200_000);
    let peakBytes = 0;
    for (let i = 0; i < 2000; i++) {
      put(r, i);
      peakBytes = Math.max(peakBytes, r.context.machine.usedBytes);
      if (i % 10 === 0) compactor.tick();
      r.settle();
    }
    expect(peakBytes).toBeLessThan(150_000);
    expect(peakBytes).toBeGreaterThan(100_000);
    const { compactRevision, revision } = r.context.machine.store;
    expect(compactRevision).toBeLessThanOrEqual(revision - 10);
    expect(r.ok<m.RangeResponse>('/etcdserverpb.KV/Range', { key: 'k', range_end: 'l' }).count).toBe(3);
  });

  it('keeps the minimum number of revisions, or the number set by revision-based retention', () => {
    const r = new RpcHarness();
    const compactor = createCompactor(r, { mode: 'periodic', periodMs: HOUR }, 50_000, 40);
    for (let i = 0; i < 100; i++) put(r, i);
    for (let i = 0; i < 20; i++) {
      compactor.tick();
      r.settle();
    }
    expect(r.context.machine.store.compactRevision).toBe(101 - 40);
    const byRevision = createCompactor(r, { mode: 'revision', revisions: 7 }, 30_000);
    byRevision.tick();
    r.settle();
    expect(r.context.machine.store.compactRevision).toBe(101 - 7);
  });

  it('does not compact early if disabled or if live keys fill the quota', () => {
    const r = new RpcHarness();
    for (let i = 0; i < 100; i++) put(r, i);
    createCompactor(r, { mode: 'periodic', periodMs: HOUR }, 50_000, -1).tick();
    r.settle();
    expect(r.context.machine.store.compactRevision).toBe(-1);
    const live = new RpcHarness();
    for (let i = 0; i < 50; i++) live.ok('/etcdserverpb.KV/Put', { key: `live${i}`, value: Buffer.alloc(1000) });
    createCompactor(live, { mode: 'periodic', periodMs: HOUR }, 60_000).tick();
    live.settle();
    expect(live.context.machine.store.compactRevision).toBe(-1);
  });
});
