/**
 * Requests that a follower forwards to the leader. Each is applied at most once, even if messages are lost, duplicated
 * or delayed.
 */
import { describe, expect, it } from 'vitest';
import { ForwardInbox, TRACKED_FORWARDS_MAX, TRACKED_RUNS_MAX } from '../../../core/node/forward-inbox.ts';
import { FORWARD_BYTES_MAX, FORWARDS_UNACKED_MAX } from '../../../core/node/forwards.ts';
import type { Forward, PeerMessage } from '../../../core/node/peer-message.ts';
import { ENTRY_OVERHEAD_BYTES } from '../../../core/raft/log.ts';
import { newMessage, RaftMessageType } from '../../../core/raft/messages.ts';
import { Cluster, hasField } from './cluster.ts';
import { type Bench, put } from './harness.ts';

const { APPEND, APPEND_RESPONSE, HEARTBEAT } = RaftMessageType.values;

function isForward({ forward }: PeerMessage): boolean {
  return forward !== undefined;
}

function isAppendTo(id: bigint): (message: PeerMessage) => boolean {
  return ({ raft, to }) => raft?.type === APPEND && to === id;
}

/** Deposes `bench` by sending it a heartbeat from a leader with a later term. */
function forceStepDown(bench: Bench, by: bigint): void {
  const raft = { ...newMessage(HEARTBEAT, bench.node.id, bench.node.term + 1), from: by };
  bench.node.step({ from: by, to: bench.node.id, raft, snapshot: 0n });
}

function startCluster(limits = {}): { cluster: Cluster; leader: Bench; follower: Bench; other: Bench } {
  const cluster = new Cluster(limits);
  const leader = cluster.elect();
  cluster.tick();
  const [follower, other] = cluster.followers;
  return { cluster, leader, follower, other };
}

function expectReplicatedValues(cluster: Cluster): string[] {
  const [first, ...others] = cluster.benches;
  for (const { machine } of others) expect(machine.values).toEqual(first!.machine.values);
  return first!.machine.values;
}

