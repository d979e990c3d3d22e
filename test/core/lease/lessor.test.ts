import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { RosterError } from '../../../core/errors.ts';
import { encodeLeaseKey } from '../../../core/lease/lease-record.ts';
import {
  EXPIRED_RETRY_INTERVAL_MS,
  EXPIRY_SCAN_MAX,
  LEASE_TTL_SECONDS_MAX,
  Lessor,
  type LessorOptions,
} from '../../../core/lease/lessor.ts';
import { EXPIRIES_PER_SECOND_MAX } from '../../../core/lease/spread.ts';
import { MemoryBackend, MemoryDisk } from '../../../server/storage/memory/memory-backend.ts';
import { scaleRuns } from '../../support/tier.ts';

class Fixture {
  now = 5_000;
  readonly tasks: (() => void)[] = [];
  readonly backend: MemoryBackend;
  readonly lessor: Lessor;

  constructor(disk = new MemoryDisk(), overrides: Partial<LessorOptions> = {}) {
    this.backend = new MemoryBackend((task) => this.tasks.push(task), disk);
    this.lessor = new Lessor({
      backend: this.backend,
      clock: { nowMs: () => this.now },
      minTtlSeconds: 2,
      ...overrides,
    });
  }

  reopen(): Fixture {
    this.backend.commit(() => {});
    for (const task of this.tasks.splice(0)) task();
    const next = new Fixture(this.backend.disk);
    for (const _ of next.lessor.restore());
    return next;
  }
}

function createLeader(overrides: Partial<LessorOptions> = {}): Fixture {
  const f = new Fixture(new MemoryDisk(), overrides);
  f.lessor.setPrimary(true);
  return f;
}

function toResultCode(result: object): string {
  return result instanceof RosterError ? result.code : 'ok';
}

describe('grant', () => {
  it.each([
    [60n, 60],
    [2n, 2],
    [1n, 2],
    [0n, 2],
    [-5n, 2],
    [LEASE_TTL_SECONDS_MAX, 9_000_000_000],
  ])('enforces the minimum TTL: %s becomes %s', (requested, granted) => {
    const { lessor } = createLeader();
    expect(lessor.grant(1n, requested)).toEqual({ id: 1n, ttlSeconds: granted });
    expect(lessor.timeToLive(1n)).toMatchObject({ ttlSeconds: granted, remainingSeconds: granted });
  });

  it('validates in the same order as etcd: missing ID, TTL too large, duplicate ID', () => {
    const { lessor } = createLeader();
    lessor.grant(1n, 5n);
    expect(toResultCode(lessor.grant(0n, 5n))).toBe('LeaseNotFound');
    expect(toResultCode(lessor.grant(1n, LEASE_TTL_SECONDS_MAX + 1n))).toBe('LeaseTTLTooLarge');
    expect(toResultCode(lessor.grant(1n, 5n))).toBe('LeaseExist');
    expect(toResultCode(lessor.grant(-1n, 5n))).toBe('ok');
  });
});

describe('attach and detach', () => {
  it('move and remove keys, and revoke returns the remaining keys in byte order', () => {
    const { lessor } = createLeader();
    lessor.grant(1n, 5n);
    lessor.grant(2n, 5n);
    for (const key of ['b', 'a\xff', 'a', '\0', 'moved', 'gone']) lessor.attach(1n, key);
    lessor.attach(1n, 'a');
    lessor.attach(2n, 'moved');
    lessor.detach('gone');
    lessor.detach('never there');
    expect({ moved: lessor.getLeaseId('moved'), a: lessor.getLeaseId('a'), gone: lessor.getLeaseId('gone') }).toEqual({
      moved: 2n,
      a: 1n,
      gone: 0n,
    });
    expect(lessor.timeToLive(2n)?.keys()).toEqual(['moved']);
    expect(lessor.revoke(1n)).toEqual(['\0', 'a', 'a\xff', 'b']);
    expect(lessor.getLeaseId('a')).toBe(0n);
    expect(toResultCode(lessor.revoke(1n))).toBe('LeaseNotFound');
    expect(lessor.revoke(2n)).toEqual(['moved']);
  });

  it('assert that the lease exists', () => {
    expect(() => createLeader().lessor.attach(1n, 'a')).toThrow('exists');
  });
});

