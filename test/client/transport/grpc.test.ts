import { createServer as createHttpServer } from 'node:http';
import {
  constants,
  createServer as createHttp2Server,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import * as fc from 'fast-check';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Channel, type ChannelOptions } from '../../../client/transport/grpc/channel.ts';
import { GrpcError } from '../../../client/transport/grpc/grpc-error.ts';
import { MessageStream } from '../../../client/transport/grpc/message-stream.ts';
import { findProxy } from '../../../client/transport/grpc/proxy.ts';
import { UNSENT_REQUESTS_MAX } from '../../../client/transport/grpc/send-queue.ts';
import { MessageReader } from '../../../lib/grpc/framing/message-reader.ts';
import { addPrefix } from '../../../lib/grpc/framing/prefix.ts';
import { startFaultProxy } from '../../support/fault-proxy.ts';
import { freePort } from '../../support/ports.ts';

const cleanups: (() => unknown)[] = [];

type CallHandler = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void;
afterEach(async () => {
  for (const close of cleanups.splice(0).reverse()) await close();
});

/** Starts `server` on a free loopback port. The server and its connections are closed after the test. */
async function listen(server: Server): Promise<number> {
  const sockets = new Set<Socket>();
  server.on('connection', (socket: Socket) => {
    sockets.add(socket);
    socket.on('error', () => {});
    socket.once('close', () => sockets.delete(socket));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  cleanups.push(() => {
    for (const socket of sockets) socket.destroy();
    return new Promise((resolve) => server.close(resolve));
  });
  return (server.address() as AddressInfo).port;
}

/** Creates a server that passes every call to `handler`. */
function createGrpcServer(handler: CallHandler) {
  const server = createHttp2Server({ maxSessionMemory: 1_000 });
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    stream.on('error', () => {});
    handler(stream, headers);
  });
  server.on('session', (session) => session.on('error', () => {}));
  return server;
}

/** Responds to a call with `messages` and the status in `trailers`. */
function respond(
  stream: ServerHttp2Stream,
  messages: readonly string[],
  trailers: OutgoingHttpHeaders = { 'grpc-status': '0' },
) {
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers(trailers));
  for (const message of messages) stream.write(addPrefix(Buffer.from(message)));
  stream.end();
}

async function openChannel(port: number, options: Partial<ChannelOptions> = {}) {
  const channel = new Channel({ address: { host: '127.0.0.1', port }, authority: 'test', ...options });
  cleanups.push(() => channel.close());
  expect({ connected: await channel.connect(Date.now() + 60_000), reason: channel.reason }).toEqual({
    connected: true,
    reason: '',
  });
  return channel;
}

const request = { path: '/test.Test/Call', metadata: {} };
const toOutcome = (promise: Promise<Buffer>) =>
  promise.then(
    (bytes) => ({ answer: bytes.toString() }),
    ({ status, message, unhandled }: GrpcError) => ({ status, message, unhandled }),
  );

describe('response messages', () => {
  it('are reassembled regardless of how the bytes are split', async () => {
    const property = fc.property(
      fc.array(fc.uint8Array({ maxLength: 40 })),
      fc.array(fc.integer({ min: 1, max: 12 }), { minLength: 1 }),
      (messages, cuts) => {
        const bytes = Buffer.concat(messages.map(addPrefix));
        const read: number[][] = [];
        const reader = new MessageReader(
          { message: (all, start, end) => read.push([...all.subarray(start, end)]) > 0 },
          100,
        );
        for (let at = 0, i = 0; at < bytes.length; i++) {
          const end = Math.min(bytes.length, at + cuts[i % cuts.length]!);
          reader.push(bytes, at, end);
          at = end;
        }
        expect(read).toEqual(messages.map((message) => [...message]));
      },
    );
    await fc.assert(property);
  });

  it('are rejected if they are too large or compressed', () => {
    const read = (bytes: Buffer) => () => new MessageReader({ message: () => true }, 10).push(bytes, 0, bytes.length);
    expect(read(addPrefix(Buffer.alloc(10)))).not.toThrow();
    expect(read(addPrefix(Buffer.alloc(11)))).toThrow('grpc: received message larger than max (11 vs. 10)');
    expect(read(Buffer.from([1, 0, 0, 0, 0]))).toThrow('compressed flag set with identity or empty encoding');
  });
});