describe('a forwarded request', () => {
  it('is batched with other requests from the same event loop turn', () => {
    const { cluster, follower } = startCluster();
    const forwards = cluster.watch(isForward);
    const outcomes: string[] = [];
    for (const key of ['a', 'b', 'c']) follower.put(key, outcomes);
    cluster.settle();
    expect(forwards.map(({ forward }) => forward!.requests.length)).toEqual([3]);
    expect(outcomes).toEqual(['a', 'b', 'c']);
  });

  it('goes into a separate message if the batch would be too large', () => {
    const { cluster, follower } = startCluster();
    const forwards = cluster.watch(isForward);
    const outcomes: string[] = [];
    const half = 'x'.repeat(FORWARD_BYTES_MAX / 2);
    for (const key of ['a', half, half, 'b']) follower.put(key, outcomes);
    cluster.settle();
    expect(forwards.map(({ forward }) => forward!.requests.length)).toEqual([2, 2]);
    expect(outcomes).toEqual(['a', half, half, 'b']);
  });

  it('is applied once when every message arrives twice', () => {
    const { cluster, follower } = startCluster();
    cluster.rewrite(
      () => true,
      (message) => [message, message],
    );
    const outcomes: string[] = [];
    follower.put('a', outcomes);
    cluster.settle();
    follower.put('b', outcomes);
    cluster.settle();
    expect(outcomes).toEqual(['a', 'b']);
    expect(expectReplicatedValues(cluster)).toEqual(['a', 'b']);
  });

  it('is resent with the same batch number if it was lost', () => {
    const { cluster, follower } = startCluster();
    const forwards: PeerMessage[] = [];
    cluster.rewrite(isForward, (message) => {
      forwards.push(message);
      return forwards.length === 1 ? [] : [message];
    });
    const outcomes: string[] = [];
    follower.put('a', outcomes);
    cluster.settle();
    cluster.tick(2);
    expect({ forwardsCount: forwards.length, outcomes }).toEqual({ forwardsCount: 1, outcomes: [] });
    cluster.tick();
    expect(outcomes).toEqual(['a']);
    expect(forwards).toHaveLength(2);
    expect(forwards[1]).toEqual(forwards[0]);
    cluster.tick(10);
    expect(forwards).toHaveLength(2);
    expect(expectReplicatedValues(cluster)).toEqual(['a']);
  });

  it('is resent if the reply was lost, and is applied only once', () => {
    const { cluster, leader, follower } = startCluster();
    cluster.drop(hasField('forward_reply'), 1);
    const late = cluster.hold(isAppendTo(follower.node.id));
    const forwards = cluster.watch(isForward);
    const outcomes: string[] = [];
    follower.put('a', outcomes);
    cluster.settle();
    cluster.tick(3);
    expect({ forwardsCount: forwards.length, machine: leader.machine.values, outcomes }).toEqual({
      forwardsCount: 2,
      machine: ['a'],
      outcomes: [],
    });
    // Meanwhile, another request is repeatedly dropped.
    const { batch } = forwards[0]!.forward!;
    const end = cluster.drop(({ forward }) => forward !== undefined && forward.batch !== batch);
    follower.put('b', []);
    cluster.tick(10);
    expect(forwards.filter(({ forward }) => forward!.batch === batch)).toHaveLength(2);
    expect(forwards.length).toBeGreaterThan(3);
    end();
    late.end();
    cluster.deliver(...late.messages);
    cluster.settle();
    expect(outcomes).toEqual(['a']);
    cluster.tick(4);
    expect(expectReplicatedValues(cluster)).toEqual(['a', 'b']);
  });

  it('is not reapplied from a delayed duplicate, before or after the leader forgets its batch number', () => {
    const { cluster, follower } = startCluster();
    const forwards = cluster.watch(isForward);
    const outcomes: string[] = [];
    follower.put('a', outcomes);
    cluster.settle();
    cluster.deliver(forwards[0]!);
    cluster.settle();
    follower.put('b', outcomes);
    cluster.settle();
    expect(forwards[1]!.forward!.floor).toBeGreaterThan(forwards[0]!.forward!.batch);
    cluster.deliver(forwards[0]!, forwards[1]!, forwards[0]!);
    cluster.settle();
    expect(outcomes).toEqual(['a', 'b']);
    expect(expectReplicatedValues(cluster)).toEqual(['a', 'b']);
  });

  it('completes when its entry is applied, even before the leader replies', () => {
    const { cluster, follower } = startCluster();
    const replies = cluster.hold(hasField('forward_reply'));
    const outcomes: string[] = [];
    follower.put('a', outcomes);
    cluster.settle();
    expect(outcomes).toEqual(['a']);
    cluster.deliver(...replies.messages);
    cluster.tick(5);
    expect(outcomes).toEqual(['a']);
  });

  it('waits while there is no leader', () => {
    const cluster = new Cluster();
    const outcomes: string[] = [];
    for (const bench of cluster.benches) bench.put(`${bench.node.id}`, outcomes);
    cluster.settle();
    expect(outcomes).toEqual([]);
    cluster.elect();
    cluster.tick();
    expect(outcomes.sort()).toEqual(['1', '2', '3']);
  });

  it('is rejected if it cannot be decoded, and does not stop the cluster', () => {
    const { cluster, leader, follower } = startCluster();
    const replies = cluster.watch(hasField('forward_reply'));
    const forward: Forward = {
      term: leader.node.term,
      batch: 1n,
      floor: 1n,
      run: 1n,
      requests: [new Uint8Array([0xff])],
    };
    cluster.deliver({ from: follower.node.id, to: leader.node.id, forward, snapshot: 0n });
    cluster.settle();
    expect(replies.map(({ forward_reply }) => forward_reply?.error !== undefined)).toEqual([true]);
    const outcomes: string[] = [];
    follower.put('a', outcomes);
    cluster.settle();
    expect(outcomes).toEqual(['a']);
  });
});

