import { describe, expect, it } from 'vitest';
import { EventList } from '../../../core/watch/event-list.ts';
import { encode } from '../../../core/wire/binary.ts';
import { getCachedEncoding } from '../../../core/wire/encoded.ts';
import * as m from '../../../core/wire/messages.ts';
import { del, put } from '../apply/harness.ts';
import { connect, connectCopying, createHarness, formatResponse, PROGRESS_INTERVAL_MS, watch } from './fixture.ts';

const { NOPUT, NODELETE } = m.FilterType.values;

describe('events', () => {
  it('from one revision are sent in order in a single response', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    stream.create(watch('a', { range_end: 'z' }));
    h.put('c');
    sink.take();
    h.txn({ success: [put('b'), del('c'), put('a'), put('zz')] });
    expect(sink.take()).toEqual(['0@3 +b:3 -c:3 +a:3']);
  });

  it('from one batch of entries are sent in a single response, with the last revision in the header', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    stream.create(watch('a', { range_end: 'c' }));
    sink.take();
    h.batch(() => {
      for (const key of ['a', 'b', 'c', 'a']) h.put(key, key);
    });
    expect(sink.take()).toEqual(['0@5 +a=a:2 +b=b:3 +a=a:5']);
  });

  it('that precede a mid-batch revocation are sent, even if that blocks the client', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    stream.create(watch('a'));
    stream.create(watch('b'));
    sink.take();
    h.batch(() => {
      h.put('a', '1');
      h.put('b', '2');
      sink.capacity = 1;
      stream.revoke(0n, 'gone');
      h.put('a', '3');
      h.put('b', '4');
    });
    expect(sink.take()).toEqual(['0@3 +a=1:2', '0@3 canceled (gone)']);
    sink.capacity = Number.POSITIVE_INFINITY;
    stream.drained();
    h.settle();
    expect(sink.take()).toEqual(['1@5 +b=2:3 +b=4:5']);
  });

  it('are filtered, and empty responses are not sent', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    for (const filters of [[NOPUT], [NODELETE], [NOPUT, NODELETE], [9]]) stream.create(watch('a', { filters }));
    h.put('a', '1');
    h.del('a');
    h.put('a', '2');
    expect(sink.take().slice(4)).toEqual([
      '1@2 +a=1:2',
      '3@2 +a=1:2',
      '0@3 -a:3',
      '3@3 -a:3',
      '1@4 +a=2:4',
      '3@4 +a=2:4',
    ]);
    stream.create(watch('a', { filters: [NOPUT], start_revision: 2 }));
    h.settle();
    expect(sink.take()).toEqual(['4@4 created', '4@4 -a:3']);
  });

  it('include prev_kv on request, both live and from history, unless it has been compacted', () => {
    const h = createHarness();
    const { sink, stream } = connect(h);
    stream.create(watch('a', { prev_kv: true }));
    stream.create(watch('a', { prev_kv: true }));
    stream.create(watch('a'));
    h.put('a', '1');
    h.put('a', '2');
    h.del('a');
    h.put('a', '3');
    const live = sink.responses.filter((r) => r.watch_id === 0n).slice(1);
    expect(live.map(formatResponse)).toEqual(['0@2 +a=1:2', '0@3 +a=2:3<1', '0@4 -a:4<2', '0@5 +a=3:5']);
    expect(sink.responses.filter((r) => r.watch_id === 2n).map(formatResponse)[2]).toBe('2@3 +a=2:3');
    sink.take();
    h.compact(3);
    stream.create(watch('a', { prev_kv: true, start_revision: 3 }));
    h.settle();
    // The previous value at revision 3 has been compacted.
    expect(sink.take()).toEqual(['3@5 created', '3@5 +a=2:3 -a:4<2 +a=3:5']);
  });

  it('are encoded once and shared by all watches that receive them', () => {
    const h = createHarness();
    const clients = Array.from({ length: 3 }, () => connect(h));
    for (const { stream } of clients) stream.create(watch('a'));
    for (const { stream } of clients) stream.create(watch('a', { prev_kv: true }));
    h.put('a', '1');
    h.put('a', '2');
    const last = clients.map(({ sink }) => sink.responses.slice(-2).map((r) => r.events[0]!));
    for (const [plain, previous] of last) {
      expect(plain).toBe(last[0]![0]);
      expect(previous).toBe(last[0]![1]);
      const { type, kv, prev_kv } = previous!;
      expect(getCachedEncoding(previous!)).toEqual(encode(m.Event, { type, kv, prev_kv }));
      expect(getCachedEncoding(plain!)).toEqual(encode(m.Event, { type, kv }));
    }
  });
});

