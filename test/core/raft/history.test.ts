/**
 * Minimal reproductions of election and membership bugs from other Raft implementations. Titles start with the issue or
 * commit: `raft#` and `raft@` refer to etcd-io/raft, and `#` to etcd-io/etcd.
 */
import { describe, expect, it } from 'vitest';
import { RaftMessageType } from '../../../core/raft/messages.ts';
import { EntryType } from '../../../core/wire/stored.ts';
import { Cluster, toBytes } from './cluster.ts';
import { parseConfChange } from './conf-text.ts';

const T = RaftMessageType.values;
const STICKY_LEADER = { preVote: true, checkQuorum: true };

/** Ticks the nodes in lockstep until one becomes leader, and returns its ID. */
function tickUntilLeader(cluster: Cluster, ids: readonly number[], ticks = 200): bigint {
  for (let i = 0; i < ticks; i++) {
    for (const id of ids) cluster.raft(id).tick();
    cluster.settle();
    const leader = ids.map((id) => cluster.raft(id)).find((raft) => raft.role === 'leader');
    if (leader !== undefined) return leader.id;
  }
  throw new Error(`no leader after ${ticks} ticks`);
}

function propose(cluster: Cluster, id: number, ...values: string[]): void {
  expect(cluster.raft(id).propose(values.map(toBytes))).toBeUndefined();
  cluster.settle();
}

/** Adds a new node as a member. */
function join(cluster: Cluster, leader: number, kind: 'voter' | 'learner', id: number): void {
  cluster.add(id);
  cluster.changeConf(leader, parseConfChange(`${kind} ${id}`));
}

describe('PreVote and CheckQuorum without a leader', () => {
  it('#8243: a node in an old term and a node in a newer term elect a leader', () => {
    const cluster = new Cluster(3, STICKY_LEADER);
    cluster.elect(1);
    cluster.isolate(3);
    for (let i = 0; i < 12; i++) cluster.raft(2).tick();
    cluster.raft(1).campaign();
    cluster.isolate(1);
    cluster.heal();
    cluster.isolate(3);
    tickUntilLeader(cluster, [1, 2]);
    for (let i = 0; i < 3; i++) {
      cluster.isolate(1, 2);
      for (const id of [1, 2]) for (let tick = 0; tick < 40; tick++) cluster.raft(id).tick();
      cluster.heal();
      cluster.isolate(3);
      tickUntilLeader(cluster, [1, 2]);
    }
    const dead = [1, 2].find((id) => cluster.raft(id).role === 'leader')!;
    const term = cluster.raft(dead).term;
    expect(cluster.raft(3).term).toBeLessThan(term);
    cluster.heal();
    cluster.isolate(dead);
    tickUntilLeader(
      cluster,
      [1, 2, 3].filter((id) => id !== dead),
    );
  });

  it.each([
    ['on nodes 2 and 3', [false, true, true]],
    ['on node 1', [true, false, false]],
  ])(
    '#8501: with PreVote enabled only %s, the node with the longer log wins the election despite its lower term',
    (_, preVote) => {
      // Node 3 was partitioned without PreVote, so its term is high and its log is short.
      const cluster = new Cluster(3, { checkQuorum: true });
      cluster.elect(1);
      cluster.isolate(3);
      propose(cluster, 1, 'a');
      for (let i = 0; i < 60; i++) cluster.raft(3).tick();
      expect(cluster.raft(3).term).toBeGreaterThan(cluster.raft(1).term);
      for (const [i, setting] of preVote.entries()) cluster.member(i + 1).restart({ preVote: setting });
      cluster.heal();
      cluster.isolate(2);
      const leaderId = tickUntilLeader(cluster, [1, 3]);
      expect(leaderId).toBe(1n);
      propose(cluster, 1, 'b');
      expect(cluster.raft(3).committed).toBe(cluster.raft(1).log.lastIndex);
    },
  );

  it('#8334, #9586, #10355: two nodes that campaign simultaneously elect a leader without waiting for the old leader', () => {
    const cluster = new Cluster(3, STICKY_LEADER);
    cluster.elect(1);
    cluster.isolate(1);
    // Both election timeouts elapse at the same time.
    for (const id of [2, 3]) for (let i = 0; i < 10; i++) cluster.raft(id).tick();
    cluster.raft(2).campaign();
    cluster.raft(3).campaign();
    cluster.settle();
    tickUntilLeader(cluster, [2, 3]);
  });

  it('openraft#1796: in a joint configuration, a long log with a low term and a short log with a high term do not block the election', () => {
    const cluster = new Cluster(6, STICKY_LEADER);
    cluster.elect(1);
    propose(cluster, 1, 'a');
    // The change reaches nodes 1, 2 and 3, and then the leader becomes unreachable.
    cluster.isolate(4, 5, 6);
    expect(cluster.raft(1).proposeConfChange(parseConfChange('joint remove 6'))).toBeUndefined();
    cluster.settle();
    cluster.isolate(1);
    // Nodes 4, 5 and 6 are in a later term and have shorter logs.
    cluster.heal();
    cluster.isolate(1, 2, 3);
    for (const id of [4, 5, 6]) cluster.member(id).restart({ preVote: false });
    for (const id of [4, 5, 6]) for (let i = 0; i < 40; i++) cluster.raft(id).tick();
    cluster.settle();
    for (const id of [4, 5, 6]) cluster.member(id).restart(STICKY_LEADER);
    expect(cluster.raft(4).term).toBeGreaterThan(cluster.raft(2).term);
    cluster.heal();
    cluster.isolate(1);
    const leaderId = Number(tickUntilLeader(cluster, [2, 3, 4, 5, 6]));
    propose(cluster, leaderId, 'b');
    expect(cluster.raft(leaderId).confState).toMatchObject({ voters: [1n, 2n, 3n, 4n, 5n], voters_outgoing: [] });
  });

  it('raft@a3afec7: a new member that has not responded yet does not immediately depose the leader', () => {
    const cluster = new Cluster(1, STICKY_LEADER);
    cluster.elect(1);
    const raft = cluster.raft(1);
    for (let i = 0; i < 9; i++) raft.tick();
    cluster.add(2);
    cluster.isolate(2);
    cluster.changeConf(1, parseConfChange('voter 2'));
    raft.tick();
    expect(raft.role).toBe('leader');
    // The leader steps down once the new member has been unreachable for a full election timeout.
    for (let i = 0; i < 10; i++) raft.tick();
    expect(raft.role).toBe('follower');
  });

  it('a learner does not campaign when its election timeout elapses', () => {
    const cluster = new Cluster(3, STICKY_LEADER);
    cluster.elect(1);
    join(cluster, 1, 'learner', 4);
    for (let i = 0; i < 60; i++) cluster.raft(4).tick();
    expect({ role: cluster.raft(4).role, term: cluster.raft(4).term }).toEqual({ role: 'follower', term: 1 });
  });
});

