import { expect, it } from 'vitest';
import { get } from '../../../../client/kv/txn.ts';
import { RosterError } from '../../../../core/errors.ts';
import { rpcs } from '../../../../core/rpc/table.ts';
import { QUEUED_BYTES_MAX, SLICE_MS, UNTIMED_REQUESTS } from '../../../../lib/grpc/call/request-queue.ts';
import { PendingCall, RpcHarness } from './harness.ts';

it.each([
  [rpcs.range.path, { key: 'a' }],
  [rpcs.txn.path, { success: [get('a')] }],
])(
  'spreads %s calls that share a ReadIndex across event loop iterations and skips canceled calls',
  async (path, request) => {
    const harness = new RpcHarness();
    const outcomes: string[] = [];
    class ExpensiveCall extends PendingCall {
      override recordResult(response: object): void {
        harness.busyMs++;
        outcomes.push(response instanceof RosterError ? response.code : 'ok');
      }
    }
    const calls = Array.from({ length: 100 }, () => harness.begin(path, request, {}, new ExpensiveCall({})));
    harness.settle();
    expect(outcomes).toHaveLength(UNTIMED_REQUESTS + SLICE_MS - 1);
    calls.at(-1)!.cancel();
    await expect.poll(() => outcomes).toEqual([...Array(99).fill('ok'), 'Canceled']);
  },
);

it('limits the total size of queued reads', async () => {
  const harness = new RpcHarness();
  class LargeCall extends PendingCall {
    readonly requestBytes = QUEUED_BYTES_MAX / 8;
    override recordResult(): void {
      harness.busyMs++;
    }
  }
  for (let call = 0; call < 100; call++) harness.begin(rpcs.range.path, { key: 'a' }, {}, new LargeCall({}));
  harness.settle();
  expect(harness.busyMs).toBe(92);
  await expect.poll(() => harness.busyMs).toBe(100);
});
