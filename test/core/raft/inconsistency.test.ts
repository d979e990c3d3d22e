import { describe, expect, it } from 'vitest';
import { findInconsistency } from '../../../core/raft/inconsistency.ts';
import { RaftLog } from '../../../core/raft/log.ts';
import { type Message, newMessage, RaftMessageType } from '../../../core/raft/messages.ts';
import { EntryType } from '../../../core/wire/stored.ts';
import { Cluster, toBytes } from './cluster.ts';

const NO_DATA = new Uint8Array(0);
const entry = (index: number, term: number) => ({ index, term, type: EntryType.values.NORMAL, data: NO_DATA });

/** Entries 4 to 8 with terms 1 1 2 2 3, committed up to 7. */
const log = new RaftLog({
  hardState: { term: 3, vote: 0n, commit: 7 },
  entries: [entry(4, 1), entry(5, 1), entry(6, 2), entry(7, 2), entry(8, 3)],
  firstIndex: 4,
  prevTerm: 1,
  appliedIndex: 3,
});

const checkMessage = (type: keyof typeof RaftMessageType.values, change: Partial<Message>, state = {}) => {
  const message = { ...newMessage(RaftMessageType.values[type], 1n, 5), from: 2n, ...change };
  const found = findInconsistency(message, log, { leads: false, refills: false, ...state });
  return found === undefined ? 'none' : `${found.kind} ${found.index}`;
};

describe('findInconsistency()', () => {
  it('detects that this member is missing entries that it acknowledged', () => {
    expect(checkMessage('HEARTBEAT', { commit: 8 })).toBe('none');
    expect(checkMessage('HEARTBEAT', { commit: 9 })).toBe('logWentBack 9');
    // A member that is refilling its log already knows that entries are missing.
    expect(checkMessage('HEARTBEAT', { commit: 9 }, { refills: true })).toBe('none');
  });

  it('detects a leader that is missing a committed entry', () => {
    expect(checkMessage('APPEND', { index: 7, log_term: 2, entries: [entry(8, 5)] })).toBe('none');
    expect(checkMessage('APPEND', { index: 7, log_term: 1 })).toBe('unknownToLeader 7');
    expect(checkMessage('APPEND', { index: 5, log_term: 1, entries: [entry(6, 5), entry(7, 5)] })).toBe(
      'unknownToLeader 6',
    );
    expect(checkMessage('APPEND', { index: 5, log_term: 1, entries: [entry(6, 2), entry(7, 2), entry(8, 5)] })).toBe(
      'none',
    );
    expect(checkMessage('APPEND', { reject: true, reject_hint: 7 })).toBe('unknownToLeader 7');
  });

  it('ignores entries that are compacted or not committed', () => {
    expect(checkMessage('APPEND', { index: 1, log_term: 9, entries: [entry(2, 9), entry(3, 1), entry(4, 1)] })).toBe(
      'none',
    );
    expect(checkMessage('APPEND', { index: 8, log_term: 9 })).toBe('none');
    expect(checkMessage('APPEND', { index: 20, log_term: 9 })).toBe('none');
  });

  it('detects a second leader in the same term', () => {
    for (const type of ['APPEND', 'HEARTBEAT', 'SNAPSHOT'] as const) {
      expect(checkMessage(type, {}, { leads: true })).toBe('twoLeaders 8');
    }
    expect(checkMessage('VOTE', {}, { leads: true })).toBe('none');
  });
});

describe('a leader', () => {
  function propose(cluster: Cluster, id: number, value: string): void {
    expect(cluster.raft(id).propose([toBytes(value)])).toBeUndefined();
    cluster.settle();
  }

  it("tracks a member's acknowledged index across terms, so that the member detects a rollback of its log", () => {
    const cluster = new Cluster(3);
    cluster.elect(1);
    propose(cluster, 1, 'a');
    const member = cluster.member(2);
    const old = member.disk.restoredState;
    propose(cluster, 1, 'b');
    cluster.elect(3);
    cluster.isolate(2);
    cluster.elect(1);
    member.disk.restoredState = old;
    member.crash();
    cluster.heal();
    cluster.raft(1).tick();
    cluster.settle();
    expect(member.raft.inconsistency).toMatchObject({ kind: 'logWentBack', leader: 1n, lastIndex: 2 });
    // The member ignores all subsequent messages.
    const { term } = member.raft;
    member.raft.step({
      ...newMessage(RaftMessageType.values.VOTE, 2n, term + 5),
      from: 3n,
      index: 100,
      log_term: term,
    });
    expect(member.raft.term).toBe(term);
  });

  it('notifies a member that has acknowledged an entry the leader does not have', () => {
    const cluster = new Cluster(3);
    const { term } = cluster.elect(1);
    const claim = { ...newMessage(RaftMessageType.values.APPEND_RESPONSE, 1n, term), from: 2n, index: 99 };
    cluster.raft(1).step(claim);
    expect(cluster.raft(1).progress(2n)!.match).toBe(1);
    cluster.settle();
    expect(cluster.raft(2).inconsistency).toMatchObject({ kind: 'unknownToLeader', leader: 1n, index: 99 });
  });
});
