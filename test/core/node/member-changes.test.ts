/**
 * Membership changes are applied one at a time and validated by the leader, regardless of which member received the
 * request.
 */
import { describe, expect, it } from 'vitest';
import { rosterError } from '../../../core/errors.ts';
import type { ClusterView } from '../../../core/machine/machine.ts';
import { MEMBER_CHANGES_WAITING_MAX } from '../../../core/node/member-changes.ts';
import { newMessage, RaftMessageType } from '../../../core/raft/messages.ts';
import type { MemberChange } from '../../../core/wire/stored.ts';
import { Cluster, hasField } from './cluster.ts';
import { type Bench, type BenchOptions, member, toOutcome } from './harness.ts';

const { APPEND, APPEND_RESPONSE, HEARTBEAT, TIMEOUT_NOW } = RaftMessageType.values;

type Change = Omit<MemberChange, 'id'>;

const addLearner = (id: bigint): Change => ({ add: member(id, true) });
const isForward = hasField('forward');

function startCluster(options: BenchOptions = {}): { cluster: Cluster; leader: Bench; follower: Bench; other: Bench } {
  const cluster = new Cluster(options);
  const leader = cluster.elect();
  cluster.tick();
  const [follower, other] = cluster.followers;
  return { cluster, leader, follower, other };
}

function requestChange(bench: Bench, request: Change, outcomes: string[]): void {
  bench.node.changeMembers(request, (result) => outcomes.push(toOutcome(result)));
}