describe('a unary call', () => {
  const call = async (handler: CallHandler, options?: Partial<ChannelOptions>) => {
    const channel = await openChannel(await listen(createGrpcServer(handler)), options);
    return toOutcome(channel.unary(request, Buffer.from('question')));
  };

  it("returns the response, or the server's status and message", async () => {
    expect(await call((stream) => respond(stream, ['answer']))).toEqual({ answer: 'answer' });
    const trailers = { 'grpc-status': '9', 'grpc-message': 'caf%C3%A9 100%25' };
    expect(await call((stream) => respond(stream, [], trailers))).toEqual({
      status: 9,
      message: 'café 100%',
      unhandled: false,
    });
    const trailersOnly = {
      ':status': 200,
      'content-type': 'application/grpc',
      'grpc-status': '5',
      'grpc-message': 'no 100%',
    };
    expect(await call((stream) => stream.respond(trailersOnly, { endStream: true }))).toEqual({
      status: 5,
      message: 'no 100%',
      unhandled: false,
    });
  });

  it('describes the response from a non-gRPC server', async () => {
    expect(await call((stream) => stream.respond({ ':status': 503 }, { endStream: true }))).toMatchObject({
      status: 14,
      message: 'the server responded with HTTP status 503',
    });
    const page = { ':status': 200, 'content-type': 'text/html' };
    expect(
      await call((stream) => {
        stream.respond(page);
        stream.end('<html>');
      }),
    ).toMatchObject({ status: 2, message: 'the server responded with text/html instead of gRPC' });
  });

  it('reports whether the server may have handled it', async () => {
    const refusedStream = 7;
    const cancel = 8;
    expect(await call((stream) => stream.close(refusedStream))).toMatchObject({ status: 14, unhandled: true });
    expect(await call((stream) => stream.close(cancel))).toMatchObject({ status: 1, unhandled: false });
    expect(await call((stream) => stream.session!.destroy())).toMatchObject({ status: 14, unhandled: false });
  });

  it('fails if the request or response is too large', async () => {
    const handler: CallHandler = (stream) => respond(stream, ['x'.repeat(100)]);
    expect(await call(handler, { sendBytesMax: 7 })).toMatchObject({
      status: 8,
      message: 'grpc: trying to send message larger than max (8 vs. 7)',
    });
    expect(await call(handler, { receiveBytesMax: 99 })).toMatchObject({
      status: 8,
      message: 'grpc: received message larger than max (100 vs. 99)',
    });
  });

  it('sends its deadline to the server and fails when the deadline passes', async () => {
    const seen: IncomingHttpHeaders[] = [];
    const channel = await openChannel(await listen(createGrpcServer((_stream, headers) => seen.push(headers))));
    const deadline = Date.now() + 200;
    const late = await toOutcome(channel.unary({ ...request, deadline }, Buffer.alloc(0)));
    expect(late).toMatchObject({ status: 4, message: expect.stringMatching(/^no response within \d+\.\d{3} s$/) });
    expect(seen[0]!['grpc-timeout']).toMatch(/^\d{1,3}m$/);
  });

  it.for([
    [constants.NGHTTP2_CANCEL, -1, { status: 1, unhandled: false }],
    [constants.NGHTTP2_CANCEL, 0, { status: 4, unhandled: false }],
    [constants.NGHTTP2_CANCEL, 1_000, { status: 4, unhandled: false }],
    [constants.NGHTTP2_REFUSED_STREAM, 1_000, { status: 14, unhandled: true }],
  ] as const)('reports a reset with code %i, %i ms after its deadline, as %o', async ([code, lateMs, expected]) => {
    const deadline = Date.now() + 600_000;
    cleanups.push(() => vi.useRealTimers());
    const server = createGrpcServer((stream) => {
      // Only the clock advances, so the reset arrives before the client's timer fires, as it does after a stall.
      vi.setSystemTime(deadline + lateMs);
      stream.close(code);
    });
    const channel = await openChannel(await listen(server));
    expect(await toOutcome(channel.unary({ ...request, deadline }, Buffer.alloc(0)))).toMatchObject(expected);
  });

  it('is sent in order in a burst of thousands, although the earlier calls block', async () => {
    const count = 8 * UNSENT_REQUESTS_MAX;
    const [order, blocked]: [number[], ServerHttp2Stream[]] = [[], []];
    const server = createGrpcServer((stream, headers) => {
      order.push(Number(headers.index));
      if (headers.index === `${count - 1}`) for (const each of [...blocked, stream]) respond(each, ['answer']);
      else if (blocked.length < 2 * UNSENT_REQUESTS_MAX) blocked.push(stream);
      else respond(stream, ['answer']);
    });
    const channel = await openChannel(await listen(server));
    const indexes = [...Array(count).keys()];
    await Promise.all(
      indexes.map((index) => channel.unary({ ...request, metadata: { index: `${index}` } }, Buffer.alloc(0))),
    );
    expect(order).toEqual(indexes);
  });

  it('keeps its deadline and signal while it waits for earlier calls to be sent', async () => {
    const server = createGrpcServer(() => {});
    server.updateSettings({ initialWindowSize: 0 });
    const channel = await openChannel(await listen(server));
    const send = (deadline?: number, signal?: AbortSignal) =>
      toOutcome(channel.unary({ ...request, deadline }, Buffer.from('question'), signal));
    const stuck = Array.from({ length: UNSENT_REQUESTS_MAX + 1 }, () => send());
    expect(await send(Date.now() + 20)).toMatchObject({ status: 4, message: expect.stringContaining('earlier calls') });
    expect(await send(undefined, AbortSignal.timeout(20))).toMatchObject({ status: 1 });
    channel.retire('gone');
    expect((await Promise.all(stuck)).at(-1)).toEqual({ status: 14, message: 'gone', unhandled: true });
  });
});

