import { createServer } from 'node:http';
import pino from 'pino';
import { afterEach, describe, expect, it } from 'vitest';
import type { PeerMessage } from '../../../../core/node/peer-message.ts';
import { buildVersions } from '../../../../server/config/version.ts';
import { encodeFrame } from '../../../../server/member/peer/peer-frame.ts';
import { PeerServer } from '../../../../server/member/peer/server.ts';
import {
  append,
  chunk,
  closeAll,
  connectTcp,
  heartbeat,
  pause,
  pollUntil,
  startMember,
  startProxy,
  startRawMember,
  startTcp,
  waitForConnection,
} from './harness.ts';

afterEach(closeAll);

const ENDLESS_BACKOFF = { redialMinMs: 3_600_000, redialMaxMs: 3_600_000 };

const encodeAsHex = (messages: readonly PeerMessage[]) =>
  messages.map((message) => Buffer.from(encodeFrame(message)).toString('hex'));
/** Returns a URL that nothing listens on, by binding a port and releasing it. */
async function findUnusedUrl(): Promise<string> {
  const { url, server } = await startTcp(() => {});
  await new Promise((resolve) => server.close(resolve));
  return url;
}

describe('messages between members', () => {
  it('arrive unchanged in both directions, with snapshot chunks on their own connection', async () => {
    const [member1, member2] = [await startMember(1n), await startMember(2n)];
    member1.transport.setMembers([member1.address(), member2.address()]);
    member2.transport.setMembers([member1.address(), member2.address()]);
    await waitForConnection(member1, member2);
    await waitForConnection(member2, member1);
    const outbound = [append(1n, 2n, 5, 100_000), append(1n, 2n, 6), chunk(1n, 2n, 3n, 300_000)];
    const inbound = [heartbeat(2n, 1n, 77), chunk(2n, 1n, 2n)];
    member1.transport.send(outbound);
    member2.transport.send(inbound);
    await pollUntil(() => member2.received.length === 3 && member1.received.length === 2);
    expect(encodeAsHex(member2.received).sort()).toEqual(encodeAsHex(outbound).sort());
    expect(encodeAsHex(member1.received).sort()).toEqual(encodeAsHex(inbound).sort());
    const sizes = outbound.map((message) => encodeFrame(message).length).reduce((sum, size) => sum + size);
    expect(member1.transport.counters().get(2n)).toMatchObject({
      sentMessages: 3,
      sentBytes: sizes,
      sendFailures: 0,
      waitingMessages: 0,
      connections: 2,
    });
    expect(member2.server.counters().size).toBe(1);
    expect(member2.server.counters().get(1n)).toEqual({
      receivedMessages: 3,
      receivedBytes: sizes,
      receiveFailures: 0,
    });
    expect({ oneUnreachable: member1.unreachableIds, twoUnreachable: member2.unreachableIds }).toEqual({
      oneUnreachable: [],
      twoUnreachable: [],
    });
  });

  it('reach an unknown member after it has connected and announced its URL', async () => {
    const [rejoined, unknown] = [await startMember(1n), await startMember(2n)];
    unknown.transport.setMembers([rejoined.address()]);
    await pollUntil(() => rejoined.announcedUrls.has(2n));
    expect(rejoined.announcedUrls.get(2n)).toEqual([unknown.url]);
    rejoined.transport.setMembers([{ id: 2n, peerUrls: rejoined.announcedUrls.get(2n)! }]);
    rejoined.transport.send([heartbeat(1n, 2n, 5)]);
    await pollUntil(() => unknown.received.length === 1);
  });

  it('share a frame when sent in the same task, with urgent messages first and separate frames per lane', async () => {
    const member1 = await startMember(1n);
    const raw = await startRawMember(2n);
    member1.transport.setMembers([raw.address()]);
    await waitForConnection(member1, raw);
    member1.transport.send([append(1n, 2n, 1), append(1n, 2n, 2), chunk(1n, 2n, 3n)]);
    member1.transport.send([append(1n, 2n, 3), heartbeat(1n, 2n)]);
    await pollUntil(() => raw.of('stream').frames.length > 0 && raw.of('bulk').frames.length > 0);
    member1.transport.send([append(1n, 2n, 4)]);
    await pollUntil(() => raw.of('stream').frames.length > 1);
    expect(raw.of('stream').frames.map((frame) => frame.map(({ raft }) => raft!.index))).toEqual([[0, 1, 2, 3], [4]]);
    expect(raw.of('bulk').frames.map((frame) => frame.map((message) => message.chunk!.snapshot))).toEqual([[3n]]);
  });

  it('may be buffered until the next send or a short timeout, and keep their order', async () => {
    const member1 = await startMember(1n, { limits: { lingerMs: 100 } });
    const raw = await startRawMember(2n);
    member1.transport.setMembers([raw.address()]);
    await waitForConnection(member1, raw);
    const indexes = () => raw.of('stream').frames.map((frame) => frame.map(({ raft }) => raft!.index));
    member1.transport.send([append(1n, 2n, 1)], 'linger');
    await Promise.resolve();
    member1.transport.send([append(1n, 2n, 2)]);
    await pollUntil(() => indexes().length === 1);
    member1.transport.send([append(1n, 2n, 3)], 'linger');
    member1.transport.send([append(1n, 2n, 4)], 'linger');
    await pollUntil(() => indexes().length === 2);
    member1.transport.send([append(1n, 2n, 5)], 'linger');
    member1.transport.send([append(1n, 2n, 6)], 'now');
    member1.transport.send([append(1n, 2n, 7)]);
    await pollUntil(() => indexes().length === 4);
    expect(indexes()).toEqual([[1, 2], [3, 4], [5, 6], [7]]);
  });

  it('are dropped if addressed to an unknown member or to the sender itself', async () => {
    const member1 = await startMember(1n);
    member1.transport.setMembers([member1.address()]);
    member1.transport.send([heartbeat(1n, 1n), heartbeat(1n, 5n)]);
    expect(member1.transport.counters().size).toBe(0);
    expect(member1.transport.activeSince(1n)).toBeUndefined();
  });

  it('must name this member as the sender', async () => {
    const member1 = await startMember(1n);
    expect(() => member1.transport.send([heartbeat(2n, 3n)])).toThrow(/the sender of a message must be this member/);
  });

  it('wait for a pending dial if urgent, and are otherwise dropped and reported after send() returns', async () => {
    const [member1, member2] = [await startMember(1n), await startMember(2n)];
    member1.transport.setMembers([member2.address()]);
    member1.transport.send([append(1n, 2n, 1), heartbeat(1n, 2n, 4)]);
    expect(member1.unreachableIds).toEqual([]);
    await pollUntil(() => member2.received.length === 1);
    expect(member2.received[0]!.raft!.context).toBe(4);
    expect(member1.unreachableIds).toEqual([2n]);
    expect(member1.transport.counters().get(2n)!.sendFailures).toBe(1);
  });

  it('wait for at most one dial attempt', async () => {
    const member1 = await startMember(1n);
    member1.transport.setMembers([{ id: 2n, peerUrls: [await findUnusedUrl()] }]);
    member1.transport.send([heartbeat(1n, 2n), heartbeat(1n, 2n)]);
    await pollUntil(() => member1.unreachableIds.length > 0);
    expect(member1.transport.counters().get(2n)).toMatchObject({ sendFailures: 2, waitingMessages: 0, connections: 0 });
    expect(member1.transport.activeSince(2n)).toBeUndefined();
  });

  it('are sent up to the size limit and dropped above it', async () => {
    const bytesMax = encodeFrame(append(1n, 2n, 1, 5000)).length;
    const [member1, member2] = [
      await startMember(1n, { limits: { messageBytesMax: bytesMax, frameBytesTarget: 1000 } }),
      await startMember(2n, { limits: { messageBytesMax: bytesMax, frameBytesTarget: 1000 } }),
    ];
    member1.transport.setMembers([member2.address()]);
    await waitForConnection(member1, member2);
    member1.transport.send([append(1n, 2n, 1, 5001), append(1n, 2n, 1, 5000)]);
    await pollUntil(() => member2.received.length === 1);
    expect(member2.received[0]!.raft!.entries[0]!.data.length).toBe(5000);
    expect(member1.unreachableIds).toEqual([2n]);
    expect(member1.log).toContainEqual(
      expect.objectContaining({ msg: 'dropped a message that exceeds the size limit', bytes: bytesMax + 1 }),
    );
  });
});

