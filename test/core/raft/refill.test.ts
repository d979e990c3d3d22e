/**
 * A member with a damaged log refills it from the other members (core/raft/refill.ts). Each test covers one way in
 * which messages or votes from before the damage could cause harm. The random schedules also lose logs, and
 * testdata/refill.txt shows a refill step by step.
 */
import { describe, expect, it } from 'vitest';
import { createConfState } from '../../../core/raft/conf-change.ts';
import { type Message, newMessage, RaftMessageType } from '../../../core/raft/messages.ts';
import { Raft } from '../../../core/raft/raft.ts';
import { canRefill } from '../../../core/raft/refill.ts';
import { Cluster, type ClusterOptions, EMPTY_STATE, raftConfig, toBytes } from './cluster.ts';
import { parseConfChange } from './conf-text.ts';

const T = RaftMessageType.values;

function propose(cluster: Cluster, id: number, ...values: string[]): void {
  expect(cluster.raft(id).propose(values.map(toBytes))).toBeUndefined();
  cluster.settle();
}

/** Creates a three-node cluster with node 1 as the leader. All nodes have entries 2 and 3. */
function createHealthyCluster(options: ClusterOptions = {}): Cluster {
  const cluster = new Cluster(3, options);
  cluster.elect(1);
  propose(cluster, 1, 'a');
  propose(cluster, 1, 'b');
  return cluster;
}

/** Advances the leader by `times` heartbeat intervals and delivers all resulting messages. */
function runHeartbeats(cluster: Cluster, leader: number, times = 1): void {
  for (; times > 0; times--) {
    cluster.raft(leader).tick();
    cluster.settle();
  }
}

/** Removes the matching messages from the network and returns them. */
function interceptMessages(cluster: Cluster, matches: (message: Message) => boolean): Message[] {
  const held = cluster.inFlightMessages.filter(matches);
  cluster.inFlightMessages = cluster.inFlightMessages.filter((message) => !matches(message));
  return held;
}

/** Runs until only messages that satisfy `matches` remain, and returns them. */
function settleExcept(cluster: Cluster, matches: (message: Message) => boolean): Message[] {
  const held: Message[] = [];
  for (let moved = true; moved;) {
    moved = false;
    for (const { id, raft } of cluster.members.values()) {
      for (; raft.hasReady(); moved = true) cluster.ready(id);
      while (cluster.persist(id)) moved = true;
    }
    held.push(...interceptMessages(cluster, matches));
    for (; cluster.inFlightMessages[0] !== undefined; moved = true) cluster.deliver(cluster.inFlightMessages[0]);
  }
  return held;
}

function onRoute(from: number, to: number): (message: Message) => boolean {
  return (message) => message.from === BigInt(from) && message.to === BigInt(to);
}

function expectSameLogs(cluster: Cluster, a: number, b: number): void {
  const [logA, logB] = [cluster.raft(a).log, cluster.raft(b).log];
  expect(logB.lastIndex).toBe(logA.lastIndex);
  for (let index = Math.max(logA.firstIndex, logB.firstIndex); index <= logA.lastIndex; index++)
    expect(logB.entry(index)).toEqual(logA.entry(index));
}

