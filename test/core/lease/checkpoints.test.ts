import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  CHECKPOINT_INTERVAL_MS,
  CHECKPOINT_SCAN_MAX,
  IN_FLIGHT_PROPOSALS_MAX,
  RESET_RETRY_MS,
} from '../../../core/lease/checkpoints.ts';
import { Lessor } from '../../../core/lease/lessor.ts';
import type { LeaseCheckpoint } from '../../../core/wire/stored.ts';
import { MemoryBackend } from '../../../server/storage/memory/memory-backend.ts';
import { scaleRuns } from '../../support/tier.ts';

class Clock {
  now = 50_000;
  nowMs(): number {
    return this.now;
  }
}

function createLessor(clock: Clock, checkpointIntervalMs?: number): Lessor {
  return new Lessor({
    backend: new MemoryBackend(() => {}),
    clock,
    minTtlSeconds: 1,
    ...(checkpointIntervalMs === undefined ? {} : { checkpointIntervalMs }),
  });
}

/** A leader with its own clock, which can apply proposed checkpoints immediately. */
class Fixture {
  readonly clock = new Clock();
  readonly lessor: Lessor;

  constructor(intervalMs?: number) {
    this.lessor = createLessor(this.clock, intervalMs);
    this.lessor.setPrimary(true);
  }

  wait(seconds: number): this {
    this.clock.now += seconds * 1000;
    return this;
  }

  /** Applies the proposed checkpoints and returns them. */
  checkpoint(limit = 100): [bigint, number][] {
    const taken = this.lessor.checkpoints(limit);
    for (const each of taken) this.lessor.checkpoint(each);
    return taken.map(({ ID, remaining_TTL }) => [ID, remaining_TTL]);
  }

  /** Simulates a leader change to another member that has applied the same entries. */
  changeLeader(extraMs = 0): this {
    this.lessor.setPrimary(false);
    this.lessor.setPrimary(true, extraMs);
    return this;
  }
}

describe('checkpoints', () => {
  it('are proposed once per interval, for leases longer than the interval', () => {
    const f = new Fixture();
    f.lessor.grant(1n, BigInt(CHECKPOINT_INTERVAL_MS / 1000));
    f.lessor.grant(2n, 301n);
    f.lessor.grant(3n, 1000n);
    expect(f.wait(299).checkpoint()).toEqual([]);
    expect(f.wait(1).checkpoint()).toEqual([
      [2n, 1],
      [3n, 700],
    ]);
    expect(f.checkpoint()).toEqual([]);
    expect(f.wait(300).checkpoint()).toEqual([[3n, 400]]);
    expect(f.wait(300).checkpoint()).toEqual([[3n, 100]]);
    expect(f.wait(99).checkpoint()).toEqual([]);
    expect(f.lessor.takeExpiredLeases(9)).toEqual([1n, 2n]);
  });

  it('limit how much a leader change extends a lease, and never expire it early', () => {
    const f = new Fixture();
    f.lessor.grant(1n, 600n);
    f.wait(300).checkpoint();
    f.wait(200).changeLeader(1_000);
    expect(f.lessor.timeToLive(1n)).toMatchObject({ remainingSeconds: 300, ttlSeconds: 600 });
    f.wait(300.999);
    expect(f.lessor.takeExpiredLeases(9)).toEqual([]);
    f.wait(0.001);
    expect(f.lessor.takeExpiredLeases(9)).toEqual([1n]);
  });

  it('round up, and are skipped when they would not lower the remaining TTL', () => {
    const f = new Fixture();
    f.lessor.grant(1n, 600n);
    expect(f.wait(300.5).checkpoint()).toEqual([[1n, 300]]);
    f.changeLeader(400_000);
    // With the extension, the remaining time exceeds the last checkpointed TTL.
    expect(f.wait(301).checkpoint()).toEqual([]);
  });

  it('are stored in the lease record and survive a restart', () => {
    const clock = new Clock();
    const backend = new MemoryBackend((task) => task());
    const before = new Lessor({ backend, clock, minTtlSeconds: 1 });
    before.grant(1n, 600n);
    before.checkpoint({ ID: 1n, remaining_TTL: 250 });
    before.checkpoint({ ID: 99n, remaining_TTL: 5 });
    backend.commit(() => {});
    const after = new Lessor({ backend: new MemoryBackend((task) => task(), backend.disk), clock, minTtlSeconds: 1 });
    for (const _ of after.restore());
    expect(after.size).toBe(1);
    expect(after.timeToLive(1n)).toMatchObject({ remainingSeconds: 250, ttlSeconds: 600 });
  });

  it('never raise the remaining TTL above the granted TTL, regardless of the log contents', () => {
    const f = new Fixture();
    f.lessor.grant(1n, 600n);
    f.lessor.checkpoint({ ID: 1n, remaining_TTL: 5_000 });
    f.lessor.setPrimary(false);
    expect(f.lessor.timeToLive(1n)?.remainingSeconds).toBe(600);
    f.lessor.checkpoint({ ID: 1n, remaining_TTL: -5 });
    expect(f.lessor.timeToLive(1n)?.remainingSeconds).toBe(600);
  });

  it('are proposed only by the leader', () => {
    const f = new Fixture();
    f.lessor.grant(1n, 600n);
    f.lessor.setPrimary(false);
    expect(f.wait(400).checkpoint()).toEqual([]);
  });

  it('are limited per call, with the rest returned by the next call', () => {
    const f = new Fixture();
    for (let id = 1n; id <= 5n; id++) f.lessor.grant(id, 900n);
    f.wait(300);
    expect([f.checkpoint(2).length, f.checkpoint(2).length, f.checkpoint(0).length]).toEqual([2, 2, 0]);
    expect(f.checkpoint(2)).toEqual([[5n, 600]]);
  });

  it('stay within the scan limit on each call', () => {
    const f = new Fixture();
    for (let id = 1; id <= CHECKPOINT_SCAN_MAX; id++) f.lessor.grant(BigInt(id), 301n);
    f.lessor.grant(0x7fffn, 900n);
    // All leases but the last have expired and need no checkpoint.
    f.wait(400);
    expect(f.checkpoint()).toEqual([]);
    expect(f.checkpoint()).toEqual([[0x7fffn, 500]]);
  });

  it('stop when the lease is revoked', () => {
    const f = new Fixture();
    f.lessor.grant(1n, 600n);
    f.wait(300);
    f.lessor.revoke(1n);
    expect(f.checkpoint()).toEqual([]);
  });
});

