import pino from 'pino';
import { expect, it } from 'vitest';
import { Quota, UNCOUNTED_BYTES_MAX } from '../../../../server/member/maintenance/quota.ts';
import { QuotaCompaction } from '../../../../server/member/maintenance/quota-compaction.ts';
import { RpcHarness } from '../../api/rpc/harness.ts';

const QUOTA_BYTES = 1_000_000;

function createMember() {
  const r = new RpcHarness();
  const { machine, node } = r.context;
  const lines: string[] = [];
  const log = pino({}, { write: (line: string) => void lines.push(line) });
  const options = { bytesMax: QUOTA_BYTES, manualDisarm: false, memberId: 1n, machine, node, log };
  const compaction = new QuotaCompaction(options);
  const quota = new Quota({ ...options, dropHistory: () => compaction.tick() });
  const tick = () => {
    quota.tick();
    compaction.tick();
    r.settle();
  };
  /** Returns whether the write was accepted. */
  const put = (key: string, bytes: number): boolean => {
    if (quota.fits(bytes)) return r.code('/etcdserverpb.KV/Put', { key, value: Buffer.alloc(bytes) }) === 'ok';
    quota.raise(() => {});
    r.settle();
    return false;
  };
  return { r, machine, options, quota, lines, tick, put };
}

it.each([
  ['large values before small ones', 10_000, 100],
  ['small values before large ones', 100, 10_000],
])('drops history only above 90%, down to 85%, with %s', (_, first, second) => {
  const { machine, quota, lines, tick, put } = createMember();
  while (quota.usedPart < 0.5) put('a', first);
  while (quota.usedPart < 0.88) put('b', second);
  tick();
  expect(machine.store.compactRevision).toBe(-1);
  while (quota.usedPart <= 0.9) put('b', second);
  tick();
  expect(quota.usedPart).toBeGreaterThan(0.83);
  expect(quota.usedPart).toBeLessThan(0.86);
  expect(lines.filter((line) => line.includes('dropped the oldest history'))).toHaveLength(1);
});

it.each([0, 50, 88, 97])('accepts every rewrite between ticks when live keys take %i%% of the quota', (percent) => {
  const { machine, quota, put } = createMember();
  for (let i = 0; quota.usedPart < percent / 100; i++) put(`live${i}`, 5000);
  for (let i = 0; i < 600; i++) {
    expect(put(`k${i % 3}`, 5000)).toBe(true);
    expect(quota.usedPart).toBeLessThan(1.06);
  }
  expect(machine.store.compactRevision).toBeLessThan(machine.store.revision);
});

it('rejects writes and keeps the history when live keys fill the quota, until keys are deleted', () => {
  const { r, machine, tick, put } = createMember();
  for (let i = 0; i < 30; i++) put('rewritten', 1000);
  let accepted = 0;
  for (; accepted < 200 && put(`live${accepted}`, 10_000); accepted++) tick();
  tick();
  expect(accepted).toBeLessThan(100);
  expect(machine.alarms.list()).toHaveLength(1);
  expect(machine.store.compactRevision).toBe(-1);
  r.ok('/etcdserverpb.KV/DeleteRange', { key: 'live1', range_end: 'live4' });
  tick();
  expect(put('k', 10_000)).toBe(true);
  expect(machine.usedBytes).toBeLessThan(0.9 * QUOTA_BYTES);
});

it('clears an alarm that history has caused, as after an upgrade', () => {
  const { r, machine, options, tick, put } = createMember();
  while (machine.usedBytes < QUOTA_BYTES) r.ok('/etcdserverpb.KV/Put', { key: 'k', value: Buffer.alloc(10_000) });
  new Quota(options).tick();
  r.settle();
  expect(machine.alarms.list()).toHaveLength(1);
  tick();
  expect(put('k', 10_000)).toBe(true);
});

it('limits the excess while a compaction makes no progress', () => {
  const { options } = createMember();
  const fits = (usedBytes: number) => {
    const machine = { usedBytes, store: { reclaimableBytes: usedBytes } } as never;
    return new Quota({ ...options, machine, dropHistory() {} }).fits(1);
  };
  expect([fits(UNCOUNTED_BYTES_MAX), fits(UNCOUNTED_BYTES_MAX + QUOTA_BYTES)]).toEqual([true, false]);
});
