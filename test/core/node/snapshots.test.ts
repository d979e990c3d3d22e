/** Snapshots for a follower that is far behind, including network and disk failures. */
import { describe, expect, it } from 'vitest';
import type { StateReader } from '../../../core/machine/machine.ts';
import { NODE_LIMITS } from '../../../core/node/deps.ts';
import type { ChunkRequest, PeerMessage } from '../../../core/node/peer-message.ts';
import { SNAPSHOT_RECEIVE_TIMEOUT_TICKS, SnapshotReceiver } from '../../../core/node/snapshot-receiver.ts';
import {
  CHUNKS_PER_REQUEST,
  OUTGOING_SNAPSHOTS_MAX,
  SNAPSHOT_IDLE_TICKS,
  SnapshotSender,
} from '../../../core/node/snapshot-sender.ts';
import { type Message, newMessage, RaftMessageType } from '../../../core/raft/messages.ts';
import { crc32 } from '../../../core/util/crc32.ts';
import { Prng } from '../../../core/util/prng.ts';
import { Cluster, hasField, type MessageFilter } from './cluster.ts';
import type { Bench } from './harness.ts';
import { ListMachine, type ListWriter } from './list-machine.ts';

const { APPEND, APPEND_RESPONSE, HEARTBEAT, SNAPSHOT } = RaftMessageType.values;

const isOffer: MessageFilter = ({ raft }) => raft?.type === SNAPSHOT;
const isRequest = hasField('chunk_request');
const isChunk = hasField('chunk');
const isSnapshotMessage: MessageFilter = (message) => isOffer(message) || isRequest(message) || isChunk(message);

/** Each row becomes one chunk, so these keys need more chunks than a single request returns. */
const KEYS = Array.from({ length: CHUNKS_PER_REQUEST + 3 }, (_, i) => String.fromCharCode(0x61 + i));

interface Fixture {
  cluster: Cluster;
  leader: Bench;
  /** Far behind, and just reconnected. */
  follower: Bench;
  otherFollower: Bench;
}

/** Creates a cluster with a follower that is missing entries the leader has released. Each row becomes one chunk. */
function startWithLaggingFollower(limits = {}): Fixture {
  const cluster = new Cluster({
    limits: { catchupEntries: 0, followerBytesMax: 1_000_000, snapshotChunkBytes: 1, ...limits },
  });
  const leader = cluster.elect();
  cluster.tick();
  const [follower, other] = cluster.followers;
  leaveBehind(cluster, [follower]);
  return { cluster, leader, follower, otherFollower: other };
}

function leaveBehind(cluster: Cluster, benches: readonly Bench[]): void {
  const { leader } = cluster;
  for (const { node } of benches) cluster.isolatedIds.add(node.id);
  for (const key of KEYS.slice(0, -1)) leader.put(key, []);
  // The leader retains the log until it considers the follower dead, then releases it on the next commit.
  cluster.tick(12);
  leader.put(KEYS.at(-1)!, []);
  cluster.tick(2);
  expect(leader.wal.released).toBe(leader.machine.appliedIndex);
  cluster.isolatedIds.clear();
}

/**
 * Like `startWithLaggingFollower`, but after `chunks` snapshot chunks have arrived. The remaining chunks are held back.
 */
function startMidTransfer(limits = {}, chunks = 3) {
  const fixture = startWithLaggingFollower(limits);
  let left = chunks;
  const held = fixture.cluster.hold((message) => isChunk(message) && left-- <= 0);
  fixture.cluster.tick(2);
  const writer = fixture.follower.machine.writer!;
  expect(writer.rows).toEqual(KEYS.slice(0, chunks));
  return { ...fixture, held, writer };
}

function countInstalls({ events }: Bench): number {
  return events.filter((event) => event.startsWith('in force')).length;
}

function expectConverged(
  { cluster, leader, follower }: Pick<Fixture, 'cluster' | 'leader' | 'follower'>,
  keys = KEYS,
): void {
  const { values, appliedIndex } = leader.machine;
  expect(values).toEqual(keys);
  for (const { machine } of cluster.benches)
    expect({ machine: machine.values, appliedIndex: machine.appliedIndex, openReaders: machine.openReaders }).toEqual({
      machine: values,
      appliedIndex,
      openReaders: 0,
    });
  expect(follower.machine.writer).toBeUndefined();
}