describe('a rejection', () => {
  it('reaches the caller and also applies to duplicates, and the retry gets a new batch number', () => {
    const { cluster, leader, follower } = startCluster({ limits: { proposalsPendingMax: 1 } });
    const forwards = cluster.watch(isForward);
    const [outcomes, own]: string[][] = [[], []];
    leader.put('own', own!);
    follower.put('a', outcomes!);
    follower.turn();
    cluster.deliverPending();
    cluster.settle();
    expect({ outcomes, own }).toEqual({ outcomes: ['RequestTooManyRequests'], own: ['own'] });
    // There is capacity now, but the duplicate is still rejected.
    cluster.deliver(forwards[0]!);
    cluster.settle();
    follower.put('a', outcomes!);
    cluster.settle();
    expect(outcomes).toEqual(['RequestTooManyRequests', 'a']);
    expect(forwards[1]!.forward!.batch).not.toBe(forwards[0]!.forward!.batch);
    expect(expectReplicatedValues(cluster)).toEqual(['own', 'a']);
  });

  it('is sent when the leader cannot trim its log fast enough', () => {
    const { cluster, leader, follower } = startCluster({ limits: { logBytesMax: 300, catchupEntries: 0 } });
    cluster.autoCompletesIo = () => false;
    const outcomes: string[] = [];
    for (let i = 0; outcomes.at(-1) !== 'RequestTooManyRequests'; i++) {
      expect(i).toBeLessThan(20);
      follower.put(`${i}`, outcomes);
      cluster.settle();
      follower.tick();
      if (follower.machine.commits.length > 0) follower.machine.finishCommit();
    }
    leader.tick();
    leader.machine.finishCommit();
    follower.put('later', outcomes);
    cluster.settle();
    expect(outcomes.at(-1)).toBe('later');
  });

  it('does not fail a request from a later term', () => {
    const { cluster, follower } = startCluster();
    cluster.drop(hasField('forward_reply'));
    const late = cluster.hold(isAppendTo(follower.node.id));
    const forwards = cluster.watch(isForward);
    const outcomes: string[] = [];
    follower.put('a', outcomes);
    cluster.settle();
    const { batch, term } = forwards[0]!.forward!;
    const error = { status: 2, text: 'etcdserver: too many requests' };
    const { from, to } = forwards[0]!;
    cluster.deliver({ from: to, to: from, forward_reply: { term: term - 1, batch, error }, snapshot: 0n });
    late.end();
    cluster.deliver(...late.messages);
    cluster.settle();
    expect(outcomes).toEqual(['a']);
  });
});

