import { describe, expect, it } from 'vitest';
import type { RosterError } from '../../../../core/errors.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import * as m from '../../../../core/wire/messages.ts';
import type { ChunkedReply } from '../../../../lib/grpc/call/chunked-reply.ts';
import { PACED_READ_BYTES, ReadBudget, Reservation, SMALL_READ_BYTES } from '../../../../server/api/rpc/read-budget.ts';
import { PendingCall, RpcHarness } from './harness.ts';

const MiB = 2 ** 20;
const uncanceledCaller = { cancelled: false, onCancel: () => {} };

describe('ReadBudget', () => {
  const createBudget = (waitMs = 60_000) => new ReadBudget({ bytesMax: 100, waitMs, queuedReadsMax: 2 });
  const reserve = (
    budget: ReadBudget,
    bytes: number,
    caller: Pick<PendingCall, 'onCancel' | 'cancelled'> = uncanceledCaller,
  ) => {
    const results: (Reservation | string)[] = [];
    budget.reserve(bytes, caller, (result) => results.push(result instanceof Reservation ? result : result.message));
    return results;
  };

  it('queues reads until others finish and admits smaller reads first if they fit', () => {
    const budget = createBudget();
    const [first, second, large, small] = [60, 40, 80, 30].map((bytes) => reserve(budget, bytes));
    expect([first!.length, second!.length, large!.length, small!.length, budget.reservedBytes]).toEqual([
      1, 1, 0, 0, 100,
    ]);
    (second![0] as Reservation).release();
    expect([large!.length, small!.length, budget.reservedBytes]).toEqual([0, 1, 90]);
    (first![0] as Reservation).release();
    (first![0] as Reservation).release();
    (small![0] as Reservation).release();
    expect([large!.length, budget.reservedBytes, budget.queueLength]).toEqual([1, 80, 0]);
  });

  it('grants the entire budget to an oversized read once no other read is active', () => {
    const budget = createBudget();
    const [small] = reserve(budget, 1);
    const large = reserve(budget, 1000);
    expect(large).toEqual([]);
    (small as Reservation).release();
    expect((large[0] as Reservation).bytes).toBe(100);
    expect((large[0] as Reservation).grow(101)).toBe(false);
  });

  it('rejects reads when the queue is full or the wait times out, and drops canceled reads', async () => {
    const budget = createBudget(20);
    const [first] = reserve(budget, 100);
    const [canceling, waiting] = [new PendingCall({}), new PendingCall({})];
    const [canceledResults, timedOutResults] = [reserve(budget, 10, canceling), reserve(budget, 10, waiting)];
    expect(reserve(budget, 10)).toEqual([expect.stringContaining('too many large reads')]);
    canceling.cancel();
    expect(canceledResults).toEqual(['etcdserver: request canceled']);
    await expect.poll(() => timedOutResults).toEqual([expect.stringContaining('wait a moment and try again')]);
    waiting.cancel();
    (first as Reservation).release();
    expect([budget.reservedBytes, budget.queueLength, timedOutResults.length, canceledResults.length]).toEqual([
      0, 0, 1, 1,
    ]);
  });
});

/** Creates a member with 30 MiB of data in 3,000 keys and a read budget of 20 MiB. */
function createFilledHarness(): RpcHarness {
  const r = new RpcHarness({ reads: new ReadBudget({ bytesMax: 20 * MiB, waitMs: 60_000, queuedReadsMax: 100 }) });
  for (let i = 0; i < 300; i++) {
    const value = Buffer.alloc(10 * 1024, i);
    const success = Array.from({ length: 10 }, (_, j) => ({
      request_put: { ...createDefaultMessage(m.PutRequest), key: `k${i}/${j}`, value },
    }));
    r.ok('/etcdserverpb.KV/Txn', { success });
  }
  return r;
}

class ChunkedCall extends PendingCall {
  readonly takesPieces = true;
}

const ALL_KEYS = { key: '\0', range_end: '\0' };
const RANGE = '/etcdserverpb.KV/Range';