describe('a connection', () => {
  it('is reported when lost and restored when the member returns', async () => {
    const member1 = await startMember(1n);
    const first = await startMember(2n);
    member1.transport.setMembers([first.address()]);
    await waitForConnection(member1, first);
    expect(member1.transport.activeSince(2n)).toBeLessThanOrEqual(performance.now());
    await first.server.close();
    await pollUntil(() => member1.unreachableIds.length > 0);
    expect(member1.transport.counters().get(2n)!.disconnects).toBeGreaterThan(0);
    const restarted = await startMember(2n, { url: first.url });
    await waitForConnection(member1, restarted);
    member1.transport.send([append(1n, 2n, 9)]);
    await pollUntil(() => restarted.received.length === 1);
  });

  it('is restored after being cut at any point in the stream', async () => {
    const [member1, member2] = [await startMember(1n), await startMember(2n)];
    const proxy = await startProxy(member2.url);
    member1.transport.setMembers([{ id: 2n, peerUrls: [proxy.url] }]);
    for (let round = 0; round < 20; round++) {
      await waitForConnection(member1, member2);
      for (let i = 0; i < 20; i++) member1.transport.send([append(1n, 2n, i, 20_000), chunk(1n, 2n, 1n, 20_000)]);
      if (round % 2 === 0) await pause(round % 5);
      proxy.cut();
      await pollUntil(() => member1.transport.activeSince(2n) === undefined);
    }
    await waitForConnection(member1, member2);
    member2.received.length = 0;
    member1.transport.send([heartbeat(1n, 2n, 99)]);
    await pollUntil(() => member2.received.some(({ raft }) => raft?.context === 99));
    expect(member2.server.counters().get(1n)!.receiveFailures).toBe(0);
  });

  it('is closed when the peer stops responding', async () => {
    const [member1, member2] = [await startMember(1n, { limits: { pingIntervalMs: 20 } }), await startMember(2n)];
    const proxy = await startProxy(member2.url);
    member1.transport.setMembers([{ id: 2n, peerUrls: [proxy.url] }]);
    await waitForConnection(member1, member2);
    await pollUntil(() => member1.transport.counters().get(2n)!.roundTripMs > 0);
    proxy.freeze();
    await pollUntil(() => member1.unreachableIds.length > 0);
    expect(member1.log).toContainEqual(
      expect.objectContaining({ msg: 'peer is not responding to pings; closing the connection', lane: 'stream' }),
    );
    proxy.thaw();
    await waitForConnection(member1, member2);
  });

  it('is also closed by the dialed member when it stops receiving data', async () => {
    const [member1, member2] = [await startMember(1n), await startMember(2n, { limits: { pingIntervalMs: 20 } })];
    const proxy = await startProxy(member2.url);
    member1.transport.setMembers([{ id: 2n, peerUrls: [proxy.url] }]);
    await waitForConnection(member1, member2);
    await pollUntil(() => member2.server.socketCount === 2);
    proxy.freeze();
    await pollUntil(() => member2.server.socketCount === 0);
    expect(member2.log).toContainEqual(
      expect.objectContaining({ msg: 'peer is unresponsive; closing its incoming connection' }),
    );
  });

  it('stays open while both sides are alive, even when idle', async () => {
    const limits = { pingIntervalMs: 10, pingsUnansweredMax: 50, silentIntervalsMax: 50 };
    const [member1, member2] = [await startMember(1n, { limits }), await startMember(2n, { limits })];
    member1.transport.setMembers([member2.address()]);
    await waitForConnection(member1, member2);
    const since = member1.transport.activeSince(2n);
    await pause(700);
    expect(member1.transport.activeSince(2n)).toBe(since);
    expect(member2.server.socketCount).toBe(2);
  });

  it('is closed when the dialed member sends data on it', async () => {
    const member1 = await startMember(1n);
    const raw = await startRawMember(2n);
    member1.transport.setMembers([raw.address()]);
    await waitForConnection(member1, raw);
    raw.of('stream').socket.send(Buffer.from('hello'));
    await pollUntil(() => member1.unreachableIds.length > 0);
    await pollUntil(() => raw.connections.length === 3);
  });
});

