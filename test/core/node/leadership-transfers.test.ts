/** Leadership transfers and member shutdown. */
import { describe, expect, it } from 'vitest';
import { GrpcStatus, type RosterError } from '../../../core/errors.ts';
import { RaftMessageType } from '../../../core/raft/messages.ts';
import { Cluster, hasField } from './cluster.ts';
import { type Bench, type BenchOptions, member, toOutcome } from './harness.ts';

const { APPEND, HEARTBEAT, TIMEOUT_NOW } = RaftMessageType.values;

const TRANSFER_TIMEOUT_MESSAGE = 'etcdserver: request timed out, leader transfer took too long';

function startCluster(options: BenchOptions = {}): { cluster: Cluster; leader: Bench; follower: Bench; other: Bench } {
  const cluster = new Cluster(options);
  const leader = cluster.elect();
  cluster.tick();
  const [follower, other] = cluster.followers;
  return { cluster, leader, follower, other };
}

function transfer(bench: Bench, to: bigint, outcomes: string[]): void {
  bench.node.transferLeadership(to, (error) => outcomes.push(error?.message ?? 'done'));
}

describe('a leadership transfer', () => {
  it('completes when the target becomes leader', () => {
    const { cluster, leader, follower } = startCluster();
    const outcomes: string[] = [];
    transfer(leader, follower.node.id, outcomes);
    transfer(leader, follower.node.id, outcomes);
    expect(outcomes).toEqual([]);
    cluster.settle();
    expect({ outcomes, followerIsLeader: follower.isLeader, leaderIsLeader: leader.isLeader }).toEqual({
      outcomes: ['done', 'done'],
      followerIsLeader: true,
      leaderIsLeader: false,
    });
    expect(leader.node.status().leader).toBe(follower.node.id);
    expect({ leaderMachineLeads: leader.machine.isLeader, followerMachineLeads: follower.machine.isLeader }).toEqual({
      leaderMachineLeads: false,
      followerMachineLeads: true,
    });
  });

  it('completes immediately if the target is already the leader', () => {
    const { leader } = startCluster();
    const outcomes: string[] = [];
    transfer(leader, leader.node.id, outcomes);
    expect({ outcomes, isLeader: leader.isLeader }).toEqual({ outcomes: ['done'], isLeader: true });
  });

  it('is rejected by a member that is not the leader', () => {
    const { follower, other } = startCluster();
    const outcomes: string[] = [];
    transfer(follower, other.node.id, outcomes);
    const alone = new Cluster().bench(1);
    transfer(alone, 2n, outcomes);
    expect(outcomes).toEqual(['etcdserver: not leader', 'etcdserver: no leader']);
  });

  it('is rejected if the target is unknown or a learner', () => {
    const { cluster, leader } = startCluster();
    leader.node.changeMembers({ add: member(4n, true) }, () => {});
    cluster.settle();
    const outcomes: string[] = [];
    for (const to of [4n, 9n]) transfer(leader, to, outcomes);
    expect(outcomes).toEqual(['etcdserver: bad leader transferee', 'etcdserver: bad leader transferee']);
  });

  it('times out without a leader change if the target is unreachable', () => {
    const { cluster, leader, follower } = startCluster();
    cluster.isolatedIds.add(follower.node.id);
    const outcomes: string[] = [];
    leader.node.transferLeadership(follower.node.id, (error) => {
      outcomes.push(error!.message);
      expect((error as RosterError).status).toBe(GrpcStatus.UNKNOWN);
    });
    leader.put('a', outcomes);
    cluster.settle();
    cluster.tick(9);
    expect(outcomes).toEqual([]);
    cluster.tick(2);
    expect(outcomes.sort()).toEqual(['a', TRANSFER_TIMEOUT_MESSAGE]);
    expect(leader.isLeader).toBe(true);
  });

  it('fails when another member becomes leader', () => {
    const { cluster, leader, follower, other } = startCluster();
    cluster.drop(({ raft, to }) => raft?.type === TIMEOUT_NOW && to === follower.node.id);
    const outcomes: string[] = [];
    transfer(leader, follower.node.id, outcomes);
    cluster.settle();
    const raft = { type: HEARTBEAT, from: other.node.id, to: leader.node.id, term: leader.node.term + 1, log_term: 0 };
    const rest = {
      index: 0,
      entries: [],
      commit: 0,
      reject: false,
      reject_hint: 0,
      context: 0,
      refill: 0n,
      quiet: false,
    };
    const message = { ...raft, ...rest, transfer: false, needs_snapshot: false };
    leader.node.step({ from: other.node.id, to: leader.node.id, raft: message, snapshot: 0n });
    leader.turn();
    expect(outcomes).toEqual([TRANSFER_TIMEOUT_MESSAGE]);
  });

  it('takes no longer than the request timeout', () => {
    const { cluster, leader, follower } = startCluster({ config: { requestTimeoutMs: 500 } });
    const outcomes: string[] = [];
    cluster.isolatedIds.add(follower.node.id);
    transfer(leader, follower.node.id, outcomes);
    leader.tick(4);
    expect(outcomes).toEqual([]);
    leader.tick();
    expect(outcomes).toEqual([TRANSFER_TIMEOUT_MESSAGE]);
  });

  it('delays requests and forwards each to the next leader exactly once', () => {
    const { cluster, leader, follower, other } = startCluster();
    const held = cluster.hold(({ raft }) => raft?.type === TIMEOUT_NOW);
    transfer(leader, follower.node.id, []);
    const outcomes: string[] = [];
    leader.put('a', outcomes);
    other.put('b', outcomes);
    cluster.settle();
    expect({ outcomes, commitIndex: leader.node.status().commitIndex }).toEqual({ outcomes: [], commitIndex: 1 });
    held.end();
    cluster.deliver(held.messages[0]!);
    cluster.settle();
    cluster.tick(3);
    expect(outcomes.sort()).toEqual(['a', 'b']);
    for (const { machine } of cluster.benches) expect([...machine.values].sort()).toEqual(['a', 'b']);
  });

  it('waits until the target has caught up', () => {
    const { cluster, leader, follower } = startCluster();
    const late = cluster.hold(({ raft, to }) => raft?.type === APPEND && to === follower.node.id);
    leader.put('a', []);
    cluster.settle();
    const outcomes: string[] = [];
    transfer(leader, follower.node.id, outcomes);
    cluster.settle();
    expect({ outcomes, isLeader: leader.isLeader }).toEqual({ outcomes: [], isLeader: true });
    late.end();
    cluster.deliver(...late.messages);
    cluster.settle();
    expect({ outcomes, isLeader: follower.isLeader, machine: follower.machine.values }).toEqual({
      outcomes: ['done'],
      isLeader: true,
      machine: ['a'],
    });
  });
});