describe('large reads', () => {
  const r = createFilledHarness();
  const { reads } = r.context;
  const begin = (request: object, path = RANGE) => r.begin(path, { ...ALL_KEYS, ...request }, {}, new ChunkedCall({}));

  it('never exceed the combined budget and queue when it is exhausted', async () => {
    const half = { key: 'k0', range_end: 'k2', sort_target: m.SortTarget.values.MOD };
    const calls = Array.from({ length: 6 }, () => begin(half));
    let peakBytes = 0;
    let completed = 0;
    while (completed < calls.length) {
      await r.settleAsync();
      peakBytes = Math.max(peakBytes, reads.reservedBytes);
      const open = calls.filter(({ result }) => result !== undefined);
      expect(open.length - completed, 'each needs more than half of the budget').toBeLessThanOrEqual(1);
      if (open.length > completed) {
        completed = open.length;
        (open.at(-1)!.result as ChunkedReply).cancel();
      }
    }
    expect(peakBytes).toBeGreaterThan(10 * MiB);
    expect(peakBytes).toBeLessThanOrEqual(20 * MiB);
    expect([reads.reservedBytes, reads.queueLength]).toEqual([0, 0]);
  });

  it('are rejected if a single result exceeds the budget', async () => {
    const call = begin({ sort_target: m.SortTarget.values.VALUE });
    await expect.poll(() => call.outcome).toContain('the result needs more than 20 MiB of memory');
    expect(reads.reservedBytes).toBe(0);
    // A result in key order is streamed as it is read.
    const paced = begin({});
    await expect.poll(() => paced.outcome).toBe('ok');
    expect(reads.reservedBytes).toBe(PACED_READ_BYTES);
    (paced.result as ChunkedReply).cancel();
    expect(reads.reservedBytes).toBe(0);
  });

  it('use little memory for a sorted result with a limit or a keys-only result', async () => {
    for (const request of [{ sort_target: m.SortTarget.values.MOD, sort_order: 2, limit: 3 }, { keys_only: true }]) {
      const call = begin(request);
      let peakBytes = 0;
      while (call.result === undefined) {
        await r.settleAsync();
        peakBytes = Math.max(peakBytes, reads.reservedBytes);
      }
      expect(call.outcome).toBe('ok');
      expect(peakBytes).toBeLessThan(6 * MiB);
      expect(reads.reservedBytes).toBe(0);
    }
  });

  it('count against the budget in transactions and in deletes that return previous values', () => {
    const request_range = { ...createDefaultMessage(m.RangeRequest), ...ALL_KEYS };
    const txn = r.call('/etcdserverpb.KV/Txn', { success: [{ request_range }] });
    expect((txn as RosterError).message).toContain('the result needs more than 20 MiB');
    const deletion = r.call('/etcdserverpb.KV/DeleteRange', { ...ALL_KEYS, prev_kv: true });
    expect((deletion as RosterError).message).toContain('the result needs more than 20 MiB');
    expect(r.ok<m.RangeResponse>(RANGE, { ...ALL_KEYS, count_only: true }).count).toBe(3000);
  });

  it('do not block small reads, which reserve nothing', () => {
    const { bytesMax } = reads.limits;
    const all: Reservation[] = [];
    reads.reserve(bytesMax, uncanceledCaller, (share) => all.push(share as Reservation));
    expect(r.ok<m.RangeResponse>(RANGE, { key: 'k1/1' }).kvs).toHaveLength(1);
    expect(r.ok<m.RangeResponse>(RANGE, { key: 'k1/', range_end: 'k10' }).kvs).toHaveLength(10);
    // A read of a few large values does not count as small.
    const large = begin({ limit: Math.ceil(SMALL_READ_BYTES / 10_000) + 1 });
    expect([large.outcome, reads.queueLength]).toEqual(['waits', 1]);
    large.cancel();
    expect(large.outcome).toBe('etcdserver: request canceled');
    all[0]!.release();
  });
});

it("keeps a transaction's memory reserved until its response has been sent", async () => {
  const r = new RpcHarness({ reads: new ReadBudget({ bytesMax: 20 * MiB, waitMs: 60_000, queuedReadsMax: 100 }) });
  for (let i = 0; i < 10; i++) r.ok('/etcdserverpb.KV/Put', { key: `k${i}`, value: Buffer.alloc(500_000) });
  const sent: (() => void)[] = [];
  const call = Object.assign(new PendingCall({}), { whenSent: (free: () => void) => void sent.push(free) });
  const request_range = { ...createDefaultMessage(m.RangeRequest), ...ALL_KEYS };
  r.begin('/etcdserverpb.KV/Txn', { success: [{ request_range }] }, {}, call);
  await r.settleAsync();
  expect([call.outcome, sent.length, r.context.reads.reservedBytes > 5_000_000]).toEqual(['ok', 1, true]);
  sent[0]!();
  expect(r.context.reads.reservedBytes).toBe(0);
});
