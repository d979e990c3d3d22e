import * as grpc from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { otherError, rosterError } from '../../../core/errors.ts';
import { PUBLIC_ACCESS } from '../../../core/rpc/access.ts';
import { rpc } from '../../../core/rpc/rpc.ts';
import { decode, encode } from '../../../core/wire/binary.ts';
import { PutRequest, PutResponse, RangeRequest, RangeResponse } from '../../../core/wire/messages.ts';
import type { MessageType } from '../../../core/wire/schema.ts';
import type { CallContext, Method, Responder, UnaryCallback } from '../../../lib/grpc/call/service.ts';
import { createGrpcHandler, type GrpcHandler } from '../../../lib/grpc/server/server.ts';
import { createListener, type Http2Listener } from '../../../server/transport/listen/http2-listener.ts';
import { Tls } from '../../../server/transport/tls/tls.ts';
import { byTier } from '../../support/tier.ts';
import { CERTIFICATE, PRIVATE_KEY } from './http2/certificate.ts';

/** Tests the server over real sockets with an independent client, @grpc/grpc-js. */

const MIB = 1024 * 1024;
const MAX_REQUEST_BYTES = 2 * MIB;

interface Server {
  readonly listener: Http2Listener;
  readonly handler: GrpcHandler;
  readonly port: number;
  /** Unary calls that the test has not yet responded to. */
  readonly held: { call: CallContext; done: UnaryCallback<object> }[];
  cancelled: number;
  bugs: unknown[];
}

async function serve(
  limits: Partial<Parameters<typeof createListener>[0]['http2']> = {},
  tls = false,
): Promise<Server> {
  const state = { held: [] as Server['held'], cancelled: 0, bugs: [] as unknown[] };
  const methods: Method[] = [
    {
      ...rpc('/test/Put', PutRequest, PutResponse, { access: PUBLIC_ACCESS }),
      kind: 'unary',
      handle: (call: CallContext, request: PutRequest, done: UnaryCallback<object>) => {
        if (request.key === 'hold') {
          state.held.push({ call, done });
          call.onCancel(() => {
            state.cancelled++;
          });
        } else if (request.key === 'fail') done(rosterError('LeaseNotFound'));
        else if (request.key === 'umlaut') done(otherError(2, 'größe: 100%'));
        else
          setImmediate(() =>
            done({ header: { revision: Number(request.lease) }, prev_kv: { key: request.key, value: request.value } }),
          );
      },
    },
    {
      ...rpc('/test/Echo', RangeRequest, RangeResponse, { access: PUBLIC_ACCESS, streaming: 'both' }),
      kind: 'stream',
      open: (_call: CallContext, responder: Responder<object>) => {
        let keepOpen = false;
        return {
          message: (request: RangeRequest) => {
            keepOpen ||= request.key === 'stay';
            if (request.key === 'fail') responder.end(rosterError('NoLeader'));
            else if (request.limit === 0) responder.send({ count: 1, kvs: [{ key: request.key }] });
            else sendLargeResponses(responder, request.limit);
          },
          halfClose: () => {
            if (!keepOpen) responder.end();
          },
          cancel: () => {
            state.cancelled++;
          },
        };
      },
    },
  ];
  const handler = createGrpcHandler(methods, {
    maxRequestBytes: MAX_REQUEST_BYTES,
    onBug: (error) => state.bugs.push(error),
  });
  const listener = createListener({
    http2: { ...limits, onStream: handler },
    onHttp1: (socket) => socket.destroy(),
    limits: { closeGraceMs: 20_000 },
    ...(tls ? { tls: new Tls({}, { own: { cert: CERTIFICATE, key: PRIVATE_KEY } }) } : {}),
  });
  const { port } = await listener.listen(0, '127.0.0.1');
  return Object.assign(state, { listener, handler, port });
}

/** Sends `count` large responses, respecting backpressure. */
function sendLargeResponses(responder: Responder<object>, count: number): void {
  let sent = 0;
  const sendMore = (): void => {
    while (sent < count) {
      sent++;
      if (!responder.send({ count: sent, kvs: [{ key: 'k', value: Buffer.alloc(100_000, sent) }] })) return;
    }
    responder.end();
  };
  responder.onDrain = sendMore;
  sendMore();
}

class GrpcJsClient {
  readonly #client: grpc.Client;