describe('the transport', () => {
  it('dials each URL of a member in turn', async () => {
    const [member1, member2] = [await startMember(1n), await startMember(2n)];
    const peerUrls = [await findUnusedUrl(), 'http://127.0.0.1:0', 'no url', member2.url];
    member1.transport.setMembers([{ id: 2n, peerUrls }]);
    await waitForConnection(member1, member2);
    expect(member1.transport.counters().get(2n)!.dialsFailed).toBe(6);
  });

  it('skips the backoff after a failed dial once that member connects', async () => {
    const member1 = await startMember(1n, { limits: ENDLESS_BACKOFF });
    const url = await findUnusedUrl();
    member1.transport.setMembers([{ id: 2n, peerUrls: [url] }]);
    await pollUntil(() => member1.transport.counters().get(2n)!.dialsFailed === 2);
    const member2 = await startMember(2n, { url });
    member2.transport.setMembers([member1.address()]);
    await waitForConnection(member1, member2);
    expect(member1.transport.counters().get(2n)).toMatchObject({ dialsFailed: 2, disconnects: 0 });
  });

  it('keeps an open connection, and the backoff after a lost one, when that member connects', async () => {
    const [member1, member2] = [await startMember(1n, { limits: ENDLESS_BACKOFF }), await startMember(2n)];
    const proxy = await startProxy(member2.url);
    member1.transport.setMembers([{ id: 2n, peerUrls: [proxy.url] }]);
    await waitForConnection(member1, member2);
    member1.transport.retryNow(2n);
    proxy.cut();
    await pollUntil(() => member1.transport.counters().get(2n)!.disconnects === 2);
    member2.transport.setMembers([member1.address()]);
    await waitForConnection(member2, member1);
    await pause(100);
    expect(member1.transport.counters().get(2n)).toMatchObject({ connections: 0, dialsFailed: 0, disconnects: 2 });
  });

  it('tracks members that are added, moved and removed', async () => {
    const [member1, member2, member3] = [await startMember(1n), await startMember(2n), await startMember(3n)];
    member1.transport.setMembers([member1.address(), member2.address()]);
    await waitForConnection(member1, member2);
    const since = member1.transport.activeSince(2n);

    member1.transport.setMembers([member1.address(), member2.address(), member3.address()]);
    await waitForConnection(member1, member3);
    expect(member1.transport.activeSince(2n)).toBe(since);

    // Adding a URL does not affect the connection to an existing URL.
    member1.transport.setMembers([{ id: 2n, peerUrls: ['http://127.0.0.1:1', member2.url] }, member3.address()]);
    await pause(20);
    expect(member1.transport.activeSince(2n)).toBe(since);

    // Member 2 has moved.
    const moved = await startMember(2n);
    member1.transport.setMembers([moved.address(), member3.address()]);
    await pollUntil(() => member1.transport.activeSince(2n) !== since);
    await waitForConnection(member1, moved);
    member1.transport.send([heartbeat(1n, 2n, 8)]);
    await pollUntil(() => moved.received.length === 1);
    await pollUntil(() => member2.server.socketCount === 0);

    member1.transport.setMembers([moved.address()]);
    await pollUntil(() => member3.server.socketCount === 0);
    expect([...member1.transport.counters().keys()]).toEqual([2n]);
    expect(member1.unreachableIds).not.toContain(3n);
  });

  it('dials the new URL of a member that moves during a dial', async () => {
    const [member1, member2] = [await startMember(1n), await startMember(2n)];
    let isDialed = false;
    const { url: silent } = await startTcp(() => {
      isDialed = true;
    });
    member1.transport.setMembers([{ id: 2n, peerUrls: [silent] }]);
    await pollUntil(() => isDialed);
    member1.transport.setMembers([member2.address()]);
    await waitForConnection(member1, member2);
  });

  it('times out on a member that accepts the connection but does not respond', async () => {
    const member1 = await startMember(1n, { limits: { dialTimeoutMs: 30 } });
    const { url } = await startTcp((socket) => {
      // The handshake never completes.
      socket.write('HTTP/1.1 101 Switching Protocols\r\n');
    });
    member1.transport.setMembers([{ id: 2n, peerUrls: [url] }]);
    await pollUntil(() => member1.log.some(({ reason }) => reason === 'no response within 30 ms'));
  });

  it('is rejected by a member of another cluster and logs the remedy once', async () => {
    const [member1, member2] = [await startMember(1n), await startMember(2n, { clusterId: 0xbadn })];
    member1.transport.setMembers([member2.address()]);
    await pollUntil(() => member1.transport.counters().get(2n)!.dialsFailed >= 10);
    const warnings = member1.log.filter(({ level }) => level === 40);
    expect(warnings.map(({ reason }) => reason)).toEqual([
      "rejected with status 412: cluster id mismatch: this member belongs to cluster bad, but member 1 belongs to cluster c1a5. If one of the two members is new, stop it, delete its data directory, and restart it with the cluster's --initial-cluster (plus --initial-cluster-state existing if it was added with member add)",
    ]);
    expect(member1.removed).toEqual([]);
  });

  it('is rejected by a member with an unexpected ID', async () => {
    const [member1, member3] = [await startMember(1n), await startMember(3n)];
    member1.transport.setMembers([{ id: 2n, peerUrls: [member3.url] }]);
    await pollUntil(() =>
      member1.log.some(({ reason }) => reason === 'rejected with status 421: this is member 3, not member 2'),
    );
    expect(member3.received).toEqual([]);
  });
});