describe('expiry and renewal', () => {
  it('a lease expires once its full TTL has elapsed, and not a millisecond earlier', () => {
    const f = createLeader();
    f.lessor.grant(1n, 3n);
    f.now += 2_999;
    expect(f.lessor.takeExpiredLeases(10)).toEqual([]);
    expect(f.lessor.timeToLive(1n)?.remainingSeconds).toBe(0);
    f.now += 1;
    expect(f.lessor.takeExpiredLeases(10)).toEqual([1n]);
  });

  it('a renewal restarts the TTL, unless the lease has expired', () => {
    const f = createLeader();
    f.lessor.grant(1n, 3n);
    f.now += 2_500;
    expect(f.lessor.renew(1n)).toBe(3);
    f.now += 2_999;
    expect(f.lessor.takeExpiredLeases(10)).toEqual([]);
    f.now += 1;
    expect(f.lessor.renew(1n)).toBeUndefined();
    expect(f.lessor.takeExpiredLeases(10)).toEqual([1n]);
    expect(f.lessor.renew(2n)).toBeUndefined();
    expect(f.lessor.timeToLive(2n)).toBeUndefined();
  });

  it('the remaining seconds are rounded as in etcd', () => {
    const f = createLeader();
    f.lessor.grant(1n, 3n);
    const remaining = [500, 600, 1_899, 1, 999, 1].map((ms) => {
      f.now += ms;
      return f.lessor.timeToLive(1n)?.remainingSeconds;
    });
    expect(remaining).toEqual([2, 1, 0, 0, 0, -1]);
  });

  it('an expired lease is reported once per retry interval until it is revoked', () => {
    const f = createLeader();
    f.lessor.grant(1n, 2n);
    f.now += 2_000;
    expect(f.lessor.takeExpiredLeases(10)).toEqual([1n]);
    f.now += EXPIRED_RETRY_INTERVAL_MS - 1;
    expect(f.lessor.takeExpiredLeases(10)).toEqual([]);
    f.now += 1;
    expect(f.lessor.takeExpiredLeases(10)).toEqual([1n]);
    f.lessor.revoke(1n);
    f.now += EXPIRED_RETRY_INTERVAL_MS;
    expect(f.lessor.takeExpiredLeases(10)).toEqual([]);
  });

  it('expired leases are reported up to the limit, most overdue first', () => {
    const f = createLeader();
    for (let i = 5; i >= 1; i--) f.lessor.grant(BigInt(i), BigInt(i + 1));
    f.now += 10_000;
    expect(f.lessor.takeExpiredLeases(2)).toEqual([1n, 2n]);
    expect(f.lessor.takeExpiredLeases(0)).toEqual([]);
    expect(f.lessor.takeExpiredLeases(9)).toEqual([3n, 4n, 5n]);
  });

  it('each call stays within the scan limit', () => {
    const f = createLeader();
    for (let i = 1; i <= EXPIRY_SCAN_MAX; i++) f.lessor.grant(BigInt(i), 10n);
    f.now += 5_000;
    for (let i = 1; i <= EXPIRY_SCAN_MAX; i++) f.lessor.renew(BigInt(i));
    f.lessor.grant(0x7fffn, 6n);
    f.now += 6_000;
    // The renewed leases come before the expired one and use up the whole budget.
    expect(f.lessor.takeExpiredLeases(10)).toEqual([]);
    expect(f.lessor.takeExpiredLeases(10)).toEqual([0x7fffn]);
  });

  it('leases are listed by remaining time, then by ID', () => {
    const f = createLeader();
    f.lessor.grant(3n, 20n);
    f.lessor.grant(-2n, 30n);
    f.lessor.grant(1n, 20n);
    expect(f.lessor.list()).toEqual([1n, 3n, -2n]);
    f.now += 15_000;
    f.lessor.renew(1n);
    expect(f.lessor.list()).toEqual([3n, -2n, 1n]);
  });
});

describe('leadership', () => {
  it('a follower does not expire leases', () => {
    const f = new Fixture();
    f.lessor.grant(1n, 2n);
    f.now += 1e9;
    expect(f.lessor.takeExpiredLeases(10)).toEqual([]);
    expect(f.lessor.timeToLive(1n)).toMatchObject({ remainingSeconds: 2, ttlSeconds: 2 });
    expect(() => f.lessor.renew(1n)).toThrow('leader');
  });

  it('a new leader resets every lease to its full TTL plus the extension', () => {
    const f = new Fixture();
    f.lessor.grant(1n, 2n);
    f.now += 1e9;
    f.lessor.setPrimary(true, 1_000);
    f.now += 2_999;
    expect(f.lessor.takeExpiredLeases(10)).toEqual([]);
    f.now += 1;
    expect(f.lessor.takeExpiredLeases(10)).toEqual([1n]);
  });

  it('a leader that steps down stops expiring leases, and resets their TTLs when reelected', () => {
    const f = createLeader();
    f.lessor.grant(1n, 2n);
    f.now += 2_000;
    expect(f.lessor.takeExpiredLeases(10)).toEqual([1n]);
    f.lessor.setPrimary(false);
    f.now += 1e6;
    expect(f.lessor.takeExpiredLeases(10)).toEqual([]);
    f.lessor.setPrimary(true, 0);
    f.now += 1_999;
    expect(f.lessor.takeExpiredLeases(10)).toEqual([]);
    f.now += 1;
    expect(f.lessor.takeExpiredLeases(10)).toEqual([1n]);
  });

  it('a new leader staggers simultaneous expirations by delaying them, never by advancing them', () => {
    const f = new Fixture();
    const count = 3 * EXPIRIES_PER_SECOND_MAX + 1;
    for (let i = 1; i <= count; i++) f.lessor.grant(BigInt(i), 5n);
    f.lessor.setPrimary(true, 0);
    const start = f.now;
    const countExpiredAt = (ms: number) => {
      f.now = start + ms;
      let expired = 0;
      // Each call scans a limited number of leases.
      for (let found = -1; found !== 0; expired += found) found = f.lessor.takeExpiredLeases(count).length;
      return expired;
    };
    expect(countExpiredAt(4_999)).toBe(0);
    for (const second of [5, 6, 7]) {
      expect(countExpiredAt(second * 1000)).toBe(EXPIRIES_PER_SECOND_MAX);
      expect(countExpiredAt(second * 1000 + 999)).toBe(0);
    }
    expect(countExpiredAt(8_000)).toBe(1);
  });
});

