/** Client-side delays must not trigger a failover from a healthy member, because each new connection adds load. */

import { once } from 'node:events';
import { createServer as createHttp2Server, type Http2Server, type ServerHttp2Stream } from 'node:http2';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { LeaseKeeper } from '../../../client/etcd/lease-keeper.ts';
import { EndpointSet } from '../../../client/transport/endpoint-set.ts';
import { Channel } from '../../../client/transport/grpc/channel.ts';
import { PersistentStream } from '../../../client/transport/persistent-stream.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { decode, encode } from '../../../core/wire/binary.ts';
import { MessageReader } from '../../../lib/grpc/framing/message-reader.ts';
import { addPrefix } from '../../../lib/grpc/framing/prefix.ts';

const GRPC_HEADERS = { 'content-type': 'application/grpc' };

async function listen(server: Server): Promise<number> {
  const sockets: Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket.on('error', () => {})));
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

const serve = (handle: (stream: ServerHttp2Stream) => void): Http2Server =>
  createHttp2Server().on('stream', (stream: ServerHttp2Stream) => handle(stream.on('error', () => {})));

const failWith = (status: number, message: string) =>
  serve((stream) =>
    stream.respond({ ...GRPC_HEADERS, 'grpc-status': status, 'grpc-message': message }, { endStream: true }),
  );

/** Blocks this process after the servers have written their output but before the client has read it. */
const blockEventLoop = (ms: number) =>
  setImmediate(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms));

it('keeps a connection whose ping was acknowledged during a stall', async () => {
  let pings = 0;
  const server = serve(() => {}).on('session', (session) =>
    session.on('ping', () => ++pings === 1 && blockEventLoop(2_100)),
  );
  const address = { host: '127.0.0.1', port: await listen(server) };
  const channel = new Channel({ address, authority: 'test', keepalive: { timeMs: 50, timeoutMs: 2_000 } });
  onTestFinished(() => channel.close());
  await channel.connect(Date.now() + 60_000);
  const ended = vi.fn<() => void>();
  channel.call({ path: '/test/Wait', metadata: {} }, { message() {}, ended });
  await expect.poll(() => pings > 3 || ended.mock.calls.length > 0).toBe(true);
  expect(ended).not.toHaveBeenCalled();
});

it.each([
  [0, 'second'],
  [40_000, 'first'],
])(
  'after a call times out with %i of its 60,000 ms spent connecting, the next call uses the %s endpoint',
  async (connectMs, expected) => {
    vi.useFakeTimers({ toFake: ['Date'] });
    onTestFinished(() => void vi.useRealTimers());
    const first = createServer((socket) => {
      vi.setSystemTime(Date.now() + connectMs);
      failWith(4, 'first').emit('connection', socket);
    });
    const ports = [await listen(first), await listen(failWith(3, 'second'))];
    const client = new Client({
      endpoints: ports.map((port) => `127.0.0.1:${port}`),
      timeoutMs: 60_000,
      dialTimeoutMs: 60_000,
    });
    onTestFinished(() => client.close());
    await expect(client.get('a')).rejects.toThrow('first');
    await expect(client.get('a')).rejects.toThrow(expected);
  },
);

it('stays on the same endpoint after closing its last watch', async () => {
  const first = serve(() => {});
  const ports = [await listen(first), await listen(serve(() => {}))];
  const endpoints = new EndpointSet(
    ports.map((port) => `127.0.0.1:${port}`),
    undefined,
  );
  onTestFinished(() => endpoints.close());
  const used = await endpoints.connect(Date.now() + 60_000);
  const stream = new PersistentStream(endpoints, rpcs.watch, { opened() {}, message() {}, broken() {} }, {});
  stream.start();
  const [call] = await once(first, 'stream');
  stream.stop();
  await new Promise((resolve) => call.resume().once('close', resolve));
  expect((await endpoints.connect(Date.now() + 60_000)).name).toBe(used.name);
});

/** The test advances the keeper's clock manually. */
async function startKeeper(onRenewal = (_count: number): void => {}) {
  const state = { nowMs: 0, streams: 0, isSilent: false, renewed: [] as bigint[] };
  const { request, response } = rpcs.leaseKeepAlive;
  const server = serve((stream) => {
    state.streams++;
    stream.respond(GRPC_HEADERS);
    const message = (bytes: Uint8Array, start: number, end: number): boolean => {
      const { ID } = decode(request, bytes.subarray(start, end));
      if (!state.isSilent) stream.write(addPrefix(encode(response, { ID, TTL: 15 })));
      onRenewal(state.renewed.push(ID));
      return true;
    };
    const reader = new MessageReader({ message }, 100);
    stream.on('data', (chunk: Buffer) => reader.push(chunk, 0, chunk.length));
  });
  const endpoints = new EndpointSet([`127.0.0.1:${await listen(server)}`], undefined);
  const keeper = new LeaseKeeper(endpoints, async () => {}, { nowMs: () => state.nowMs });
  onTestFinished(() => {
    keeper.close();
    endpoints.close();
  });
  return { keeper, state };
}

it('keeps a lease stream whose renewal was acknowledged during a stall', async () => {
  const { keeper, state } = await startKeeper((count) => {
    if (count > 1) return;
    state.nowMs += 6_000;
    blockEventLoop(300);
  });
  keeper.keepAlive(1n, 15);
  await expect.poll(() => state.renewed).toHaveLength(2);
  expect(state.streams).toBe(1);
});

it('batches nearly due lease renewals with one that is due', async () => {
  const { keeper, state } = await startKeeper();
  const lease = keeper.keepAlive(1n, 15, -1) as unknown as { lostAt: number };
  const { lostAt } = lease;
  // If the clock advanced before the first response, the stream would look dead.
  await expect.poll(() => lease.lostAt).toBeGreaterThan(lostAt);
  state.nowMs = 3_000;
  keeper.keepAlive(2n, 15);
  keeper.keepAlive(3n, 15, 2_000);
  state.nowMs = 5_000;
  await expect.poll(() => state.renewed.toSorted()).toEqual([1n, 1n, 3n]);
});

it('replaces an already unresponsive stream within one renewal interval of a new grant', async () => {
  const { keeper, state } = await startKeeper();
  state.isSilent = true;
  keeper.keepAlive(1n, 3_600);
  await expect.poll(() => state.renewed).toHaveLength(1);
  state.nowMs = 2_000;
  keeper.keepAlive(2n, 15);
  state.nowMs = 7_000;
  await expect.poll(() => state.streams).toBe(2);
});