describe('a membership change', () => {
  it.each(['leader', 'follower'] as const)(
    'completes on the %s that received the request, once it is applied',
    (role) => {
      const fixture = startCluster();
      const outcomes: string[] = [];
      requestChange(fixture[role], addLearner(4n), outcomes);
      fixture.cluster.settle();
      expect(outcomes).toEqual(['add 4']);
      for (const { machine } of fixture.cluster.benches) {
        expect(machine.values).toEqual(['add 4']);
        expect(machine.confState).toMatchObject({ voters: [1n, 2n, 3n], learners: [4n] });
      }
    },
  );

  it('waits for the previous change and is validated against its result', () => {
    const { cluster, leader } = startCluster();
    const validated: [string, string[], number[]][] = [];
    leader.machine.validateChange = ({ add, promote, remove }) => {
      const { learners } = leader.machine.confState;
      validated.push([`${add?.ID ?? promote ?? remove}`, [...leader.machine.values], learners.map(Number)]);
      return undefined;
    };
    const outcomes: string[] = [];
    for (const request of [addLearner(4n), addLearner(5n), { promote: 4n }, { remove: 5n }])
      requestChange(leader, request, outcomes);
    leader.put('meanwhile', outcomes);
    cluster.settle();
    cluster.tick();
    expect(outcomes).toEqual(['meanwhile', 'add 4', 'add 5', 'promote 4', 'remove 5']);
    expect(validated).toEqual([
      ['4', [], []],
      ['5', ['meanwhile', 'add 4'], [4]],
      ['4', ['meanwhile', 'add 4', 'add 5'], [4, 5]],
      ['5', ['meanwhile', 'add 4', 'add 5', 'promote 4'], [5]],
    ]);
  });

  it('is rejected immediately unless it specifies exactly one action', () => {
    const { leader, follower } = startCluster();
    const messages: string[] = [];
    for (const { node } of [leader, follower])
      for (const request of [{}, { remove: 2n, promote: 3n }])
        node.changeMembers(request, (result) => messages.push((result as Error).message));
    expect(messages).toEqual(
      Array.from({ length: 4 }, () => expect.stringMatching(/must add, promote or remove exactly one member/)),
    );
  });

  it('is rejected on the requesting member, without a log entry, if validation fails', () => {
    const { cluster, leader, follower } = startCluster();
    leader.machine.validateChange = () => rosterError('TooManyLearners');
    const outcomes: string[] = [];
    requestChange(leader, addLearner(4n), outcomes);
    requestChange(follower, addLearner(5n), outcomes);
    cluster.settle();
    expect(outcomes).toEqual(['TooManyLearners', 'TooManyLearners']);
    expect(leader.node.status().commitIndex).toBe(1);
    leader.machine.validateChange = () => undefined;
    requestChange(follower, addLearner(5n), outcomes);
    cluster.settle();
    expect(outcomes.at(-1)).toBe('add 5');
  });

  it('is rejected by Raft if it would leave no voters', () => {
    const cluster = new Cluster({}, [1n]);
    cluster.settle();
    const outcomes: string[] = [];
    cluster.leader.node.changeMembers({ remove: 1n }, (result) => outcomes.push((result as Error).message));
    cluster.settle();
    expect(outcomes).toEqual(['a configuration needs a voter']);
  });

  it("is validated against each member's liveness and log position", () => {
    const { cluster, leader, follower, other } = startCluster();
    const late = cluster.hold(({ raft, to }) => raft?.type === APPEND && to === follower.node.id);
    leader.put('a', []);
    cluster.settle();
    cluster.isolatedIds.add(other.node.id);
    cluster.tick(12);
    let view: ClusterView | undefined;
    leader.machine.validateChange = (_, seen) => {
      view = seen;
      return rosterError('Unhealthy');
    };
    requestChange(leader, addLearner(4n), []);
    leader.settle();
    const ids = [leader, follower, other].map(({ node }) => node.id);
    expect(ids.map((id) => view!.isActive(id))).toEqual([true, true, false]);
    expect(ids.map((id) => view!.match(id))).toEqual([2, 1, 2]);
    expect({ lastIndex: view!.lastIndex, viewMatch9: view!.match(9n), isActive9: view!.isActive(9n) }).toEqual({
      lastIndex: 2,
      viewMatch9: 0,
      isActive9: false,
    });
    late.end();
  });

  it('is applied only once when messages are lost, resent and duplicated', () => {
    const { cluster, leader, follower } = startCluster();
    let judged = 0;
    leader.machine.validateChange = () => {
      judged++;
      return undefined;
    };
    cluster.drop(isForward, 1);
    cluster.rewrite(
      () => true,
      (message) => [message, message],
    );
    const outcomes: string[] = [];
    requestChange(follower, addLearner(4n), outcomes);
    cluster.settle();
    expect(outcomes).toEqual([]);
    cluster.tick(4);
    expect({ outcomes, judged, machine: leader.machine.values }).toEqual({
      outcomes: ['add 4'],
      judged: 1,
      machine: ['add 4'],
    });
  });

  it('is rejected again, without revalidation, when a duplicate of a rejected request arrives', () => {
    const { cluster, leader, follower } = startCluster();
    const forwards = cluster.watch(isForward);
    const replies = cluster.watch(hasField('forward_reply'));
    leader.machine.validateChange = () => rosterError('Unhealthy');
    const outcomes: string[] = [];
    requestChange(follower, addLearner(4n), outcomes);
    cluster.settle();
    leader.machine.validateChange = () => undefined;
    cluster.deliver(forwards[0]!);
    cluster.settle();
    expect(replies.map(({ forward_reply }) => forward_reply!.error?.text)).toEqual([
      'etcdserver: unhealthy cluster',
      'etcdserver: unhealthy cluster',
    ]);
    expect({ outcomes, machine: leader.machine.values }).toEqual({ outcomes: ['Unhealthy'], machine: [] });
  });

  it('times out only once', () => {
    const { cluster, leader, follower } = startCluster({ config: { requestTimeoutMs: 500 } });
    const late = cluster.hold(({ raft }) => raft?.type === APPEND_RESPONSE);
    const outcomes: string[] = [];
    // The first change is in the log, the second is queued behind it, and the third was forwarded by a follower and
    // awaits the leader's response.
    requestChange(leader, addLearner(4n), outcomes);
    requestChange(leader, addLearner(5n), outcomes);
    requestChange(follower, addLearner(6n), outcomes);
    cluster.settle();
    cluster.tick(4);
    expect(outcomes).toEqual([]);
    cluster.tick(2);
    expect(outcomes).toEqual(['Timeout', 'Timeout', 'Timeout']);
    late.end();
    cluster.deliver(...late.messages);
    cluster.tick(6);
    expect(outcomes).toHaveLength(3);
    // The leader had accepted the third change, so it applies it. The second was a local request that never reached the
    // log, so it was dropped.
    expect(leader.machine.values).toEqual(['add 4', 'add 6']);
    requestChange(follower, addLearner(7n), outcomes);
    cluster.settle();
    expect(outcomes.at(-1)).toBe('add 7');
  });
});