describe('a follower that needs entries the leader has released', () => {
  it('receives the state in chunks, and continues with the log', () => {
    const fixture = startWithLaggingFollower();
    const { cluster, leader, follower } = fixture;
    const chunks = cluster.watch(isChunk);
    cluster.tick(2);
    expect(chunks).toHaveLength(KEYS.length);
    expectConverged(fixture);
    leader.put('later', []);
    cluster.tick();
    expectConverged(fixture, [...KEYS, 'later']);
    expect(countInstalls(follower)).toBe(1);
    const none = { succeeded: 0, failed: 0, underWay: 0 };
    expect(leader.node.snapshotCounts).toEqual({ sent: { ...none, succeeded: 1 }, received: none, installing: 0 });
    expect(follower.node.snapshotCounts).toEqual({ sent: none, received: { ...none, succeeded: 1 }, installing: 0 });
  });

  it('receives later writes from the log, not from another snapshot', () => {
    const fixture = startMidTransfer();
    const { cluster, leader, follower, held } = fixture;
    for (let i = 0; i < 5; i++) {
      leader.put(`meanwhile ${i}`, []);
      cluster.tick();
    }
    expect(leader.wal.released).toBeLessThan(leader.machine.appliedIndex);
    held.end();
    cluster.tick(5);
    expectConverged(fixture, [...KEYS, ...Array.from({ length: 5 }, (_, i) => `meanwhile ${i}`)]);
    expect(countInstalls(follower)).toBe(1);
    leader.put('last', []);
    cluster.tick(2);
    expect(leader.wal.released).toBe(leader.machine.appliedIndex);
  });

  it('receives a snapshot even if the state is empty', () => {
    const cluster = new Cluster({ limits: { catchupEntries: 0, commitWritesMax: 1 } });
    cluster.elect();
    cluster.isolatedIds.add(cluster.followers[0].node.id);
    cluster.tick(15);
    cluster.isolatedIds.clear();
    const joined = cluster.join(4n);
    const leader = cluster.leader;
    leader.node.changeMembers({ add: { ID: 4n, name: '', peerURLs: [], clientURLs: [], isLearner: true } }, () => {});
    cluster.tick(20);
    expect(joined.machine.appliedIndex).toBe(leader.machine.appliedIndex);
  });
});

