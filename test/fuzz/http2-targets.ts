/**
 * Fuzz targets for HTTP/2 frames, header blocks, and gRPC and JSON calls to every RPC. Limits must be enforced, every
 * stream must close exactly once, nothing may stay queued, and only client errors may be thrown.
 */

import { Hono } from 'hono';
import { encode } from '../../core/wire/binary.ts';
import { toJson } from '../../core/wire/json.ts';
import { CLIENT_PREFACE, encodeFrame, Flag, FrameType } from '../../lib/grpc/http2/frames.ts';
import type { HeaderField } from '../../lib/grpc/http2/header-list.ts';
import { HpackDecoder, HpackError } from '../../lib/grpc/http2/hpack.ts';
import type { Http2Stream } from '../../lib/grpc/http2/stream.ts';
import { createGrpcHandler } from '../../lib/grpc/server/server.ts';
import { mountGateway } from '../../server/api/gateway/gateway.ts';
import { HpackEncoder } from '../lib/grpc/http2/hpack-encoder.ts';
import {
  Client,
  POST,
  REQUEST,
  type RecordedStream,
  recordStream,
  settings,
  settle,
} from '../lib/grpc/http2/support.ts';
import { RpcHarness } from '../server/api/rpc/harness.ts';
import type { InputGenerator } from './generator.ts';
import type { Target } from './runner.ts';
import { assertThat } from './wire-targets.ts';

const LIST_BYTES_MAX = 2000;
const STREAMS_MAX = 3;
const REQUEST_BYTES_MAX = 1_000_000;
/**
 * Number of event loop turns to wait for a response. A call that is still pending after that is blocking, such as a
 * lock request.
 */
const TURNS_MAX = 20;

const NAMES = [
  'content-type',
  'te',
  'host',
  'cookie',
  'x',
  'grpc-timeout',
  'content-length',
  ':path',
  'Upper',
  '__proto__',
];
const VALUES = ['', 'application/grpc', 'trailers', '3', '1S', 'x'.repeat(200), 'a\0b', '\xff', '/'];

function generateHeaders(gen: InputGenerator): HeaderField[] {
  const extra = Array.from({ length: gen.int(4) }, () => [gen.pick(NAMES), gen.pick(VALUES)] as const);
  return [...gen.pick([REQUEST, POST]), ...extra];
}

const hpackTarget: Target = {
  name: 'hpack',
  executions: 4000,
  weight: 1,
  run(gen) {
    const encoder = new HpackEncoder();
    const decoder = new HpackDecoder(LIST_BYTES_MAX);
    for (let n = 1 + gen.int(5); n > 0; n--) {
      if (gen.oneIn(8)) encoder.resize(gen.pick([0, 100, 4096]));
      const list = generateHeaders(gen);
      const block = encoder.encode(list);
      const isIntact = gen.oneIn(2);
      try {
        const decoded = decoder.decode(isIntact ? block : gen.oneIn(8) ? gen.bytes(60) : gen.mutate(block));
        if (isIntact && !decoded.tooLarge)
          assertThat(decoded.fields.join() === list.flat().join(), 'the fields differ from those sent');
        let bytes = 0;
        for (let i = 0; i < decoded.fields.length; i += 2)
          bytes += decoded.fields[i]!.length + decoded.fields[i + 1]!.length + 32;
        assertThat(bytes <= LIST_BYTES_MAX, `a list of ${bytes} bytes`);
        decoded.request?.get('x');
      } catch (error) {
        if (!(error instanceof HpackError)) throw error;
        assertThat(!isIntact, `a valid block is rejected: ${error.message}`);
        return;
      }
      // After a mutated block, the encoder and decoder tables are out of sync.
      if (!isIntact) return;
    }
  },
};

