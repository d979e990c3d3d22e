import { expect, it } from 'vitest';
import { get } from '../../../../client/kv/txn.ts';
import { RosterError } from '../../../../core/errors.ts';
import { rpcs } from '../../../../core/rpc/table.ts';
import { QUEUED_BYTES_MAX, SLICE_MS, UNTIMED_REQUESTS } from '../../../../lib/grpc/call/request-queue.ts';
import { Pending, Rig } from './rig.ts';

it.each([
  [rpcs.range.path, { key: 'a' }],
  [rpcs.txn.path, { success: [get('a')] }],
])(
  'spreads %s calls that share a ReadIndex across event loop iterations and skips canceled calls',
  async (path, request) => {
    const rig = new Rig();
    const outcomes: string[] = [];
    class Costly extends Pending {
      override answered(answer: object): void {
        rig.busyMs++;
        outcomes.push(answer instanceof RosterError ? answer.code : 'ok');
      }
    }
    const calls = Array.from({ length: 100 }, () => rig.begin(path, request, {}, new Costly({})));
    rig.settle();
    expect(outcomes).toHaveLength(UNTIMED_REQUESTS + SLICE_MS - 1);
    calls.at(-1)!.cancel();
    await expect.poll(() => outcomes).toEqual([...Array(99).fill('ok'), 'Canceled']);
  },
);

it('limits the total size of queued reads', async () => {
  const rig = new Rig();
  class Large extends Pending {
    readonly requestBytes = QUEUED_BYTES_MAX / 8;
    override answered(): void {
      rig.busyMs++;
    }
  }
  for (let call = 0; call < 100; call++) rig.begin(rpcs.range.path, { key: 'a' }, {}, new Large({}));
  rig.settle();
  expect(rig.busyMs).toBe(92);
  await expect.poll(() => rig.busyMs).toBe(100);
});