describe('refilling a lost log', () => {
  it('restores the log from the leader, after which the member counts toward quorum again', () => {
    const cluster = createHealthyCluster();
    cluster.member(3).loseLog(7n);
    expect({ refilling: cluster.raft(3).refilling, lastIndex: cluster.raft(3).log.lastIndex }).toEqual({
      refilling: true,
      lastIndex: 0,
    });
    runHeartbeats(cluster, 1);
    expect(cluster.raft(3).refilling).toBe(false);
    expectSameLogs(cluster, 1, 3);
    expect(cluster.raft(1).progress(3n)).toMatchObject({ match: cluster.raft(1).log.lastIndex, refilling: 0n });
    expect(cluster.member(3).disk.restoredState.hardState).toMatchObject({ term: 1, vote: 1n, refilling: 0n });
    // Node 3 counts toward quorum again, so the other follower is not needed.
    cluster.isolate(2);
    propose(cluster, 1, 'c');
    expect(cluster.raft(1).committed).toBe(cluster.raft(1).log.lastIndex);
    cluster.member(3).crash();
    expect(cluster.raft(3).refilling).toBe(false);
  });

  it('starts after the saved state, which is not fetched again', () => {
    const cluster = createHealthyCluster();
    const member = cluster.member(3);
    member.disk.save(3, member.confAt(3));
    cluster.member(1).compact(2);
    member.loseLog(7n);
    expect({
      firstIndex: member.raft.log.firstIndex,
      lastTerm: member.raft.log.lastTerm,
      committed: member.raft.committed,
    }).toEqual({ firstIndex: 4, lastTerm: 1, committed: 3 });
    cluster.raft(1).tick();
    const snapshots = settleExcept(cluster, ({ type }) => type === T.SNAPSHOT);
    expect({
      snapshotsCount: snapshots.length,
      refilling: member.raft.refilling,
      appliedIndex: member.appliedIndex,
    }).toEqual({ snapshotsCount: 0, refilling: false, appliedIndex: 4 });
  });

  it('uses a snapshot when the leader has compacted the entries, even if the member had acknowledged them', () => {
    const cluster = createHealthyCluster();
    cluster.member(1).compact(3);
    expect(cluster.raft(1).progress(3n)!.match).toBe(3);
    cluster.member(3).loseLog(7n);
    cluster.raft(1).tick();
    const [snapshot] = settleExcept(cluster, ({ type }) => type === T.SNAPSHOT);
    expect(snapshot?.snapshot?.index).toBe(3);
    expect(cluster.raft(1).progress(3n)).toMatchObject({ state: 'snapshotting', match: 0, refilling: 7n });
    cluster.inFlightMessages.push(snapshot!);
    cluster.settle();
    runHeartbeats(cluster, 1);
    expect({ refilling: cluster.raft(3).refilling, appliedIndex: cluster.member(3).appliedIndex }).toEqual({
      refilling: false,
      appliedIndex: 4,
    });
  });

  it('works for a newly added member that has not received anything yet', () => {
    const cluster = createHealthyCluster();
    cluster.add(4);
    expect(cluster.raft(1).proposeConfChange(parseConfChange('voter 4'))).toBeUndefined();
    settleExcept(cluster, onRoute(1, 4));
    cluster.member(4).loseLog(7n);
    runHeartbeats(cluster, 1, 2);
    expect({ refilling: cluster.raft(4).refilling, confState: cluster.raft(4).confState }).toEqual({
      refilling: false,
      confState: createConfState([1n, 2n, 3n, 4n]),
    });
  });

  it('appends only one fence entry, regardless of lost messages and member restarts', () => {
    const cluster = createHealthyCluster();
    cluster.member(3).loseLog(7n);
    for (let i = 0; i < 3; i++) {
      cluster.raft(1).tick();
      settleExcept(cluster, (message) => message.refill === 7n && message.type === T.APPEND);
      expect(cluster.raft(3).refilling).toBe(true);
      // The hard state on disk records that a refill is in progress.
      cluster.member(3).crash();
      expect(cluster.member(3).disk.restoredState.hardState!.refilling).toBe(7n);
    }
    runHeartbeats(cluster, 1);
    expect(cluster.raft(3).refilling).toBe(false);
    expect(cluster.raft(1).log.lastIndex).toBe(4);
  });

  it('appends another fence when the log is lost again', () => {
    const cluster = createHealthyCluster();
    cluster.member(3).loseLog(7n);
    cluster.raft(1).tick();
    settleExcept(cluster, (message) => message.refill === 7n && message.type === T.APPEND);
    cluster.member(3).loseLog(8n);
    runHeartbeats(cluster, 1);
    expect({ refilling: cluster.raft(3).refilling, lastIndex: cluster.raft(1).log.lastIndex }).toEqual({
      refilling: false,
      lastIndex: 5,
    });
    expectSameLogs(cluster, 1, 3);
  });

  it('restarts under a new leader, with a new fence', () => {
    const cluster = createHealthyCluster();
    cluster.member(3).loseLog(7n);
    cluster.raft(1).tick();
    // Deliver everything except the message that completes the refill, which is lost in the leader change.
    settleExcept(cluster, (message) => message.refill === 7n && message.type === T.APPEND);
    expect(cluster.raft(1).progress(3n)).toMatchObject({ refilling: 7n, match: 4 });
    cluster.elect(2);
    expect({ refilling: cluster.raft(3).refilling, lastIndex: cluster.raft(2).log.lastIndex }).toEqual({
      refilling: false,
      lastIndex: 6,
    });
    runHeartbeats(cluster, 2);
    expect({ refilling: cluster.raft(3).refilling, vote: cluster.raft(3).vote }).toEqual({
      refilling: false,
      vote: 2n,
    });
    expectSameLogs(cluster, 2, 3);
  });
});

