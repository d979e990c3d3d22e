import * as fc from 'fast-check';
import { afterEach, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import type { PeerMessage } from '../../../../core/node/peer-message.ts';
import {
  type AcceptedHandshake,
  buildHandshakeHeaders,
  checkHandshake,
  LANE_PATHS,
  type RejectedHandshake,
} from '../../../../server/member/peer/handshake.ts';
import { encodeFrame } from '../../../../server/member/peer/peer-frame.ts';
import { scaleRuns } from '../../../support/tier.ts';
import {
  append,
  CLUSTER_ID,
  closeAll,
  connectTcp,
  dialRaw,
  heartbeat,
  pollUntil,
  raftMessage,
  sendFrame,
  startMember,
} from './harness.ts';

afterEach(closeAll);

const self = { clusterId: CLUSTER_ID, memberId: 1n };
const noRemovals = { isRemoved: () => false };

describe('a handshake', () => {
  const validHeaders = buildHandshakeHeaders({ clusterId: CLUSTER_ID, memberId: 2n }, 1n);

  it('must name the sender, the receiver, the cluster and the protocol version', () => {
    const checkWith = (change: Record<string, string>, path = LANE_PATHS.stream) => {
      const verdict: AcceptedHandshake | RejectedHandshake = checkHandshake(
        path,
        { ...validHeaders, ...change },
        self,
        {
          isRemoved: (id) => id === 0xdeadn,
        },
      );
      return 'from' in verdict ? verdict : verdict.status;
    };
    expect(checkWith({})).toEqual({ from: 2n, lane: 'stream', peerUrls: [] });
    expect(checkWith({}, LANE_PATHS.bulk)).toEqual({ from: 2n, lane: 'bulk', peerUrls: [] });
    expect(checkWith({ 'x-server-from': 'ffffffffffffffff' })).toEqual({
      from: 2n ** 64n - 1n,
      lane: 'stream',
      peerUrls: [],
    });
    expect(checkWith({}, `${LANE_PATHS.bulk}/`)).toBe(404);
    expect(checkWith({}, '/raft/stream/message/2')).toBe(404);
    expect(checkWith({ 'x-roster-peer-protocol': '2' })).toBe(400);
    expect(checkWith({ 'x-etcd-cluster-id': 'c1a6' })).toBe(412);
    expect(checkWith({ 'x-server-from': 'dead' })).toBe(410);
    // The cluster ID is checked first, because a removal applies only within its own cluster.
    expect(checkWith({ 'x-server-from': 'dead', 'x-etcd-cluster-id': '1' })).toBe(412);
    expect(checkWith({ 'x-raft-to': '3' })).toBe(421);
    expect(checkWith({ 'x-server-from': '1' })).toBe(400);
    for (const bad of ['', '0x1', 'G', '10000000000000000', '1, 1', ' 1', '-1']) {
      for (const name of Object.keys(validHeaders))
        expect({ name, bad, judged: checkWith({ [name]: bad }) }).toEqual({ name, bad, judged: 400 });
    }
    for (const name of Object.keys(validHeaders)) {
      const { [name]: _, ...rest } = validHeaders;
      expect(checkHandshake(LANE_PATHS.stream, rest, self, noRemovals)).toMatchObject({ status: 400 });
    }
  });

  it('announces peer URLs, which are ignored if they are invalid or too many', () => {
    const parseAnnounced = (value: string | undefined) => {
      const headers = { ...validHeaders, ...(value === undefined ? {} : { 'x-peerurls': value }) };
      const verdict = checkHandshake(LANE_PATHS.stream, headers, self, noRemovals);
      return 'from' in verdict ? verdict.peerUrls : verdict.status;
    };
    const urls = ['http://10.0.0.1:2380', 'https://[::1]:2381'];
    expect(
      parseAnnounced(buildHandshakeHeaders(self, 2n, { peerUrls: urls, origin: undefined })['x-peerurls']),
    ).toEqual(urls);
    expect(parseAnnounced(undefined)).toEqual([]);
    const sixteen = Array.from({ length: 16 }, (_, i) => `http://m:${1000 + i}`);
    expect(parseAnnounced(sixteen.join())).toEqual(sixteen);
    expect(parseAnnounced([...sixteen, 'http://m:1'].join())).toEqual([]);
    for (const bad of ['', 'ftp://m:1', 'http://m', 'http://m:99999', 'http://m:1/path', 'http://m:1,,', 'm:1']) {
      expect([bad, parseAnnounced(bad)]).toEqual([bad, []]);
    }
  });

  it('is rejected with an explanation', async () => {
    const member = await startMember(1n);
    expect(await dialRaw(member.url, { headers: { 'x-etcd-cluster-id': '7' } }).ended).toEqual({
      code: 412,
      text: 'cluster id mismatch: this member belongs to cluster c1a5, but member 2 belongs to cluster 7',
    });
    member.server.setMembers([1n], [2n]);
    expect(await dialRaw(member.url).ended).toEqual({ code: 410, text: 'member 2 has been removed from the cluster' });
    const { socket, text, closed } = connectTcp(member.url);
    socket.write('GET /nothing HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n');
    await closed;
    expect(text()).toMatch(/^HTTP\/1\.1 404 Not Found\r\n/);
  });

  it('is rejected if it is not a valid WebSocket handshake', async () => {
    const member = await startMember(1n);
    const { socket, text, closed } = connectTcp(member.url);
    const headers = Object.entries(validHeaders).map(([name, value]) => `${name}: ${value}\r\n`);
    socket.write(
      `GET ${LANE_PATHS.stream} HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n${headers.join('')}\r\n`,
    );
    await closed;
    expect(text()).toMatch(/^HTTP\/1\.1 400 Bad Request\r\n/);
  });

  it('may be reset by the client before the rejection is sent', async () => {
    const member = await startMember(1n);
    for (let i = 0; i < 20; i++) {
      const { socket } = connectTcp(member.url);
      socket.write('GET /nothing HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n', () =>
        socket.resetAndDestroy(),
      );
    }
    await pollUntil(() => member.server.socketCount === 0);
  });
});

describe('invalid data from a member', () => {
  const invalidInputs: [string, (socket: WebSocket) => void, number][] = [
    ['a text frame', (socket) => socket.send('hello'), 1003],
    ['an undecodable frame', (socket) => socket.send(Buffer.from([0x0a, 0x05, 0x01])), 1007],
    ['a frame with malformed messages', (socket) => socket.send(Buffer.from([0x0a, 0x02, 0x08, 0x80])), 1007],
    ['messages of another member', (socket) => sendFrame(socket, heartbeat(3n, 1n)), 1008],
    ['messages for another member', (socket) => sendFrame(socket, heartbeat(2n, 3n)), 1008],
    [
      'a Raft message from another member',
      (socket) => sendFrame(socket, { ...heartbeat(2n, 1n), raft: heartbeat(3n, 1n).raft! }),
      1008,
    ],
    [
      'a Raft message addressed to another member',
      (socket) => sendFrame(socket, { ...heartbeat(2n, 1n), raft: raftMessage('VOTE', 2n, 3n).raft }),
      1008,
    ],
  ];

  it.each(invalidInputs)('%s closes only that connection', async (_what, send, code) => {
    const member = await startMember(1n);
    const [bad, good] = [dialRaw(member.url), dialRaw(member.url, { from: 3n })];
    await Promise.all([bad.ready, good.ready]);
    send(bad.socket);
    // Nothing after the invalid data is accepted.
    for (let i = 0; i < 5; i++) sendFrame(bad.socket, heartbeat(2n, 1n));
    expect((await bad.ended).code).toBe(code);
    sendFrame(good.socket, heartbeat(3n, 1n, 4));
    await pollUntil(() => member.received.length > 0);
    expect(member.received.map(({ from }) => from)).toEqual([3n]);
    expect(
      member.log.filter(({ msg }) => msg === 'received invalid data from peer; closing the connection'),
    ).toHaveLength(1);
    const reconnected = dialRaw(member.url);
    await reconnected.ready;
    sendFrame(reconnected.socket, heartbeat(2n, 1n, 5));
    await pollUntil(() => member.received.length === 2);
  });

  it('does not discard earlier messages in the same frame', async () => {
    const member = await startMember(1n);
    const { socket, ready, ended } = dialRaw(member.url);
    await ready;
    sendFrame(socket, heartbeat(2n, 1n, 1), heartbeat(2n, 3n, 2), heartbeat(2n, 1n, 3));
    await ended;
    expect(member.received.map((message) => message.raft!.context)).toEqual([1]);
  });

  it('a frame at the size limit is accepted and a larger one closes the connection', async () => {
    const atLimit = encodeFrame(append(2n, 1n, 1, 3000));
    const member = await startMember(1n, { limits: { messageBytesMax: atLimit.length, frameBytesTarget: 1000 } });
    const { socket, ready, ended } = dialRaw(member.url);
    await ready;
    socket.send(atLimit);
    socket.send(Buffer.concat([atLimit, Buffer.from([0x10])]));
    expect((await ended).code).toBe(1009);
    expect(member.received).toHaveLength(1);
  });

  it('a frame at the message limit is accepted and one over it closes the connection', async () => {
    const member = await startMember(1n, { limits: { frameMessagesMax: 3 } });
    const { socket, ready, ended } = dialRaw(member.url);
    await ready;
    const heartbeats = (count: number): PeerMessage[] => Array.from({ length: count }, () => heartbeat(2n, 1n));
    sendFrame(socket, ...heartbeats(3));
    sendFrame(socket, ...heartbeats(4));
    expect((await ended).code).toBe(1007);
    expect(member.received).toHaveLength(3);
  });

  it('random frames and bytes do not affect other connections', async () => {
    const member = await startMember(1n);
    const frame = Buffer.concat([heartbeat(2n, 1n, 3), append(2n, 1n, 4, 20)].map(encodeFrame));
    const garbage = fc.oneof(
      fc.uint8Array({ maxLength: 100 }),
      fc.tuple(fc.nat(frame.length - 1), fc.nat(255)).map(([at, value]) => Buffer.from(frame).fill(value, at, at + 1)),
    );
    await fc.assert(
      fc.property(fc.array(garbage, { minLength: 1, maxLength: 5 }), fc.boolean(), async (pieces, raw) => {
        const { socket, ready, ended } = dialRaw(member.url, { from: 5n });
        await ready;
        for (const piece of pieces) {
          // Write to the underlying TCP socket or send as a WebSocket frame payload.
          if (raw) (socket as unknown as { _socket: { write(data: Uint8Array): void } })._socket.write(piece);
          else socket.send(piece);
        }
        socket.close();
        const timer = setTimeout(() => socket.terminate(), 20);
        await ended;
        clearTimeout(timer);
      }),
      { numRuns: scaleRuns(150) },
    );
    const last = dialRaw(member.url);
    await last.ready;
    sendFrame(last.socket, heartbeat(2n, 1n, 99));
    await pollUntil(() => member.received.some((message) => message.raft?.context === 99));
  });

  it('random bytes instead of a handshake leave no socket open', async () => {
    const member = await startMember(1n);
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 1, maxLength: 300 }), async (bytes) => {
        const { socket, closed } = connectTcp(member.url);
        socket.end(bytes);
        await closed;
      }),
      { numRuns: scaleRuns(50) },
    );
    await pollUntil(() => member.server.socketCount === 0);
  });

  it('a ping flood that never reads the pongs closes the connection', async () => {
    const member = await startMember(1n);
    const { socket, ready, ended } = dialRaw(member.url);
    await ready;
    socket.pause();
    // Without a limit, the queued pongs would exhaust memory.
    const flood = setInterval(() => {
      for (let i = 0; i < 5000 && socket.readyState === WebSocket.OPEN; i++) socket.ping(Buffer.alloc(125));
    }, 0);
    await pollUntil(() => member.server.socketCount === 0);
    clearInterval(flood);
    socket.resume();
    await ended;
  });
});

