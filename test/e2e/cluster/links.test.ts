import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { sleep } from '../../../lib/async/wait.ts';
import { freePort } from '../../support/ports.ts';
import { Links } from './links.ts';

/** Tests the proxies between members. This process acts as both members. */

let echoServer: Server;
let links: Links;
let port: number;
const sockets: Socket[] = [];

beforeEach(async () => {
  echoServer = createServer((socket) => {
    sockets.push(socket);
    socket.on('error', () => {});
    socket.pipe(socket);
  });
  const peerPort = await freePort();
  echoServer.listen(peerPort, '127.0.0.1');
  await once(echoServer, 'listening');
  links = new Links(() => new Map([['me', process.pid]]));
  port = await links.add('you', peerPort);
});
afterEach(() => {
  links.close();
  echoServer.close();
  for (const socket of sockets.splice(0)) socket.destroy();
});

async function dial(): Promise<{ socket: Socket; received: () => string; closed: Promise<unknown> }> {
  const socket = connect(port, '127.0.0.1');
  sockets.push(socket);
  let text = '';
  socket.setEncoding('utf8').on('data', (chunk: string) => {
    text += chunk;
  });
  socket.on('error', () => {});
  const closed = new Promise((resolve) => socket.once('close', resolve));
  await once(socket, 'connect');
  return { socket, received: () => text, closed };
}

it('forwards bytes in both directions', async () => {
  const { socket, received } = await dial();
  socket.write('hello');
  await expect.poll(received).toBe('hello');
});

it('stalls one direction without losing bytes or closing the connection', async () => {
  const { socket, received } = await dial();
  socket.write('before ');
  await expect.poll(received).toBe('before ');
  links.set('you', 'me', { kind: 'stalled' });
  socket.write('meanwhile ');
  // Only the return direction is stalled, so the other end still receives the bytes.
  const other = sockets.find((candidate) => candidate !== socket)!;
  await expect.poll(() => other.bytesRead).toBe('before meanwhile '.length);
  await sleep(50);
  expect(received()).toBe('before ');
  expect(socket.destroyed).toBe(false);
  links.restore('me', 'you');
  await expect.poll(received).toBe('before meanwhile ');
});

it('delays the end of a stalled stream', async () => {
  const { socket, received } = await dial();
  socket.write('x');
  // An echo that is still on its way would fail, and end the connection from the other side.
  await expect.poll(received).toBe('x');
  const other = sockets.find((candidate) => candidate !== socket)!;
  links.set('me', 'you', { kind: 'stalled' });
  socket.destroy();
  await sleep(50);
  expect(other.readableEnded || other.destroyed).toBe(false);
  links.restore('me', 'you');
  await expect.poll(() => other.destroyed).toBe(true);
});

it('drops connections and rejects new ones until the link is restored', async () => {
  const { closed } = await dial();
  await expect.poll(() => sockets.length).toBe(2);
  links.cut('you', 'me');
  await closed;
  const rejected = await dial();
  await rejected.closed;
  links.restore('me', 'you');
  const { socket, received } = await dial();
  socket.write('again');
  await expect.poll(received).toBe('again');
});

it('delays bytes on a slow link', async () => {
  const { socket, received } = await dial();
  links.set('me', 'you', { kind: 'slow', delayMs: 100, bytesPerSecond: 1_000_000 });
  const started = performance.now();
  socket.write('slowly');
  await expect.poll(received).toBe('slowly');
  expect(performance.now() - started).toBeGreaterThanOrEqual(99);
});

it('drops connections from processes that are not members', async () => {
  links.close();
  links = new Links(() => new Map());
  port = await links.add('you', (echoServer.address() as { port: number }).port);
  const { closed } = await dial();
  await closed;
});