describe('a member that lost its log', () => {
  it('never grants a vote or pre-vote and never campaigns, even when the leader asks it to', () => {
    for (const preVote of [false, true]) {
      const cluster = createHealthyCluster({ preVote });
      cluster.member(3).loseLog(7n);
      cluster.isolate(1);
      cluster.raft(2).campaign();
      cluster.settle();
      expect([cluster.raft(2).role === 'leader', cluster.raft(3).vote]).toEqual([false, 0n]);
      const { raft } = cluster.member(3);
      raft.step({ ...newMessage(T.TIMEOUT_NOW, 3n, raft.term), from: 1n });
      for (let i = 0; i < 100; i++) raft.tick();
      raft.campaign();
      expect({ role: raft.role, hasReady: raft.hasReady() }).toEqual({ role: 'follower', hasReady: false });
    }
  });

  it('does not help elect a leader that is missing entries the member had acknowledged', () => {
    const cluster = createHealthyCluster();
    cluster.isolate(2);
    propose(cluster, 1, 'kept by 1 and 3');
    const { committed } = cluster.raft(1);
    cluster.member(3).loseLog(7n);
    cluster.heal();
    cluster.isolate(1);
    for (let i = 0; i < 5; i++) {
      cluster.raft(2).campaign();
      cluster.settle();
    }
    expect(cluster.raft(2).role).not.toBe('leader');
    cluster.heal();
    cluster.raft(2).campaign();
    cluster.settle();
    cluster.elect(1);
    runHeartbeats(cluster, 1, 2);
    expect(cluster.raft(2).committed).toBeGreaterThan(committed);
    expect(cluster.raft(3).refilling).toBe(false);
  });

  it('does not count toward commits, because it may be the only other voter with the entries', () => {
    const cluster = createHealthyCluster();
    cluster.isolate(2);
    cluster.member(3).loseLog(7n);
    runHeartbeats(cluster, 1);
    propose(cluster, 1, 'c');
    runHeartbeats(cluster, 1, 3);
    const { log } = cluster.raft(1);
    expect(cluster.raft(1).progress(3n)!.match).toBe(log.lastIndex);
    expect({ committed: log.committed, refilling: cluster.raft(3).refilling }).toEqual({
      committed: 3,
      refilling: true,
    });
    cluster.heal();
    runHeartbeats(cluster, 1, 2);
    expect({ committed: log.committed, refilling: cluster.raft(3).refilling }).toEqual({
      committed: log.lastIndex,
      refilling: false,
    });
  });

  it('does not confirm leadership for reads, because it may have elected a different leader', () => {
    const cluster = createHealthyCluster();
    cluster.isolate(1);
    cluster.elect(2);
    propose(cluster, 2, 'newer');
    cluster.member(3).loseLog(7n);
    cluster.heal();
    cluster.isolate(2);
    expect(cluster.raft(1).readIndex(1n)).toBeUndefined();
    runHeartbeats(cluster, 1, 3);
    expect(cluster.raft(3).leader).toBe(1n);
    expect({ reads: cluster.member(1).reads, refilling: cluster.raft(3).refilling }).toEqual({
      reads: [],
      refilling: true,
    });
    cluster.heal();
    runHeartbeats(cluster, 2, 2);
    expect({ leader: cluster.raft(1).leader, refilling: cluster.raft(3).refilling }).toEqual({
      leader: 2n,
      refilling: false,
    });
  });

  it('does not count toward the CheckQuorum majority', () => {
    const cluster = createHealthyCluster({ checkQuorum: true });
    cluster.isolate(2);
    cluster.member(3).loseLog(7n);
    runHeartbeats(cluster, 1, 25);
    expect(cluster.raft(1).role).toBe('follower');
  });

  it('counts as refilled only when it has all entries up to the fence', () => {
    const cluster = createHealthyCluster({ appendBytesMax: 1, inflightAppendsMax: 1 });
    cluster.member(3).loseLog(7n);
    // Entries are sent one at a time. Hold back all but the first while node 2 commits the fence.
    const isLater = ({ type, to, index }: Message) => type === T.APPEND && to === 3n && index > 0 && index < 3;
    for (let i = 0; i < 5; i++) {
      cluster.raft(1).tick();
      settleExcept(cluster, isLater);
    }
    const { raft } = cluster.member(3);
    expect({ committed: cluster.raft(1).committed, lastIndex: raft.log.lastIndex, refilling: raft.refilling }).toEqual({
      committed: 4,
      lastIndex: 1,
      refilling: true,
    });
    runHeartbeats(cluster, 1, 5);
    expect(raft.refilling).toBe(false);
  });

  it('ignores a commit index that refers to its lost log', () => {
    const cluster = createHealthyCluster();
    const { raft } = cluster.member(3);
    cluster.member(3).loseLog(7n);
    const restarted = cluster.raft(3);
    expect(restarted).not.toBe(raft);
    restarted.step({ ...newMessage(T.HEARTBEAT, 3n, 1), from: 1n, commit: 3 });
    expect(restarted.committed).toBe(0);
    // One leader that is unaware of the loss sends entries, and another sends a commit index for the lost log.
    const stale = [1, 2].map((index) => ({ term: 1, index, type: 0, data: toBytes('stale') }));
    restarted.step({ ...newMessage(T.APPEND, 3n, 1), from: 1n, entries: stale });
    restarted.step({ ...newMessage(T.HEARTBEAT, 3n, 2), from: 2n, commit: 2, context: 9 });
    expect({ lastIndex: restarted.log.lastIndex, committed: restarted.committed }).toEqual({
      lastIndex: 2,
      committed: 0,
    });
  });

  it('is not given leadership before it is refilled', () => {
    const cluster = createHealthyCluster();
    cluster.isolate(2);
    cluster.member(3).loseLog(7n);
    runHeartbeats(cluster, 1);
    expect(cluster.raft(1).transferLeadership(3n)).toBeUndefined();
    runHeartbeats(cluster, 1, 5);
    expect({ role: cluster.raft(1).role, term: cluster.raft(1).term, transferee: cluster.raft(1).transferee }).toEqual({
      role: 'leader',
      term: 1,
      transferee: 3n,
    });
    cluster.heal();
    runHeartbeats(cluster, 1, 2);
    expect(cluster.raft(3).role).toBe('leader');
  });
});

