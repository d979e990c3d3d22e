import { once } from 'node:events';
import { createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { Client, type ClientOptions } from '../../../client/index.ts';
import { rosterError } from '../../../core/errors.ts';

async function connect(server: Server, options: Partial<ClientOptions>) {
  const sockets: Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket.on('error', () => {})));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = new Client({ endpoints: [`127.0.0.1:${(server.address() as AddressInfo).port}`], ...options });
  onTestFinished(() => {
    client.close();
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return { client, sockets };
}

it('opens only one connection to a slow server', async () => {
  const { client, sockets } = await connect(createServer(), { dialTimeoutMs: 300 });
  await Promise.all(Array.from({ length: 20 }, () => expect(client.get('a')).rejects.toThrow('no response')));
  expect(sockets.length).toBeLessThanOrEqual(1);
});

it('backs off logins for all calls after the server reports too many requests', async () => {
  const { status, message } = rosterError('RequestTooManyRequests');
  let logins = 0;
  const server = createHttp2Server().on('stream', (stream: ServerHttp2Stream) => {
    logins++;
    const headers = { 'content-type': 'application/grpc', 'grpc-status': status, 'grpc-message': message };
    stream.on('error', () => {}).respond(headers, { endStream: true });
  });
  const { client } = await connect(server, { user: 'a', password: 'b', dialTimeoutMs: 30_000, timeoutMs: 30_000 });
  await Promise.all(
    Array.from({ length: 20 }, () => expect(client.get('a', { timeoutMs: 8_000 })).rejects.toThrow(message)),
  );
  // The minimum backoff delays are 0.2, 0.2, 0.4, 0.8, 1.6 and 3.2 s, and the call waits for 5.5 s.
  expect(logins).toBeLessThanOrEqual(6);
});

it("retries a throttled login within the call's timeout", async () => {
  const errors = [...Array(5).fill(rosterError('RequestTooManyRequests')), rosterError('AuthFailed')];
  const server = createHttp2Server().on('stream', (stream: ServerHttp2Stream) => {
    const { status, message } = errors.shift()!;
    const headers = { 'content-type': 'application/grpc', 'grpc-status': status, 'grpc-message': message };
    stream.on('error', () => {}).respond(headers, { endStream: true });
  });
  const { client } = await connect(server, { user: 'a', password: 'b', dialTimeoutMs: 30_000, timeoutMs: 30_000 });
  await expect(client.get('a')).rejects.toMatchObject({ code: 'AuthFailed' });
});