describe('when the leader changes', () => {
  it.each([
    ['had the request in its log', undefined],
    ['never received it', isForward],
  ])('a request is proposed to the new leader once if the old one %s', (_, dropFilter) => {
    const { cluster, leader, follower } = startCluster();
    const forwards = cluster.watch(isForward);
    if (dropFilter !== undefined) cluster.drop(dropFilter, 1);
    // None of the old leader's appends reach the other members.
    const end = cluster.drop(({ raft, from }) => raft?.type === APPEND && from === leader.node.id);
    const outcomes: string[] = [];
    follower.put('a', outcomes);
    cluster.settle();
    const next = cluster.deposeLeader();
    end();
    cluster.tick();
    expect(outcomes).toEqual(['a']);
    cluster.heal();
    cluster.deliver(...forwards);
    cluster.tick(3);
    expect(outcomes).toEqual(['a']);
    expect(expectReplicatedValues(cluster)).toEqual(['a']);
    if (next === follower) expect(forwards).toHaveLength(1);
    else expect(forwards.map(({ to }) => to)).toEqual([leader.node.id, next.node.id]);
  });

  it("a request already in the new leader's log is not forwarded again", () => {
    const { cluster, leader, follower, other } = startCluster();
    const late = cluster.hold(isAppendTo(follower.node.id));
    cluster.drop(({ raft, from }) => raft?.type === APPEND_RESPONSE && from === other.node.id);
    const forwards = cluster.watch(isForward);
    const outcomes: string[] = [];
    follower.put('a', outcomes);
    cluster.settle();
    expect({ machine: leader.machine.values, outcomes }).toEqual({ machine: [], outcomes: [] });
    late.end();
    cluster.isolatedIds.add(leader.node.id);
    // Only this follower has the entry, so only it can win the election.
    cluster.tick(60);
    expect(other.isLeader).toBe(true);
    cluster.heal();
    expect(outcomes).toEqual(['a']);
    expect(forwards).toHaveLength(1);
    expect(expectReplicatedValues(cluster)).toEqual(['a']);
  });

  it('the old leader forwards its own requests, but not those of other members', () => {
    const { cluster, leader, follower, other } = startCluster();
    const own: string[] = [];
    leader.put('own', own);
    leader.turn();
    const outcomes: string[] = [];
    follower.put('a', outcomes);
    follower.turn();
    cluster.deliverPending();
    leader.turn();
    leader.put('too', own);
    forceStepDown(leader, other.node.id);
    leader.turn();
    const forwarded = leader.sent.filter(isForward);
    expect(forwarded.map(({ forward }) => forward!.requests.length)).toEqual([1]);
    // The old leader must not propose these requests if it is reelected in a later term.
    cluster.tick(60);
    expect(outcomes).toEqual(['a']);
    expect([...expectReplicatedValues(cluster)].sort()).toEqual(['a', 'own', 'too']);
  });

  it('lease revocations and checkpoints are dropped, not forwarded', () => {
    const { cluster, leader, other } = startCluster();
    leader.put('busy', []);
    leader.turn();
    leader.machine.expiredLeaseIds = [1n];
    leader.machine.dueCheckpoints = [{ ID: 2n, remaining_TTL: 9 }];
    leader.tick();
    forceStepDown(leader, other.node.id);
    leader.turn();
    expect(leader.machine.expiredLeaseIds).toEqual([]);
    expect(leader.sent.filter(isForward)).toEqual([]);
    cluster.tick(60);
    for (const { machine } of cluster.benches)
      expect({ revoked: machine.revoked, checkpointed: machine.checkpointed }).toEqual({
        revoked: [],
        checkpointed: [],
      });
    cluster.leader.machine.expiredLeaseIds = [1n];
    cluster.leader.machine.dueCheckpoints = [{ ID: 2n, remaining_TTL: 9 }];
    cluster.tick();
    for (const { machine } of cluster.benches)
      expect({ revoked: machine.revoked, checkpointed: machine.checkpointed }).toEqual({
        revoked: [1n],
        checkpointed: [2n],
      });
  });

  it('a leader that is shutting down accepts no more requests, but its successor does', () => {
    const { cluster, leader, follower } = startCluster();
    const late = cluster.hold(({ raft }) => raft?.type === APPEND_RESPONSE);
    const [own, outcomes]: string[][] = [[], []];
    leader.put('own', own!);
    cluster.settle();
    leader.node.stop(() => own!.push('stopped'));
    follower.put('a', outcomes!);
    cluster.settle();
    late.end();
    cluster.deliver(...late.messages);
    cluster.settle();
    expect({ own, outcomes }).toEqual({ own: ['own', 'stopped'], outcomes: [] });
    cluster.isolatedIds.add(leader.node.id);
    cluster.elect();
    cluster.tick();
    expect(outcomes).toEqual(['a']);
    expect(follower.machine.values).toEqual(['own', 'a']);
  });
});

describe('after a restart', () => {
  it('a member can forward requests even if its clock moved backward', () => {
    const { cluster, follower } = startCluster();
    const outcomes: string[] = [];
    follower.put('a', outcomes);
    cluster.settle();
    const restarted = cluster.restart(follower.node.id, 0, { nowMs: 1_000_000_000_000 });
    cluster.tick();
    restarted.put('b', outcomes);
    cluster.settle();
    expect(outcomes).toEqual(['a', 'b']);
    expect(expectReplicatedValues(cluster)).toEqual(['a', 'b']);
  });

  it('requests sent before the restart may still arrive, and are applied at most once', () => {
    const { cluster, follower } = startCluster();
    const forwards = cluster.hold(isForward);
    const [outcomes, later]: string[][] = [[], []];
    follower.put('a', outcomes!);
    cluster.settle();
    const restarted = cluster.restart(follower.node.id);
    forwards.end();
    restarted.put('b', later!);
    cluster.settle();
    cluster.deliver(...forwards.messages, ...forwards.messages);
    cluster.settle();
    expect({ outcomes, later }).toEqual({ outcomes: [], later: ['b'] });
    expect([...expectReplicatedValues(cluster)].sort()).toEqual(['a', 'b']);
  });
});