describe('a transfer succeeds even if', () => {
  it.each<[string, MessageFilter]>([
    ['the snapshot offer', isOffer],
    ['the first request', isRequest],
    ['a chunk', isChunk],
    ['the completion notice', ({ chunk_request }) => chunk_request?.complete === true],
    ['the acknowledgment', ({ raft, from }) => raft?.type === APPEND_RESPONSE && from !== 0n && raft.index > 5],
  ])('%s is lost', (_, matches) => {
    const fixture = startWithLaggingFollower();
    const { cluster, follower } = fixture;
    cluster.drop(
      (message) => (message.to === follower.node.id) !== (message.from === follower.node.id) && matches(message),
      1,
    );
    cluster.tick(12);
    expectConverged(fixture);
    expect(countInstalls(follower)).toBe(1);
  });

  it.each([2, 3])('only one message in %i arrives', (n) => {
    const fixture = startWithLaggingFollower();
    const { cluster, follower } = fixture;
    const prng = new Prng(n);
    cluster.drop((message) => isSnapshotMessage(message) && prng.int(n) !== 0);
    for (let tick = 0; countInstalls(follower) === 0; tick++) {
      expect(tick).toBeLessThan(2000);
      cluster.tick();
    }
    cluster.tick(5);
    expectConverged(fixture);
    expect(countInstalls(follower)).toBe(1);
  });

  it('every message arrives twice', () => {
    const fixture = startWithLaggingFollower();
    const { cluster, follower } = fixture;
    const requests = cluster.watch(isRequest);
    cluster.rewrite(isSnapshotMessage, (message) => [message, message]);
    cluster.tick(4);
    expectConverged(fixture);
    expect(countInstalls(follower)).toBe(1);
    // Duplicate chunks do not trigger duplicate requests.
    const chunkRequests = requests.filter(({ chunk_request }) => !chunk_request!.complete);
    expect(chunkRequests.map(({ chunk_request }) => chunk_request!.from)).toEqual(['', `${CHUNKS_PER_REQUEST}`]);
  });

  it('messages are delayed, duplicated and reordered', () => {
    const fixture = startWithLaggingFollower();
    const { cluster, follower } = fixture;
    const held = cluster.hold(isSnapshotMessage);
    const old: PeerMessage[] = [];
    for (let tick = 0; tick < 60; tick++) {
      cluster.tick();
      const messages = held.messages.splice(0).reverse();
      cluster.deliver(...messages, ...old.slice(-7));
      old.push(...messages);
    }
    cluster.heal();
    expectConverged(fixture);
    expect(countInstalls(follower)).toBe(1);
  });

  it('a chunk is corrupt, because the receiver resumes from that chunk', () => {
    const fixture = startWithLaggingFollower();
    const { cluster, follower } = fixture;
    let count = 0;
    cluster.rewrite(isChunk, (message) => {
      if (count++ !== 2) return [message];
      return [{ ...message, chunk: { ...message.chunk!, rows: new TextEncoder().encode('x\n') } }];
    });
    const requests = cluster.watch(isRequest);
    cluster.tick(3);
    expectConverged(fixture);
    expect(requests.map(({ chunk_request }) => chunk_request!.from).slice(0, 2)).toEqual(['', '2']);
    expect(countInstalls(follower)).toBe(1);
  });

  it('the content is invalid, because the receiver requests a new snapshot', () => {
    const fixture = startMidTransfer();
    const { cluster, follower, held, writer } = fixture;
    writer.rejectsRows = true;
    held.end();
    cluster.deliver(...held.messages);
    cluster.tick(8);
    expectConverged(fixture);
    expect(countInstalls(follower)).toBe(1);
    expect(writer.rows).toEqual(['a', 'b', 'c']);
  });
});