  constructor(port: number, options: grpc.ClientOptions = {}, credentials = grpc.credentials.createInsecure()) {
    this.#client = new grpc.Client(`localhost:${port}`, credentials, {
      'grpc.max_receive_message_length': -1,
      'grpc.use_local_subchannel_pool': 1,
      ...options,
    });
  }

  put(request: Partial<PutRequest>, options: grpc.CallOptions = {}, metadata = new grpc.Metadata()) {
    let call: grpc.ClientUnaryCall | undefined;
    const answer = new Promise<PutResponse>((resolve, reject) => {
      const done = (error: grpc.ServiceError | null, response?: PutResponse) =>
        error ? reject(error) : resolve(response!);
      call = this.#client.makeUnaryRequest(
        '/test/Put',
        createSerializer(PutRequest),
        createDeserializer(PutResponse),
        request,
        metadata,
        options,
        done,
      );
    });
    return { answer, cancel: () => call!.cancel() };
  }

  echo() {
    return this.#client.makeBidiStreamRequest(
      '/test/Echo',
      createSerializer(RangeRequest),
      createDeserializer(RangeResponse),
    );
  }

  callUnknownMethod(path: string): Promise<unknown> {
    return new Promise((resolve) => {
      this.#client.makeUnaryRequest(path, createSerializer(PutRequest), createDeserializer(PutResponse), {}, (error) =>
        resolve(error),
      );
    });
  }

  close(): void {
    this.#client.close();
  }
}

const createSerializer =
  <T extends object>(type: MessageType<T>) =>
  (message: Partial<T>): Buffer =>
    Buffer.from(encode(type, message));
const createDeserializer =
  <T extends object>(type: MessageType<T>) =>
  (bytes: Buffer): T =>
    decode(type, bytes);

const waitUntil = async (condition: () => boolean): Promise<void> => {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 2));
};

describe('grpc-js', () => {
  let server: Server;
  let client: GrpcJsClient;

  beforeAll(async () => {
    server = await serve();
    client = new GrpcJsClient(server.port);
  });

  afterAll(async () => {
    client.close();
    await server.listener.close();
    expect(server.bugs).toEqual([]);
  });

  it('makes a unary call', async () => {
    const response = await client.put({ key: 'k', value: Buffer.from('v'), lease: 42n }).answer;
    expect(response.header?.revision).toBe(42);
    expect(response.prev_kv?.key).toBe('k');
  });

  it('receives errors with code and message', async () => {
    await expect(client.put({ key: 'fail' }).answer).rejects.toMatchObject({
      code: 5,
      details: 'etcdserver: requested lease not found',
    });
    await expect(client.put({ key: 'umlaut' }).answer).rejects.toMatchObject({ code: 2, details: 'größe: 100%' });
    expect(await client.callUnknownMethod('/no.Such/Method')).toMatchObject({
      code: 12,
      details: 'unknown service no.Such',
    });
  });

  it('receives the right response to each of many concurrent calls', async () => {
    const responses: PutResponse[] = [];
    // With several thousand unsent requests, node:http2 in Node.js 26 closes its own connection.
    while (responses.length < byTier({ quick: 2_000, ci: 10_000, soak: 10_000 })) {
      const indexes = Array.from({ length: 2_000 }, (_, i) => responses.length + i);
      responses.push(
        ...(await Promise.all(indexes.map((i) => client.put({ key: `key ${i}`, lease: BigInt(i) }).answer))),
      );
    }
    responses.forEach((response, i) => {
      expect(response.header?.revision).toBe(i);
      expect(response.prev_kv?.key).toBe(`key ${i}`);
    });
  });

  it('exchanges large messages', async () => {
    const value = Buffer.alloc(1.5 * MIB, 'large');
    const responses = await Promise.all([1, 2, 3, 4].map((i) => client.put({ key: `${i}`, value }).answer));
    for (const response of responses) expect(value.equals(response.prev_kv!.value)).toBe(true);
  });

  it('receives an error for a message that is too large', async () => {
    await expect(client.put({ key: 'k', value: Buffer.alloc(3 * MIB) }).answer).rejects.toMatchObject({ code: 8 });
    await client.put({ key: 'still fine' }).answer;
  });

  it('sends compressed requests', async () => {
    const gzip = new GrpcJsClient(server.port, {
      'grpc.default_compression_algorithm': grpc.compressionAlgorithms.gzip,
    });
    const response = await gzip.put({ key: 'k', value: Buffer.alloc(100_000, 'z') }).answer;
    expect(response.prev_kv!.value.length).toBe(100_000);
    gzip.close();
  });

  it('cancels the handler when it cancels the call', async () => {
    const before = server.cancelled;
    const calls = Array.from({ length: 100 }, () => client.put({ key: 'hold' }));
    await waitUntil(() => server.held.length === 100);
    for (const call of calls) call.cancel();
    for (const call of calls) await expect(call.answer).rejects.toMatchObject({ code: 1 });
    await waitUntil(() => server.cancelled === before + 100);
    server.held.length = 0;
  });

  it('cancels the handler when the deadline passes', async () => {
    const { answer } = client.put({ key: 'hold' }, { deadline: Date.now() + 60 });
    await expect(answer).rejects.toMatchObject({ code: 4 });
    await waitUntil(() => server.held.length === 1 && server.held[0]!.call.cancelled);
    server.held.length = 0;
    await client.put({ key: 'k' }, { deadline: Date.now() + 60_000 }).answer;
  });

  it('exchanges stream messages in order, half-closes, and receives the status', async () => {
    const streams = Array.from({ length: 50 }, () => client.echo());
    const received = streams.map(() => [] as string[]);
    const statuses = streams.map(
      (stream, i) =>
        new Promise<grpc.StatusObject>((resolve) => {
          stream.on('data', (response: RangeResponse) => received[i]!.push(response.kvs[0]!.key));
          stream.on('status', resolve);
        }),
    );
    for (let n = 0; n < 40; n++) for (const [i, stream] of streams.entries()) stream.write({ key: `${i}/${n}` });
    for (const stream of streams) stream.end();
    for (const status of await Promise.all(statuses)) expect(status.code).toBe(0);
    received.forEach((keys, i) => {
      expect(keys).toEqual(Array.from({ length: 40 }, (_, n) => `${i}/${n}`));
    });
  });

  it('receives the error that ends a stream', async () => {
    const stream = client.echo();
    const error = new Promise((resolve) => stream.on('error', resolve));
    stream.on('data', () => {});
    stream.write({ key: 'a' });
    stream.write({ key: 'fail' });
    expect(await error).toMatchObject({ code: 14, details: 'etcdserver: no leader' });
  });

  it('cancels the handler when it cancels a stream', async () => {
    const before = server.cancelled;
    const stream = client.echo();
    stream.on('error', () => {});
    stream.on('data', () => stream.cancel());
    stream.write({ key: 'stay' });
    await waitUntil(() => server.cancelled === before + 1);
  });

  it('receives 200 large responses while pausing periodically', async () => {
    const stream = client.echo();
    let count = 0;
    const done = new Promise<void>((resolve, reject) => {
      stream.on('error', reject);
      stream.on('end', resolve);
      stream.on('data', (response: RangeResponse) => {
        count++;
        expect(response.count).toBe(count);
        expect(response.kvs[0]!.value[99_999]).toBe(count & 0xff);
        if (count % 20 !== 0) return;
        stream.pause();
        setTimeout(() => stream.resume(), 2);
      });
    });
    stream.write({ key: 'pour', limit: 200 });
    await done;
    expect(count).toBe(200);
    stream.end();
  });
});

