import { once } from 'node:events';
import { createServer as createHttp2Server } from 'node:http2';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { EndpointSet } from '../../../client/transport/endpoint-set.ts';

/** Starts a server that accepts connections but never responds. */
async function startUnresponsiveServer() {
  const sockets: Socket[] = [];
  const server = createServer((socket) => sockets.push(socket.on('error', () => {}))).listen(0, '127.0.0.1');
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(server, 'listening');
  return { name: `127.0.0.1:${(server.address() as AddressInfo).port}`, server, sockets };
}

it('uses a slow connection that completes while the next endpoint is being dialed, and cancels that dial', async () => {
  const servers = await Promise.all([startUnresponsiveServer(), startUnresponsiveServer(), startUnresponsiveServer()]);
  const [slow, next, last] = servers;
  const endpoints = new EndpointSet(
    servers.map(({ name }) => name),
    undefined,
  );
  onTestFinished(() => endpoints.close());
  const calls = [9_000, 60_000].map((ms) => endpoints.connect(Date.now() + ms));
  const [loser] = await once(next.server, 'connection');
  createHttp2Server().emit('connection', slow.sockets[0]);
  await new Promise((resolve) => loser.resume().once('close', resolve));
  calls.push(endpoints.connect(Date.now()));
  expect((await Promise.all(calls)).map(({ name }) => name)).toEqual(Array(3).fill(slow.name));
  expect(last.sockets).toEqual([]);
});

it("names the call's timeout if connecting has consumed most of it", async () => {
  const { name, server } = await startUnresponsiveServer();
  const client = new Client({ endpoints: [name], timeoutMs: 600_000, dialTimeoutMs: 600_000 });
  onTestFinished(() => client.close());
  const failure = client.get('a').catch((error: Error) => error.message);
  const [socket] = await once(server, 'connection');
  const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 599_900);
  onTestFinished(() => clock.mockRestore());
  createHttp2Server().emit('connection', socket);
  expect(await failure).toContain('connecting took the rest of the 600 s timeout');
});