describe('the sender', () => {
  it('reports after a restart that the snapshot is gone, so the receiver discards its partial copy', () => {
    const fixture = startMidTransfer();
    const { cluster, leader, follower, held, writer } = fixture;
    held.end();
    const gone = cluster.watch(({ chunk }) => chunk?.gone === true);
    cluster.restart(leader.node.id);
    cluster.tick(4);
    expect(gone.length).toBeGreaterThan(0);
    expect(follower.machine.writer).not.toBe(writer);
    cluster.elect();
    cluster.tick(5);
    expectConverged({ ...fixture, leader: cluster.leader });
    expect(countInstalls(follower)).toBe(1);
  });

  it("is superseded by the next leader's offer", () => {
    const fixture = startMidTransfer();
    const { cluster, leader, follower, otherFollower, held, writer } = fixture;
    expect(cluster.deposeLeader()).toBe(otherFollower);
    held.end();
    cluster.tick(3);
    expectConverged({ cluster: { benches: [follower] } as Cluster, leader: otherFollower, follower });
    expect(follower.machine.writer).not.toBe(writer);
    // Chunks from the first snapshot are not accepted for the second.
    cluster.deliver(...held.messages);
    cluster.heal();
    expectConverged({ cluster, leader: otherFollower, follower });
    expect({ follower: countInstalls(follower), openReaders: leader.machine.openReaders }).toEqual({
      follower: 1,
      openReaders: 0,
    });
  });

  it('closes its reader when it loses leadership', () => {
    const { leader, otherFollower } = startMidTransfer();
    expect(leader.machine.openReaders).toBe(1);
    const raft = { ...newMessage(HEARTBEAT, leader.node.id, leader.node.term + 1), from: otherFollower.node.id };
    leader.node.step({ from: otherFollower.node.id, to: leader.node.id, raft, snapshot: 0n });
    leader.turn();
    expect({ isLeader: leader.isLeader, openReaders: leader.machine.openReaders }).toEqual({
      isLeader: false,
      openReaders: 0,
    });
  });

  it('abandons an unreachable receiver, and retries when it returns', () => {
    const fixture = startMidTransfer();
    const { cluster, leader, follower, held } = fixture;
    cluster.isolatedIds.add(follower.node.id);
    cluster.tick(SNAPSHOT_IDLE_TICKS - 5);
    expect(leader.machine.openReaders).toBe(1);
    cluster.tick(5);
    expect(leader.machine.openReaders).toBe(0);
    held.end();
    cluster.isolatedIds.clear();
    cluster.tick(12);
    expectConverged(fixture);
    expect(countInstalls(follower)).toBe(1);
  });

  it('repeats its offer until the receiver responds', () => {
    const { cluster, leader } = startWithLaggingFollower();
    const offers = cluster.hold(isOffer);
    cluster.tick(30);
    expect(offers.messages.length).toBeGreaterThan(3);
    expect(new Set(offers.messages.map(({ snapshot }) => snapshot)).size).toBe(1);
    expect(leader.machine.openReaders).toBe(1);
  });

  it(`serves ${OUTGOING_SNAPSHOTS_MAX} members at a time and queues the rest`, () => {
    const cluster = new Cluster({ limits: { catchupEntries: 0, snapshotChunkBytes: 1 } }, [1n, 2n, 3n, 4n, 5n, 6n, 7n]);
    const leader = cluster.elect();
    cluster.tick();
    const lagging = cluster.followers.slice(0, OUTGOING_SNAPSHOTS_MAX + 1);
    leaveBehind(cluster, lagging);
    const held = cluster.hold(isChunk);
    cluster.tick(5);
    expect(leader.machine.openReaders).toBe(OUTGOING_SNAPSHOTS_MAX);
    expect(lagging.filter(({ machine }) => machine.writer !== undefined)).toHaveLength(OUTGOING_SNAPSHOTS_MAX);
    held.end();
    cluster.tick(12);
    for (const bench of lagging)
      expect({ machine: bench.machine.values, bench: countInstalls(bench) }).toEqual({ machine: KEYS, bench: 1 });
    expect(leader.machine.openReaders).toBe(0);
  });

  it('waits until the state is durable, and then offers it in its latest term', () => {
    const sent: PeerMessage[] = [];
    const opening: ((reader: StateReader) => void)[] = [];
    const sender = new SnapshotSender(1n, NODE_LIMITS, {
      openReader: (_, done) => void opening.push(done),
      send: (message) => void sent.push(message),
      scheduleIdle: () => {},
      crc32,
      nextSnapshotId: () => 77n,
      reportFailure: () => {},
      needsSnapshot: () => true,
    });
    const snapshotMessage = (term: number): Message => ({
      ...newMessage(SNAPSHOT, 2n, term),
      snapshot: { index: 4, term: 1 },
    });
    sender.offer(snapshotMessage(1));
    sender.clear();
    // In the meantime, the sender has lost and regained leadership.
    sender.offer(snapshotMessage(3));
    expect({ openingCount: opening.length, sent }).toEqual({ openingCount: 1, sent: [] });
    const machine = new ListMachine([1n, 2n]);
    opening[0]!(machine.read());
    expect(sent.map(({ raft, snapshot }) => [raft!.term, snapshot])).toEqual([[3, 77n]]);
    sender.close();
    expect(machine.openReaders).toBe(0);
  });

  it('offers the index of the state that it reads, which may be newer than the index Raft requested', () => {
    const { cluster, leader, follower } = startWithLaggingFollower();
    cluster.autoCompletesIo = (bench) => bench !== leader;
    cluster.isolatedIds.add(follower.node.id);
    leader.put('one', []);
    cluster.tick(2);
    expect(leader.machine.commits).toHaveLength(1);
    leader.put('two', []);
    cluster.settle();
    cluster.isolatedIds.clear();
    const offers = cluster.watch(isOffer);
    cluster.tick(2);
    leader.put('three', []);
    cluster.settle();
    expect(offers).toEqual([]);
    leader.machine.finishCommit();
    const { appliedIndex } = leader.machine;
    cluster.autoCompletesIo = () => true;
    cluster.settle();
    expect(offers.map(({ raft }) => raft!.snapshot!.index)).toEqual([appliedIndex]);
    expect(follower.machine.values.slice(-3)).toEqual(['one', 'two', 'three']);
  });
});

