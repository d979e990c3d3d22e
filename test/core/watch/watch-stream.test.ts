import { describe, expect, it } from 'vitest';
import { connect, createHarness, PROGRESS_INTERVAL_MS, watch } from './fixture.ts';

describe('creating a watch', () => {
  it('returns the current revision and then streams later events', () => {
    const h = createHarness();
    h.put('a', '1');
    const { sink, stream } = connect(h);
    stream.create(watch('a'));
    h.put('a', '2');
    h.put('b');
    h.del('a');
    expect(sink.take()).toEqual(['0@2 created', '0@3 +a=2:3', '0@5 -a:5']);
  });

  it('sets only the revision in the header', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    stream.create(watch('a'));
    expect(sink.responses[0]!.header).toEqual({ cluster_id: 0n, member_id: 0n, revision: 1, raft_term: 0 });
  });

  it('assigns IDs from 0, skips client-chosen IDs, and accepts any unused ID', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    for (const watch_id of [0n, 2n, 0n, 0n, -7n, 2n, 0n]) stream.create(watch('a', { watch_id }));
    stream.cancel(2n);
    stream.create(watch('a', { watch_id: 2n }));
    const duplicate = '-1@1 created canceled (mvcc: duplicate watch ID provided on the WatchStream)';
    expect(sink.take()).toEqual([
      '0@1 created',
      '2@1 created',
      '1@1 created',
      '3@1 created',
      '-7@1 created',
      duplicate,
      '4@1 created',
      '2@1 canceled',
      '2@1 created',
    ]);
  });

  it('assigns IDs per stream', () => {
    const h = createHarness();
    const [one, two] = [connect(h), connect(h)];
    one.stream.create(watch('a'));
    two.stream.create(watch('b'));
    h.put('b', '1');
    expect({ oneSinkTake: one.sink.take(), twoSinkTake: two.sink.take() }).toEqual({
      oneSinkTake: ['0@1 created'],
      twoSinkTake: ['0@1 created', '0@2 +b=1:2'],
    });
  });

  it.each([
    ['b', 'a'],
    ['b', 'b'],
    ['', '\0\0'],
  ])('rejects the range [%j, %j) only if it is empty', (key, range_end) => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    stream.create(watch(key, { range_end }));
    const isValid = key === '';
    expect(sink.take()).toEqual([isValid ? '0@1 created' : '-1@1 created canceled (mvcc: watcher range is empty)']);
  });

  it('rejects a negative start revision with the same error as etcd', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    stream.create(watch('a', { start_revision: -1 }));
    expect(sink.take()).toEqual(['-1@1 created canceled (etcdserver: mvcc: required revision has been compacted)']);
  });

  it('accepts a key, a range, an open-ended range, and the empty key as the lowest key', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    stream.create(watch('b'));
    stream.create(watch('b', { range_end: 'd' }));
    stream.create(watch('b', { range_end: '\0' }));
    stream.create(watch('', { range_end: '\0' }));
    stream.create(watch(''));
    sink.take();
    for (const key of ['\0', 'a', 'b', 'b\0', 'd', '\xff\xff']) h.put(key);
    const keysByWatch = [0n, 1n, 2n, 3n, 4n].map((id) =>
      sink.responses.filter((r) => r.watch_id === id).flatMap((r) => r.events.map((e) => e.kv!.key)),
    );
    expect(keysByWatch).toEqual([
      ['b'],
      ['b', 'b\0'],
      ['b', 'b\0', 'd', '\xff\xff'],
      ['\0', 'a', 'b', 'b\0', 'd', '\xff\xff'],
      ['\0'],
    ]);
  });

  it('is rejected while watches across all streams are at the memory limit', () => {
    const h = createHarness({ watchersBytesMax: 2000 });
    const [one, two] = [connect(h), connect(h)];
    for (const { stream } of [one, two, one, two]) stream.create(watch('a'));
    expect([one.sink.take().length, two.sink.take()]).toEqual([
      2,
      ['0@1 created', expect.stringContaining('created canceled (etcdserver: watch memory limit reached')],
    ]);
    two.stream.create(watch('k'.repeat(2000)));
    expect(two.sink.take()[0]).toContain('watch memory limit reached');
    one.stream.cancel(0n);
    two.stream.create(watch('a'));
    expect(two.sink.take()).toEqual(['1@1 created']);
    one.stream.close();
    two.stream.close();
    expect(h.machine.hub.watcherMemoryBytes).toBe(0);
  });

  it('is rejected above the per-stream watch limit', () => {
    const h = createHarness({ watchersPerStreamMax: 2 });
    const { sink, stream } = connect(h);
    for (let i = 0; i < 3; i++) stream.create(watch('a'));
    expect(sink.take()[2]).toBe('-1@1 created canceled (etcdserver: too many watches on one stream (limit 2))');
    stream.cancel(0n);
    stream.create(watch('a'));
    expect(sink.take()[1]).toBe('2@1 created');
  });
});

