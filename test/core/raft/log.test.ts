/** Tests the Raft log, with its stable, committed and applied indexes, and related helpers. */
import { describe, expect, it } from 'vitest';
import { Inflights } from '../../../core/raft/inflights.ts';
import { ENTRY_OVERHEAD_BYTES, RaftLog } from '../../../core/raft/log.ts';
import { Message, newMessage, RaftMessageType } from '../../../core/raft/messages.ts';
import { computeQuorumValue, majority, tallyVotes } from '../../../core/raft/quorum.ts';
import { decode, encode } from '../../../core/wire/binary.ts';
import type { LogEntry } from '../../../core/wire/stored.ts';
import { EMPTY_STATE, toBytes } from './cluster.ts';

function entries(from: number, ...terms: number[]): LogEntry[] {
  return terms.map((term, i) => ({ index: from + i, term, type: 0, data: toBytes(`${from + i}`) }));
}

function log(...terms: number[]): RaftLog {
  return new RaftLog({ ...EMPTY_STATE, entries: entries(1, ...terms) });
}

describe('RaftLog', () => {
  it('returns each new entry for writing once, and marks it stable when that write completes', () => {
    const raftLog = log(1);
    raftLog.tryAppend(1, 1, entries(2, 1, 1));
    expect(raftLog.accept(1).map((e) => e.index)).toEqual([2, 3]);
    raftLog.tryAppend(3, 1, entries(4, 1));
    expect(raftLog.accept(2).map((e) => e.index)).toEqual([4]);
    expect({ hasUnaccepted: raftLog.hasUnaccepted, accept3: raftLog.accept(3), stable: raftLog.stable }).toEqual({
      hasUnaccepted: false,
      accept3: [],
      stable: 1,
    });
    raftLog.markPersisted(1);
    expect(raftLog.stable).toBe(3);
    raftLog.markPersisted(2);
    expect(raftLog.stable).toBe(4);
  });

  it('does not treat a completed write as covering a later write with the same index and term (ABA)', () => {
    const raftLog = log(1);
    raftLog.tryAppend(1, 1, entries(2, 1, 1));
    raftLog.accept(1);
    raftLog.tryAppend(1, 1, entries(2, 2));
    raftLog.accept(2);
    raftLog.tryAppend(1, 1, entries(2, 1, 1));
    expect(raftLog.accept(3).map((e) => [e.index, e.term])).toEqual([
      [2, 1],
      [3, 1],
    ]);
    raftLog.markPersisted(1);
    expect(raftLog.stable).toBe(1);
    raftLog.markPersisted(2);
    expect(raftLog.stable).toBe(1);
    raftLog.markPersisted(3);
    expect(raftLog.stable).toBe(3);
  });

  it('lowers the stable index to the last retained entry when the tail is overwritten', () => {
    const raftLog = log(1, 1, 1);
    expect(raftLog.stable).toBe(3);
    raftLog.tryAppend(1, 1, entries(2, 2));
    expect({ stable: raftLog.stable, lastIndex: raftLog.lastIndex }).toEqual({ stable: 1, lastIndex: 2 });
  });

  it('never overwrites a committed entry', () => {
    const raftLog = log(1, 1);
    raftLog.commitTo(2);
    expect(() => raftLog.tryAppend(1, 1, entries(2, 2))).toThrow(/committed entry/);
  });

  it('throws when asked to commit an entry that it does not have', () => {
    expect(() => log(1).commitTo(2)).toThrow(/lost part of its log/);
  });

  it('applies only entries that are committed and locally durable', () => {
    const raftLog = log();
    raftLog.tryAppend(0, 0, entries(1, 1, 1));
    raftLog.commitTo(2);
    expect(raftLog.hasNextToApply).toBe(false);
    raftLog.accept(1);
    raftLog.markPersisted(1);
    expect(raftLog.nextToApply(10, 1000).map((e) => e.index)).toEqual([1, 2]);
    expect(raftLog.hasNextToApply).toBe(false);
    raftLog.appliedTo(1);
    expect(() => raftLog.appliedTo(3)).toThrow(/not handed out/);
  });

  it('compacts up to an applied entry, keeps its term and counts the remaining bytes', () => {
    const raftLog = log(1, 1, 2);
    expect(raftLog.bytes).toBe(3 * (ENTRY_OVERHEAD_BYTES + 1));
    raftLog.commitTo(2);
    raftLog.nextToApply(10, 1000);
    raftLog.appliedTo(2);
    expect(() => raftLog.compactTo(3)).toThrow(/applied/);
    raftLog.compactTo(2);
    raftLog.compactTo(1);
    expect({
      firstIndex: raftLog.firstIndex,
      lastIndex: raftLog.lastIndex,
      term2: raftLog.term(2),
      term1: raftLog.term(1),
      bytes: raftLog.bytes,
    }).toEqual({ firstIndex: 3, lastIndex: 3, term2: 1, term1: undefined, bytes: ENTRY_OVERHEAD_BYTES + 1 });
    expect(raftLog.tryAppend(2, 1, entries(3, 2, 2))).toBe(4);
    raftLog.compactTo(2);
    expect(raftLog.findConflictByTerm(9, 1)).toEqual({ index: 2, term: 1 });
    expect(raftLog.findConflictByTerm(1, 1)).toEqual({ index: 1, term: 0 });
  });

  it.each([
    [9, 3, { index: 6, term: 3 }],
    [9, 2, { index: 4, term: 2 }],
    [3, 2, { index: 3, term: 1 }],
    [6, 0, { index: 0, term: 0 }],
  ])(
    'with terms 1 1 1 2 3 3 and a peer entry at index %i, term %i, finds the last possible match at %j',
    (index, term, expected) => {
      expect(log(1, 1, 1, 2, 3, 3).findConflictByTerm(index, term)).toEqual(expected);
    },
  );
});