describe('grpc-js with small flow-control windows', () => {
  it('exchanges large messages', async () => {
    const server = await serve({ streamWindowBytes: 1_000, connectionWindowBytes: 65_535 });
    const client = new GrpcJsClient(server.port, { 'grpc-node.flow_control_window': 65_535 });
    const value = Buffer.alloc(1.5 * MIB, 'narrow');
    const responses = await Promise.all([1, 2, 3].map((i) => client.put({ key: `${i}`, value }).answer));
    for (const response of responses) expect(value.equals(response.prev_kv!.value)).toBe(true);
    client.close();
    await server.listener.close();
  });
});

describe('grpc-js over TLS', () => {
  it('exchanges large messages', async () => {
    const server = await serve({}, true);
    const client = new GrpcJsClient(server.port, {}, grpc.credentials.createSsl(Buffer.from(CERTIFICATE)));
    const value = Buffer.alloc(MIB, 'secret');
    const responses = await Promise.all(Array.from({ length: 20 }, () => client.put({ key: 'k', value }).answer));
    for (const response of responses) expect(value.equals(response.prev_kv!.value)).toBe(true);
    client.close();
    await server.listener.close();
  });
});

describe('shutdown under load', () => {
  it('completes every pending call', async () => {
    const server = await serve();
    const client = new GrpcJsClient(server.port);
    const calls = Array.from({ length: 500 }, () => client.put({ key: 'hold' }).answer);
    const stream = client.echo();
    const ended = new Promise<grpc.StatusObject>((resolve) => stream.on('status', resolve));
    stream.on('error', () => {});
    stream.on('data', () => {});
    stream.write({ key: 'a' });
    await waitUntil(() => server.held.length === 500);
    const closed = server.listener.close();
    server.handler.endStreams(rosterError('Stopped'));
    expect(await ended).toMatchObject({ code: 14, details: 'etcdserver: server stopped' });
    for (const { done } of server.held) done({ header: { revision: 9 } });
    for (const response of await Promise.all(calls)) expect(response.header?.revision).toBe(9);
    await closed;
    client.close();
    expect(server.listener.connections).toBe(0);
  });

  it('fails pending calls with UNAVAILABLE when the server is destroyed', async () => {
    const server = await serve();
    const client = new GrpcJsClient(server.port);
    const call = client.put({ key: 'hold' }).answer.catch((error: grpc.ServiceError) => error.code);
    await waitUntil(() => server.held.length === 1);
    server.listener.destroy();
    expect(await call).toBe(grpc.status.UNAVAILABLE);
    client.close();
    await server.listener.close();
  });
});
