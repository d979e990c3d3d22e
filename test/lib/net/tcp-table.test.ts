import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { countConnections } from '../../../lib/net/tcp-table.ts';

it.skipIf(process.platform !== 'linux').each([
  ['127.0.0.2', '127.0.0.2'],
  ['::1', '0:0:0:0:0:0:0:1'],
  ['::ffff:127.0.0.2', '127.0.0.2'],
  ['127.0.0.2', '::ffff:127.0.0.2'],
])('counts the open connections to %s as those to %s', async (host, asked) => {
  const server = createServer((socket) => socket.resume()).listen(0, host);
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const sockets = [connect(port, host), connect(port, host)];
  await Promise.all(sockets.map((socket) => once(socket, 'connect')));
  const counts = (await countConnections())!;
  expect([counts(asked, port), counts('127.0.0.3', port)]).toEqual([2, 0]);

  // They stay in the table, in the state TIME_WAIT.
  await Promise.all(sockets.map((socket) => once(socket.end().resume(), 'close')));
  expect((await countConnections())!(asked, port)).toBe(0);
});