describe('a pending forwarded request', () => {
  it('times out only once, even if it is applied later', () => {
    const { cluster, follower } = startCluster({ config: { requestTimeoutMs: 500 } });
    const held = cluster.hold(isForward);
    const outcomes: string[] = [];
    follower.put('a', outcomes);
    cluster.tick(4);
    expect(outcomes).toEqual([]);
    cluster.tick();
    expect(outcomes).toEqual(['Timeout']);
    held.end();
    cluster.deliver(held.messages[0]!);
    cluster.tick(10);
    expect(outcomes).toEqual(['Timeout']);
    expect(expectReplicatedValues(cluster)).toEqual(['a']);
  });

  it('times out on the follower, but is still applied by a slow leader that accepted it', () => {
    const { cluster, leader, follower } = startCluster({
      config: { requestTimeoutMs: 500 },
      limits: { proposalsPendingMax: 2 },
    });
    const [own, outcomes]: string[][] = [[], []];
    leader.put('own', own!);
    leader.turn();
    follower.put('a', outcomes!);
    for (let tick = 0; tick < 20; tick++)
      for (const bench of cluster.benches) {
        bench.tick();
        bench.turn();
        if (bench !== leader) bench.wal.completeWrites();
        cluster.deliverPending();
      }
    expect({ own, outcomes }).toEqual({ own: ['Timeout'], outcomes: ['Timeout'] });
    cluster.tick();
    // The leader had accepted the request, so it applies it. Otherwise, the follower would wait for it until the end of
    // the term.
    expect(expectReplicatedValues(cluster)).toEqual(['own', 'a']);
    for (const key of ['b', 'c']) follower.put(key, outcomes!);
    cluster.settle();
    expect(outcomes).toEqual(['Timeout', 'b', 'c']);
  });

  it('is accepted when the leader has committed enough of its log', () => {
    const probe = startCluster();
    probe.follower.put('a', []);
    probe.cluster.settle();
    const bytes = probe.leader.wal.entries.at(-1)!.data.length;
    // Two requests may be pending, but only one fits in the log at a time.
    const { cluster, leader, follower } = startCluster({
      limits: { proposalBytesPendingMax: 2 * bytes + ENTRY_OVERHEAD_BYTES },
    });
    const late = cluster.hold(({ raft }) => raft?.type === APPEND_RESPONSE);
    const outcomes: string[] = [];
    leader.put('a', outcomes);
    cluster.settle();
    follower.put('b', outcomes);
    cluster.tick(3);
    expect({ outcomes, appliedIndex: leader.node.status().appliedIndex }).toEqual({ outcomes: [], appliedIndex: 1 });
    late.end();
    cluster.deliver(...late.messages);
    cluster.tick();
    expect(outcomes).toEqual(['a', 'b']);
  });

  it('times out when a snapshot replaces its entry, because the outcome is unknown', () => {
    const { cluster, leader, follower } = startCluster({ limits: { catchupEntries: 0, followerBytesMax: 0 } });
    const stopDropping = cluster.drop(({ raft, to }) => raft?.type === APPEND && to === follower.node.id);
    const outcomes: string[] = [];
    follower.put('a', outcomes);
    cluster.settle();
    leader.put('b', []);
    cluster.settle();
    expect(leader.machine.values).toEqual(['a', 'b']);
    cluster.tick(2);
    expect(leader.wal.released).toBe(leader.node.status().appliedIndex);
    stopDropping();
    cluster.tick(5);
    expect(follower.events.filter((event) => event.startsWith('in force'))).toHaveLength(1);
    expect(follower.machine.values).toEqual(['a', 'b']);
    expect(outcomes).toEqual(['Timeout']);
  });
});