describe('when the leader changes', () => {
  it.each(['leader', 'follower'] as const)('an overwritten change fails with LeaderChanged on the %s', (role) => {
    const fixture = startCluster();
    const { cluster, leader } = fixture;
    cluster.drop(({ raft, from }) => raft?.type === APPEND && from === leader.node.id);
    const outcomes: string[] = [];
    requestChange(fixture[role], addLearner(4n), outcomes);
    cluster.settle();
    cluster.deposeLeader();
    cluster.heal();
    expect(outcomes).toEqual(['LeaderChanged']);
    for (const { machine } of cluster.benches)
      expect({ machine: machine.values, learners: machine.confState.learners }).toEqual({
        machine: [],
        learners: [],
      });
  });

  it('a change that survives is reported as successful', () => {
    const { cluster, leader, follower } = startCluster();
    cluster.drop(({ raft, to }) => raft?.type === APPEND_RESPONSE && to === leader.node.id);
    const outcomes: string[] = [];
    requestChange(leader, addLearner(4n), outcomes);
    requestChange(follower, addLearner(5n), outcomes);
    cluster.settle();
    cluster.deposeLeader();
    cluster.heal();
    // The second change was queued behind the first and never reached a log.
    expect(outcomes.sort()).toEqual(['LeaderChanged', 'add 4']);
    for (const { machine } of cluster.benches) expect(machine.values).toEqual(['add 4']);
  });

  it('a queued change is forwarded unless another member requested it', () => {
    const { cluster, leader, follower, other } = startCluster();
    const outcomes: string[] = [];
    // The changes queue behind the first request, whose write has not completed.
    leader.put('busy', []);
    leader.turn();
    requestChange(leader, addLearner(4n), outcomes);
    requestChange(leader, addLearner(5n), outcomes);
    requestChange(follower, addLearner(6n), outcomes);
    follower.turn();
    cluster.deliverPending();
    leader.turn();
    const raft = { ...newMessage(HEARTBEAT, leader.node.id, leader.node.term + 1), from: other.node.id };
    leader.node.step({ from: other.node.id, to: leader.node.id, raft, snapshot: 0n });
    leader.turn();
    const forwarded = leader.sent.filter(isForward).map(({ forward }) => forward!.member_change?.add?.ID);
    expect(forwarded).toEqual([5n]);
  });

  it('a queued change from another member is not applied if the same leader is reelected', () => {
    const { cluster, leader, follower, other } = startCluster();
    const end = cluster.drop(({ raft, from }) => raft?.type === APPEND && from === leader.node.id);
    const outcomes: string[] = [];
    requestChange(leader, addLearner(4n), outcomes);
    requestChange(follower, addLearner(5n), outcomes);
    cluster.settle();
    for (const { node } of cluster.benches) cluster.isolatedIds.add(node.id);
    cluster.tick(25);
    expect(cluster.benches.map(({ isLeader }) => isLeader)).toEqual([false, false, false]);
    // Of these two members, the old leader has the longer log.
    end();
    for (const { node } of [leader, follower]) cluster.isolatedIds.delete(node.id);
    cluster.tick(40);
    expect(leader.isLeader).toBe(true);
    expect(cluster.isolatedIds).toEqual(new Set([other.node.id]));
    cluster.heal();
    expect(outcomes.sort()).toEqual(['LeaderChanged', 'add 4']);
    for (const { machine } of cluster.benches) expect(machine.values).toEqual(['add 4']);
  });

  it('a change queued during a transfer is forwarded to the next leader', () => {
    const { cluster, leader, follower } = startCluster();
    const held = cluster.hold(({ raft }) => raft?.type === TIMEOUT_NOW);
    leader.node.transferLeadership(follower.node.id, () => {});
    const outcomes: string[] = [];
    requestChange(leader, addLearner(4n), outcomes);
    cluster.settle();
    expect(leader.node.status().commitIndex).toBe(1);
    held.end();
    cluster.deliver(held.messages[0]!);
    cluster.settle();
    cluster.tick();
    expect({ outcomes, isLeader: follower.isLeader }).toEqual({ outcomes: ['add 4'], isLeader: true });
  });
});

