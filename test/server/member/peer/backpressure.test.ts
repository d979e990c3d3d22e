import pino from 'pino';
import { afterEach, describe, expect, it } from 'vitest';
import { resolvePeerLimits } from '../../../../server/member/peer/limits.ts';
import { encodeFrame } from '../../../../server/member/peer/peer-frame.ts';
import { PeerLink } from '../../../../server/member/peer/peer-link.ts';
import {
  append,
  chunk,
  closeAll,
  heartbeat,
  pause,
  pollUntil,
  startMember,
  startRawMember,
  waitForConnection,
} from './harness.ts';

afterEach(closeAll);

const KIB = 1024;
const MIB = 1024 * KIB;

/** Sends APPEND messages from `sender` to member 2 until the OS and socket buffers are full. Returns the next index. */
async function fillBuffers(sender: Awaited<ReturnType<typeof startMember>>, bytes: number, first = 0): Promise<number> {
  const waiting = () => sender.transport.counters().get(2n)!.waitingMessages;
  let index = first;
  for (let stalledRounds = 0; stalledRounds < 5;) {
    sender.transport.send([append(1n, 2n, index++, bytes)]);
    await pause(1);
    stalledRounds = waiting() > 0 ? stalledRounds + 1 : 0;
  }
  return index;
}