describe('the receiver', () => {
  it('pauses requests for as long as its disk is congested, then resumes', () => {
    const fixture = startMidTransfer();
    const { cluster, leader, follower, held, writer } = fixture;
    writer.congested = true;
    held.end();
    cluster.deliver(...held.messages);
    const { length } = writer.rows;
    const offers = cluster.watch(isOffer);
    const chunks = cluster.watch(isChunk);
    cluster.tick(3 * Math.max(SNAPSHOT_IDLE_TICKS, SNAPSHOT_RECEIVE_TIMEOUT_TICKS));
    expect({
      rowsCount: writer.rows.length,
      chunksCount: chunks.length,
      openReaders: leader.machine.openReaders,
    }).toEqual({ rowsCount: length, chunksCount: 0, openReaders: 1 });
    writer.congested = false;
    cluster.tick(5);
    expectConverged(fixture);
    expect({ offersCount: offers.length, follower: countInstalls(follower) }).toEqual({ offersCount: 0, follower: 1 });
  });

  it('resumes without waiting for a tick once its disk has caught up', () => {
    const { cluster, follower, held, writer } = startMidTransfer();
    const requests = cluster.watch(({ chunk_request: request }) => request?.paused === false && !request.complete);
    writer.onDrain!();
    writer.congested = true;
    held.end();
    cluster.deliver(...held.messages);
    writer.onDrain!();
    cluster.settle();
    expect(requests).toEqual([]);
    writer.congested = false;
    writer.onDrain!();
    cluster.settle();
    expect(countInstalls(follower)).toBe(1);
    const { length } = requests;
    writer.onDrain!();
    cluster.settle();
    expect(requests).toHaveLength(length);
  });

  it('gives up on an unresponsive sender', () => {
    const { cluster, follower, writer } = startMidTransfer();
    cluster.drop(isSnapshotMessage);
    cluster.tick(SNAPSHOT_RECEIVE_TIMEOUT_TICKS - 5);
    expect(follower.machine.writer).toBe(writer);
    cluster.tick(5);
    expect(follower.machine.writer).toBeUndefined();
  });

  it('accepts one snapshot at a time, and prefers the latest offer regardless of arrival order', () => {
    const requests: ChunkRequest[] = [];
    const writers: ListWriter[] = [];
    const machine = new ListMachine();
    const receiver = new SnapshotReceiver({
      receive: () => {
        const writer = machine.receive();
        writers.push(writer as ListWriter);
        return writer;
      },
      send: ({ chunk_request }) => void requests.push(chunk_request!),
      crc32,
      complete: () => {},
    });
    const offer = (name: bigint, term: number) =>
      receiver.handleOffer(name, { ...newMessage(SNAPSHOT, 2n, term), from: 1n });
    offer(20n, 3);
    offer(20n, 3);
    offer(10n, 3);
    offer(99n, 2);
    expect(requests.map(({ snapshot, abandoned }) => [snapshot, abandoned])).toEqual([[20n, false]]);
    offer(30n, 3);
    offer(1n, 4);
    expect(requests.slice(1).map(({ snapshot, abandoned }) => [snapshot, abandoned])).toEqual([
      [20n, true],
      [30n, false],
      [30n, true],
      [1n, false],
    ]);
    expect(writers).toHaveLength(3);
    expect(machine.writer).toBe(writers[2]);
  });

  it('declines a snapshot that it does not need, and reports its position', () => {
    const fixture = startWithLaggingFollower();
    const { cluster, follower } = fixture;
    const offers = cluster.watch(isOffer);
    cluster.tick(3);
    expectConverged(fixture);
    cluster.deliver(offers[0]!);
    follower.settle();
    expect(follower.machine.writer).toBeUndefined();
    const { appliedIndex } = follower.machine;
    expect(follower.sentRaft.map(({ type, index }) => [type, index])).toEqual([[APPEND_RESPONSE, appliedIndex]]);
  });

  it('declines a snapshot from an old term, and reports the current term', () => {
    const { cluster, leader, follower } = startWithLaggingFollower();
    const offers = cluster.hold(isOffer);
    cluster.tick(2);
    cluster.deposeLeader();
    cluster.tick();
    follower.sent.length = 0;
    cluster.deliver(offers.messages.find(({ raft }) => raft!.from === leader.node.id)!);
    follower.settle();
    expect(follower.machine.writer).toBeUndefined();
    expect(follower.sentRaft.map(({ type, term, to }) => [type, term, to])).toEqual([
      [APPEND_RESPONSE, follower.node.term, leader.node.id],
    ]);
  });

  it('discards a complete snapshot if the log entries arrived first', () => {
    const cluster = new Cluster({ limits: { catchupEntries: 0, snapshotChunkBytes: 1 } });
    cluster.elect();
    cluster.tick();
    const [follower, other] = cluster.followers;
    // The next leader has not released any entries.
    cluster.autoCompletesIo = (bench) => bench !== other;
    leaveBehind(cluster, [follower]);
    const held = cluster.hold(isChunk);
    cluster.tick(2);
    cluster.deliver(...held.messages.splice(0));
    cluster.settle();
    expect(follower.machine.writer!.rows).toEqual(KEYS.slice(0, CHUNKS_PER_REQUEST));
    expect(cluster.deposeLeader()).toBe(other);
    cluster.tick(2);
    expect({ machine: follower.machine.values, rowsCount: follower.machine.writer?.rows.length }).toEqual({
      machine: KEYS,
      rowsCount: CHUNKS_PER_REQUEST,
    });
    cluster.deliver(...held.messages);
    cluster.settle();
    expect({
      writer: follower.machine.writer,
      follower: countInstalls(follower),
      machine: follower.machine.values,
    }).toEqual({ writer: undefined, follower: 0, machine: KEYS });
  });

  it('discards a partial snapshot on shutdown and notifies the sender', () => {
    const { cluster, leader, follower } = startMidTransfer();
    follower.node.stop(() => {});
    expect({ writer: follower.machine.writer, openReaders: leader.machine.openReaders }).toEqual({
      writer: undefined,
      openReaders: 1,
    });
    cluster.deliverPending();
    expect(leader.machine.openReaders).toBe(0);
  });

  it('does not accept snapshots while shutting down', () => {
    const { cluster, follower } = startWithLaggingFollower();
    const outcomes: string[] = [];
    cluster.drop(hasField('forward'));
    follower.put('pending', outcomes);
    follower.node.stop(() => outcomes.push('stopped'));
    cluster.tick(3);
    expect({ writer: follower.machine.writer, outcomes, fatal: follower.fatal }).toEqual({
      writer: undefined,
      outcomes: [],
      fatal: [],
    });
    cluster.tick(70);
    expect(outcomes).toEqual(['Timeout', 'stopped']);
  });
});