describe('large responses', () => {
  const value = 'x'.repeat(100);

  it('are split between revisions, and within a revision only if the client accepts fragments', () => {
    const h = createHarness({ responseBytesMax: 500 });
    const { sink, stream } = connect(h);
    h.txn({ success: ['a', 'b', 'c', 'd', 'e', 'f', 'g'].map((key) => put(key, value)) });
    for (const key of ['a', 'b', 'c', 'd']) h.put(key, value);
    const takeKeys = () => sink.responses.splice(0).map((r) => [r.events.map((e) => e.kv!.key).join(''), r.fragment]);
    stream.create(watch('a', { range_end: '\0', start_revision: 2, fragment: true }));
    h.settle();
    expect(takeKeys()).toEqual([
      ['', false],
      ['abc', true],
      ['def', true],
      ['g', false],
      ['abc', false],
      ['d', false],
    ]);
    stream.create(watch('a', { range_end: '\0', start_revision: 2 }));
    h.settle();
    expect(takeKeys()).toEqual([
      ['', false],
      ['abcdefg', false],
      ['abc', false],
      ['d', false],
    ]);
  });

  it('are never split within an event', () => {
    const h = createHarness({ responseBytesMax: 100 });
    const { sink, stream } = connect(h);
    stream.create(watch('a', { range_end: '\0', fragment: true }));
    sink.take();
    h.txn({ success: [put('a', value), put('b'), put('c', value)] });
    expect(sink.responses.map((r) => [r.events.length, r.fragment])).toEqual([
      [1, true],
      [1, true],
      [1, false],
    ]);
    sink.take();
    h.put('a', value);
    expect(sink.responses.map((r) => [r.events.length, r.fragment])).toEqual([[1, false]]);
  });

  it('pause between fragments for a slow client and resume where they left off', () => {
    const h = createHarness({ responseBytesMax: 150 });
    const { sink, stream } = connect(h);
    stream.create(watch('a', { range_end: '\0', fragment: true }));
    stream.create(watch('a', { range_end: '\0' }));
    sink.take();
    sink.capacity = 2;
    h.txn({ success: ['a', 'b', 'c', 'd'].map((key) => put(key, value)) });
    h.put('e', 'later');
    h.settle();
    stream.requestProgress();
    expect(sink.responses.splice(0).map((r) => [r.watch_id, r.events[0]!.kv!.key, r.fragment])).toEqual([
      [0n, 'a', true],
      [0n, 'b', true],
    ]);
    sink.capacity = 1;
    stream.drained();
    h.settle();
    expect(sink.responses.splice(0).map((r) => [r.events[0]!.kv!.key, r.fragment])).toEqual([['c', true]]);
    sink.capacity = 100;
    stream.drained();
    h.settle();
    stream.requestProgress();
    expect(
      sink.responses.splice(0).map((r) => [r.watch_id, r.events.map((e) => e.kv!.key).join(''), r.fragment]),
    ).toEqual([
      [0n, 'd', false],
      [0n, 'e', false],
      [1n, 'abcd', false],
      [1n, 'e', false],
      [-1n, '', false],
    ]);
  });

  it("delay the stream's progress response until the last fragment is sent", () => {
    const h = createHarness({ responseBytesMax: 150 });
    const { sink, stream } = connect(h);
    stream.create(watch('a', { range_end: '\0', fragment: true }));
    sink.take();
    sink.capacity = 1;
    h.txn({ success: ['a', 'b'].map((key) => put(key, value)) });
    stream.requestProgress();
    sink.capacity = 100;
    stream.drained();
    stream.requestProgress();
    expect(sink.responses.map((r) => [r.watch_id, r.events.length])).toEqual([
      [0n, 1],
      [0n, 1],
      [-1n, 0],
    ]);
  });

  it('omit the remaining fragments if the watch is canceled', () => {
    const h = createHarness({ responseBytesMax: 150 });
    const { sink, stream } = connect(h);
    stream.create(watch('a', { range_end: '\0', fragment: true }));
    sink.take();
    sink.capacity = 1;
    h.txn({ success: ['a', 'b', 'c'].map((key) => put(key, value)) });
    stream.cancel(0n);
    sink.capacity = 100;
    stream.drained();
    expect(sink.take().map((line) => line.slice(0, 12))).toEqual(['0@2 +a=xxxxx', '0@2 canceled']);
  });
});

