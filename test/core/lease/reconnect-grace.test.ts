import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { Lessor } from '../../../core/lease/lessor.ts';
import { GRACE_LEAD_MS_MAX, GRACE_TTLS_MAX, RENEWALS_WITHOUT_GRACE } from '../../../core/lease/reconnect-grace.ts';
import { MemoryBackend, MemoryDisk } from '../../../server/storage/memory/memory-backend.ts';

function newLeader(ttls: readonly number[]) {
  const clock = { ms: 0, nowMs: () => clock.ms };
  const lessor = new Lessor({ backend: new MemoryBackend(() => {}, new MemoryDisk()), clock, minTtlSeconds: 1 });
  for (const [index, ttl] of ttls.entries()) lessor.grant(BigInt(index + 1), BigInt(ttl));
  lessor.setPrimary(true);
  return { clock, lessor };
}

it('keeps the leases of a fleet that takes three TTLs to reconnect, then expires the lease of a dead host', () => {
  const { clock, lessor } = newLeader(Array(901).fill(15));
  lessor.grant(1_000n, 15n);
  for (let id = 1n; id <= 900n; id++) {
    clock.ms += 50;
    expect(lessor.takeExpiredLeases(10)).toEqual(clock.ms === 15_000 ? [1_000n] : []);
    if (clock.ms === 15_000) lessor.revoke(1_000n);
    expect(lessor.timeToLive(id)?.remainingSeconds).toBeGreaterThanOrEqual(0);
    expect(lessor.renew(id)).toBe(15);
    lessor.revoke(id);
  }
  clock.ms += GRACE_LEAD_MS_MAX;
  expect(lessor.takeExpiredLeases(10)).toEqual([901n]);
});

it('keeps the leases of a fleet that reconnects in bursts', () => {
  const { clock, lessor } = newLeader(Array(303).fill(15));
  for (let id = 1n; id <= 303n; id++) {
    if (id === 1n || (id > 100n && id % 40n === 24n)) clock.ms += 9_000;
    expect(lessor.renew(id)).toBe(15);
  }
});

it('never expires a lease early or later than the grace limit, and never revives an expired lease', async () => {
  const count = 5 * RENEWALS_WITHOUT_GRACE;
  const ttls = Array.from({ length: count }, (_, index) => 1 + (index % 20));
  const pause = fc.oneof({ arbitrary: fc.nat(100), weight: 60 }, fc.nat(3_000));
  const steps = fc.array(fc.tuple(pause, fc.nat(count - 1)), { minLength: 400, maxLength: 600 });
  await fc.assert(
    fc.property(steps, (renewals) => {
      const { clock, lessor } = newLeader(ttls);
      const bounds = ttls.map((ttl) => ({ fromMs: ttl * 1_000, toMs: (1 + GRACE_TTLS_MAX) * ttl * 1_000 }));
      const expired = new Set<number>();
      for (const [ms, index] of renewals) {
        clock.ms += ms;
        for (const id of lessor.takeExpiredLeases(count)) expired.add(Number(id) - 1);
        if (bounds.some(({ fromMs, toMs }, at) => (expired.has(at) ? clock.ms < fromMs : clock.ms >= toMs)))
          return false;
        const ttl = lessor.renew(BigInt(index + 1));
        if ((ttl === undefined) !== expired.has(index)) return false;
        if (ttl !== undefined) bounds[index] = { fromMs: clock.ms + ttl * 1_000, toMs: clock.ms + ttl * 1_000 };
      }
      return true;
    }),
  );
});
