/** The cost of catching up a client after an outage must not depend on how many changes other clients made. */
import { afterEach, expect, it, vi } from 'vitest';
import { SCANNED_ROWS_MAX } from '../../../core/mvcc/history.ts';
import { KeyCountLog } from '../../../core/mvcc/key-count-log.ts';
import { put, unwrap } from '../apply/harness.ts';
import { connect, createHarness, watch } from './fixture.ts';

const KEYS_PER_HOST = 20;

afterEach(() => vi.restoreAllMocks());

function simulateOutage() {
  const h = createHarness();
  h.put('/db/1', 'a');
  h.del('/db/1');
  for (let host = 0; host < 300; host++) {
    h.txn({ success: Array.from({ length: KEYS_PER_HOST }, (_, key) => put(`/other/${host}/${key}`)) });
  }
  h.txn({ success: [put('/db/2', 'b'), put('/db/1', 'c')] });
  h.settle();
  return h;
}

it('resumes watches on small ranges without scanning the history', () => {
  const h = simulateOutage();
  const scan = vi.spyOn(h.machine.store, 'events');
  const clients = Array.from({ length: 500 }, () => connect(h));
  for (const { stream } of clients)
    stream.create(watch('/db/', { range_end: '/db0', start_revision: 3, prev_kv: true }));
  expect(h.machine.hub.work()).toBe(true);
  h.settle();
  h.put('/db/3');
  for (const { sink } of clients) {
    expect(sink.take()).toEqual(['0@304 created', '0@304 -/db/1:3<a +/db/2=b:304 +/db/1=c:304', '0@305 +/db/3:305']);
  }
  expect(scan).not.toHaveBeenCalled();
});

it('stops a scan at a revision boundary once it reaches the row limit', () => {
  const { store } = simulateOutage().machine;
  expect(store.events(4, 1_000, () => false).next).toBe(4 + SCANNED_ROWS_MAX / KEYS_PER_HOST);
});

it('counts a range at a past revision using its keys or the later changes, whichever are fewer', () => {
  const h = simulateOutage();
  const changes = vi.spyOn(KeyCountLog.prototype, 'growthSince');
  const count = (name: string, revision: number) =>
    unwrap(h.get(`/${name}/`, { range_end: `/${name}0`, revision, count_only: true })).count;
  expect([1, 2, 3].map((revision) => count('db', revision))).toEqual([0, 1, 0]);
  expect(changes).not.toHaveBeenCalled();
  expect(count('other', 300)).toBe(297 * KEYS_PER_HOST);
  expect(changes).toHaveBeenCalled();
});