describe('watches on one stream that match the same events', () => {
  it('share a single response, even across streams', () => {
    const h = createHarness();
    const clients = [connectCopying(h), connectCopying(h)];
    for (const { stream } of clients) {
      for (const key of ['a', 'a', 'b', 'a']) stream.create(watch(key));
      stream.create(watch('a', { prev_kv: true }));
      stream.create(watch('a', { range_end: 'c' }));
    }
    for (const value of ['1', '2']) h.txn({ success: [put('a', value), put('b', value)] });
    for (const { sink, stream } of clients) {
      stream.create(watch('a', { start_revision: 2 }));
      stream.create(watch('a', { start_revision: 2 }));
      h.settle();
      expect(sink.copies.map(({ ids }) => ids)).toEqual([
        [0n, 1n, 3n],
        [4n],
        [5n],
        [2n],
        [0n, 1n, 3n],
        [4n],
        [5n],
        [2n],
        [6n, 7n],
      ]);
      expect(sink.take().slice(6)).toEqual([
        '0@2 +a=1:2',
        '1@2 +a=1:2',
        '3@2 +a=1:2',
        '4@2 +a=1:2',
        '5@2 +a=1:2 +b=1:2',
        '2@2 +b=1:2',
        '0@3 +a=2:3',
        '1@3 +a=2:3',
        '3@3 +a=2:3',
        '4@3 +a=2:3<1',
        '5@3 +a=2:3 +b=2:3',
        '2@3 +b=2:3',
        '6@3 created',
        '7@3 created',
        '6@3 +a=1:2 +a=2:3',
        '7@3 +a=1:2 +a=2:3',
      ]);
    }
    const [first, second] = clients.map(({ sink }) => sink.copies.slice(0, 8).map(({ response }) => response));
    for (const [i, response] of first!.entries()) expect(response).toBe(second![i]);
    expect(first![0]!.watch_id).toBe(0n);
  });

  it('receive at most copiesBytesMax of copies at a time', () => {
    const collectCopies = (copiesBytesMax: number) => {
      const h = createHarness({ copiesBytesMax });
      const { sink, stream } = connectCopying(h);
      for (let i = 0; i < 7; i++) stream.create(watch('a'));
      h.put('a', 'x'.repeat(100));
      return sink.copies;
    };
    const [whole] = collectCopies(1_000_000);
    expect(whole!.ids).toHaveLength(7);
    const { responseBytes } = EventList.empty().with(whole!.response.events[0]!);
    expect(responseBytes).toBeGreaterThan(encode(m.WatchResponse, whole!.response).length);
    const measureBatchSizes = (bytesMax: number) => collectCopies(bytesMax).map(({ ids }) => ids.length);
    expect(measureBatchSizes(3 * responseBytes)).toEqual([3, 3, 1]);
    expect(measureBatchSizes(3 * responseBytes - 1)).toEqual([2, 2, 2, 1]);
    expect(measureBatchSizes(1)).toEqual([1, 1, 1, 1, 1, 1, 1]);
  });

  it('catch up from history if the stream blocks partway through a shared response', () => {
    const h = createHarness({ copiesBytesMax: 200 });
    const { sink, stream } = connectCopying(h);
    for (let i = 0; i < 5; i++) stream.create(watch('a'));
    sink.take();
    sink.capacity = 3;
    h.put('a', '1');
    h.put('a', '2');
    h.settle();
    expect(sink.copies.map(({ ids }) => ids)).toEqual([
      [0n, 1n],
      [2n, 3n],
    ]);
    expect(sink.take()).toEqual(['0@2 +a=1:2', '1@2 +a=1:2', '2@2 +a=1:2', '3@2 +a=1:2']);
    expect(h.machine.hub.counts).toMatchObject({ watchers: 5, unsynced: 5 });
    sink.capacity = 100;
    stream.drained();
    h.settle();
    expect(sink.take().sort()).toEqual(['0@3 +a=2:3', '1@3 +a=2:3', '2@3 +a=2:3', '3@3 +a=2:3', '4@3 +a=1:2 +a=2:3']);
  });

  it('receive nothing more once the stream closes mid-delivery', () => {
    const h = createHarness({ copiesBytesMax: 1 });
    const { sink, stream } = connectCopying(h);
    for (let i = 0; i < 3; i++) stream.create(watch('a'));
    sink.take();
    sink.onSend = () => stream.close();
    h.put('a');
    h.settle();
    expect(sink.take()).toEqual(['0@2 +a:2']);
    expect(h.machine.hub.counts).toEqual({ streams: 0, watchers: 0, unsynced: 0 });
  });

  it('get no progress response in an interval in which they received events', () => {
    const h = createHarness();
    const { sink, stream } = connectCopying(h);
    for (const key of ['a', 'a', 'b']) stream.create(watch(key, { progress_notify: true }));
    h.put('a');
    sink.take();
    h.clock.ms += PROGRESS_INTERVAL_MS;
    h.machine.hub.tick();
    expect(sink.take()).toEqual(['2@2']);
  });
});