describe('a removed member', () => {
  it('is disconnected, rejected from then on, and notified once', async () => {
    const [member1, member2] = [await startMember(1n), await startMember(2n)];
    member1.transport.setMembers([member2.address()]);
    await waitForConnection(member1, member2);
    member2.server.setMembers([2n], [1n]);
    await pollUntil(() => member1.removed.length > 0);
    await pollUntil(() => member1.transport.counters().get(2n)!.dialsFailed >= 6);
    expect(member1.removed).toEqual(['member 1 has been removed from the cluster']);
    expect(member1.transport.counters().get(2n)!.connections).toBe(0);
    // The removal is permanent, regardless of later membership changes.
    member2.server.setMembers([2n, 1n], []);
    const { dialsFailed } = member1.transport.counters().get(2n)!;
    await pollUntil(() => member1.transport.counters().get(2n)!.dialsFailed > dialsFailed + 2);
  });

  it('does not assume that it was removed when an unrelated web server returns 410', async () => {
    const member1 = await startMember(1n);
    const web = createServer((_request, response) => response.writeHead(410).end('gone'));
    await new Promise<void>((resolve) => web.listen(0, '127.0.0.1', resolve));
    const { port } = web.address() as { port: number };
    member1.transport.setMembers([{ id: 2n, peerUrls: [`http://127.0.0.1:${port}`] }]);
    await pollUntil(() => member1.transport.counters().get(2n)!.dialsFailed >= 4);
    expect(member1.removed).toEqual([]);
    expect(member1.log).toContainEqual(expect.objectContaining({ reason: 'rejected with status 410: gone' }));
    await member1.transport.close();
    await new Promise((resolve) => web.close(resolve));
  });

  it('ignores the notice while it has a live leader', async () => {
    const options = { hasLeader: true };
    const [member1, member2] = [await startMember(1n, options), await startMember(2n)];
    member2.server.setMembers([2n], [1n]);
    member1.transport.setMembers([member2.address()]);
    await pollUntil(() => member1.transport.counters().get(2n)!.dialsFailed >= 4);
    expect(member1.removed).toEqual([]);
    options.hasLeader = false;
    await pollUntil(() => member1.removed.length > 0);
  });

  it('differs from an unknown member, which may connect', async () => {
    const [member1, member2] = [await startMember(1n), await startMember(2n)];
    member2.server.setMembers([2n], []);
    member1.transport.setMembers([member2.address()]);
    await waitForConnection(member1, member2);
    member1.transport.send([heartbeat(1n, 2n)]);
    await pollUntil(() => member2.received.length === 1);
    expect(member1.removed).toEqual([]);
  });
});