describe('majorities', () => {
  it.each([
    [1, 1],
    [2, 2],
    [3, 2],
    [4, 3],
    [5, 3],
  ])('a majority of %i voters is %i', (voters, size) => {
    expect(majority(voters)).toBe(size);
  });

  it('computeQuorumValue() returns the highest value that a majority has reached', () => {
    for (let code = 0; code < 4 ** 5; code++) {
      for (const size of [1, 2, 3, 4, 5]) {
        const values = Array.from({ length: size }, (_, i) => Math.floor(code / 4 ** i) % 4);
        const counted = Math.max(...values.filter((v) => values.filter((w) => w >= v).length >= majority(size)));
        expect(computeQuorumValue([...values])).toBe(counted);
      }
    }
  });

  it('an election is pending while it can still be either won or lost', () => {
    expect([tallyVotes(5, 2, 2), tallyVotes(5, 3, 0), tallyVotes(5, 0, 3), tallyVotes(4, 2, 2)]).toEqual([
      'pending',
      'won',
      'lost',
      'lost',
    ]);
  });
});

describe('Inflights', () => {
  it('is full at its message or byte limit, but accepts a single oversized message', () => {
    const few = new Inflights(2, 1000);
    few.add(1, 10);
    expect(few.full).toBe(false);
    few.add(2, 10);
    expect(few.full).toBe(true);
    expect(() => few.add(3, 10)).toThrow(/limit/);
    const small = new Inflights(100, 50);
    small.add(1, 500);
    expect(small.full).toBe(true);
  });

  it('frees exactly the bytes that it has counted, so that replication never stalls', () => {
    const inflights = new Inflights(3, 100);
    for (let index = 1; index <= 1000; index++) {
      inflights.add(index, (index % 40) + 1);
      if (index % 3 === 0 || inflights.full) inflights.freeUpTo(index);
    }
    inflights.freeUpTo(1000);
    inflights.add(1001, 99);
    expect({ full: inflights.full, inflights: inflights.count }).toEqual({ full: false, inflights: 1 });
  });
});

describe('messages', () => {
  it('round-trip through encoding, including entries', () => {
    const message: Message = {
      ...newMessage(RaftMessageType.values.APPEND, 2n, 3),
      from: 2n ** 63n + 1n,
      index: 7,
      log_term: 2,
      entries: entries(8, 3, 3),
      commit: 6,
      reject: true,
      reject_hint: 5,
      context: 9,
    };
    const copy = decode(Message, encode(Message, message));
    expect({ ...copy, entries: [] }).toEqual({ ...message, entries: [] });
    expect(copy.entries.map((e) => [e.index, e.term, [...e.data]])).toEqual(
      message.entries.map((e) => [e.index, e.term, [...e.data]]),
    );
  });
});
