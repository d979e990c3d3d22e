import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import {
  ACCEPTS_PER_HANDSHAKE_MAX,
  HandshakeQueue,
  WAIT_MS_MAX,
} from '../../server/transport/listen/handshake-queue.ts';

const idleSocket = () => new PassThrough() as unknown as Socket;

it('begins handshakes behind queued requests, newest first, and none for a client that has left', async () => {
  const backlog: (() => void)[] = [];
  const begun: string[] = [];
  const requests = { admit: () => begun.length > 0, add: (run: () => void) => void backlog.push(run) };
  const queue = new HandshakeQueue((socket) => begun.push(String(socket.read())), requests);
  const server = createServer((socket) => queue.add(socket)).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  for (const name of ['first', 'left', 'second', 'left', 'third']) {
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
    const [socket] = await once(server, 'connection');
    onTestFinished(() => void [client.destroy(), socket.destroy()]);
    client.write(name);
    if (name === 'left') client.end();
    await once(socket, name === 'left' ? 'close' : 'data');
  }
  await expect.poll(() => backlog).toHaveLength(1);
  expect(begun).toEqual([]);
  backlog[0]!();
  await expect.poll(() => begun).toEqual(['third', 'second', 'first']);
});

it('prefers accepting, but makes progress while connections keep arriving', async () => {
  let begun = 0;
  const queue = new HandshakeQueue(() => begun++);
  for (let turn = 0; turn < 3 * ACCEPTS_PER_HANDSHAKE_MAX; turn++) {
    queue.add(idleSocket());
    await nextTurn();
  }
  expect(begun).toBe(3);
  await expect.poll(() => begun).toBe(3 * ACCEPTS_PER_HANDSHAKE_MAX);
});

it('closes a connection that has waited too long', () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const socket = idleSocket();
  new HandshakeQueue(() => {}, { admit: () => false, add() {} }).add(socket);
  vi.advanceTimersByTime(WAIT_MS_MAX - 1);
  expect(socket.destroyed).toBe(false);
  vi.advanceTimersByTime(1);
  expect(socket.destroyed).toBe(true);
});