describe('a member restored from a snapshot on its own', () => {
  it('is rejected by the other members and notified by those that have a leader', async () => {
    const restored = await startMember(1n, { origin: '7-1-30-0' });
    const running = { origin: '', hasLeader: false };
    const member2 = await startMember(2n, running);
    restored.transport.setMembers([member2.address()]);
    member2.transport.setMembers([restored.address()]);
    const countFailedDials = () => restored.transport.counters().get(2n)!.dialsFailed;
    await pollUntil(() => countFailedDials() >= 4 && member2.transport.counters().get(1n)!.dialsFailed >= 4);
    expect([restored.clusterMismatches, member2.clusterMismatches]).toEqual([[], []]);
    running.hasLeader = true;
    await pollUntil(() => restored.clusterMismatches.length > 0);
    expect(member2.clusterMismatches).toEqual([]);
  });

  it('can connect to members restored from the same snapshot and to a member with no state', async () => {
    const [member1, member2] = [
      await startMember(1n, { origin: '7-1-30-0' }),
      await startMember(2n, { origin: '7-1-30-0' }),
    ];
    const joining = await startMember(3n);
    member1.transport.setMembers([member2.address(), joining.address()]);
    joining.transport.setMembers([member1.address()]);
    await waitForConnection(member1, member2);
    await waitForConnection(member1, joining);
    await waitForConnection(joining, member1);
  });
});

