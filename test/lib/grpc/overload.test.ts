import { setImmediate as nextTurn } from 'node:timers/promises';
import * as fc from 'fast-check';
import { afterEach, expect, it } from 'vitest';
import { rpcs } from '../../../core/rpc/table.ts';
import {
  QUEUED_BYTES_MAX,
  QUEUED_REQUESTS_MAX,
  RequestQueue,
  SLICE_MS,
  UNTIMED_REQUESTS,
} from '../../../lib/grpc/call/request-queue.ts';
import { addLengthPrefix, buildCallStart, createHarness, put, rangeRequest, WATCH } from './harness.ts';
import { data, destroyClients, rst } from './http2/support.ts';

afterEach(destroyClients);

const BACKLOG = 200;
const NEXT_ID = 2 * BACKLOG + 1;

/** Creates a harness with a backlog of puts, each of which consumes a full time slice. */
async function createOverloadedHarness(...frames: Buffer[]) {
  let nowMs = 0;
  const r = await createHarness({ queue: new RequestQueue(() => nowMs) });
  r.onUnary = () => {
    nowMs += SLICE_MS;
  };
  await r.client.send(...Array.from({ length: BACKLOG }, (_, index) => put(2 * index + 1, `${index}`)), ...frames);
  return r;
}

it('renews leases ahead of the backlog, and handles other streams in arrival order', async () => {
  const request = (id: number, path: string) =>
    Buffer.concat([buildCallStart(id, path), data(id, addLengthPrefix(rangeRequest('k')), true)]);
  const r = await createOverloadedHarness(request(NEXT_ID, WATCH), request(NEXT_ID + 2, rpcs.leaseKeepAlive.path));
  expect(r.streams.map(({ requests }) => requests.length)).toEqual([0, 1]);
  expect(r.unary.length).toBeLessThan(BACKLOG);
  await expect.poll(() => r.streams[0]).toMatchObject({ requests: [{ key: 'k' }], halfClosed: true });
  expect(r.unary.map(({ request }) => Number(request.key))).toEqual([...Array(BACKLOG).keys()]);
});

it('skips a queued call that was canceled or has exceeded its deadline', async () => {
  const late = put(NEXT_ID + 2, 'late', [['grpc-timeout', '1m']]);
  const r = await createOverloadedHarness(put(NEXT_ID, 'canceled'), late, put(NEXT_ID + 4, 'wanted'), rst(NEXT_ID));
  // Block the event loop until the deadline passes.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60);
  await expect.poll(() => r.unary.slice(BACKLOG).map(({ request }) => request.key)).toEqual(['wanted']);
  expect(r.status(NEXT_ID + 2)).toBe('4 context deadline exceeded');
});

it('runs every request once and in order, and limits the work per event loop turn', async () => {
  const costMax = 3;
  const turns = fc.array(fc.array(fc.nat(costMax), { maxLength: 200, size: 'max' }));
  await fc.assert(
    fc.property(turns, async (arrivals) => {
      let [nowMs, count] = [0, 0];
      const queue = new RequestQueue(() => nowMs);
      const done: number[] = [];
      for (let turn = 0; turn < arrivals.length || done.length < count; turn++) {
        const startMs = nowMs;
        for (const cost of arrivals[turn] ?? []) {
          const id = count++;
          const run = () => {
            nowMs += cost;
            done.push(id);
          };
          if (queue.admit()) run();
          else queue.add(run);
        }
        await nextTurn();
        expect(nowMs - startMs).toBeLessThanOrEqual(2 * SLICE_MS + (UNTIMED_REQUESTS + 2) * costMax);
      }
      expect(done).toEqual([...Array(count).keys()]);
    }),
  );
});

it.each([
  [QUEUED_REQUESTS_MAX, 0],
  [4, QUEUED_BYTES_MAX / 4],
])('runs the oldest request when more than %i requests of %i bytes are queued', (limit, bytes) => {
  const queue = new RequestQueue();
  const done: number[] = [];
  for (let id = 0; id < limit + 2; id++) queue.add(() => done.push(id), bytes);
  expect(done).toEqual([0, 1]);
});
