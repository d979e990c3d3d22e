/** Queries that only the leader can answer: follower reads and lease time-to-live. */
import { describe, expect, it } from 'vitest';
import { RosterError } from '../../../core/errors.ts';
import { LeaderQueries } from '../../../core/node/leader-queries.ts';
import type { PeerMessage } from '../../../core/node/peer-message.ts';
import { Reads } from '../../../core/node/reads.ts';
import { RaftMessageType } from '../../../core/raft/messages.ts';
import { Cluster, hasField } from './cluster.ts';
import type { Bench, BenchOptions } from './harness.ts';

const isQuery = hasField('ask');
const isResponse = hasField('answer');
const { APPEND, APPEND_RESPONSE } = RaftMessageType.values;

function startCluster(options: BenchOptions = {}): { cluster: Cluster; leader: Bench; follower: Bench; other: Bench } {
  const cluster = new Cluster(options);
  const leader = cluster.elect();
  cluster.tick();
  const [follower, other] = cluster.followers;
  return { cluster, leader, follower, other };
}

function formatResult(result: object | number | undefined): string {
  if (result instanceof RosterError) return result.code;
  return typeof result === 'number' ? `${result} s` : JSON.stringify(result ?? 'done');
}

function renew(bench: Bench, lease: bigint, outcomes: string[]): void {
  bench.node.renewLease(lease, (result) => outcomes.push(formatResult(result)));
}

describe('a follower read', () => {
  it('sees every write that was acknowledged before it started', () => {
    const { cluster, leader, follower } = startCluster();
    const late = cluster.hold(({ raft, to }) => raft?.type === APPEND && to === follower.node.id);
    const outcomes: string[] = [];
    leader.put('a', outcomes);
    cluster.settle();
    expect(outcomes).toEqual(['a']);
    follower.node.linearizableRead(() => outcomes.push(`saw ${follower.machine.values}`));
    cluster.settle();
    expect(outcomes).toEqual(['a']);
    late.end();
    cluster.deliver(...late.messages);
    cluster.settle();
    expect(outcomes).toEqual(['a', 'saw a']);
  });

  it('completes without waiting for a tick', () => {
    const { cluster, follower } = startCluster();
    const outcomes: string[] = [];
    follower.read(outcomes);
    cluster.settle();
    expect(outcomes).toEqual(['read']);
  });

  it('shares a query with other reads from the same event loop turn, but not with later reads', () => {
    const { cluster, follower } = startCluster();
    const queries = cluster.watch(isQuery);
    const outcomes: string[] = [];
    for (const name of ['a', 'b']) follower.read(outcomes, name);
    follower.turn();
    follower.read(outcomes, 'c');
    cluster.settle();
    expect(outcomes).toEqual(['a', 'b', 'c']);
    expect(queries).toHaveLength(2);
  });

  it.each([
    ['query', isQuery],
    ['answer', isResponse],
  ])('resends the query if the %s was lost', (_, matches) => {
    const { cluster, follower } = startCluster();
    const queries = cluster.watch(isQuery);
    cluster.drop(matches, 1);
    const outcomes: string[] = [];
    follower.read(outcomes);
    cluster.settle();
    cluster.tick(2);
    expect({ asksCount: queries.length, outcomes }).toEqual({ asksCount: 1, outcomes: [] });
    cluster.tick();
    expect({ asksCount: queries.length, outcomes }).toEqual({ asksCount: 2, outcomes: ['read'] });
    expect(queries[1]).toEqual(queries[0]);
    cluster.tick(5);
    expect(queries).toHaveLength(2);
  });

  it('completes only once when every message is duplicated', () => {
    const { cluster, follower } = startCluster();
    cluster.rewrite(
      () => true,
      (message) => [message, message],
    );
    const outcomes: string[] = [];
    follower.read(outcomes);
    cluster.settle();
    cluster.tick(5);
    expect(outcomes).toEqual(['read']);
  });

  it('is not served by a deposed leader that cannot reach a quorum', () => {
    const { cluster, leader, follower } = startCluster();
    const queries = cluster.hold(isQuery);
    const responses = cluster.watch(isResponse);
    const outcomes: string[] = [];
    follower.read(outcomes);
    cluster.settle();
    const next = cluster.deposeLeader();
    next.put('a', []);
    cluster.settle();
    // The old leader has not noticed that it was deposed, and receives only the query.
    cluster.deliver(...queries.messages.filter(({ to }) => to === leader.node.id));
    for (const bench of cluster.benches) bench.settle();
    const readIndexes = leader.sent.filter(isResponse).map(({ answer }) => answer?.read_index);
    expect({ said: readIndexes, outcomes }).toEqual({ said: [], outcomes: [] });
    queries.end();
    cluster.heal();
    expect(outcomes).toEqual(['read']);
    expect(new Set(responses.map(({ from }) => from))).not.toContain(leader.node.id);
  });

  it('is served by the next leader', () => {
    const { cluster, leader, follower } = startCluster();
    cluster.isolatedIds.add(leader.node.id);
    const outcomes: string[] = [];
    follower.node.linearizableRead(() => outcomes.push(`saw ${follower.machine.values}`));
    cluster.settle();
    const next = cluster.elect();
    next.put('a', []);
    cluster.tick(4);
    expect(outcomes).toEqual(['saw a']);
  });

  it('retries after a response from a member that is not the leader', () => {
    const { cluster, follower, other } = startCluster();
    let queryCount = 0;
    cluster.rewrite(isQuery, (message) => [queryCount++ === 0 ? { ...message, to: other.node.id } : message]);
    const responses = cluster.watch(isResponse);
    const outcomes: string[] = [];
    follower.read(outcomes);
    cluster.settle();
    expect(responses.map(({ answer }) => answer!.error?.text)).toEqual(['etcdserver: not leader']);
    expect(outcomes).toEqual([]);
    cluster.tick(3);
    expect(outcomes).toEqual(['read']);
  });

  it('waits until a new leader knows its commit index', () => {
    const { cluster, leader, follower } = startCluster();
    const outcomes: string[] = [];
    leader.put('a', outcomes);
    cluster.settle();
    const reader = cluster.deposeLeader() === follower ? cluster.followers[0] : follower;
    const late = cluster.hold(({ raft }) => raft?.type === APPEND_RESPONSE);
    cluster.restart(cluster.leader.node.id);
    cluster.elect();
    reader.node.linearizableRead(() => outcomes.push(`saw ${reader.machine.values}`));
    cluster.tick(5);
    expect(outcomes).toEqual(['a']);
    late.end();
    cluster.tick(5);
    expect(outcomes).toEqual(['a', 'saw a']);
  });

  it('times out only once and ignores a late response', () => {
    const { cluster, follower } = startCluster({ config: { requestTimeoutMs: 500 } });
    const responses = cluster.hold(isResponse);
    const outcomes: string[] = [];
    follower.read(outcomes);
    cluster.settle();
    cluster.tick(4);
    expect(outcomes).toEqual([]);
    cluster.tick();
    expect(outcomes).toEqual(['Timeout']);
    responses.end();
    cluster.deliver(...responses.messages);
    cluster.tick(10);
    expect(outcomes).toEqual(['Timeout']);
  });
});

