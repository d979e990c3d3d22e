import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import {
  ACCEPTS_PER_HANDSHAKE_MAX,
  HandshakeQueue,
  WAIT_MS_MAX,
  YIELD_MS_MAX,
} from '../../../../server/transport/listen/handshake-queue.ts';

const IDLE_TIMEOUT_MS = 1_000;

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }));
afterEach(() => void vi.useRealTimers());

function addSocket(queue: HandshakeQueue, hello = 'hello') {
  const socket = new PassThrough();
  socket.write(hello);
  queue.add(socket as unknown as Socket, IDLE_TIMEOUT_MS);
  return socket;
}

async function waitTurns(count: number) {
  for (let turn = 0; turn < count; turn++) await nextTurn();
}

it('starts handshakes after queued requests, newest first, and skips disconnected clients', async () => {
  const backlog: (() => void)[] = [];
  const started: string[] = [];
  const requests = { admit: () => started.length > 0, add: (run: () => void) => void backlog.push(run) };
  const queue = new HandshakeQueue((socket) => started.push(String(socket.read())), requests);
  const server = createServer((socket) => queue.add(socket, IDLE_TIMEOUT_MS)).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  for (const name of ['first', 'left', 'second', 'left', 'third']) {
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
    const [socket] = await once(server, 'connection');
    onTestFinished(() => {
      client.destroy();
      socket.destroy();
    });
    client.write(name);
    if (name === 'left') client.end();
    await once(socket, name === 'left' ? 'close' : 'data');
  }
  await waitTurns(2);
  expect(backlog).toHaveLength(1);
  expect(started).toEqual([]);
  backlog[0]!();
  await waitTurns(2);
  expect(started).toEqual(['third', 'second', 'first']);
});

it('prioritizes accepting connections but still makes progress while they keep arriving', async () => {
  let started = 0;
  const queue = new HandshakeQueue(() => started++);
  for (let turn = 0; turn < 3 * ACCEPTS_PER_HANDSHAKE_MAX; turn++) {
    addSocket(queue);
    await nextTurn();
  }
  expect(started).toBe(3);
  await waitTurns(3 * ACCEPTS_PER_HANDSHAKE_MAX);
  expect(started).toBe(3 * ACCEPTS_PER_HANDSHAKE_MAX);
});

it('yields to requests for a limited time and closes connections that are idle or queued too long', async () => {
  const started: unknown[] = [];
  const queue = new HandshakeQueue((socket) => started.push(socket), { admit: () => false, add() {} });
  const sockets = ['old', 'new', ''].map((hello) => addSocket(queue, hello));
  await waitTurns(2);
  vi.advanceTimersByTime(YIELD_MS_MAX);
  expect(sockets.map((socket) => started.includes(socket))).toEqual([false, true, false]);
  vi.advanceTimersByTime(IDLE_TIMEOUT_MS);
  expect(sockets.map(({ destroyed }) => destroyed)).toEqual([false, false, true]);
  vi.advanceTimersByTime(WAIT_MS_MAX);
  expect(sockets.map(({ destroyed }) => destroyed)).toEqual([true, false, true]);
});