describe('limits', () => {
  it('a member has one connection per lane, and a new connection replaces the old one', async () => {
    const member = await startMember(1n);
    const first = dialRaw(member.url);
    await first.ready;
    const [second, bulk] = [dialRaw(member.url), dialRaw(member.url, { lane: 'bulk' })];
    await Promise.all([second.ready, bulk.ready]);
    expect(await first.ended).toEqual({ code: 4009, text: 'replaced by a newer connection' });
    sendFrame(second.socket, heartbeat(2n, 1n, 2));
    sendFrame(bulk.socket, heartbeat(2n, 1n, 3));
    await pollUntil(() => member.received.length === 2);
    expect(member.server.socketCount).toBe(2);
    const third = dialRaw(member.url);
    expect((await second.ended).code).toBe(4009);
    await third.ready;
  });

  it('the connection limit applies only to unknown members', async () => {
    const member = await startMember(1n, { limits: { strangersMax: 2 } });
    member.server.setMembers([1n, 2n], []);
    const unknown = [dialRaw(member.url, { from: 10n }), dialRaw(member.url, { from: 11n })];
    await Promise.all(unknown.map(({ ready }) => ready));
    expect(await dialRaw(member.url, { from: 12n }).ended).toEqual({
      code: 503,
      text: 'too many connections from unknown members',
    });
    const known = dialRaw(member.url, { from: 2n });
    await known.ready;
    sendFrame(known.socket, heartbeat(2n, 1n));
    const reconnected = dialRaw(member.url, { from: 11n });
    await reconnected.ready;
    sendFrame(reconnected.socket, heartbeat(11n, 1n));
    await pollUntil(() => member.received.length === 2);
    // No state is retained for unknown members after they disconnect.
    for (const { socket } of [...unknown, reconnected]) socket.terminate();
    await pollUntil(() => member.server.counters().size === 1);
    const next = dialRaw(member.url, { from: 12n });
    await next.ready;
    sendFrame(next.socket, heartbeat(12n, 1n));
    await pollUntil(() => member.received.length === 3);
  });

  it('the number of sockets is limited', async () => {
    const member = await startMember(1n, { limits: { connectionsMax: 3 } });
    const held = [connectTcp(member.url), connectTcp(member.url), connectTcp(member.url)];
    await pollUntil(() => member.server.socketCount === 3);
    await connectTcp(member.url).closed;
    expect(member.server.socketCount).toBe(3);
    held[0]!.socket.destroy();
    await pollUntil(() => member.server.socketCount === 2);
    const { ready, socket } = dialRaw(member.url);
    await ready;
    expect(socket.readyState).toBe(WebSocket.OPEN);
  });

  it('headers have a size limit and a timeout', async () => {
    const limits = { requestTimeoutMs: 50, requestCheckIntervalMs: 10, headerBytesMax: 1024 };
    const member = await startMember(1n, { limits });
    const long = connectTcp(member.url);
    long.socket.write(`GET /version HTTP/1.1\r\nHost: x\r\nX: ${'y'.repeat(1100)}\r\n\r\n`);
    await long.closed;
    expect(long.text()).toMatch(/^HTTP\/1\.1 431 /);
    const slow = connectTcp(member.url);
    slow.socket.write('GET /version HTTP/1.1\r\n');
    await slow.closed;
    expect(slow.text()).toMatch(/^HTTP\/1\.1 408 /);
    // A client that sends nothing is also disconnected.
    await connectTcp(member.url).closed;
  });
});