describe('messages from before the log was lost', () => {
  /**
   * Creates a five-node cluster in which node 2 requests votes in term 2. Node 5 grants its vote and then loses its
   * log.
   */
  function loseLogAfterVote(): { cluster: Cluster; requests: Message[] } {
    const cluster = new Cluster(5);
    cluster.elect(1);
    cluster.raft(2).campaign();
    cluster.ready(2n);
    cluster.persist(2n);
    cluster.ready(2n);
    const requests = interceptMessages(cluster, ({ type, to }) => type === T.VOTE && to !== 5n);
    expect(requests.map(({ to }) => to)).toEqual([1n, 3n, 4n]);
    settleExcept(cluster, () => false);
    expect({ term: cluster.raft(5).term, vote: cluster.raft(5).vote }).toEqual({ term: 2, vote: 2n });
    cluster.member(5).loseLog(7n);
    return { cluster, requests };
  }

  it('the member can vote again in a later term, because its first vote can no longer elect a leader', () => {
    const { cluster, requests } = loseLogAfterVote();
    runHeartbeats(cluster, 1, 2);
    expect({ refilling: cluster.raft(5).refilling, term: cluster.raft(5).term, vote: cluster.raft(5).vote }).toEqual({
      refilling: false,
      term: 1,
      vote: 1n,
    });
    // Node 5 votes again in term 2, for node 3. Then the old vote requests arrive.
    cluster.elect(3);
    expect(cluster.raft(3).term).toBe(2);
    cluster.inFlightMessages.push(...requests);
    cluster.settle();
    expect({ raft2Role: cluster.raft(2).role, raft3Role: cluster.raft(3).role }).toEqual({
      raft2Role: 'follower',
      raft3Role: 'leader',
    });
  });

  it('a vote from before the loss does not elect a candidate that lacks the fence', () => {
    const { cluster, requests } = loseLogAfterVote();
    runHeartbeats(cluster, 1, 2);
    cluster.inFlightMessages.push(...requests);
    cluster.settle();
    expect(cluster.raft(2).role).not.toBe('leader');
  });

  it('if a vote from before the loss has elected a leader, the previous leader cannot complete the refill', () => {
    const { cluster, requests } = loseLogAfterVote();
    cluster.inFlightMessages.push(requests.find(({ to }) => to === 3n)!);
    settleExcept(cluster, ({ from, to }) => from === 2n && to !== 3n);
    expect({ role: cluster.raft(2).role, term: cluster.raft(2).term }).toEqual({ role: 'leader', term: 2 });
    cluster.isolate(2, 3);
    runHeartbeats(cluster, 1, 3);
    expect({
      role: cluster.raft(1).role,
      refilling: cluster.raft(5).refilling,
      leader: cluster.raft(5).leader,
    }).toEqual({ role: 'leader', refilling: true, leader: 1n });
    cluster.heal();
    runHeartbeats(cluster, 2, 3);
    expect({ refilling: cluster.raft(5).refilling, vote: cluster.raft(5).vote, term: cluster.raft(5).term }).toEqual({
      refilling: false,
      vote: 2n,
      term: 2,
    });
  });

  it('the member votes for no other candidate in the term of the leader that refilled it, even after a restart', () => {
    const cluster = createHealthyCluster();
    cluster.member(3).loseLog(7n);
    runHeartbeats(cluster, 1);
    cluster.member(3).crash();
    const { raft } = cluster.member(3);
    raft.step({ ...newMessage(T.VOTE, 3n, 1), from: 2n, index: 100, log_term: 1 });
    expect(raft.ready().messages).toMatchObject([{ type: T.VOTE_RESPONSE, to: 2n, reject: true }]);
  });

  it('a late acknowledgment is harmless, because the refill restarts', () => {
    const cluster = createHealthyCluster();
    expect(cluster.raft(1).propose([toBytes('c')])).toBeUndefined();
    const late = settleExcept(cluster, onRoute(3, 1));
    expect(late.some(({ index }) => index === 4)).toBe(true);
    cluster.member(3).loseLog(7n);
    cluster.raft(1).tick();
    settleExcept(cluster, (message) => message.type === T.APPEND && message.to === 3n);
    expect(cluster.raft(1).progress(3n)).toMatchObject({ refilling: 7n, match: 0 });
    cluster.inFlightMessages.push(...late);
    settleExcept(cluster, onRoute(1, 3));
    expect(cluster.raft(1).progress(3n)).toMatchObject({ refilling: 0n, match: 4 });
    runHeartbeats(cluster, 1, 3);
    expect(cluster.raft(3).refilling).toBe(false);
    expectSameLogs(cluster, 1, 3);
  });

  it('a late acknowledgment does not cover entries that were sent after it', () => {
    const cluster = createHealthyCluster();
    expect(cluster.raft(1).propose([toBytes('c')])).toBeUndefined();
    const late = settleExcept(cluster, onRoute(3, 1));
    cluster.member(3).loseLog(7n);
    cluster.isolate(2);
    runHeartbeats(cluster, 1, 2);
    expect(cluster.raft(1).progress(3n)).toMatchObject({ refilling: 7n, match: 5 });
    cluster.inFlightMessages.push(late.find(({ index }) => index === 4)!);
    settleExcept(cluster, onRoute(1, 3));
    expect(cluster.raft(1).progress(3n)).toMatchObject({ refilling: 0n, match: 4 });
    runHeartbeats(cluster, 1, 5);
    expect({ committed: cluster.raft(1).committed, refilling: cluster.raft(3).refilling }).toEqual({
      committed: 4,
      refilling: true,
    });
  });

  it('entries acknowledged between two losses are kept, because the second fence comes after them', () => {
    const cluster = createHealthyCluster();
    cluster.member(3).loseLog(7n);
    cluster.raft(1).tick();
    // Node 3 has refilled its log, but none of its messages confirming this are delivered.
    const isFromRefilledNode = (message: Message) => onRoute(3, 1)(message) && message.refill === 0n;
    const late = settleExcept(cluster, isFromRefilledNode);
    expect(cluster.raft(3).refilling).toBe(false);
    cluster.isolate(2);
    expect(cluster.raft(1).propose([toBytes('kept by 1 and 3')])).toBeUndefined();
    late.push(...settleExcept(cluster, isFromRefilledNode));
    expect(cluster.raft(3).log.lastIndex).toBe(5);
    cluster.member(3).loseLog(8n);
    cluster.inFlightMessages.push(...late);
    settleExcept(cluster, onRoute(1, 3));
    expect(cluster.raft(1).committed).toBe(5);
    runHeartbeats(cluster, 1, 3);
    expect(cluster.raft(3).refilling).toBe(true);
    cluster.heal();
    cluster.isolate(1);
    cluster.raft(2).campaign();
    cluster.settle();
    expect(cluster.raft(2).role).not.toBe('leader');
  });
});

describe('conditions for a refill', () => {
  it('the other voters must form a majority', () => {
    const conf = (voters: bigint[], outgoing: bigint[] = []) => ({
      ...createConfState(voters),
      voters_outgoing: outgoing,
    });
    expect(canRefill(conf([1n]), 1n)).toBe(false);
    expect(canRefill(conf([1n, 2n]), 1n)).toBe(false);
    expect(canRefill(conf([1n, 2n, 3n]), 1n)).toBe(true);
    expect(canRefill(conf([1n, 2n, 3n, 4n]), 1n)).toBe(true);
    expect(canRefill(conf([1n, 2n, 3n], [1n, 2n]), 1n)).toBe(false);
    expect(canRefill(conf([2n]), 1n)).toBe(true);
    expect(canRefill(conf([]), 1n)).toBe(false);
  });

  it('a sole voter that needs a refill does not start', () => {
    const hardState = { term: 1, vote: 0n, commit: 0, refilling: 7n };
    expect(() => new Raft(raftConfig(1n, [1n]), { ...EMPTY_STATE, hardState })).toThrow('no other voting member');
    expect(new Raft(raftConfig(1n, [1n, 2n, 3n]), { ...EMPTY_STATE, hardState }).refilling).toBe(true);
  });
});