describe('a lease', () => {
  it('is renewed only by the leader, even when requested through a follower', () => {
    const { cluster, leader, follower } = startCluster();
    leader.machine.leases.set(5n, 60);
    const outcomes: string[] = [];
    renew(follower, 5n, outcomes);
    renew(follower, 6n, outcomes);
    renew(leader, 5n, outcomes);
    cluster.settle();
    expect(outcomes.sort()).toEqual(['0 s', '60 s', '60 s']);
    expect({
      leaderMachineRenewed: leader.machine.renewedLeaseIds.sort(),
      followerMachineRenewed: follower.machine.renewedLeaseIds,
    }).toEqual({ leaderMachineRenewed: [5n, 5n, 6n], followerMachineRenewed: [] });
  });

  it('has the remaining TTL that the leader reports', () => {
    const { cluster, leader, follower } = startCluster();
    leader.machine.leases.set(5n, 60);
    const found: unknown[] = [];
    const queryTtl = (lease: bigint, keys: boolean) =>
      follower.node.leaseTimeToLive(lease, keys, (result) => {
        if (result instanceof RosterError) throw result;
        found.push([result.ID, result.TTL, result.grantedTTL, result.keys]);
      });
    queryTtl(5n, true);
    queryTtl(5n, false);
    queryTtl(6n, true);
    cluster.settle();
    expect(found).toEqual([
      [5n, 60, 60, ['key']],
      [5n, 60, 60, []],
      [6n, -1, 0, []],
    ]);
  });

  it('is renewed by the new leader, not by a deposed leader', () => {
    const { cluster, leader } = startCluster();
    leader.machine.leases.set(5n, 60);
    cluster.isolatedIds.add(leader.node.id);
    const outcomes: string[] = [];
    renew(leader, 5n, outcomes);
    cluster.settle();
    const next = cluster.elect();
    next.machine.leases.set(5n, 60);
    expect(outcomes).toEqual([]);
    cluster.heal();
    cluster.tick(3);
    expect(outcomes).toEqual(['60 s']);
    expect({
      leaderMachineRenewed: leader.machine.renewedLeaseIds,
      nextMachineRenewed: next.machine.renewedLeaseIds,
    }).toEqual({
      leaderMachineRenewed: [],
      nextMachineRenewed: [5n],
    });
  });

  it('is renewed locally if the member became leader after sending the query', () => {
    const { cluster, leader, follower } = startCluster();
    follower.machine.leases.set(5n, 60);
    cluster.drop(isQuery);
    const outcomes: string[] = [];
    renew(follower, 5n, outcomes);
    cluster.settle();
    leader.node.transferLeadership(follower.node.id, () => {});
    cluster.settle();
    expect(follower.isLeader).toBe(true);
    cluster.tick();
    expect(outcomes).toEqual(['60 s']);
  });

  it('is renewed as soon as there is a leader', () => {
    const cluster = new Cluster();
    const outcomes: string[] = [];
    for (const bench of cluster.benches) {
      bench.machine.leases.set(5n, 60);
      renew(bench, 5n, outcomes);
    }
    cluster.settle();
    cluster.elect();
    cluster.tick();
    expect(outcomes).toEqual(['60 s', '60 s', '60 s']);
  });

  it('is renewed by the next leader if the current leader is shutting down', () => {
    const { cluster, leader, follower } = startCluster();
    for (const { machine } of cluster.benches) machine.leases.set(5n, 60);
    cluster.hold(({ raft }) => raft?.type === APPEND_RESPONSE);
    leader.put('pending', []);
    cluster.settle();
    leader.node.stop(() => {});
    const responses = cluster.watch(isResponse);
    const outcomes: string[] = [];
    renew(follower, 5n, outcomes);
    cluster.settle();
    expect(responses.map(({ answer }) => answer!.error?.text)).toEqual(['etcdserver: server stopped']);
    expect(outcomes).toEqual([]);
    cluster.heal();
    cluster.isolatedIds.add(leader.node.id);
    cluster.elect();
    cluster.tick(3);
    expect(outcomes).toEqual(['60 s']);
  });

  it('cannot be renewed or queried without a leader, so both requests time out', () => {
    const cluster = new Cluster({ config: { requestTimeoutMs: 500 } });
    const { node } = cluster.bench(1);
    const outcomes: string[] = [];
    renew(cluster.bench(1), 5n, outcomes);
    node.leaseTimeToLive(5n, false, (result) => outcomes.push(formatResult(result)));
    cluster.bench(1).tick(5);
    expect(outcomes).toEqual(['Timeout', 'Timeout']);
  });
});