describe('a renewal', () => {
  it('returns the checkpointed TTL until the checkpoint reset is applied', () => {
    const f = new Fixture();
    f.lessor.grant(1n, 600n);
    f.wait(300).checkpoint();
    expect(f.lessor.renew(1n)).toBe(300);
    expect(f.lessor.timeToLive(1n)?.remainingSeconds).toBe(300);
    expect(f.checkpoint()).toEqual([[1n, 0]]);
    expect(f.lessor.renew(1n)).toBe(600);
    expect(f.checkpoint()).toEqual([]);
    expect(f.lessor.timeToLive(1n)?.remainingSeconds).toBe(600);
    f.wait(599.999);
    expect(f.lessor.takeExpiredLeases(9)).toEqual([]);
    expect(f.wait(0.001).lessor.takeExpiredLeases(9)).toEqual([1n]);
  });

  it('immediately extends the lease by the full TTL on the leader', () => {
    const f = new Fixture();
    f.lessor.grant(1n, 600n);
    f.wait(300).checkpoint();
    f.lessor.renew(1n);
    f.wait(599.999);
    expect(f.lessor.takeExpiredLeases(9)).toEqual([]);
  });

  it('returns the lowest TTL of all checkpoints that may still be applied', () => {
    const f = new Fixture();
    f.lessor.grant(1n, 1000n);
    f.wait(300).checkpoint();
    const [inFlight] = f.wait(300).lessor.checkpoints(9);
    expect(inFlight).toEqual({ ID: 1n, remaining_TTL: 400 });
    expect(f.lessor.renew(1n)).toBe(400);
    const [reset] = f.lessor.checkpoints(9);
    expect(reset).toEqual({ ID: 1n, remaining_TTL: 0 });
    f.lessor.checkpoint(inFlight!);
    expect(f.lessor.renew(1n)).toBe(400);
    f.lessor.checkpoint(reset!);
    expect(f.lessor.renew(1n)).toBe(1000);
  });

  it('proposes the reset again if the first proposal was lost', () => {
    const f = new Fixture();
    f.lessor.grant(1n, 600n);
    f.wait(300).checkpoint();
    f.lessor.renew(1n);
    f.lessor.checkpoints(9);
    f.wait(RESET_RETRY_MS / 1000 - 1).lessor.renew(1n);
    expect(f.checkpoint()).toEqual([]);
    expect(f.wait(1).lessor.renew(1n)).toBe(300);
    expect(f.checkpoint()).toEqual([[1n, 0]]);
    expect(f.lessor.renew(1n)).toBe(600);
  });

  it('postpones the next checkpoint, so that leases renewed in time cause no proposals', () => {
    const f = new Fixture();
    f.lessor.grant(1n, 600n);
    for (let i = 0; i < 20; i++) {
      expect(f.wait(200).lessor.renew(1n)).toBe(600);
      expect(f.checkpoint()).toEqual([]);
    }
  });

  it('returns the lowest checkpointed TTL even if more proposals are lost than can be tracked', () => {
    const f = new Fixture(1_000);
    f.lessor.grant(1n, 100n);
    for (let i = 1; i <= IN_FLIGHT_PROPOSALS_MAX + 1; i++) expect(f.wait(1).lessor.checkpoints(9)).toHaveLength(1);
    expect(f.lessor.renew(1n)).toBe(100 - IN_FLIGHT_PROPOSALS_MAX - 1);
    expect(f.checkpoint()).toEqual([[1n, 0]]);
    expect(f.lessor.renew(1n)).toBe(100);
  });
});