/** Generates valid and mutated frames in random order. */
function generateFrames(
  gen: InputGenerator,
  encoder: HpackEncoder,
  call: (chance: InputGenerator) => [HeaderField[], Buffer],
): Buffer {
  const chunks: Buffer[] = [];
  for (let n = 1 + gen.int(20); n > 0; n--) {
    const id = gen.oneIn(7) ? gen.pick([0, 2, 0x7fffffff]) : 1 + 2 * gen.int(6);
    const flags = gen.oneIn(6) ? gen.int(256) : gen.pick([0, Flag.END_HEADERS, Flag.END_STREAM, 5]);
    const word = Buffer.alloc(4);
    word.writeUInt32BE(gen.pick([0, 1, 8, 65_535, 0x7fffffff, 0xffffffff]));
    switch (gen.int(10)) {
      case 0:
      case 1:
      case 2: {
        const [list, body] = call(gen);
        const block = encoder.encode(list);
        const at = gen.int(block.length);
        if (gen.oneIn(4)) {
          chunks.push(encodeFrame(FrameType.HEADERS, 0, id, block.subarray(0, at)));
          chunks.push(encodeFrame(FrameType.CONTINUATION, Flag.END_HEADERS, id, block.subarray(at)));
        } else chunks.push(encodeFrame(FrameType.HEADERS, Flag.END_HEADERS | (flags & Flag.END_STREAM), id, block));
        if (!gen.oneIn(4)) chunks.push(encodeFrame(FrameType.DATA, gen.oneIn(3) ? 0 : Flag.END_STREAM, id, body));
        break;
      }
      case 3:
        chunks.push(encodeFrame(FrameType.DATA, flags, id, gen.bytes(40)));
        break;
      case 4:
        chunks.push(encodeFrame(FrameType.WINDOW_UPDATE, 0, id, word));
        break;
      case 5:
        chunks.push(encodeFrame(FrameType.RST_STREAM, 0, id, word));
        break;
      case 6:
        chunks.push(settings([[1 + gen.int(7), gen.pick([0, 1, 100, 16_384, 65_535, 0x7fffffff])]]));
        break;
      case 7:
        chunks.push(encodeFrame(FrameType.PING, flags & 1, 0, gen.bytes(9)));
        break;
      case 8:
        chunks.push(encodeFrame(gen.int(11), flags, id, gen.bytes(40)));
        break;
      default:
        chunks.push(gen.bytes(20));
    }
  }
  return Buffer.concat(chunks);
}

/**
 * Sends mutated frames to a server that handles streams with `serve`, and checks that nothing leaks once the connection
 * closes.
 */
async function fuzzConnection(
  gen: InputGenerator,
  serve: (stream: Http2Stream) => void,
  call: (generator: InputGenerator) => [HeaderField[], Buffer],
  onTurn: () => void = () => {},
): Promise<void> {
  const seen: Http2Stream[] = [];
  const client = new Client({
    maxConcurrentStreams: STREAMS_MAX,
    streamWindowBytes: 100,
    onStream: (stream) => {
      seen.push(stream);
      serve(stream);
    },
  });
  try {
    const start = Buffer.concat([CLIENT_PREFACE, settings([])]);
    const tail = generateFrames(gen, new HpackEncoder(), call);
    const bytes = Buffer.concat([gen.oneIn(20) ? gen.mutate(start) : start, gen.oneIn(3) ? gen.mutate(tail) : tail]);
    for (let at = 0; at < bytes.length;) {
      const size = 1 + gen.int(200);
      client.socket.push(Buffer.from(bytes.subarray(at, at + size)));
      at += size;
      assertThat(client.connection.streamCount <= STREAMS_MAX, `${client.connection.streamCount} streams`);
    }
    for (let turn = 0; turn < 2; turn++) {
      onTurn();
      await settle();
    }
  } finally {
    client.destroy();
  }
  assertThat(client.connection.streamCount === 0, 'a stream outlives its connection');
  assertThat(client.connection.queuedBytes === 0, 'a closed connection has queued bytes');
}

const http2Target: Target = {
  name: 'http2',
  executions: 800,
  weight: 0.5,
  async run(gen) {
    const seen: RecordedStream[] = [];
    const serve = (stream: Http2Stream) => {
      const behavior = gen.pick(['now', 'end', 'never', 'reset', 'large']);
      const respond = () => stream.respond(Buffer.from([0x88]), Buffer.from('body'), Buffer.from([0x89]));
      seen.push(recordStream(stream, behavior === 'end' ? { end: respond } : {}));
      if (behavior === 'now') respond();
      else if (behavior === 'reset') stream.reset(2);
      else if (behavior === 'large') {
        stream.sendHeaders([[':status', '200']]);
        stream.sendData(Buffer.alloc(100_000), true);
      }
    };
    await fuzzConnection(gen, serve, () => [generateHeaders(gen), gen.bytes(60)]);
    assertThat(
      seen.every(({ closes }) => closes === 1),
      'a stream was not closed exactly once',
    );
  },
};