describe('a query', () => {
  it('fails with an error if its kind is unknown', () => {
    const { cluster, leader, follower } = startCluster();
    const ask: PeerMessage = { from: follower.node.id, to: leader.node.id, ask: { number: 1n }, snapshot: 0n };
    const responses = cluster.watch(isResponse);
    cluster.deliver(ask);
    cluster.settle();
    expect(responses.map(({ answer }) => [answer!.number, answer!.error?.status])).toEqual([[1n, 12]]);
  });
});

describe('limits', () => {
  it('pending queries are limited, and completed queries free up capacity', () => {
    const { cluster, follower } = startCluster({ limits: { readsPendingMax: 2 } });
    const outcomes: string[] = [];
    for (const lease of [1n, 2n, 3n]) renew(follower, lease, outcomes);
    expect(outcomes).toEqual(['RequestTooManyRequests']);
    cluster.settle();
    renew(follower, 4n, outcomes);
    cluster.settle();
    expect(outcomes).toEqual(['RequestTooManyRequests', '0 s', '0 s', '0 s']);
  });

  it('reads wait for capacity before sending their query', () => {
    const { cluster, follower } = startCluster({ limits: { readsPendingMax: 1 } });
    const held = cluster.hold(isQuery);
    const outcomes: string[] = [];
    renew(follower, 1n, outcomes);
    follower.read(outcomes);
    cluster.settle();
    expect(held.messages).toHaveLength(1);
    held.end();
    cluster.deliver(...held.messages);
    cluster.tick();
    expect(outcomes).toEqual(['0 s', 'read']);
  });

  it('queries that time out before a leader is elected are discarded', () => {
    const queries = new LeaderQueries(2);
    const outcomes: string[] = [];
    for (let tick = 0; tick < 10; tick++) {
      queries.add({ number: BigInt(tick) }, (answer) => outcomes.push(formatResult(answer)), tick + 1);
      queries.expire(tick);
    }
    expect(queries.takeUnsent(2n, 10).map(({ number }) => number)).toEqual([9n]);
    expect(outcomes).toEqual(Array.from({ length: 9 }, () => 'Timeout'));
  });

  it('the leader limits the number of pending follower reads', () => {
    const reads = new Reads(2);
    const answered: string[] = [];
    for (const name of ['a', 'b', 'c']) reads.enqueueRemote((index) => answered.push(`${name} ${index}`));
    reads.confirmRound(reads.beginRound()!, 7);
    expect(answered).toEqual(['a 7', 'b 7']);
  });
});
