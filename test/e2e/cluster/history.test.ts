import { describe, expect, it } from 'vitest';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { type Event, EventType, KeyValue } from '../../../core/wire/messages.ts';
import { History, type Reply, type Request } from './history.ts';
import { Timeline, WatchCursor } from './timeline.ts';

/** Checks that the chaos test would detect each kind of inconsistency. */

function event(revision: number, key: string, value?: string): Event {
  const kv = { ...createDefaultMessage(KeyValue), key, mod_revision: revision, value: Buffer.from(value ?? '') };
  const type = value === undefined ? EventType.values.DELETE : EventType.values.PUT;
  return { type, kv, prev_kv: undefined } as Event;
}

/**
 * Checks a sequence of `[key, request, reply]` calls and returns the problems found. A call without a reply has an
 * unknown outcome.
 */
function checkCalls(timeline: Timeline, ...calls: readonly (readonly [string, Request, Reply?])[]): string[] {
  const history = new History();
  for (const [key, request, reply] of calls) {
    const operation = history.call(key, request);
    if (reply !== undefined) history.recordReturn(operation, reply);
  }
  return history.check(timeline, () => true).problems;
}

const put = (value: string): Request => ({ kind: 'put', value });
const cas = (expected: string | undefined, value: string): Request => ({ kind: 'cas', expected, value });
const read: Request = { kind: 'read', local: false };

function buildTimeline(...events: readonly Event[]): Timeline {
  const timeline = new Timeline();
  new WatchCursor('w', timeline).recordEvents(events);
  return timeline;
}

describe('History.check()', () => {
  it('accepts a correct history', () => {
    const timeline = buildTimeline(
      event(2, 'k', 'a'),
      event(3, 'k', 'b'),
      event(4, 'k'),
      event(4, 'mark', 'm'),
      event(5, 'k', 'd'),
    );
    expect(
      checkCalls(
        timeline,
        ['k', put('a'), { revision: 2 }],
        ['k', read, { revision: 2, observedValue: 'a' }],
        ['k', cas('a', 'b'), { revision: 3, succeeded: true }],
        ['k', cas('a', 'c'), { revision: 3, succeeded: false, observedValue: 'b' }],
        ['k', { kind: 'delete', value: 'm' }, { revision: 4, succeeded: true }],
        ['k', { kind: 'read', local: true }, { revision: 3, observedValue: 'b' }],
        ['k', put('d')],
        ['k', put('e')],
      ),
    ).toEqual([]);
  });

  it('reports a lost acknowledged write in both checks', () => {
    expect(
      checkCalls(
        buildTimeline(),
        ['k', put('a'), { revision: 2 }],
        ['k', read, { revision: 2, observedValue: undefined }],
      ),
    ).toEqual([expect.stringContaining('acknowledged at 2, and lost'), expect.stringContaining('no order explains')]);
  });

  it('reports a stale read', () => {
    const timeline = buildTimeline(event(2, 'k', 'a'), event(3, 'k', 'b'));
    expect(
      checkCalls(
        timeline,
        ['k', put('a'), { revision: 2 }],
        ['k', put('b'), { revision: 3 }],
        ['k', read, { revision: 2, observedValue: 'a' }],
      ),
    ).toEqual([expect.stringContaining('answered at 2, 3 was known before'), expect.stringContaining('no order')]);
  });

  it('reports a read of a value that was never committed', () => {
    const timeline = buildTimeline(event(2, 'k', 'a'));
    expect(
      checkCalls(
        timeline,
        ['k', put('a'), { revision: 2 }],
        ['k', put('b')],
        ['k', read, { revision: 3, observedValue: 'b' }],
      ),
    ).toEqual([expect.stringContaining('saw b, at revision 3 there is a'), expect.stringContaining('no order')]);
  });

  it('reports a compare-and-swap that succeeded against the wrong value', () => {
    const timeline = buildTimeline(event(2, 'k', 'a'), event(3, 'k', 'b'), event(4, 'k', 'c'));
    expect(
      checkCalls(
        timeline,
        ['k', put('a'), { revision: 2 }],
        ['k', put('b'), { revision: 3 }],
        ['k', cas('a', 'c'), { revision: 4, succeeded: true }],
      ),
    ).toEqual([expect.stringContaining('saw a, at revision 3 there is b'), expect.stringContaining('no order')]);
  });

  it('reports a write that was applied twice, and a write that no client issued', () => {
    const timeline = buildTimeline(event(2, 'k', 'a'), event(3, 'k', 'a'), event(4, 'k', 'x'));
    expect(checkCalls(timeline, ['k', put('a')])).toEqual([
      '"a" was written at 2 and again at 3',
      'no client wrote "x"',
    ]);
  });
});

describe('Timeline', () => {
  it('reports duplicate events, and events at or before an earlier progress notification', () => {
    const timeline = new Timeline();
    const watcher = new WatchCursor('one', timeline);
    watcher.recordEvents([event(2, 'k', 'a')]);
    watcher.recordEvents([event(2, 'l', 'b')]);
    watcher.recordProgress(5);
    watcher.recordEvents([event(5, 'k', 'c')]);
    expect(timeline.problems).toEqual([
      'one received revision 2 after 2',
      'revision 2 is "k=a", but one received "l=b"',
      'one received revision 5 after 5',
    ]);
  });

  it('reports a revision that one watcher missed', () => {
    const timeline = new Timeline();
    new WatchCursor('one', timeline).recordEvents([event(2, 'k', 'a'), event(4, 'k', 'c')]);
    new WatchCursor('two', timeline).recordEvents([event(2, 'k', 'a'), event(3, 'k', 'b'), event(4, 'k', 'c')]);
    expect(timeline.problems).toEqual(['the first watcher to report revision 4 has missed 3']);
  });

  it('reports a transaction that a watcher received only partially', () => {
    const timeline = new Timeline();
    new WatchCursor('one', timeline).recordEvents([event(2, 'k', 'a'), event(2, 'l', 'b')]);
    new WatchCursor('two', timeline).recordEvents([event(2, 'k', 'a')]);
    expect(timeline.problems).toEqual(['revision 2 is "k=a l=b", but two received "k=a"']);
  });
});