describe('limits', () => {
  it('requests over the in-flight message limit are queued and batched into the next message', () => {
    const { cluster, follower } = startCluster();
    const forwards = cluster.hold(isForward);
    const outcomes: string[] = [];
    for (let i = 0; i < FORWARDS_UNACKED_MAX + 2; i++) {
      follower.put(`${i}`, outcomes);
      cluster.settle();
    }
    expect(forwards.messages).toHaveLength(FORWARDS_UNACKED_MAX);
    forwards.end();
    const rest = cluster.watch(isForward);
    cluster.deliver(...forwards.messages);
    cluster.settle();
    expect(rest.map(({ forward }) => forward!.requests.length)).toEqual([2]);
    expect(outcomes).toHaveLength(FORWARDS_UNACKED_MAX + 2);
  });

  it("the leader ignores a member's requests beyond its tracking limit until some are settled", () => {
    const inbox = new ForwardInbox();
    const term = 3;
    const run = 5n;
    const lookUp = (from: bigint, batch: number, floor = 1) =>
      inbox.lookup(from, { term, run, batch: BigInt(batch), floor: BigInt(floor), requests: [] }, term);
    let newCount = 0;
    for (let batch = 1; batch <= TRACKED_FORWARDS_MAX; batch++) {
      if (lookUp(2n, batch) === 'new') newCount++;
      inbox.record(2n, { term, run, batch: BigInt(batch) }, 'taken');
    }
    expect({ news: newCount, look: lookUp(2n, TRACKED_FORWARDS_MAX + 1) }).toEqual({
      news: TRACKED_FORWARDS_MAX,
      look: 'ignore',
    });
    expect(lookUp(2n, TRACKED_FORWARDS_MAX)).toBe('taken');
    expect(lookUp(3n, 1)).toBe('new');
    expect(lookUp(2n, TRACKED_FORWARDS_MAX + 1, 2)).toBe('new');
    expect(lookUp(2n, 1)).toBe('ignore');
    // A message addressed to another term's leader is ignored, along with its floor.
    for (const other of [2, 4])
      expect(inbox.lookup(2n, { term: other, run, batch: 7n, floor: 9n, requests: [] }, term)).toBe('ignore');
    expect(lookUp(2n, 2)).toBe('taken');
    // A new term starts with an empty inbox.
    expect(inbox.lookup(2n, { term: 4, run, batch: 1n, floor: 1n, requests: [] }, 4)).toBe('new');
    expect(lookUp(2n, 2)).toBe('new');
  });

  it('the leader tracks a limited number of incarnations per member, and evicts the oldest first', () => {
    const inbox = new ForwardInbox();
    const lookUp = (run: number, batch: bigint) =>
      inbox.lookup(2n, { term: 3, run: BigInt(run), batch, floor: batch, requests: [] }, 3);
    for (let run = 0; run < TRACKED_RUNS_MAX; run++) {
      expect(lookUp(run, 9n)).toBe('new');
      inbox.record(2n, { term: 3, run: BigInt(run), batch: 9n }, 'taken');
    }
    expect([lookUp(0, 9n), lookUp(0, 8n)]).toEqual(['taken', 'ignore']);
    // One more run evicts the first.
    expect(lookUp(TRACKED_RUNS_MAX, 1n)).toBe('new');
    expect([lookUp(1, 9n), lookUp(0, 9n)]).toEqual(['taken', 'new']);
  });

  it('the number of requests waiting for a leader is limited', () => {
    const cluster = new Cluster({ limits: { proposalsPendingMax: 3 } });
    const { node } = cluster.bench(1);
    const outcomes: string[] = [];
    for (let i = 0; i < 4; i++) node.propose(put(`${i}`), (result) => outcomes.push((result as { code: string }).code));
    expect(outcomes).toEqual(['RequestTooManyRequests']);
  });
});