describe('a stream', () => {
  const text = { encode: (message: string) => Buffer.from(message), decode: (bytes: Buffer) => bytes.toString() };
  const open = (channel: Channel) => new MessageStream(text, (events) => channel.call(request, events));

  it('buffers responses while paused and ends after delivering them', async () => {
    const channel = await openChannel(await listen(createGrpcServer((stream) => respond(stream, ['a', 'b', 'c']))));
    const stream = open(channel);
    const seen: string[] = [];
    const ended = new Promise<void>((resolve) => stream.once('end', resolve));
    await new Promise<void>((resolve) => {
      stream.on('data', (message) => {
        seen.push(message);
        if (seen.length > 1) return;
        stream.pause();
        resolve();
      });
    });
    expect(seen).toEqual(['a']);
    stream.resume();
    await ended;
    expect(seen).toEqual(['a', 'b', 'c']);
  });

  it('is async iterable and is canceled when the loop exits early', async () => {
    const closed: Promise<number>[] = [];
    const server = createGrpcServer((stream) => {
      closed.push(new Promise((resolve) => stream.once('close', () => resolve(stream.rstCode ?? 0))));
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' });
      for (const message of ['a', 'b', 'c']) stream.write(addPrefix(Buffer.from(message)));
    });
    const channel = await openChannel(await listen(server));
    const seen: string[] = [];
    for await (const message of open(channel)) if (seen.push(message) === 2) break;
    expect(seen).toEqual(['a', 'b']);
    expect(await closed[0]).toBe(8);
  });

  it('throws a server error after its responses, and throws if the channel is closed', async () => {
    const trailers = { 'grpc-status': '14', 'grpc-message': 'stopped' };
    const channel = await openChannel(await listen(createGrpcServer((stream) => respond(stream, ['a'], trailers))));
    const seen: string[] = [];
    const read = async () => {
      for await (const message of open(channel)) seen.push(message);
    };
    await expect(read()).rejects.toMatchObject({ status: 14, message: 'stopped' });
    expect(seen).toEqual(['a']);
    channel.close();
    await expect(read()).rejects.toBeInstanceOf(GrpcError);
  });
});

describe('a connection', () => {
  it('is closed when the server does not acknowledge a ping', async () => {
    // The proxy forwards traffic until `isDropping` is set.
    const target = await listen(createGrpcServer(() => {}));
    let isDropping = false;
    const proxy = createServer((client) => {
      const server = connect(target, '127.0.0.1');
      for (const socket of [client, server]) socket.on('error', () => {});
      client.on('data', (chunk) => isDropping || server.write(chunk));
      server.on('data', (chunk) => isDropping || client.write(chunk));
      client.once('close', () => server.destroy());
    });
    const channel = await openChannel(await listen(proxy), { keepalive: { timeMs: 50, timeoutMs: 500 } });
    const result = toOutcome(channel.unary(request, Buffer.alloc(0)));
    isDropping = true;
    expect(await result).toEqual({
      status: 14,
      message: 'no response to a keepalive ping within 0.5 s',
      unhandled: false,
    });
  });
});

it('sets up TLS only after the server accepts the connection', async () => {
  const tls = () => {
    throw new Error('TLS was set up');
  };
  for (const [port, reason] of [
    [await freePort(), 'ECONNREFUSED'],
    [await listen(createServer()), 'TLS was set up'],
  ] as const) {
    const channel = new Channel({ address: { host: '127.0.0.1', port }, authority: 'test', tls });
    expect(await channel.connect(Date.now() + 60_000)).toBe(false);
    expect(channel.reason).toContain(reason);
  }
});