describe('a transfer to a successor', () => {
  it('chooses the member with the longest log', () => {
    for (const behind of [0, 1]) {
      const { cluster, leader } = startCluster();
      const lagging = cluster.followers[behind]!;
      const successor = cluster.followers[1 - behind]!;
      cluster.drop(({ raft, to }) => raft?.type === APPEND && to === lagging.node.id);
      leader.put('a', []);
      cluster.tick(2);
      const outcomes: string[] = [];
      leader.node.transferToSuccessor((error) => outcomes.push(error?.message ?? 'done'));
      cluster.settle();
      expect({ outcomes, isLeader: successor.isLeader }).toEqual({ outcomes: ['done'], isLeader: true });
    }
  });

  it('never chooses a learner or an inactive member, regardless of log length', () => {
    const { cluster, leader, follower, other } = startCluster();
    leader.node.changeMembers({ add: member(4n, true) }, () => {});
    cluster.join(4n);
    cluster.tick(5);
    const late = cluster.hold(({ raft, to }) => raft?.type === APPEND && to === other.node.id);
    leader.put('a', []);
    cluster.settle();
    cluster.isolatedIds.add(follower.node.id);
    cluster.tick(12);
    const outcomes: string[] = [];
    leader.node.transferToSuccessor((error) => outcomes.push(error?.message ?? 'done'));
    late.end();
    cluster.deliver(...late.messages);
    cluster.settle();
    expect({ outcomes, isLeader: other.isLeader }).toEqual({ outcomes: ['done'], isLeader: true });
  });

  it('completes immediately if there is no successor or the member is not the leader', () => {
    const outcomes: string[] = [];
    const { cluster, leader, follower } = startCluster();
    follower.node.transferToSuccessor(() => outcomes.push('follower'));
    for (const { node } of cluster.followers) cluster.isolatedIds.add(node.id);
    leader.tick(12);
    leader.node.transferToSuccessor(() => outcomes.push('last'));
    expect({ outcomes, isLeader: leader.isLeader }).toEqual({ outcomes: ['follower', 'last'], isLeader: true });
  });

  it('lets all requests succeed if the leader then shuts down', () => {
    const { cluster, leader, follower } = startCluster();
    const outcomes: string[] = [];
    for (const bench of cluster.benches) bench.put(`${bench.node.id}`, outcomes);
    leader.node.transferToSuccessor(() => leader.node.stop(() => outcomes.push('stopped')));
    cluster.settle();
    cluster.isolatedIds.add(leader.node.id);
    cluster.tick(3);
    expect(outcomes.sort()).toEqual(['1', '2', '3', 'stopped']);
    follower.put('on', outcomes);
    cluster.tick();
    expect(outcomes.at(-1)).toBe('on');
  });
});