describe('configuration changes', () => {
  it('raft@abb533c: a learner responds to vote requests, because it may have been promoted without knowing it', () => {
    const cluster = new Cluster(2);
    cluster.elect(1);
    join(cluster, 1, 'learner', 3);
    // Node 3 receives the entry that promotes it, but never learns that it is committed. Then node 1 becomes
    // unreachable.
    expect(cluster.raft(1).proposeConfChange(parseConfChange('voter 3'))).toBeUndefined();
    cluster.ready(1n);
    for (const message of [...cluster.inFlightMessages]) cluster.deliver(message);
    for (const id of [2n, 3n]) {
      cluster.ready(id);
      cluster.persist(id);
    }
    cluster.isolate(1);
    expect(cluster.raft(3).confState.learners).toEqual([3n]);
    cluster.raft(2).campaign();
    cluster.settle();
    expect(cluster.raft(2).role).toBe('leader');
    expect(cluster.raft(3).confState.voters).toEqual([1n, 2n, 3n]);
  });

  it('raft@bd3c759: exactly one entry leaves the joint configuration', () => {
    const cluster = new Cluster(3, { committedEntriesPerReadyMax: 1 });
    cluster.elect(1);
    cluster.add(4);
    expect(cluster.raft(1).proposeConfChange(parseConfChange('joint voter 4 remove 3'))).toBeUndefined();
    cluster.raft(1).propose(['a', 'b', 'c'].map(toBytes));
    cluster.settle();
    const changes = cluster.member(1).applied.filter((entry) => entry.type === EntryType.values.CONF_CHANGE);
    expect(changes).toHaveLength(2);
    expect(cluster.raft(1).confState.voters).toEqual([1n, 2n, 4n]);
  });

  it('#12136: a new leader leaves the joint configuration that its predecessor entered', () => {
    const cluster = new Cluster(4);
    cluster.elect(1);
    cluster.raft(1).proposeConfChange(parseConfChange('joint learner 4'));
    cluster.ready(1n);
    cluster.persist(1n);
    for (const message of [...cluster.inFlightMessages]) cluster.deliver(message);
    for (const id of [2n, 3n, 4n]) {
      cluster.ready(id);
      cluster.persist(id);
      cluster.ready(id);
    }
    cluster.isolate(1);
    const leaderId = Number(tickUntilLeader(cluster, [2, 3, 4]));
    cluster.heal();
    cluster.raft(leaderId).tick();
    cluster.settle();
    for (const id of [1, 2, 3, 4])
      expect(cluster.raft(id).confState).toMatchObject({ voters: [1n, 2n, 3n], voters_outgoing: [], learners: [4n] });
  });

  it('raft@e515a67: a snapshot carries the whole joint configuration', () => {
    const cluster = new Cluster(3);
    cluster.elect(1);
    join(cluster, 1, 'learner', 4);
    cluster.isolate(3);
    cluster.changeConf(1, parseConfChange('explicit voter 4 learner 2 remove 3'));
    cluster.member(1).compact(cluster.raft(1).log.applied);
    cluster.heal();
    cluster.raft(1).tick();
    propose(cluster, 1, 'a');
    const joint = {
      voters: [1n, 4n],
      learners: [],
      voters_outgoing: [1n, 2n, 3n],
      learners_next: [2n],
      auto_leave: false,
    };
    expect(cluster.raft(3).confState).toEqual(joint);
    cluster.member(3).crash();
    expect(cluster.raft(3).confState).toEqual(joint);
  });

  it('after a torn write, a node does not campaign with a configuration that is two changes old', () => {
    const cluster = new Cluster(3);
    cluster.elect(1);
    join(cluster, 1, 'voter', 4);
    cluster.isolate(3);
    cluster.add(5);
    // Node 2 receives the next change. The crash keeps the entry, but loses the commit index written after it.
    cluster.raft(1).proposeConfChange(parseConfChange('voter 5'));
    cluster.ready(1n);
    for (const message of cluster.inFlightMessages.filter(({ to }) => to === 2n)) cluster.deliver(message);
    const member = cluster.member(2);
    const ready = cluster.ready(2n);
    member.disk.write(ready, ready.entries.length, false);
    member.crash();
    expect(member.raft.committed).toBeGreaterThanOrEqual(2);
    member.raft.campaign();
    expect(member.raft.role).toBe('follower');
  });

  it('a sole voter commits everything on its disk after a restart, without waiting for a voter that its last entry adds', () => {
    const cluster = new Cluster(1);
    cluster.elect(1);
    cluster.raft(1).proposeConfChange(parseConfChange('voter 2'));
    // The entry is on disk, but its commit is not persisted and it has not been applied.
    const member = cluster.member(1);
    const ready = cluster.ready(1n);
    member.disk.write(ready, ready.entries.length, false);
    member.crash();
    expect(member.raft.committed).toBe(2);
    cluster.settle();
    expect(member.raft.confState.voters).toEqual([1n, 2n]);
    cluster.add(2);
    expect(tickUntilLeader(cluster, [1])).toBe(1n);
  });

  it('a node that became the sole voter through a removal also commits everything on its disk after a restart', () => {
    const cluster = new Cluster(2);
    cluster.elect(1);
    const member = cluster.member(1);
    cluster.changeConf(1, parseConfChange('remove 2'));
    cluster.raft(1).proposeConfChange(parseConfChange('voter 3'));
    const ready = cluster.ready(1n);
    member.disk.write(ready, ready.entries.length, false);
    member.crash();
    expect(member.raft.committed).toBe(ready.entries.at(-1)!.index);
  });

  it('braft#432: a node that is being removed can become leader if it alone has the longest log', () => {
    const cluster = new Cluster(4);
    cluster.elect(1);
    cluster.raft(1).proposeConfChange(parseConfChange('remove 4'));
    cluster.ready(1n);
    for (const message of cluster.inFlightMessages.filter(({ to }) => to === 4n)) cluster.deliver(message);
    cluster.isolate(1);
    cluster.settle();
    // Node 4 becomes leader, completes its own removal and transfers leadership.
    cluster.raft(4).campaign();
    cluster.settle();
    expect([cluster.raft(2).role, cluster.raft(3).role]).toContain('leader');
    for (const id of [2, 3]) expect(cluster.raft(id).confState.voters).toEqual([1n, 2n, 3n]);
    expect(cluster.raft(4).role).toBe('follower');
  });

  it('if a leader that demoted itself to learner fails, the voter with that change in its log continues alone', () => {
    const cluster = new Cluster(2);
    cluster.elect(1);
    cluster.raft(1).proposeConfChange(parseConfChange('learner 1'));
    cluster.ready(1n);
    cluster.persist(1n);
    cluster.deliver(cluster.inFlightMessages[0]!);
    cluster.ready(2n);
    cluster.persist(2n);
    cluster.isolate(1);
    expect(tickUntilLeader(cluster, [2])).toBe(2n);
    propose(cluster, 2, 'a');
    expect(cluster.raft(2).committed).toBe(cluster.raft(2).log.lastIndex);
  });

  it('raft#300, #20967: responses from a removed member are not counted, and it does not rejoin on its own', () => {
    const cluster = new Cluster(3, STICKY_LEADER);
    cluster.elect(1);
    cluster.isolate(3);
    cluster.changeConf(1, parseConfChange('remove 3'));
    cluster.heal();
    cluster.isolate(2);
    cluster.raft(1).propose([toBytes('a')]);
    for (let i = 0; i < 40; i++) cluster.raft(3).tick();
    cluster.settle();
    expect(cluster.raft(1).committed).toBe(2);
    cluster.heal();
    for (let i = 0; i < 40; i++) for (const id of [1, 2, 3]) cluster.raft(id).tick();
    cluster.settle();
    for (let i = 0; i < 20; i++) {
      for (const id of [1, 2, 3]) cluster.raft(id).tick();
      cluster.settle();
    }
    expect(cluster.raft(3).role).not.toBe('leader');
    expect(cluster.raft(1).confState.voters).toEqual([1n, 2n]);
  });
});