describe('persistence', () => {
  it('restores IDs, TTLs and checkpoints incrementally', () => {
    const f = createLeader();
    const ids = [1n, -1n, 0x7fff_ffff_ffff_ffffn, -0x8000_0000_0000_0000n, 256n];
    for (const id of ids) f.lessor.grant(id, 40n);
    for (let i = 0; i < 2_500; i++) f.lessor.grant(BigInt(1_000 + i), 50n);
    f.lessor.revoke(256n);
    // A record as written by etcd with checkpointing enabled: field 3 holds the remaining TTL.
    f.backend.put('lease', encodeLeaseKey(7n), Buffer.from([0x08, 7, 0x10, 100, 0x18, 30]));
    const restarted = f.reopen();
    expect(restarted.lessor.size).toBe(2_505);
    expect(restarted.lessor.has(256n)).toBe(false);
    for (const id of ids.slice(0, 4)) expect(restarted.lessor.timeToLive(id)?.ttlSeconds).toBe(40);
    expect(restarted.lessor.timeToLive(7n)).toMatchObject({ ttlSeconds: 100, remainingSeconds: 30 });
    restarted.lessor.setPrimary(true, 0);
    restarted.now += 30_000;
    expect(restarted.lessor.takeExpiredLeases(10)).toEqual([7n]);
    let steps = 0;
    const third = new Fixture(f.backend.disk);
    for (const _ of third.lessor.restore()) steps++;
    expect(steps).toBe(2);
  });

  it('encodes IDs as big-endian bytes', () => {
    expect(Buffer.from(encodeLeaseKey(0x0102n), 'latin1').toString('hex')).toBe('0000000000000102');
    expect(Buffer.from(encodeLeaseKey(-1n), 'latin1').toString('hex')).toBe('ffffffffffffffff');
  });
});

it('random operations never expire a lease early or miss an expiration', async () => {
  type Op = { do: 'grant' | 'renew' | 'revoke' | 'lead' | 'follow'; id: number; ttl: number; wait: number };
  const op: fc.Arbitrary<Op> = fc.record({
    do: fc.oneof(
      { weight: 8, arbitrary: fc.constantFrom<Op['do'][]>('grant', 'renew', 'renew', 'revoke') },
      { weight: 1, arbitrary: fc.constantFrom<Op['do'][]>('lead', 'follow') },
    ),
    id: fc.integer({ min: 1, max: 6 }),
    ttl: fc.integer({ min: 0, max: 6 }),
    wait: fc.oneof(fc.constant(0), fc.integer({ min: 1, max: 3_000 })),
  });
  let expiries = 0;
  await fc.assert(
    fc.property(fc.array(op, { minLength: 10, maxLength: 120 }), (ops) => {
      const f = createLeader({ expiredRetryIntervalMs: 500 });
      const deadline = new Map<bigint, { at: number; ttl: number; reportedAt: number }>();
      let isLeader = true;
      for (const { do: action, id: number, ttl, wait } of ops) {
        f.now += wait;
        const id = BigInt(number);
        const known = deadline.get(id);
        if (action === 'grant' && known === undefined) {
          const seconds = Math.max(ttl, 2);
          f.lessor.grant(id, BigInt(ttl));
          deadline.set(id, { at: f.now + seconds * 1000, ttl: seconds, reportedAt: Number.NEGATIVE_INFINITY });
        } else if (action === 'renew' && isLeader) {
          const alive = known !== undefined && known.at > f.now;
          expect(f.lessor.renew(id)).toBe(alive ? known.ttl : undefined);
          if (alive) known.at = f.now + known.ttl * 1000;
        } else if (action === 'revoke') {
          expect(toResultCode(f.lessor.revoke(id))).toBe(known ? 'ok' : 'LeaseNotFound');
          deadline.delete(id);
        } else if (action === 'lead' || action === 'follow') {
          isLeader = action === 'lead';
          f.lessor.setPrimary(isLeader, 700);
          for (const lease of deadline.values()) {
            lease.at = f.now + lease.ttl * 1000 + 700;
            lease.reportedAt = Number.NEGATIVE_INFINITY;
          }
        }
        const due = [...deadline].filter(([, l]) => isLeader && l.at <= f.now && l.reportedAt + 500 <= f.now);
        const reported = f.lessor.takeExpiredLeases(100);
        expect([...reported].sort()).toEqual(due.map(([dueId]) => dueId).sort());
        for (const [, lease] of due) lease.reportedAt = f.now;
        expiries += reported.length;
      }
    }),
    { numRuns: scaleRuns(300), seed: 3 },
  );
  expect(expiries).toBeGreaterThan(scaleRuns(300));
});