describe('shutdown', () => {
  /** Submits every kind of request that can be left pending, and returns the request count. */
  function submitAllRequestKinds(bench: Bench, outcomes: string[]): number {
    const recordOutcome = (result: unknown) =>
      outcomes.push(result instanceof Error ? toOutcome(result as RosterError) : 'ok');
    bench.put('a', outcomes);
    bench.turn();
    bench.put('b', outcomes);
    bench.node.changeMembers({ add: member(8n, true) }, recordOutcome);
    bench.node.changeMembers({ add: member(9n, true) }, recordOutcome);
    bench.read(outcomes);
    bench.node.renewLease(1n, recordOutcome);
    bench.node.leaseTimeToLive(1n, false, recordOutcome);
    return 7;
  }

  it.each(['leader', 'follower'] as const)(
    'completes on an isolated %s after every pending request has timed out once',
    (role) => {
      const fixture = startCluster({ config: { requestTimeoutMs: 500 } });
      const { cluster } = fixture;
      const bench = fixture[role];
      for (const { node } of cluster.benches) if (node.id !== bench.node.id) cluster.isolatedIds.add(node.id);
      const outcomes: string[] = [];
      const count = submitAllRequestKinds(bench, outcomes);
      bench.settle();
      let stopped = 0;
      bench.node.stop(() => stopped++);
      for (let tick = 0; tick < 8; tick++) {
        bench.tick();
        bench.settle();
        while (bench.machine.commits.length > 0) bench.machine.finishCommit();
      }
      expect(outcomes).toEqual(Array.from({ length: count }, () => 'Timeout'));
      expect({ stopped, closed: bench.wal.closed }).toEqual({ stopped: 1, closed: true });
      expect(bench.fatal).toEqual([]);
    },
  );

  it('completes on a member that has never seen a leader, after pending requests time out', () => {
    const cluster = new Cluster({ config: { requestTimeoutMs: 500 } });
    const bench = cluster.bench(1);
    const outcomes: string[] = [];
    const count = submitAllRequestKinds(bench, outcomes);
    let stopped = 0;
    bench.node.stop(() => stopped++);
    for (let tick = 0; tick < 8; tick++) {
      bench.tick();
      bench.settle();
    }
    expect({ outcomes, stopped }).toEqual({ outcomes: Array.from({ length: count }, () => 'Timeout'), stopped: 1 });
  });

  it('waits for forwarded requests', () => {
    const { cluster, follower } = startCluster();
    const held = cluster.hold(hasField('forward'));
    const outcomes: string[] = [];
    follower.put('a', outcomes);
    cluster.settle();
    follower.node.stop(() => outcomes.push('stopped'));
    cluster.settle();
    expect(outcomes).toEqual([]);
    held.end();
    cluster.deliver(...held.messages);
    cluster.settle();
    expect(outcomes).toEqual(['a', 'stopped']);
  });

  it('fails pending and new transfers', () => {
    const { cluster, leader, follower } = startCluster();
    cluster.isolatedIds.add(follower.node.id);
    const outcomes: string[] = [];
    transfer(leader, follower.node.id, outcomes);
    leader.node.stop(() => {});
    expect(outcomes).toEqual(['etcdserver: server stopped']);
    transfer(leader, follower.node.id, outcomes);
    expect(outcomes).toHaveLength(2);
  });

  it('fails every pending request after a write failure, on both the leader and a follower', () => {
    for (const role of ['leader', 'follower'] as const) {
      const fixture = startCluster();
      const bench = fixture[role];
      for (const { node } of fixture.cluster.benches)
        if (node.id !== bench.node.id) fixture.cluster.isolatedIds.add(node.id);
      const outcomes: string[] = [];
      const count = submitAllRequestKinds(bench, outcomes);
      bench.turn();
      if (role === 'leader') bench.wal.fail(new Error('EIO: i/o error'));
      else {
        bench.machine.pendingWrites = 1;
        bench.tick();
        bench.machine.finishCommit(new Error('EIO: i/o error'));
      }
      expect(outcomes).toEqual(Array.from({ length: count }, () => 'Stopped'));
      expect(bench.fatal).toHaveLength(1);
    }
  });
});