describe('snapshots and flow control', () => {
  it('raft@76f1249: a follower behind the compacted log gets a snapshot, never an APPEND with an unknown previous term', () => {
    const cluster = new Cluster(2);
    const raft = cluster.elect(1);
    join(cluster, 1, 'learner', 3);
    cluster.isolate(3);
    propose(cluster, 1, 'a', 'b', 'c');
    cluster.member(1).compact(raft.log.applied);
    cluster.heal();
    raft.reportUnreachable(3n);
    raft.tick();
    for (let i = 0; i < 10; i++) {
      const { messages } = cluster.ready(1n);
      for (const message of messages)
        expect(message.type === T.APPEND && message.log_term === 0, 'an APPEND after nothing').toBe(false);
      for (const message of [...cluster.inFlightMessages]) cluster.deliver(message);
      for (const id of [2n, 3n]) {
        cluster.ready(id);
        cluster.persist(id);
        cluster.ready(id);
      }
    }
    expect(cluster.raft(3).committed).toBe(raft.committed);
  });

  it('raft@8ecce32: a snapshot that arrives between two pages of entries neither repeats nor skips entries', () => {
    const cluster = new Cluster(3, { committedEntriesPerReadyMax: 1 });
    cluster.elect(1);
    cluster.isolate(3);
    propose(cluster, 1, 'a', 'b', 'c', 'd');
    cluster.member(1).compact(4);
    cluster.heal();
    cluster.raft(1).reportUnreachable(3n);
    propose(cluster, 1, 'e', 'f');
    cluster.raft(1).tick();
    cluster.settle();
    // `Cluster` asserts the order as it applies entries.
    expect(cluster.member(3).appliedIndex).toBe(7);
  });

  it('raft#54: messages sent before a snapshot do not count against the in-flight limit after it', () => {
    const cluster = new Cluster(2, { inflightAppendsMax: 2 });
    const raft = cluster.elect(1);
    join(cluster, 1, 'learner', 3);
    cluster.isolate(3);
    for (let i = 0; i < 6; i++) propose(cluster, 1, `${i}`);
    cluster.member(1).compact(raft.log.applied);
    cluster.heal();
    raft.tick();
    cluster.settle();
    raft.reportUnreachable(3n);
    raft.tick();
    cluster.settle();
    for (let i = 0; i < 6; i++) propose(cluster, 1, `${i}`);
    expect(cluster.raft(3).committed).toBe(raft.committed);
  });
});