/** Generates a call to a random RPC with a valid or mutated message. */
function generateGrpcCall(harness: RpcHarness, gen: InputGenerator): [HeaderField[], Buffer] {
  const method = gen.pick(harness.methods);
  const valid = Buffer.from(encode(method.request, gen.message(method.request, 3)));
  const body = gen.oneIn(2) ? valid : gen.mutate(valid);
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(gen.oneIn(8) ? gen.pick([0, 1, 0xffffffff, 2_000_000]) : body.length, 1);
  if (gen.oneIn(20)) prefix[0] = gen.int(256);
  const list: HeaderField[] = [
    [':method', 'POST'],
    [':scheme', 'http'],
    [':path', gen.oneIn(20) ? gen.text() : method.path],
    ['content-type', 'application/grpc'],
    ['te', 'trailers'],
  ];
  if (gen.oneIn(6)) list.push(['grpc-timeout', gen.pick(['1S', '0n', '99999999H', '-1S', 'x', '100m'])]);
  if (gen.oneIn(6)) list.push(['token', gen.pick(['', 'x', 'abcdefghijklmnop.1'])]);
  if (gen.oneIn(10)) list.push(['grpc-encoding', gen.pick(['gzip', 'identity', 'x'])]);
  return [list, Buffer.concat([prefix, body])];
}

const grpcTarget: Target = {
  name: 'grpc',
  executions: 150,
  weight: 0.05,
  async run(gen) {
    const harness = new RpcHarness();
    const bugs: unknown[] = [];
    const handler = createGrpcHandler(harness.methods, {
      maxRequestBytes: REQUEST_BYTES_MAX,
      onBug: (bug) => bugs.push(bug),
    });
    await fuzzConnection(
      gen,
      handler,
      () => generateGrpcCall(harness, gen),
      () => harness.settle(),
    );
    harness.settle();
    if (bugs.length > 0) throw bugs[0];
  },
};

const gatewayTarget: Target = {
  name: 'gateway',
  executions: 60,
  weight: 0.02,
  async run(gen) {
    const harness = new RpcHarness();
    const bugs: unknown[] = [];
    const app = new Hono();
    app.onError((error, c) => {
      bugs.push(error);
      return c.text('', 500);
    });
    mountGateway(app, harness.methods, REQUEST_BYTES_MAX);
    const served = harness.methods.filter(({ http }) => http.length > 0);
    for (let n = 1 + gen.int(4); n > 0; n--) {
      const { http, request: type } = gen.pick(served);
      const valid = toJson(type, gen.message(type, 3));
      const body = gen.oneIn(3) ? valid : gen.oneIn(10) ? gen.bytes(60) : gen.mutateText(valid);
      await post(app, harness, gen.pick(http), body);
    }
    if (bugs.length > 0) throw bugs[0];
  },
};

/** Posts a request and waits up to `TURNS_MAX` turns for the response. Streams and blocked calls are aborted. */
async function post(app: Hono, harness: RpcHarness, path: string, body: string | Buffer): Promise<void> {
  const controller = new AbortController();
  const request = new Request(`http://member${path}`, {
    method: 'POST',
    body: typeof body === 'string' ? body : new Uint8Array(body),
    signal: controller.signal,
  });
  let result: Response | undefined;
  let isDone = false;
  const responded = Promise.resolve(app.fetch(request)).then((response) => {
    result = response;
    isDone = true;
  });
  for (let turn = 0; turn < TURNS_MAX && !isDone; turn++) {
    harness.settle();
    await new Promise((resolve) => setImmediate(resolve));
  }
  if (isDone) await responded;
  void result?.body?.cancel().catch(() => {});
  controller.abort();
  harness.settle();
}

export const http2Targets: readonly Target[] = [hpackTarget, http2Target, grpcTarget, gatewayTarget];