type Entry = { kind: 'grant'; id: bigint; ttl: bigint } | { kind: 'checkpoint'; checkpoint: LeaseCheckpoint };

/** Members that share a clock and a log. Only the leader proposes, and a leader change may lose uncommitted entries. */
class Cluster {
  readonly clock = new Clock();
  readonly members = [0, 1, 2].map(() => ({ lessor: createLessor(this.clock, 1_000), applied: 0 }));
  log: Entry[] = [];
  committed = 0;
  leader = this.members[0]!;

  constructor() {
    this.leader.lessor.setPrimary(true);
  }

  apply(member: { lessor: Lessor; applied: number }): void {
    while (member.applied < this.committed) {
      const entry = this.log[member.applied++]!;
      if (entry.kind === 'grant') member.lessor.grant(entry.id, entry.ttl);
      else member.lessor.checkpoint(entry.checkpoint);
    }
  }

  commit(count: number): void {
    this.committed = Math.min(this.log.length, this.committed + count);
    this.apply(this.leader);
  }

  elect(index: number, kept: number): void {
    this.leader.lessor.setPrimary(false);
    this.log.length = Math.min(this.log.length, this.committed + kept);
    this.committed = this.log.length;
    this.leader = this.members[index]!;
    this.apply(this.leader);
    this.leader.lessor.setPrimary(true, 700);
  }
}

it('random leader changes and lost entries never expire a lease before the deadline promised to the client', async () => {
  const op = fc.record({
    wait: fc.oneof(fc.constant(0), fc.integer({ min: 1, max: 1_500 })),
    id: fc.bigInt(1n, 3n),
    do: fc.oneof(
      { weight: 6, arbitrary: fc.constant('renew' as const) },
      { weight: 4, arbitrary: fc.constant('commit' as const) },
      { weight: 6, arbitrary: fc.constantFrom('checkpoint' as const, 'lost' as const, 'checkpoint' as const) },
      { weight: 2, arbitrary: fc.constantFrom('elect' as const, 'ask' as const) },
    ),
    number: fc.nat(4),
  });
  let expiries = 0;
  let reduced = 0;
  await fc.assert(
    fc.property(fc.array(op, { minLength: 20, maxLength: 150 }), (ops) => {
      const cluster = new Cluster();
      /** The earliest time at which each lease may expire, as promised to its client. */
      const promised = new Map<bigint, number>();
      for (const id of [1n, 2n, 3n]) cluster.log.push({ kind: 'grant', id, ttl: 4n + id });
      cluster.commit(3);
      for (const { wait, id, do: action, number } of ops) {
        cluster.clock.now += wait;
        const { lessor: leaderLessor } = cluster.leader;
        const now = cluster.clock.now;
        const recordPromise = (seconds: number | undefined) => {
          if (seconds === undefined) return;
          if (seconds < 4 + Number(id)) reduced++;
          promised.set(id, Math.max(promised.get(id) ?? 0, now + seconds * 1000));
        };
        if (action === 'renew') recordPromise(leaderLessor.renew(id));
        else if (action === 'ask') recordPromise(leaderLessor.timeToLive(id)?.remainingSeconds);
        else if (action === 'commit') cluster.commit(number + 1);
        else if (action === 'elect') cluster.elect(number % 3, Math.floor(number / 2));
        else if (action === 'lost') leaderLessor.checkpoints(number);
        else
          for (const checkpoint of leaderLessor.checkpoints(number))
            cluster.log.push({ kind: 'checkpoint', checkpoint });
        for (const expiredId of cluster.leader.lessor.takeExpiredLeases(9)) {
          expiries++;
          expect(promised.get(expiredId) ?? 0, `lease ${expiredId}`).toBeLessThanOrEqual(now);
        }
      }
    }),
    { numRuns: scaleRuns(500), seed: 11 },
  );
  // The random runs must include expirations and reduced TTLs.
  expect(expiries).toBeGreaterThan(scaleRuns(100));
  expect(reduced).toBeGreaterThan(scaleRuns(100));
});
