import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { scaleRuns } from '../../support/tier.ts';
import type { Harness } from '../apply/harness.ts';
import { connect, createHarness, formatEvent, PROGRESS_INTERVAL_MS, watch } from './fixture.ts';

/** Tests watches on a follower that replaces its state with a snapshot (etcd #15271). */

/** A leader and a follower that has applied only part of the log. */
class ReplicaPair {
  readonly leader: Harness = createHarness({ sliceRevisionsMax: 3 });
  readonly follower: Harness = createHarness({ sliceRevisionsMax: 3, responseBytesMax: 200 });
  readonly #log: ((h: Harness) => void)[] = [];
  #replicatedCount = 0;

  apply(entry: (h: Harness) => void): void {
    entry(this.leader);
    this.#log.push(entry);
  }

  put(key: string, value = ''): void {
    this.apply((h) => h.put(key, value));
  }

  /** Applies the next `entries` log entries on the follower. */
  replicate(entries = Number.POSITIVE_INFINITY): void {
    for (const entry of this.#log.slice(this.#replicatedCount, this.#replicatedCount + entries)) {
      entry(this.follower);
      this.#replicatedCount++;
    }
  }

  /** Installs a snapshot of the leader on the follower. */
  installSnapshot(): void {
    if (this.#replicatedCount === this.#log.length) return;
    this.leader.commit();
    this.follower.installFrom(this.leader);
    this.#replicatedCount = this.#log.length;
  }
}

describe('watches on a follower that installs a snapshot', () => {
  it('receive every missed event once and in order, then live events', () => {
    const p = new ReplicaPair();
    p.put('a', '1');
    p.replicate();
    const { sink, stream } = connect(p.follower);
    stream.create(watch('a'));
    stream.create(watch('a', { range_end: 'c', prev_kv: true }));
    p.put('a', '2');
    p.replicate();
    expect(sink.take()).toEqual(['0@2 created', '1@2 created', '0@3 +a=2:3', '1@3 +a=2:3<1']);
    p.put('b', '1');
    p.put('a', '3');
    p.apply((h) => h.del('a'));
    p.installSnapshot();
    expect(p.follower.machine.hub.counts).toEqual({ streams: 1, watchers: 2, unsynced: 2 });
    p.follower.settle();
    p.put('a', '4');
    p.replicate();
    const received = sink.responses.flatMap(({ watch_id, events }) =>
      events.map((event) => `${watch_id} ${formatEvent(event)}`),
    );
    expect(received.filter((line) => line.startsWith('0'))).toEqual(['0 +a=3:5', '0 -a:6', '0 +a=4:7']);
    expect(received.filter((line) => line.startsWith('1'))).toEqual(['1 +b=1:4', '1 +a=3:5<2', '1 -a:6<3', '1 +a=4:7']);
  });

  it('keep waiting if their start revision is in the future', () => {
    const p = new ReplicaPair();
    p.put('a');
    p.replicate();
    const { sink, stream } = connect(p.follower);
    stream.create(watch('a', { start_revision: 5 }));
    stream.create(watch('a', { start_revision: 3 }));
    sink.take();
    p.put('a', '3');
    p.put('a', '4');
    p.installSnapshot();
    expect(p.follower.machine.hub.counts.unsynced).toBe(1);
    p.follower.settle();
    p.put('a', '5');
    p.replicate();
    expect(sink.take()).toEqual(['1@4 +a=3:3 +a=4:4', '0@5 +a=5:5', '1@5 +a=5:5']);
  });

  it('are canceled if the events they missed have been compacted, even if they were already behind', () => {
    const p = new ReplicaPair();
    for (let i = 0; i < 4; i++) p.put('a', String(i));
    p.replicate();
    const synced = connect(p.follower);
    synced.stream.create(watch('a'));
    synced.stream.create(watch('a', { start_revision: 9 }));
    const behind = connect(p.follower);
    behind.sink.capacity = 1;
    behind.stream.create(watch('a', { start_revision: 2 }));
    for (const { sink } of [synced, behind]) sink.take();
    for (let i = 0; i < 4; i++) p.put('a', String(i));
    p.apply((h) => h.compact(8));
    p.installSnapshot();
    p.follower.settle();
    p.put('a', 'live');
    p.replicate();
    expect(synced.sink.take()).toEqual(['0@0 canceled compact=8', '1@9 +a=3:9', '1@10 +a=live:10']);
    expect(behind.sink.take()).toEqual([]);
    behind.stream.drained();
    p.follower.settle();
    expect(behind.sink.take()).toEqual(['0@0 canceled compact=8']);
  });

  it('are unaffected if they missed no events', () => {
    const p = new ReplicaPair();
    p.put('a');
    p.replicate();
    const { sink, stream } = connect(p.follower);
    stream.create(watch('a'));
    p.apply((h) => h.grant(1n));
    p.installSnapshot();
    expect(p.follower.machine.hub.counts.unsynced).toBe(0);
    p.put('a', '2');
    p.replicate();
    expect(sink.take()).toEqual(['0@2 created', '0@3 +a=2:3']);
  });

  it('get no progress response before the events that it covers', () => {
    const p = new ReplicaPair();
    const { sink, stream } = connect(p.follower);
    stream.create(watch('a', { progress_notify: true }));
    p.put('a');
    p.put('b');
    p.installSnapshot();
    p.follower.clock.ms += 2 * PROGRESS_INTERVAL_MS;
    p.follower.machine.hub.tick();
    stream.requestProgress();
    expect(sink.take()).toEqual(['0@1 created']);
    p.follower.settle();
    stream.requestProgress();
    expect(sink.take()).toEqual(['0@3 +a:2', '-1@3']);
  });

  it('queue nothing while the client is blocked, and resume when it reads again', () => {
    const p = new ReplicaPair();
    const { sink, stream } = connect(p.follower);
    stream.create(watch('a'));
    sink.capacity = 1;
    p.put('a', '1');
    p.replicate();
    expect(stream.blocked).toBe(true);
    p.put('a', '2');
    p.installSnapshot();
    p.follower.settle();
    expect(sink.take()).toEqual(['0@1 created', '0@2 +a=1:2']);
    sink.capacity = Number.POSITIVE_INFINITY;
    stream.drained();
    p.follower.settle();
    expect(sink.take()).toEqual(['0@3 +a=2:3']);
  });

  it('receive complete and ordered events under any sequence of operations', async () => {
    const key = fc.constantFrom('a', 'b', 'c');
    const step = fc.oneof(
      { weight: 6, arbitrary: fc.record({ op: fc.constant('put' as const), key }) },
      { weight: 2, arbitrary: fc.record({ op: fc.constant('delete' as const), key }) },
      { weight: 2, arbitrary: fc.record({ op: fc.constant('hear' as const), entries: fc.nat(4) }) },
      { weight: 2, arbitrary: fc.record({ op: fc.constant('install' as const) }) },
      { weight: 2, arbitrary: fc.record({ op: fc.constant('work' as const) }) },
      { weight: 1, arbitrary: fc.record({ op: fc.constant('compact' as const), back: fc.nat(2) }) },
      {
        weight: 2,
        arbitrary: fc.record({ op: fc.constant('watch' as const), key, back: fc.integer({ min: -2, max: 5 }) }),
      },
      { weight: 1, arbitrary: fc.record({ op: fc.constant('slow' as const), room: fc.integer({ min: 1, max: 3 }) }) },
      { weight: 1, arbitrary: fc.record({ op: fc.constant('read' as const) }) },
    );
    const tally = { installs: 0, caughtUp: 0, canceled: 0, events: 0 };
    await fc.assert(
      fc.property(fc.array(step, { minLength: 5, maxLength: 50 }), (steps) => {
        const p = new ReplicaPair();
        const { follower } = p;
        const { sink, stream } = connect(follower);
        const starts: { key: string; from: number }[] = [];
        const history: { key: string; revision: number }[] = [];
        for (const action of steps) {
          if (action.op === 'put' || action.op === 'delete') {
            const before = p.leader.machine.store.revision;
            if (action.op === 'put') p.put(action.key);
            else p.apply((h) => h.del(action.key));
            const { revision } = p.leader.machine.store;
            if (revision > before) history.push({ key: action.key, revision });
          } else if (action.op === 'compact') {
            const revision = p.leader.machine.store.revision - action.back;
            if (revision > 0) p.apply((h) => h.compact(revision));
          } else if (action.op === 'hear') p.replicate(action.entries);
          else if (action.op === 'install') {
            p.installSnapshot();
            tally.installs++;
            tally.caughtUp += follower.machine.hub.counts.unsynced;
          } else if (action.op === 'work') follower.machine.work();
          else if (action.op === 'watch') {
            const from = Math.max(1, follower.machine.store.revision - action.back);
            starts.push({ key: action.key, from });
            stream.create(watch(action.key, { range_end: 'd', start_revision: from }));
          } else if (action.op === 'slow') sink.capacity = action.room;
          else {
            sink.capacity = Number.POSITIVE_INFINITY;
            stream.drained();
          }
        }
        p.replicate();
        sink.capacity = Number.POSITIVE_INFINITY;
        stream.drained();
        follower.settle();
        let lastHeaderRevision = 0;
        const received = starts.map((): number[] => []);
        const canceled = new Set<number>();
        for (const response of sink.responses) {
          const id = Number(response.watch_id);
          if (response.created) continue;
          if (response.canceled) {
            expect(response.compact_revision).toBeGreaterThan(
              Math.max(starts[id]!.from - 1, received[id]!.at(-1) ?? 0),
            );
            canceled.add(id);
            tally.canceled++;
            continue;
          }
          expect(response.header!.revision).toBeGreaterThanOrEqual(lastHeaderRevision);
          lastHeaderRevision = response.header!.revision;
          for (const event of response.events) received[id]!.push(event.kv!.mod_revision);
        }
        for (const [id, { key: first, from }] of starts.entries()) {
          const all = history.filter((past) => past.key >= first && past.revision >= from).map((past) => past.revision);
          const actual = received[id]!;
          tally.events += actual.length;
          // A canceled watch receives a prefix of its events. Every other watch receives all of them.
          expect(actual).toEqual(canceled.has(id) ? all.slice(0, actual.length) : all);
        }
      }),
      { numRuns: scaleRuns(400) },
    );
    expect(Math.min(tally.installs, tally.caughtUp, tally.canceled, tally.events)).toBeGreaterThan(scaleRuns(50));
  });
});