describe('a member that stops reading', () => {
  it('builds a backlog up to the limit, after which messages are dropped and reported', async () => {
    const size = encodeFrame(append(1n, 2n, 1_000_000, 64 * KIB)).length;
    const sender = await startMember(1n, { limits: { backlogBytesMax: 20 * size } });
    const raw = await startRawMember(2n, { paused: true });
    sender.transport.setMembers([raw.address()]);
    await waitForConnection(sender, raw);
    const index = await fillBuffers(sender, 64 * KIB, 1_000_000);
    const counters = () => sender.transport.counters().get(2n)!;
    while (counters().waitingMessages < 20) sender.transport.send([append(1n, 2n, index, 64 * KIB)]);
    await pause(5);
    expect(sender.unreachableIds).toEqual([]);
    expect(counters()).toMatchObject({ waitingMessages: 20, waitingBytes: 20 * size, sendFailures: 0 });
    // A single report covers all messages dropped in one event loop iteration.
    sender.transport.send([append(1n, 2n, index, 64 * KIB), append(1n, 2n, index, 64 * KIB)]);
    expect(sender.unreachableIds).toEqual([]);
    await pause(0);
    expect(sender.unreachableIds).toEqual([2n]);
    expect(counters()).toMatchObject({ waitingMessages: 20, sendFailures: 2 });
  });

  it('receives urgent messages ahead of queued data, and the data in order', async () => {
    const sender = await startMember(1n, { limits: { writeHighWaterBytes: 128 * KIB, frameBytesTarget: 64 * KIB } });
    const raw = await startRawMember(2n, { paused: true });
    sender.transport.setMembers([raw.address()]);
    await waitForConnection(sender, raw);
    const stalled = await fillBuffers(sender, 64 * KIB);
    for (let i = 0; i < 200; i++) sender.transport.send([append(1n, 2n, stalled + i, 64 * KIB)]);
    const queued = sender.transport.counters().get(2n)!.waitingMessages;
    expect(queued).toBeGreaterThanOrEqual(200);
    sender.transport.send([heartbeat(1n, 2n, 7)]);
    expect(sender.transport.counters().get(2n)!.waitingMessages).toBe(queued + 1);
    const { socket, frames } = raw.of('stream');
    socket.resume();
    await pollUntil(() => frames.flat().length === stalled + 201);
    const contexts = frames.flat().map(({ raft }) => raft!.context);
    const behind = frames.flat().length - 1 - contexts.indexOf(7);
    // The heartbeat overtakes all queued messages, but not those already handed to the socket.
    expect(behind).toBeGreaterThanOrEqual(queued);
    const indexes = frames.flat().flatMap(({ raft }) => (raft!.context === 7 ? [] : [raft!.index]));
    expect(indexes).toEqual(Array.from({ length: stalled + 200 }, (_, i) => i));
    expect(sender.unreachableIds).toEqual([]);
  });

  it('is sent the newest urgent messages, up to the limit', async () => {
    const sender = await startMember(1n, { limits: { urgentMessagesMax: 10 } });
    const raw = await startRawMember(2n, { paused: true });
    sender.transport.setMembers([raw.address()]);
    await waitForConnection(sender, raw);
    await fillBuffers(sender, 256 * KIB);
    for (let i = 1; i <= 10; i++) sender.transport.send([heartbeat(1n, 2n, i)]);
    expect(sender.transport.counters().get(2n)!.sendFailures).toBe(0);
    sender.transport.send([heartbeat(1n, 2n, 11)]);
    expect(sender.transport.counters().get(2n)!.sendFailures).toBe(1);
    const { socket, frames } = raw.of('stream');
    socket.resume();
    await pollUntil(() => sender.transport.counters().get(2n)!.waitingMessages === 0);
    const contexts = () => frames.flat().flatMap(({ raft }) => (raft!.context > 0 ? [raft!.context] : []));
    await pollUntil(() => contexts().length === 10);
    expect(contexts()).toEqual([2, 3, 4, 5, 6, 7, 8, 9, 10, 11]);
  });

  it('does not delay the other lane or other members', async () => {
    const [sender, third] = [await startMember(1n), await startMember(3n)];
    const raw = await startRawMember(2n);
    sender.transport.setMembers([raw.address(), third.address()]);
    await waitForConnection(sender, raw);
    await waitForConnection(sender, third);
    raw.of('bulk').socket.pause();
    for (let i = 0; i < 30; i++) sender.transport.send([chunk(1n, 2n, 1n, MIB)]);
    await pollUntil(() => sender.transport.counters().get(2n)!.waitingMessages > 0);
    sender.transport.send([append(1n, 2n, 5), append(1n, 3n, 6)]);
    await pollUntil(() => raw.of('stream').frames.length === 1 && third.received.length === 1);
    raw.of('bulk').socket.resume();
    await pollUntil(() => raw.of('bulk').frames.flat().length === 30);
    expect(sender.unreachableIds).toEqual([]);
  });

  it('misses snapshot chunks without the loss being reported, because the receiver requests them again', async () => {
    const sender = await startMember(1n, { limits: { backlogMessagesMax: 5 } });
    const raw = await startRawMember(2n);
    sender.transport.setMembers([raw.address()]);
    await waitForConnection(sender, raw);
    raw.of('bulk').socket.pause();
    for (let i = 0; i < 30; i++) sender.transport.send([chunk(1n, 2n, 1n, MIB)]);
    await pollUntil(() => sender.transport.counters().get(2n)!.sendFailures > 0);
    raw.of('bulk').socket.terminate();
    await pollUntil(() => sender.transport.counters().get(2n)!.disconnects === 1);
    await waitForConnection(sender, raw);
    expect(sender.unreachableIds).toEqual([]);
  });

  it('is disconnected after stalling for too long', async () => {
    const sender = await startMember(1n, { limits: { pingIntervalMs: 20 } });
    const raw = await startRawMember(2n, { paused: true });
    sender.transport.setMembers([raw.address()]);
    await waitForConnection(sender, raw);
    for (let i = 0; i < 20; i++) sender.transport.send([append(1n, 2n, i, MIB)]);
    await pollUntil(() => sender.unreachableIds.length > 0);
    expect(sender.log).toContainEqual(
      expect.objectContaining({ msg: 'peer is not responding to pings; closing the connection', lane: 'stream' }),
    );
    expect(sender.transport.counters().get(2n)!.sendFailures).toBeGreaterThan(0);
  });

  it.each([
    ['stream', { pingsUnansweredMax: 1, bulkPingsUnansweredMax: 9 }],
    ['bulk', { pingsUnansweredMax: 9, bulkPingsUnansweredMax: 1 }],
  ] as const)(
    'stays connected as long as it makes progress, even if its pongs are delayed by data (%s)',
    async (lane, pings) => {
      const raw = await startRawMember(2n, { paused: true });
      const link = new PeerLink(
        {
          identity: { clusterId: 1n, memberId: 1n },
          tls: undefined,
          limits: resolvePeerLimits({ writeHighWaterBytes: 64 * KIB, frameBytesTarget: 64 * KIB, ...pings }),
          log: pino({ enabled: false }),
          to: 2n,
          lane,
          getHandshakeInfo: () => ({ peerUrls: [], origin: undefined }),
          onHandover: () => {},
          onLoss: () => {},
          onExcluded: () => {},
        },
        raw.address().peerUrls,
      );
      await pollUntil(() => link.openSinceMs !== undefined);
      const { socket } = raw.of(lane);
      const item = encodeFrame(append(1n, 2n, 1, 64 * KIB));
      const refill = async () => {
        while (link.queueSize.messages < 1000) link.send(item, false);
        await pause(5);
      };
      for (let ticks = 0; ticks < 10; ticks++) {
        await refill();
        const { messages } = link.queueSize;
        socket.resume();
        await pollUntil(() => link.queueSize.messages < messages);
        socket.pause();
        link.tick(0);
        expect(link.disconnects).toBe(0);
      }
      await refill();
      link.tick(0);
      link.tick(0);
      await pollUntil(() => link.disconnects === 1);
      await link.close();
    },
  );
});