describe('snapshot installation', () => {
  /** Creates a cluster in which all chunks have arrived and the follower's disk operations are pending. */
  function startAfterTransfer(): Fixture {
    const fixture = startWithLaggingFollower();
    const { cluster, follower } = fixture;
    cluster.autoCompletesIo = (bench) => bench !== follower;
    cluster.tick(2);
    expect(follower.machine.writer!.rows).toEqual(KEYS);
    return fixture;
  }

  function listAckedIndexes(bench: Bench): number[] {
    return bench.sentRaft.filter(({ type }) => type === APPEND_RESPONSE).map(({ index }) => index);
  }

  it('replaces the state, then the log, and is acknowledged only after both', () => {
    const { follower, leader } = startAfterTransfer();
    const { index } = follower.machine.installs[0]!.point;
    expect(index).toBe(leader.machine.appliedIndex);
    expect({ writes: follower.wal.writes, follower: listAckedIndexes(follower) }).toEqual({ writes: [], follower: [] });
    follower.machine.finishInstall();
    follower.turn();
    expect(follower.wal.writes.map(({ resetTo }) => resetTo?.index)).toEqual([index]);
    expect(listAckedIndexes(follower)).toEqual([]);
    expect(follower.machine.mark).toBeDefined();
    follower.wal.completeWrites();
    follower.turn();
    expect(listAckedIndexes(follower)).toEqual([index]);
    expect(follower.node.status()).toMatchObject({ appliedIndex: index, commitIndex: index });
    follower.machine.finishCommit();
    expect(follower.events.slice(-5)).toEqual([
      `install ${index}`,
      `in force ${index}`,
      `reset ${index}`,
      `installed ${index}`,
      `commit ${index}`,
    ]);
    const { commit, term } = follower.wal.hardState!;
    expect({ commit, term }).toEqual({ commit: index, term: leader.node.term });
  });

  it('delays later writes, and the messages that depend on them', () => {
    const { follower, leader, otherFollower } = startAfterTransfer();
    const term = leader.node.term + 1;
    const raft = { ...newMessage(HEARTBEAT, follower.node.id, term), from: otherFollower.node.id };
    follower.node.step({ from: otherFollower.node.id, to: follower.node.id, raft, snapshot: 0n });
    follower.turn();
    expect({ writes: follower.wal.writes, sentRaft: follower.sentRaft }).toEqual({ writes: [], sentRaft: [] });
    follower.machine.finishInstall();
    expect(follower.wal.writes.map(({ resetTo, hardState }) => [resetTo !== undefined, hardState?.term])).toEqual([
      [true, term - 1],
      [false, term],
    ]);
    follower.wal.completeWrites(1);
    expect(follower.sentRaft.filter((message) => message.term === term)).toEqual([]);
    follower.wal.completeWrites(1);
    follower.turn();
    expect(follower.sentRaft.filter((message) => message.term === term)).toHaveLength(1);
    expect(follower.wal.hardState!.term).toBe(term);
  });

  it('is followed by entries that arrive during the installation', () => {
    const fixture = startAfterTransfer();
    const { cluster, follower, leader } = fixture;
    const { index } = follower.machine.installs[0]!.point;
    const { term } = leader.node;
    const entry = { index: index + 1, term, type: 0, data: new Uint8Array(0) };
    const raft = { ...newMessage(APPEND, follower.node.id, term), from: leader.node.id, index, log_term: term };
    follower.node.step({ from: raft.from, to: raft.to, raft: { ...raft, entries: [entry] }, snapshot: 0n });
    follower.turn();
    expect(follower.wal.writes).toEqual([]);
    follower.machine.finishInstall();
    expect(follower.wal.writes.map(({ resetTo, entries }) => [resetTo?.index, entries.length])).toEqual([
      [index, 0],
      [undefined, 1],
    ]);
    follower.wal.completeWrites();
    expect({ index: follower.wal.base.index, walEntriesCount: follower.wal.entries.length }).toEqual({
      index,
      walEntriesCount: 1,
    });
    follower.turn();
    expect(listAckedIndexes(follower)).toEqual([index, index + 1]);
    cluster.isolatedIds.add(follower.node.id);
  });

  it('waits for a pending commit, and delays new commits', () => {
    const { cluster, follower } = startWithLaggingFollower();
    cluster.autoCompletesIo = (bench) => bench !== follower;
    follower.machine.pendingWrites = 1;
    cluster.tick(3);
    expect(follower.machine.commits).toHaveLength(1);
    expect({ rowsCount: follower.machine.writer!.rows.length, installs: follower.machine.installs }).toEqual({
      rowsCount: KEYS.length,
      installs: [],
    });
    follower.machine.finishCommit();
    expect(follower.machine.installs).toHaveLength(1);
    follower.machine.pendingWrites = 1;
    follower.tick(5);
    expect(follower.machine.commits).toEqual([]);
    follower.machine.finishInstall();
    follower.tick(5);
    expect(follower.machine.commits).toEqual([]);
    follower.wal.completeWrites();
    expect(follower.machine.commits).toHaveLength(1);
  });

  it('can take a long time, during which the sender keeps its reader open and reads wait', () => {
    const fixture = startAfterTransfer();
    const { cluster, follower, leader } = fixture;
    const outcomes: string[] = [];
    follower.node.linearizableRead((error) => outcomes.push(error?.code ?? `saw ${follower.machine.values.length}`));
    cluster.tick(SNAPSHOT_IDLE_TICKS + 10);
    expect({
      openReaders: leader.machine.openReaders,
      installsCount: follower.machine.installs.length,
      outcomes,
    }).toEqual({ openReaders: 1, installsCount: 1, outcomes: [] });
    cluster.autoCompletesIo = () => true;
    cluster.tick(4);
    expect(outcomes).toEqual([`saw ${KEYS.length}`]);
    expectConverged(fixture);
  });

  it('delays shutdown', () => {
    const { follower } = startAfterTransfer();
    let stopped = false;
    follower.node.stop(() => {
      stopped = true;
    });
    follower.machine.finishInstall();
    expect(stopped).toBe(false);
    follower.wal.completeWrites();
    while (follower.machine.commits.length > 0) follower.machine.finishCommit();
    expect({ stopped, crash: follower.machine.crash().values, mark: follower.machine.crash().mark }).toEqual({
      stopped: true,
      crash: KEYS,
      mark: undefined,
    });
  });

  it('stops the member on failure, before the log is modified', () => {
    const { follower } = startAfterTransfer();
    follower.machine.finishInstall(new Error('EIO: i/o error'));
    expect(follower.fatal.map((error) => error.message)).toEqual([
      expect.stringMatching(/database could not be written/),
    ]);
    expect(follower.wal.writes).toEqual([]);
    follower.turn();
    expect(listAckedIndexes(follower)).toEqual([]);
  });

  it('stops the member if the log cannot be reset', () => {
    const { follower } = startAfterTransfer();
    follower.machine.finishInstall();
    follower.wal.fail(new Error('EIO: i/o error'));
    expect(follower.fatal.map((error) => error.message)).toEqual([expect.stringMatching(/log could not be written/)]);
    expect({ commits: follower.machine.commits, follower: listAckedIndexes(follower) }).toEqual({
      commits: [],
      follower: [],
    });
  });

  it.each([
    ['before the state is replaced', 0, 0],
    ['before the log is reset', 1, 0],
    ['after both', 1, 1],
  ])('survives a crash %s', (_, installed, kept) => {
    const fixture = startAfterTransfer();
    const { cluster, follower, leader } = fixture;
    if (installed === 1) follower.machine.finishInstall();
    const restarted = cluster.restart(follower.node.id, kept);
    expect(restarted.machine.values).toEqual(installed === 1 ? KEYS : []);
    expect(restarted.wal.base.index).toBe(installed === 1 ? leader.machine.appliedIndex : 0);
    cluster.autoCompletesIo = () => true;
    cluster.tick(SNAPSHOT_IDLE_TICKS + 10);
    expectConverged({ cluster, leader: cluster.leader, follower: restarted });
  });
});