describe('canceling a watch', () => {
  it('confirms a known ID, ignores an unknown ID, and stops further events', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    stream.create(watch('a'));
    stream.create(watch('a'));
    stream.cancel(5n);
    stream.cancel(0n);
    stream.cancel(0n);
    h.put('a');
    expect(sink.take()).toEqual(['0@1 created', '1@1 created', '0@1 canceled', '1@2 +a:2']);
  });

  it('closing the stream ends all watches without further responses', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    h.put('a');
    stream.create(watch('a', { progress_notify: true }));
    stream.create(watch('a', { start_revision: 1 }));
    stream.close();
    stream.close();
    sink.take();
    h.put('a');
    h.settle();
    h.clock.ms += PROGRESS_INTERVAL_MS;
    h.machine.hub.tick();
    stream.create(watch('a'));
    stream.cancel(0n);
    stream.requestProgress();
    stream.drained();
    expect(sink.take()).toEqual([]);
    expect(h.machine.hub.counts).toEqual({ streams: 0, watchers: 0, unsynced: 0 });
  });

  it('works while a response is being sent', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    for (let i = 0; i < 3; i++) stream.create(watch('a'));
    sink.take();
    sink.onSend = (r) => r.events.length > 0 && r.watch_id === 0n && stream.cancel(1n);
    h.put('a');
    expect(sink.take()).toEqual(['0@2 +a:2', '1@2 canceled', '2@2 +a:2']);
    sink.onSend = () => stream.close();
    h.put('a');
    expect(sink.take()).toEqual(['0@3 +a:3']);
    const late = connect(h);
    late.sink.onSend = () => late.stream.close();
    late.stream.create(watch('a'));
    h.put('a');
    expect(late.sink.take()).toEqual(['0@3 created']);
  });
});

describe('catching up', () => {
  it('sends the events from the start revision, with the current revision in the header', () => {
    const h = createHarness();
    for (let i = 2; i <= 5; i++) h.put('a', String(i));
    const { sink, stream } = connect(h);
    stream.create(watch('a', { start_revision: 3 }));
    expect(sink.take()).toEqual(['0@5 created']);
    h.settle();
    expect(sink.take()).toEqual(['0@5 +a=3:3 +a=4:4 +a=5:5']);
    h.put('a', '6');
    expect(sink.take()).toEqual(['0@6 +a=6:6']);
  });

  it('reads no history when starting at the next revision, and sends nothing before a future start revision', () => {
    const h = createHarness();
    h.put('a');
    const { sink, stream } = connect(h);
    stream.create(watch('a', { start_revision: 3 }));
    stream.create(watch('a', { start_revision: 5 }));
    expect(h.machine.hub.hasPendingWork).toBe(false);
    for (let i = 3; i <= 6; i++) h.put('a', String(i));
    expect(sink.take()).toEqual([
      '0@2 created',
      '1@2 created',
      '0@3 +a=3:3',
      '0@4 +a=4:4',
      '0@5 +a=5:5',
      '1@5 +a=5:5',
      '0@6 +a=6:6',
      '1@6 +a=6:6',
    ]);
  });

  it('respects a future start revision, even if the stream was blocked before it (etcd #20221)', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    stream.create(watch('a', { start_revision: 4 }));
    sink.capacity = 1;
    stream.create(watch('x'));
    for (let i = 2; i <= 5; i++) h.put('a', String(i));
    sink.capacity = 100;
    stream.drained();
    h.settle();
    expect(sink.take().slice(2)).toEqual(['0@5 +a=4:4 +a=5:5']);
  });

  it('reads at most sliceRevisionsMax revisions at a time and never reads a revision twice', () => {
    const h = createHarness({ sliceRevisionsMax: 3 });
    for (let i = 2; i <= 9; i++) h.put(i % 2 ? 'b' : 'a', String(i));
    const { sink, stream } = connect(h);
    stream.create(watch('a', { start_revision: 1, range_end: '\0' }));
    sink.take();
    expect(h.machine.hub.work()).toBe(true);
    expect(sink.take()).toEqual(['0@9 +a=2:2 +b=3:3 +a=4:4']);
    h.settle();
    expect(sink.take()).toEqual(['0@9 +b=5:5 +a=6:6 +b=7:7', '0@9 +a=8:8 +b=9:9']);
  });

  it('reads the history once for all watches that need it', () => {
    const h = createHarness();
    for (let i = 2; i <= 50; i++) h.put('a', String(i));
    const clients = Array.from({ length: 20 }, () => connect(h));
    for (const [i, { stream }] of clients.entries()) stream.create(watch('a', { start_revision: 2 + i }));
    let slices = 1;
    while (h.machine.hub.work()) slices++;
    // The first slice serves the most up-to-date watch, and the second serves all the others.
    expect(slices).toBe(2);
    for (const [i, { sink }] of clients.entries()) expect(sink.responses[1]!.events).toHaveLength(49 - i);
  });

  it('serves a nearly synced watch alongside one that is far behind', () => {
    const h = createHarness({ sliceRevisionsMax: 2 });
    for (let i = 2; i <= 100; i++) h.put('a', String(i));
    const [far, near] = [connect(h), connect(h)];
    far.stream.create(watch('a', { start_revision: 1 }));
    near.stream.create(watch('a', { start_revision: 99 }));
    h.machine.hub.work();
    h.machine.hub.work();
    expect(near.sink.take()).toEqual(['0@100 created', '0@100 +a=99:99 +a=100:100']);
    expect(far.sink.take()).toHaveLength(2);
  });

  it('shrinks the slices when there is a lot of data to send', () => {
    const h = createHarness({ sliceCostMax: 10, sliceRevisionsMax: 64 });
    for (let i = 2; i <= 400; i++) h.put('a', 'x'.repeat(512));
    const { sink, stream } = connect(h);
    stream.create(watch('a', { start_revision: 1 }));
    h.settle();
    const sizes = sink.responses.slice(1).map((r) => r.events.length);
    expect(sizes.slice(0, 7)).toEqual([64, 32, 16, 8, 4, 2, 2]);
    expect(sizes.reduce((a, b) => a + b)).toBe(399);
  });

  it('schedules work only if none is pending', () => {
    const h = createHarness();
    let wakes = 0;
    h.machine.onWork = () => wakes++;
    h.put('a');
    const { sink, stream } = connect(h);
    stream.create(watch('a'));
    expect(wakes).toBe(0);
    stream.create(watch('a', { start_revision: 1 }));
    stream.create(watch('a', { start_revision: 1 }));
    expect(wakes).toBe(1);
    h.settle();
    sink.capacity = 1;
    h.put('a');
    h.put('a');
    expect(wakes).toBe(1);
    sink.capacity = 100;
    stream.drained();
    expect(wakes).toBe(2);
  });
});