describe('an unresponsive connection', () => {
  it('is replaced even if every call on it ends before a ping is due', async () => {
    const target = await listen(createGrpcServer((stream) => respond(stream, ['answer'])));
    const proxy = await startFaultProxy(`127.0.0.1:${target}`);
    cleanups.push(() => proxy.close());
    const port = Number(proxy.endpoint.split(':')[1]);
    const channel = await openChannel(port, { keepalive: { timeMs: 1_000, timeoutMs: 200 } });
    const call = async () => {
      await channel.connect(Date.now() + 60_000);
      return toOutcome(channel.unary({ ...request, deadline: Date.now() + 200 }, Buffer.alloc(0)));
    };
    proxy.silent = true;
    expect(await call()).toMatchObject({ status: 4 });
    // From now on, only a new connection works.
    proxy.silent = false;
    await expect.poll(call).toEqual({ answer: 'answer' });
  });
});

describe('a proxy configured in the environment', () => {
  it.each([
    [{}, 'db', undefined],
    [{ http_proxy: 'http://a:3128' }, 'db', 'a:3128'],
    [{ http_proxy: 'http://a:3128', https_proxy: 'http://b', grpc_proxy: 'http://[::1]:1' }, 'db', '::1:1'],
    [{ https_proxy: 'http://b' }, 'db', 'b:80'],
    [{ http_proxy: 'socks5://a:1' }, 'db', undefined],
    [{ http_proxy: 'a proxy' }, 'db', undefined],
    [{ http_proxy: 'http://a:1', no_proxy: 'other, .example.org' }, 'db.example.org', undefined],
    [{ http_proxy: 'http://a:1', no_proxy: 'other,' }, 'db.example.org', 'a:1'],
    [{ http_proxy: 'http://a:1', no_proxy: '*' }, 'db', undefined],
    [{ http_proxy: 'http://a:1', no_proxy: '10.0.0.0/8' }, '10.1.2.3', undefined],
    [{ http_proxy: 'http://a:1', no_proxy: '10.0.0.0/8' }, '11.1.2.3', 'a:1'],
    [{ http_proxy: 'http://a:1', no_proxy: '0.1' }, '10.0.0.1', 'a:1'],
  ])('with %j, %s is reached through %s', (env, host, expected) => {
    const proxy = findProxy(host, env);
    expect(proxy && `${proxy.host}:${proxy.port}`).toBe(expected);
  });

  it('tunnels calls, and is identified in the error if it rejects the tunnel', async () => {
    const requests: { url: string; login: string | undefined }[] = [];
    const proxy = createHttpServer();
    proxy.on('connect', ({ url = '', headers }, client) => {
      requests.push({ url, login: headers['proxy-authorization'] });
      client.on('error', () => {});
      if (requests.length > 1) {
        client.end('HTTP/1.1 403 Forbidden\r\n\r\n');
        return;
      }
      const server = connect(Number(url.split(':')[1]), '127.0.0.1', () => {
        client.write('HTTP/1.1 200 OK\r\n\r\n');
        server.pipe(client).pipe(server);
      });
      server.on('error', () => {});
    });
    const port = await listen(proxy);
    const target = await listen(createGrpcServer((stream) => respond(stream, ['answer'])));
    const names = ['grpc_proxy', 'no_proxy', 'no_grpc_proxy'];
    const savedEnv = names.map((name) => process.env[name]);
    cleanups.push(() => {
      for (const [i, name] of names.entries()) {
        if (savedEnv[i] === undefined) delete process.env[name];
        else process.env[name] = savedEnv[i];
      }
    });
    for (const name of names) delete process.env[name];
    process.env.grpc_proxy = `http://u:p@127.0.0.1:${port}`;
    const channel = await openChannel(target);
    expect(await toOutcome(channel.unary(request, Buffer.alloc(0)))).toEqual({ answer: 'answer' });
    const rejected = new Channel({ address: { host: '127.0.0.1', port: target }, authority: 'test' });
    expect(await rejected.connect(Date.now() + 60_000)).toBe(false);
    expect(rejected.reason).toBe(`cannot connect through proxy 127.0.0.1:${port}: status 403`);
    expect(requests[0]).toEqual({ url: `127.0.0.1:${target}`, login: 'Basic dTpw' });
  });
});
