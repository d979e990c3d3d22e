import { describe, expect, it } from 'vitest';
import { RosterError } from '../../../core/errors.ts';
import { connect, createHarness, PROGRESS_INTERVAL_MS, watch } from './fixture.ts';

describe('a slow client', () => {
  it('has nothing sent or queued while blocked, and catches up afterward', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    const other = connect(h);
    other.stream.create(watch('a'));
    stream.create(watch('a'));
    stream.create(watch('b'));
    sink.take();
    sink.capacity = 1;
    for (let i = 2; i <= 6; i++) h.put('a', String(i));
    h.settle();
    expect(sink.take()).toEqual(['0@2 +a=2:2']);
    expect(other.sink.responses).toHaveLength(6);
    // The stream's other watch has not missed any events, so it does not need to catch up.
    expect(h.machine.hub.counts).toEqual({ streams: 2, watchers: 3, unsynced: 1 });
    expect(h.machine.hub.hasPendingWork).toBe(false);
    sink.capacity = 100;
    stream.drained();
    h.settle();
    h.put('a', '7');
    expect(sink.take()).toEqual(['0@6 +a=3:3 +a=4:4 +a=5:5 +a=6:6', '0@7 +a=7:7']);
  });

  it('gets responses to its requests while blocked, and is disconnected once it exceeds the limit', () => {
    const h = createHarness({ unreadAnswersMax: 3 });
    const { sink, stream } = connect(h);
    sink.capacity = 1;
    expect(stream.create(watch('a'))).toBeUndefined();
    expect(stream.create(watch('b'))).toBeUndefined();
    expect(stream.cancel(0n)).toBeUndefined();
    expect(stream.requestProgress()).toBeUndefined();
    const error = stream.cancel(1n);
    expect(error).toBeInstanceOf(RosterError);
    expect(error?.message).toContain('is not reading');
    expect(stream.closed).toBe(true);
    expect(sink.take()).toEqual(['0@1 created', '1@1 created', '0@1 canceled', '-1@1']);
    expect(h.machine.hub.counts.streams).toBe(0);
  });

  it('has its unread response count reset once the stream drains', () => {
    const h = createHarness({ unreadAnswersMax: 2 });
    const { sink, stream } = connect(h);
    for (let round = 0; round < 5; round++) {
      sink.capacity = 1;
      for (let i = 0; i < 3; i++) expect(stream.create(watch('a'))).toBeUndefined();
      stream.drained();
    }
    expect(stream.size).toBe(15);
  });
});

describe('progress responses', () => {
  it('are sent once per request, and only if all watches on the stream are synced', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    stream.requestProgress();
    expect(sink.take()).toEqual([]);
    h.put('a', '1');
    stream.create(watch('b'));
    stream.create(watch('a', { start_revision: 1 }));
    sink.take();
    stream.requestProgress();
    expect(sink.take()).toEqual([]);
    h.settle();
    stream.requestProgress();
    expect(sink.take()).toEqual(['1@2 +a=1:2', '-1@2']);
  });

  it("are not sent before a watch's start revision", () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    stream.create(watch('a', { start_revision: 3, progress_notify: true }));
    sink.take();
    const pollProgress = () => {
      stream.requestProgress();
      h.clock.ms += PROGRESS_INTERVAL_MS;
      h.machine.hub.tick();
      return sink.take();
    };
    expect(pollProgress()).toEqual([]);
    h.put('b');
    expect(pollProgress()).toEqual([]);
    h.put('b');
    expect(pollProgress()).toEqual(['-1@3', '0@3']);
  });

  it('never precede the events of a blocked stream (etcd #15220)', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    stream.create(watch('a', { progress_notify: true }));
    stream.create(watch('b', { progress_notify: true }));
    sink.take();
    sink.capacity = 1;
    h.put('a', '1');
    h.put('a', '2');
    for (let i = 0; i < 3; i++) {
      stream.requestProgress();
      h.clock.ms += PROGRESS_INTERVAL_MS;
      h.machine.hub.tick();
    }
    expect(sink.take()).toEqual(['0@2 +a=1:2']);
    sink.capacity = 100;
    stream.drained();
    stream.requestProgress();
    expect(sink.take()).toEqual([]);
    h.settle();
    stream.requestProgress();
    expect(sink.take()).toEqual(['0@3 +a=2:3', '-1@3']);
  });

  it('are sent after an idle interval to watches that requested them', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    stream.create(watch('a', { progress_notify: true }));
    stream.create(watch('b'));
    sink.take();
    const wait = (ms: number) => {
      h.clock.ms += ms;
      h.machine.hub.tick();
      return sink.take();
    };
    expect(wait(PROGRESS_INTERVAL_MS - 1)).toEqual([]);
    h.put('c');
    expect(wait(1)).toEqual(['0@2']);
    expect(wait(PROGRESS_INTERVAL_MS - 1)).toEqual([]);
    h.put('a');
    sink.take();
    // An interval with events needs no progress response, but the following idle interval does.
    expect(wait(1)).toEqual([]);
    expect(wait(PROGRESS_INTERVAL_MS)).toEqual(['0@3']);
    stream.cancel(0n);
    sink.take();
    expect(wait(10 * PROGRESS_INTERVAL_MS)).toEqual([]);
  });

  it('are spread over several ticks if many streams are due', () => {
    const h = createHarness({ progressStreamsPerTick: 2 });
    const clients = Array.from({ length: 5 }, () => connect(h));
    for (const { stream } of clients) stream.create(watch('a', { progress_notify: true }));
    for (const { sink } of clients) sink.take();
    h.clock.ms += PROGRESS_INTERVAL_MS;
    const notifiedCounts = [1, 2, 3, 4].map(() => {
      h.machine.hub.tick();
      return clients.filter(({ sink }) => sink.take().length > 0).length;
    });
    expect(notifiedCounts).toEqual([2, 2, 1, 0]);
  });
});