describe('compaction', () => {
  it('confirms and then cancels a watch that starts at a compacted revision, with no reason or header revision', () => {
    const h = createHarness();
    for (let i = 2; i <= 6; i++) h.put('a', String(i));
    h.compact(4);
    const { sink, stream } = connect(h);
    stream.create(watch('a', { start_revision: 3 }));
    stream.create(watch('a', { start_revision: 4 }));
    h.settle();
    expect(sink.take()).toEqual(['0@6 created', '1@6 created', '0@0 canceled compact=4', '1@6 +a=4:4 +a=5:5 +a=6:6']);
    stream.requestProgress();
    expect(sink.take()).toEqual(['-1@6']);
  });

  it("keeps a canceled watch's ID reserved until the client also cancels it", () => {
    const h = createHarness({ watchersPerStreamMax: 3 });
    for (let i = 2; i <= 6; i++) h.put('a', String(i));
    h.compact(4);
    const { sink, stream } = connect(h);
    stream.create(watch('a', { start_revision: 3, watch_id: 1n }));
    h.settle();
    sink.take();
    stream.create(watch('a', { watch_id: 1n }));
    stream.create(watch('a'));
    stream.create(watch('a'));
    stream.create(watch('a'));
    expect(sink.take()).toEqual([
      '-1@6 created canceled (mvcc: duplicate watch ID provided on the WatchStream)',
      '0@6 created',
      '2@6 created',
      '-1@6 created canceled (etcdserver: too many watches on one stream (limit 3))',
    ]);
    stream.cancel(1n);
    stream.cancel(1n);
    stream.create(watch('a', { watch_id: 1n }));
    expect(sink.take()).toEqual(['1@6 canceled', '1@6 created']);
  });

  it('preserves a delete at the compaction revision (etcd #18089, #19179)', () => {
    const h = createHarness();
    h.put('a', '1');
    h.del('a');
    h.put('b', '1');
    h.compact(3);
    h.settle();
    const { sink, stream } = connect(h);
    stream.create(watch('a', { start_revision: 3, range_end: '\0' }));
    h.settle();
    expect(sink.take()).toEqual(['0@4 created', '0@4 -a:3 +b=1:4']);
  });

  it('cancels a slow watch instead of leaving a gap (etcd #17529)', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    stream.create(watch('a'));
    sink.capacity = 1;
    for (let i = 2; i <= 5; i++) h.put('a', String(i));
    h.compact(5);
    h.settle();
    sink.capacity = 100;
    stream.drained();
    h.settle();
    expect(sink.take()).toEqual(['0@1 created', '0@2 +a=2:2', '0@0 canceled compact=5']);
    expect(stream.size).toBe(0);
  });

  it('does not affect synced watches', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    stream.create(watch('b'));
    for (let i = 2; i <= 5; i++) h.put('a', String(i));
    h.compact(5);
    h.settle();
    h.put('b');
    expect(sink.take()).toEqual(['0@1 created', '0@6 +b:6']);
  });
});
