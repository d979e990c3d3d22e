/** Three-node tests: what clients observe during leader changes, and what survives a restart. */
import { describe, expect, it } from 'vitest';
import { RaftMessageType } from '../../../core/raft/messages.ts';
import { Cluster } from './cluster.ts';
import type { Bench } from './harness.ts';

describe('three members', () => {
  it('a write is applied by all members, and only one state machine assumes leadership', () => {
    const cluster = new Cluster();
    const leader = cluster.elect();
    const outcomes: string[] = [];
    leader.put('a', outcomes);
    cluster.settle();
    expect(outcomes).toEqual(['a']);
    for (const { machine } of cluster.benches) expect(machine.values).toEqual(['a']);
    expect(cluster.benches.filter(({ machine }) => machine.leading.at(-1) === true)).toEqual([leader]);
  });

  it('the leader sends entries to followers while its own write is still in progress', () => {
    const cluster = new Cluster();
    const leader = cluster.elect();
    leader.put('a', []);
    leader.turn();
    expect(leader.wal.writes).toHaveLength(1);
    expect(leader.sentRaft.filter((message) => message.type === RaftMessageType.values.APPEND)).toHaveLength(2);
  });

  it('a follower forwards writes and reads to the leader, and responds after applying them locally', () => {
    const cluster = new Cluster();
    const leader = cluster.elect();
    const [follower] = cluster.followers;
    const outcomes: string[] = [];
    follower.put('a', outcomes);
    cluster.settle();
    expect(outcomes).toEqual(['a']);
    follower.node.linearizableRead(() => outcomes.push(...follower.machine.values));
    cluster.settle();
    expect(outcomes).toEqual(['a', 'a']);
    expect(follower.node.status().leader).toBe(leader.node.id);
    for (const { machine } of cluster.benches) expect(machine.values).toEqual(['a']);
  });

  it('a read waits for a quorum to confirm the leader, and reads in the same event loop turn share a round', () => {
    const cluster = new Cluster();
    const leader = cluster.elect();
    const outcomes: string[] = [];
    leader.read(outcomes, 'one');
    leader.read(outcomes, 'two');
    leader.turn();
    leader.read(outcomes, 'three');
    expect(leader.sentRaft.map((message) => message.context)).toEqual([1, 1]);
    expect(outcomes).toEqual([]);
    cluster.settle();
    expect(outcomes).toEqual(['one', 'two', 'three']);
  });

  it('a read on a new leader with a slow disk waits until the state machine has assumed leadership', () => {
    const cluster = new Cluster();
    const leading: (boolean | undefined)[] = [];
    let leader: Bench | undefined;
    for (let round = 0; round < 500; round++) {
      for (const bench of cluster.benches) {
        if (leader === undefined) bench.tick();
        bench.turn();
        if (bench !== leader) bench.wal.completeWrites();
      }
      cluster.deliverPending();
      if (leader !== undefined) continue;
      leader = cluster.benches.find(({ node }) => node.status().isLeader);
      leader?.node.linearizableRead(() => leading.push(leader?.machine.leading.at(-1)));
    }
    const { commitIndex, appliedIndex } = leader!.node.status();
    expect({ commitIndex, appliedIndex, leading }).toEqual({ commitIndex: 1, appliedIndex: 0, leading: [] });
    leader!.wal.completeWrites();
    expect(leading).toEqual([true]);
  });

  it.each([
    ['the catch-up entries', {}, false, 2],
    ['fewer entries when they are large', { catchupBytesMax: 0 }, false, 0],
    ['none while the disk has no space for the log', {}, true, 0],
  ])('the leader retains entries for followers: %s', (_, limits, isOutOfSpace, kept) => {
    const cluster = new Cluster({ limits: { catchupEntries: 2, commitTicks: 1, ...limits } });
    const leader = cluster.elect();
    for (let i = 0; i < 9; i++) leader.put(`${i}`, []);
    cluster.settle();
    leader.wal.isOutOfSpace = isOutOfSpace;
    cluster.tick(2);
    const { appliedIndex } = leader.node.status();
    expect({ appliedIndex, released: leader.wal.released }).toEqual({ appliedIndex: 10, released: 10 - kept });
  });

  it('a follower with a slow database accepts entries only up to its memory limit', () => {
    const cluster = new Cluster({ limits: { logBytesMax: 300, catchupEntries: 0 } });
    const leader = cluster.elect();
    const [follower] = cluster.followers;
    cluster.autoCompletesIo = (bench) => bench !== follower;
    for (let i = 0; i < 20; i++) {
      leader.put(`${i}`, []);
      cluster.settle();
      cluster.tick();
    }
    expect(follower.machine.values.length).toBeLessThan(leader.machine.values.length);
    cluster.autoCompletesIo = () => true;
    cluster.tick(5);
    expect(follower.machine.values).toEqual(leader.machine.values);
  });

  it('an isolated leader does not respond, and writes overwritten by its successor are later applied exactly once', () => {
    const cluster = new Cluster();
    const old = cluster.elect();
    cluster.isolatedIds.add(old.node.id);
    const outcomes: string[] = [];
    old.put('late', outcomes);
    old.put('late too', outcomes);
    old.read(outcomes);
    cluster.settle();
    expect(outcomes).toEqual([]);
    const leader = cluster.elect();
    expect(leader).not.toBe(old);
    const kept: string[] = [];
    leader.put('kept', kept);
    cluster.settle();
    expect(kept).toEqual(['kept']);
    old.node.linearizableRead(() => outcomes.push(...old.machine.values));
    cluster.heal();
    expect(outcomes.slice().sort()).toEqual(['kept', 'late', 'late too', 'read']);
    expect(old.machine.leading).toEqual([true, false]);
    for (const { machine } of cluster.benches) expect(machine.values).toEqual(['kept', 'late', 'late too']);
  });

  it('writes overwritten by entries of an older term are proposed again', () => {
    const cluster = new Cluster();
    const first = cluster.elect();
    // Append first-term entries that no other member has.
    cluster.isolatedIds.add(first.node.id);
    const outcomes: string[] = [];
    for (const key of ['a', 'b', 'c']) first.put(key, outcomes);
    cluster.settle();
    // Append second-term entries at the same indexes, again on only one member.
    cluster.drop(({ raft }) => raft?.type === RaftMessageType.values.APPEND && raft.from !== first.node.id);
    const second = cluster.elect();
    cluster.isolatedIds.add(second.node.id);
    for (const key of ['x', 'y', 'z']) second.put(key, outcomes);
    cluster.settle();
    expect(second.node.term).toBeGreaterThan(first.node.term);
    // The third member has neither set of entries, so the first member can be reelected with its own.
    cluster.isolatedIds.delete(first.node.id);
    cluster.tick(40);
    expect(cluster.leader).toBe(first);
    expect(outcomes).toEqual(['a', 'b', 'c']);
    cluster.heal();
    expect(outcomes).toEqual(['a', 'b', 'c', 'x', 'y', 'z']);
    for (const { machine } of cluster.benches) expect(machine.values).toEqual(['a', 'b', 'c', 'x', 'y', 'z']);
  });

  it('a leader without quorum steps down, and its requests wait until they time out', () => {
    const cluster = new Cluster();
    const leader = cluster.elect();
    cluster.isolatedIds.add(leader.node.id);
    leader.tick(20);
    expect({ isLeader: leader.node.status().isLeader, leading: leader.machine.leading.at(-1) }).toEqual({
      isLeader: false,
      leading: false,
    });
    const outcomes: string[] = [];
    leader.put('a', outcomes);
    leader.turn();
    expect(outcomes).toEqual([]);
    leader.tick(70);
    expect(outcomes).toEqual(['Timeout']);
  });
});