describe('closing', () => {
  it('sends pending messages first', async () => {
    const [member1, member2] = [await startMember(1n), await startMember(2n)];
    member1.transport.setMembers([member2.address()]);
    await waitForConnection(member1, member2);
    member1.transport.send([append(1n, 2n, 1), heartbeat(1n, 2n)]);
    await member1.transport.close();
    await pollUntil(() => member2.received.length === 2);
    await pollUntil(() => member2.server.socketCount === 0);
    member1.transport.send([heartbeat(1n, 2n)]);
    member1.transport.setMembers([member2.address()]);
    await pause(20);
    expect(member2.server.socketCount).toBe(0);
    expect(member1.unreachableIds).toEqual([]);
  });

  it('does not wait for stalled members, before or after the handshake', async () => {
    const member1 = await startMember(1n, { limits: { closeGraceMs: 30 } });
    const raw = await startRawMember(2n, { paused: true });
    const { url: silent } = await startTcp(() => {});
    member1.transport.setMembers([raw.address(), { id: 3n, peerUrls: [silent] }]);
    await waitForConnection(member1, raw);
    for (let i = 0; i < 50; i++) member1.transport.send([append(1n, 2n, i, 1_000_000)]);
    await pause(10);
    await member1.transport.close();
    expect(member1.transport.counters().size).toBe(0);
  });

  it('closes incoming peer connections and idle sockets', async () => {
    const [member1, member2] = [await startMember(1n), await startMember(2n)];
    member1.transport.setMembers([member2.address()]);
    await waitForConnection(member1, member2);
    const idle = connectTcp(member2.url);
    await pollUntil(() => member2.server.socketCount === 3);
    await member2.server.close();
    expect(member2.server.socketCount).toBe(0);
    await idle.closed;
    await pollUntil(() => member1.log.some(({ code }) => code === 1001));
  });

  it('has no effect on a server that never listened or is already closed', async () => {
    const member1 = await startMember(1n);
    await Promise.all([member1.server.close(), member1.server.close()]);
    await connectTcp(member1.url).closed;
    const identity = { clusterId: 1n, memberId: 1n };
    const stubs = { members: () => [], version: () => buildVersions('', '') };
    await new PeerServer({
      admission: { admit: async () => ({}), confirms: () => false },
      ...stubs,
      identity,
      log: pino({ enabled: false }),
      onMessages: () => {},
      health: () => Promise.resolve(''),
    }).close();
    await expect(startMember(1n, { url: 'http://192.0.2.1:1' })).rejects.toThrow(
      /^cannot listen for peers on http:\/\/192\.0\.2\.1:1: /,
    );
  });
});