describe('a removed member', () => {
  it('is the only member notified of the removal', () => {
    const { cluster, leader, follower, other } = startCluster();
    const outcomes: string[] = [];
    requestChange(other, { remove: follower.node.id }, outcomes);
    cluster.settle();
    expect(outcomes).toEqual([`remove ${follower.node.id}`]);
    expect({ leaderRemoved: leader.removed, followerRemoved: follower.removed, otherRemoved: other.removed }).toEqual({
      leaderRemoved: 0,
      followerRemoved: 1,
      otherRemoved: 0,
    });
  });

  it('hands off leadership without waiting for an election timeout', () => {
    const { cluster, leader } = startCluster();
    const outcomes: string[] = [];
    requestChange(leader, { remove: leader.node.id }, outcomes);
    cluster.settle();
    expect({ outcomes, removed: leader.removed, isLeader: leader.isLeader }).toEqual({
      outcomes: [`remove ${leader.node.id}`],
      removed: 1,
      isLeader: false,
    });
    const next = cluster.leader;
    expect(next).not.toBe(leader);
    cluster.isolatedIds.add(leader.node.id);
    next.put('on we go', outcomes);
    cluster.settle();
    expect(outcomes.at(-1)).toBe('on we go');
  });
});

describe('an added member', () => {
  it('receives the full state, becomes a voter, and can become leader', () => {
    const { cluster, leader, follower } = startCluster({ limits: { catchupEntries: 0, snapshotChunkBytes: 1 } });
    for (const key of ['a', 'b', 'c']) leader.put(key, []);
    cluster.tick(2);
    const outcomes: string[] = [];
    const joined = cluster.join(4n);
    cluster.tick(30);
    expect(joined.node.status()).toMatchObject({ term: 0, leader: 0n });
    requestChange(follower, addLearner(4n), outcomes);
    cluster.tick(10);
    expect(joined.machine.values).toEqual(['a', 'b', 'c', 'add 4']);
    expect(joined.node.status().isLearner).toBe(true);
    requestChange(joined, { promote: 4n }, outcomes);
    joined.put('d', outcomes);
    cluster.tick(3);
    expect(outcomes.sort()).toEqual(['add 4', 'd', 'promote 4']);
    expect(joined.node.status().isLearner).toBe(false);
    leader.node.transferLeadership(4n, () => {});
    cluster.tick();
    expect(joined.isLeader).toBe(true);
  });

  it('catches up even if the leader has compacted past the entry that added it', () => {
    const { cluster, leader } = startCluster({ limits: { catchupEntries: 0, followerBytesMax: 0 } });
    requestChange(leader, addLearner(4n), []);
    cluster.tick(2);
    for (const key of ['a', 'b', 'c']) {
      leader.put(key, []);
      cluster.tick(2);
    }
    const joined = cluster.join(4n);
    cluster.tick(10);
    expect(joined.machine.values).toEqual(['add 4', 'a', 'b', 'c']);
    expect(joined.machine.confState).toEqual(leader.machine.confState);
  });
});

describe('limits', () => {
  it('the number of queued changes is limited', () => {
    const cluster = new Cluster();
    const outcomes: string[] = [];
    for (let i = 0; i <= MEMBER_CHANGES_WAITING_MAX; i++)
      requestChange(cluster.bench(1), addLearner(BigInt(10 + i)), outcomes);
    expect(outcomes).toEqual(['RequestTooManyRequests']);
    cluster.elect();
    cluster.tick(5);
    expect(outcomes).toHaveLength(MEMBER_CHANGES_WAITING_MAX + 1);
    expect(cluster.leader.machine.values).toHaveLength(MEMBER_CHANGES_WAITING_MAX);
  });

  it('changes forwarded by other members count toward the limit', () => {
    const { cluster, leader, follower } = startCluster();
    const [own, outcomes]: string[][] = [[], []];
    for (let i = 0; i < MEMBER_CHANGES_WAITING_MAX; i++) requestChange(leader, addLearner(BigInt(10 + i)), own!);
    requestChange(follower, addLearner(9n), outcomes!);
    follower.turn();
    cluster.deliverPending();
    cluster.settle();
    expect(outcomes).toEqual(['RequestTooManyRequests']);
    expect(own).toHaveLength(MEMBER_CHANGES_WAITING_MAX);
  });
});