describe('log retention', () => {
  /** Creates a cluster with a follower that is active but receives no entries. */
  function startWithStalledFollower(limits = {}): Fixture {
    const cluster = new Cluster({ limits: { catchupEntries: 0, ...limits } });
    const leader = cluster.elect();
    cluster.tick();
    const [follower, other] = cluster.followers;
    cluster.drop(({ raft, to }) => raft?.type === APPEND && to === follower.node.id);
    for (const key of KEYS) leader.put(key, []);
    return { cluster, leader, follower, otherFollower: other };
  }

  it('keeps entries that an active follower needs', () => {
    const { cluster, leader, follower } = startWithStalledFollower();
    cluster.tick(20);
    expect(leader.wal.released).toBe(follower.machine.appliedIndex);
    expect(leader.machine.appliedIndex).toBeGreaterThan(leader.wal.released);
  });

  it('stays within its byte limit', () => {
    const { cluster, leader, follower } = startWithStalledFollower({ followerBytesMax: 150 });
    cluster.tick(20);
    const bytes = leader.wal.recover().entries.reduce((sum, { data }) => sum + data.length + 32, 0);
    expect(leader.wal.released).toBeGreaterThan(follower.machine.appliedIndex);
    expect([bytes > 100, bytes <= 150]).toEqual([true, true]);
  });

  it('does not keep entries for a dead follower', () => {
    const { cluster, leader, follower } = startWithStalledFollower();
    cluster.tick(2);
    expect(leader.wal.released).toBe(follower.machine.appliedIndex);
    cluster.isolatedIds.add(follower.node.id);
    cluster.tick(12);
    leader.put('later', []);
    cluster.tick(2);
    expect(leader.wal.released).toBe(leader.machine.appliedIndex);
  });

  it('does not hold back log release on followers', () => {
    const { cluster, otherFollower } = startWithStalledFollower();
    cluster.tick(2);
    expect(otherFollower.wal.released).toBe(otherFollower.machine.appliedIndex);
  });
});
