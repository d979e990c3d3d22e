import { gzipSync } from 'node:zlib';
import { afterEach, describe, expect, it } from 'vitest';
import { GrpcStatus, otherError, rosterError } from '../../../core/errors.ts';
import { AssertionError, assert } from '../../../core/util/assert.ts';
import { decode } from '../../../core/wire/binary.ts';
import { RangeResponse } from '../../../core/wire/messages.ts';
import { FrameType, Setting } from '../../../lib/grpc/http2/frames.ts';
import { RequestHeaders } from '../../../lib/grpc/http2/header-list.ts';
import { createGrpcHandler, isGrpc } from '../../../lib/grpc/server/server.ts';
import {
  addLengthPrefix,
  buildCallStart,
  callHeaders,
  createHarness,
  decodeRevision,
  MAX_REQUEST_BYTES,
  PUT,
  put,
  putRequest,
  putResponse,
  rangeRequest,
  WATCH,
} from './harness.ts';
import { data, destroyClients, headers, open, rst, settings, settle, windowUpdate } from './http2/support.ts';

afterEach(destroyClients);

describe('unary calls', () => {
  it('send the response in one write', async () => {
    const r = await createHarness();
    r.onUnary = ({ done }) => done(putResponse(7));
    r.client.writes = 0;
    await r.client.send(put(1, 'the key', [['token', 'secret']]));
    expect(r.unary[0]!.request).toMatchObject({ key: 'the key', value: new Uint8Array([0x76]) });
    expect(r.unary[0]!.call.metadata('token')).toBe('secret');
    expect(r.unary[0]!.call.metadata('__proto__')).toBeUndefined();
    expect(r.client.writes).toBe(1);
    const [head, tail] = r.client.headers(1);
    expect(head!.fields).toEqual([':status', '200', 'content-type', 'application/grpc']);
    expect(tail!.fields).toEqual(['grpc-status', '0']);
    expect(r.messages(1).map(decodeRevision)).toEqual([7]);
    expect(r.client.resets).toEqual([]);
    expect(r.client.connection.streamCount).toBe(0);
  });

  it('can complete asynchronously and out of order', async () => {
    const r = await createHarness();
    await r.client.send(put(1), put(3), put(5));
    expect(r.unary).toHaveLength(3);
    r.client.writes = 0;
    for (const i of [2, 0, 1]) r.unary[i]!.done(putResponse(i));
    await settle();
    expect(r.client.writes).toBe(1);
    expect([1, 3, 5].map((id) => decodeRevision(r.messages(id)[0]!))).toEqual([0, 1, 2]);
  });

  it('send an error as a trailers-only response', async () => {
    const r = await createHarness();
    r.onUnary = ({ done }) => done(rosterError('EmptyKey'));
    await r.client.send(put(1));
    expect(r.client.headers(1)).toHaveLength(1);
    expect(r.client.headers(1)[0]!.fields).toEqual([
      ':status',
      '200',
      'content-type',
      'application/grpc',
      'grpc-status',
      '3',
      'grpc-message',
      'etcdserver: key is not provided',
    ]);
    expect(r.client.filterFrames(FrameType.DATA)).toHaveLength(0);
  });

  it('percent-encode error messages', async () => {
    const r = await createHarness();
    r.onUnary = ({ done }) => done(otherError(GrpcStatus.UNKNOWN, '100% of größe\n'));
    await r.client.send(put(1));
    expect(r.client.headers(1)[0]!.get('grpc-message')).toBe('100%25 of gr%C3%B6%C3%9Fe%0A');
  });

  it('reach the handler only when complete, regardless of how their bytes are split', async () => {
    const whole = put(1, 'cut');
    const end = whole.length - 9 - 5 - putRequest('cut').length;
    const body = addLengthPrefix(putRequest('cut'));
    for (let at = 0; at <= body.length; at++) {
      const r = await createHarness();
      r.onUnary = ({ done }) => done(putResponse(1));
      await r.client.send(whole.subarray(0, end), data(1, body.subarray(0, at)), data(1, body.subarray(at), true));
      expect(r.status(1), `cut at ${at}`).toBe('0');
      expect(r.unary[0]!.request.key).toBe('cut');
      destroyClients();
    }
  });

  it('accept a message sent one byte per frame', async () => {
    const r = await createHarness();
    r.onUnary = ({ done }) => done(putResponse(1));
    const bytes = [...addLengthPrefix(putRequest('k'.repeat(200)))].map((byte) => data(1, Buffer.from([byte])));
    await r.client.send(buildCallStart(1, PUT), ...bytes, data(1, '', true));
    expect(r.unary[0]!.request.key).toBe('k'.repeat(200));
    expect(r.status(1)).toBe('0');
  });

  it('accept an empty message', async () => {
    const r = await createHarness();
    r.onUnary = ({ done }) => done(putResponse(1));
    await r.client.send(buildCallStart(1, PUT), data(1, addLengthPrefix(Buffer.alloc(0)), true));
    await r.client.send(
      buildCallStart(3, PUT),
      data(3, addLengthPrefix(Buffer.alloc(0)).subarray(0, 2)),
      data(3, Buffer.alloc(3), true),
    );
    expect({ status1: r.status(1), status3: r.status(3) }).toEqual({ status1: '0', status3: '0' });
    expect(r.unary.map((seen) => seen.request.key)).toEqual(['', '']);
  });

  it('reject a missing, extra or incomplete message', async () => {
    const r = await createHarness();
    const missingMessage = 'cardinality violation: received no request message from non-client-streaming RPC';
    const multipleMessages = 'cardinality violation: received multiple request messages for non-client-streaming RPC';
    const message = addLengthPrefix(putRequest('k'));
    await r.client.send(headers(1, callHeaders(PUT)), buildCallStart(3, PUT), data(3, '', true));
    await r.client.send(buildCallStart(5, PUT), data(5, Buffer.concat([message, message]), true));
    await r.client.send(buildCallStart(7, PUT), data(7, message), data(7, message, true));
    await r.client.send(buildCallStart(9, PUT), data(9, message.subarray(0, 7), true));
    await r.client.send(buildCallStart(11, PUT), data(11, message.subarray(0, 3), true));
    expect([1, 3, 5, 7, 9, 11].map((id) => r.status(id))).toEqual([
      `13 ${missingMessage}`,
      `13 ${missingMessage}`,
      `13 ${multipleMessages}`,
      `13 ${multipleMessages}`,
      '13 unexpected EOF',
      '13 unexpected EOF',
    ]);
    expect(r.unary).toEqual([]);
    expect(r.bugs).toEqual([]);
  });

  it('reject bytes that are not a valid message', async () => {
    const r = await createHarness();
    await r.client.send(buildCallStart(1, PUT), data(1, addLengthPrefix(Buffer.from([0x0a, 0x7f])), true));
    expect(r.status(1)).toMatch(/^13 grpc: failed to unmarshal the received message: proto: cannot parse/);
    expect(r.bugs).toEqual([]);
  });

  it('report a handler that throws or responds twice as a bug', async () => {
    const r = await createHarness();
    r.onUnary = () => {
      throw new TypeError('undefined is not a function');
    };
    await r.client.send(put(1));
    expect(r.status(1)).toBe('13 internal error');
    expect(r.bugs).toEqual([new TypeError('undefined is not a function')]);
    r.onUnary = ({ done }) => {
      done(putResponse(1));
      done(putResponse(2));
    };
    await r.client.send(put(3));
    expect(r.status(3)).toBe('0');
    expect((r.bugs[1] as Error).message).toContain('answered twice');
  });

  it('send no response after a failed assertion', async () => {
    const r = await createHarness();
    r.onUnary = () => assert(false, 'impossible');
    await r.client.send(put(1));
    expect(r.client.frames.filter((received) => received.streamId === 1)).toEqual([]);
    expect(r.bugs[0]).toBeInstanceOf(AssertionError);
  });
});

describe('request validation', () => {
  it('rejects unknown and malformed paths', async () => {
    const r = await createHarness();
    const paths: [string, string][] = [
      ['/no.Service/Method', 'unknown service no.Service'],
      ['/etcdserverpb.KV/Nothing', 'unknown method Nothing for service etcdserverpb.KV'],
      ['/etcdserverpb.KV/', 'unknown method  for service etcdserverpb.KV'],
      ['/a/b/c', 'unknown service a/b'],
      ['etcdserverpb.KV/Put', 'malformed method name: "etcdserverpb.KV/Put"'],
      ['/Put', 'malformed method name: "/Put"'],
      ['*', 'malformed method name: "*"'],
      ['/__proto__/constructor', 'unknown service __proto__'],
    ];
    let id = 1;
    for (const [path, message] of paths) {
      await r.client.send(open(id, callHeaders(path)));
      expect(r.status(id)).toBe(`12 ${message}`.trim());
      expect(r.client.resets.at(-1)).toBe(`${id} NO_ERROR`);
      id += 2;
    }
  });

  const withType = (type: string | undefined) =>
    callHeaders(PUT)
      .filter(([name]) => name !== 'content-type')
      .concat(type === undefined ? [] : [['content-type', type]]);

  it('accepts only gRPC content types', async () => {
    const r = await createHarness();
    r.onUnary = ({ done }) => done(putResponse(1));
    const body = (id: number) => data(id, addLengthPrefix(putRequest('k')), true);
    let id = 1;
    const types = ['', '+proto', ';charset=utf-8', '+proto;charset=utf-8', '+json'].map(
      (end) => `application/grpc${end}`,
    );
    for (const type of types) {
      await r.client.send(open(id, withType(type)), body(id));
      expect(r.status(id), type).toBe('0');
      id += 2;
    }
    for (const type of ['application/grpc-web', 'application/json', '', undefined]) {
      await r.client.send(open(id, withType(type)), body(id));
      expect(r.client.status(id), type).toBe('415');
      expect(r.status(id)).toBe(`3 invalid gRPC request content-type "${type ?? ''}"`);
      id += 2;
    }
  });

  it('detects gRPC by content type in isGrpc()', () => {
    const isGrpcType = (type?: string) =>
      isGrpc(new RequestHeaders('POST', '/', 'http', 'a', -1, type === undefined ? [] : ['content-type', type]));
    expect(['application/grpc', 'application/grpc+json', 'application/grpc;x=y'].map(isGrpcType)).toEqual([
      true,
      true,
      true,
    ]);
    expect(['application/grpc-web', 'application/json', undefined].map(isGrpcType)).toEqual([false, false, false]);
  });

  it('rejects methods other than POST', async () => {
    const r = await createHarness();
    await r.client.send(headers(1, [[':method', 'GET'], ...callHeaders(PUT).slice(1)]));
    expect(r.client.status(1)).toBe('405');
    expect(r.status(1)).toBe('13 Received a HEADERS frame with :method "GET" which should be POST');
  });

  it('accepts a message at the size limit, and rejects a larger one and discards its remaining bytes', async () => {
    const r = await createHarness();
    r.onUnary = ({ done }) => done(putResponse(1));
    const overhead = putRequest('k', Buffer.alloc(200)).length - 200;
    const exact = putRequest('k', Buffer.alloc(MAX_REQUEST_BYTES - overhead));
    expect(exact).toHaveLength(MAX_REQUEST_BYTES);
    await r.client.send(buildCallStart(1, PUT), data(1, addLengthPrefix(exact), true));
    expect(r.status(1)).toBe('0');
    const oversized = addLengthPrefix(Buffer.concat([exact, Buffer.alloc(1)]));
    const tooLarge = `8 grpc: received message larger than max (${MAX_REQUEST_BYTES + 1} vs. ${MAX_REQUEST_BYTES})`;
    await r.client.send(buildCallStart(3, PUT), data(3, oversized, true));
    expect(r.status(3)).toBe(tooLarge);
    await r.client.send(buildCallStart(5, PUT), data(5, oversized.subarray(0, 5)));
    expect(r.status(5)).toBe(tooLarge);
    expect(r.client.resets).toEqual(['5 NO_ERROR']);
    await r.client.send(data(5, oversized.subarray(5), true), put(7));
    expect(r.status(7)).toBe('0');
    expect(r.unary).toHaveLength(2);
  });

  it('immediately rejects a declared size of 4 GiB', async () => {
    const r = await createHarness();
    await r.client.send(buildCallStart(1, PUT), data(1, Buffer.from([0, 0xff, 0xff, 0xff, 0xff])));
    expect(r.status(1)).toBe('8 grpc: received message larger than max (4294967295 vs. 1000)');
  });

  it('limits the total bytes of incomplete messages across all calls', async () => {
    const r = await createHarness({ maxRequestBytes: 100_000, assemblyBytesMax: 40_000 });
    const half = addLengthPrefix(Buffer.alloc(50_000)).subarray(0, 16_000);
    await r.client.send(buildCallStart(1, PUT), data(1, half), buildCallStart(3, PUT), data(3, half));
    expect(r.client.headers(1)).toEqual([]);
    await r.client.send(buildCallStart(5, PUT), data(5, half));
    expect(r.status(5)).toBe('8 too many concurrent incoming requests');
    await r.client.send(rst(1), buildCallStart(7, PUT), data(7, half)); // the reset frees the bytes of stream 1
    expect(r.client.headers(7)).toEqual([]);
  });
});

describe('compression', () => {
  const body = putRequest('compressed', Buffer.alloc(500, 0x61));

  it('accepts gzip when the request declares it', async () => {
    const r = await createHarness();
    r.onUnary = ({ done }) => done(putResponse(1));
    await r.client.send(
      buildCallStart(1, PUT, [['grpc-encoding', 'gzip']]),
      data(1, addLengthPrefix(gzipSync(body), 1), true),
    );
    await r.client.send(buildCallStart(3, PUT, [['grpc-encoding', 'gzip']]), data(3, addLengthPrefix(body), true));
    expect({ status1: r.status(1), status3: r.status(3) }).toEqual({ status1: '0', status3: '0' });
    expect(r.unary.map((seen) => seen.request.key)).toEqual(['compressed', 'compressed']);
    expect(r.unary[0]!.request.value).toHaveLength(500);
  });

  it('applies the size limit to the decompressed message', async () => {
    const r = await createHarness();
    r.onUnary = ({ done }) => done(putResponse(1));
    const compressedMessage = (bytes: number) => {
      const overhead = putRequest('k', Buffer.alloc(300)).length - 300;
      return addLengthPrefix(gzipSync(putRequest('k', Buffer.alloc(bytes - overhead))), 1);
    };
    await r.client.send(
      buildCallStart(1, PUT, [['grpc-encoding', 'gzip']]),
      data(1, compressedMessage(MAX_REQUEST_BYTES), true),
    );
    await r.client.send(
      buildCallStart(3, PUT, [['grpc-encoding', 'gzip']]),
      data(3, compressedMessage(MAX_REQUEST_BYTES + 1), true),
    );
    const bomb = addLengthPrefix(gzipSync(Buffer.alloc(900_000)), 1);
    await r.client.send(buildCallStart(5, PUT, [['grpc-encoding', 'gzip']]), data(5, bomb, true));
    expect(r.status(1)).toBe('0');
    expect(r.status(3)).toBe(`8 grpc: received message after decompression larger than max ${MAX_REQUEST_BYTES}`);
    expect(r.status(5)).toBe(r.status(3));
  });

  it('rejects unknown encodings and invalid data', async () => {
    const r = await createHarness();
    const gzip = [['grpc-encoding', 'gzip']] as const;
    await r.client.send(buildCallStart(1, PUT), data(1, addLengthPrefix(body, 1), true));
    await r.client.send(
      buildCallStart(3, PUT, [['grpc-encoding', 'identity']]),
      data(3, addLengthPrefix(body, 1), true),
    );
    await r.client.send(buildCallStart(5, PUT), data(5, addLengthPrefix(body, 2), true));
    await r.client.send(buildCallStart(7, PUT, gzip), data(7, addLengthPrefix(Buffer.from('no gzip'), 1), true));
    await r.client.send(buildCallStart(9, PUT, [['grpc-encoding', 'snappy']]), data(9, addLengthPrefix(body, 1), true));
    expect([1, 3, 5].map((id) => r.status(id))).toEqual([
      '13 grpc: compressed flag set with identity or empty encoding',
      '13 grpc: compressed flag set with identity or empty encoding',
      '13 grpc: received unexpected payload format 2',
    ]);
    expect(r.status(7)).toMatch(/^13 grpc: failed to decompress the message: /);
    expect(r.status(9)).toBe('12 grpc: Decompressor is not installed for grpc-encoding "snappy"');
    expect(r.client.headers(9)[0]!.get('grpc-accept-encoding')).toBe('identity,gzip');
    expect(r.bugs).toEqual([]);
  });
});

describe('streaming calls', () => {
  it('exchange messages in order until both sides have closed', async () => {
    const r = await createHarness();
    await r.client.send(buildCallStart(1, WATCH));
    const seen = r.streams[0]!;
    expect(r.client.headers(1)).toEqual([]);
    seen.responder.send({ count: 1 });
    await r.client.send(data(1, Buffer.concat(['a', 'b', 'c'].map((key) => addLengthPrefix(rangeRequest(key))))));
    seen.responder.send({ count: 2 });
    await r.client.send(data(1, addLengthPrefix(rangeRequest('d')).subarray(0, 3)));
    await r.client.send(data(1, addLengthPrefix(rangeRequest('d')).subarray(3), true));
    expect(seen.requests.map((request) => request.key)).toEqual(['a', 'b', 'c', 'd']);
    expect(seen.halfClosed).toBe(true);
    seen.responder.send({ count: 3 });
    seen.responder.end();
    seen.responder.end();
    seen.responder.send({ count: 4 });
    await settle();
    expect(r.messages(1).map((bytes) => decode(RangeResponse, bytes).count)).toEqual([1, 2, 3]);
    expect(r.client.headers(1)).toHaveLength(2);
    expect(r.status(1)).toBe('0');
    expect(seen.cancels).toBe(0);
    expect(r.client.resets).toEqual([]);
  });

  it('batch the responses from one event loop turn into a single write', async () => {
    const r = await createHarness();
    await r.client.send(buildCallStart(1, WATCH), buildCallStart(3, WATCH));
    r.client.writes = 0;
    for (let i = 0; i < 50; i++) for (const { responder } of r.streams) responder.send({ count: i });
    await settle();
    expect(r.client.writes).toBe(1);
  });

  it('can end with an error before or after messages, which resets the request stream', async () => {
    const r = await createHarness();
    await r.client.send(buildCallStart(1, WATCH), buildCallStart(3, WATCH));
    r.streams[0]!.responder.end(rosterError('NoLeader'));
    r.streams[1]!.responder.send({ count: 1 });
    r.streams[1]!.responder.end(rosterError('NoLeader'));
    await settle();
    expect({ status1: r.status(1), status3: r.status(3) }).toEqual({
      status1: '14 etcdserver: no leader',
      status3: '14 etcdserver: no leader',
    });
    expect({ headers1Count: r.client.headers(1).length, headers3Count: r.client.headers(3).length }).toEqual({
      headers1Count: 1,
      headers3Count: 2,
    });
    expect(r.client.resets).toEqual(['1 NO_ERROR', '3 NO_ERROR']);
    await r.client.send(data(1, addLengthPrefix(rangeRequest('late'))), data(3, '', true));
    expect(r.streams.map((seen) => [seen.requests.length, seen.cancels, seen.halfClosed])).toEqual([
      [0, 0, false],
      [0, 0, false],
    ]);
  });

  it('accept responses before the handler has returned', async () => {
    const r = await createHarness();
    r.onOpen = ({ responder }) => {
      responder.send({ count: 1 });
      responder.end();
    };
    await r.client.send(buildCallStart(1, WATCH), data(1, addLengthPrefix(rangeRequest('late')), true));
    expect(r.status(1)).toBe('0');
    expect(r.messages(1)).toHaveLength(1);
    expect(r.streams[0]).toMatchObject({ cancels: 0, requests: [] });
  });

  it('apply backpressure to the handler and release it on drain', async () => {
    const r = await createHarness();
    await r.client.send(
      settings([[Setting.INITIAL_WINDOW_SIZE, 100]]),
      windowUpdate(0, 1_000_000),
      buildCallStart(1, WATCH),
    );
    const { responder } = r.streams[0]!;
    let drains = 0;
    responder.onDrain = () => {
      drains++;
    };
    const big = { kvs: [{ key: 'k', value: Buffer.alloc(40_000) }] };
    expect(responder.send(big)).toBe(true);
    expect(responder.send(big)).toBe(false);
    await r.client.send(windowUpdate(1, 40_000));
    expect(drains).toBe(0);
    await r.client.send(windowUpdate(1, 40_000));
    expect(drains).toBe(1);
    responder.end();
    await r.client.send(windowUpdate(1, 1_000));
    expect(r.messages(1)).toHaveLength(2);
    expect(r.status(1)).toBe('0');
  });

  it('end on an invalid message and cancel the handler', async () => {
    const r = await createHarness();
    await r.client.send(buildCallStart(1, WATCH), data(1, addLengthPrefix(Buffer.from([0xff]))));
    await r.client.send(buildCallStart(3, WATCH), data(3, addLengthPrefix(Buffer.alloc(MAX_REQUEST_BYTES + 1))));
    await r.client.send(buildCallStart(5, WATCH), data(5, addLengthPrefix(rangeRequest('k')).subarray(0, 4), true));
    expect(r.status(1)).toMatch(/^13 grpc: failed to unmarshal/);
    expect(r.status(3)).toMatch(/^8 grpc: received message larger than max/);
    expect(r.status(5)).toBe('13 unexpected EOF');
    expect(r.streams.map((seen) => [seen.cancels, seen.call.cancelled])).toEqual([
      [1, true],
      [1, true],
      [1, true],
    ]);
  });

  it('are all closed by endStreams(), which does not affect unary calls', async () => {
    const r = await createHarness();
    await r.client.send(buildCallStart(1, WATCH), buildCallStart(3, WATCH), put(5));
    r.handler.endStreams(rosterError('Stopped'));
    await settle();
    expect({ status1: r.status(1), status3: r.status(3), status5: r.status(5) }).toEqual({
      status1: '14 etcdserver: server stopped',
      status3: '14 etcdserver: server stopped',
      status5: undefined,
    });
    expect(r.streams.map((seen) => seen.cancels)).toEqual([1, 1]);
    r.unary[0]!.done(putResponse(1));
    await settle();
    expect(r.status(5)).toBe('0');
    r.handler.endStreams(rosterError('Stopped'));
  });

  it('are rejected after endStreams(), because they would delay shutdown', async () => {
    const r = await createHarness();
    r.handler.endStreams(rosterError('Stopped'));
    await r.client.send(buildCallStart(1, WATCH), put(3));
    expect(r.status(1)).toBe('14 etcdserver: server stopped');
    expect({ streams: r.streams.length, unary: r.unary.length }).toEqual({ streams: 0, unary: 1 });
  });

  it('are canceled after the handler returns if they ended while it was running', async () => {
    const r = await createHarness();
    r.onOpen = () => r.handler.endStreams(rosterError('Stopped'));
    await r.client.send(buildCallStart(1, WATCH));
    expect(r.status(1)).toBe('14 etcdserver: server stopped');
    expect(r.streams[0]).toMatchObject({ cancels: 1 });
  });

  it('end with an internal error when the handler throws', async () => {
    const r = await createHarness();
    r.onOpen = () => {
      throw new Error('in open');
    };
    await r.client.send(buildCallStart(1, WATCH));
    expect(r.status(1)).toBe('13 internal error');
    expect(r.bugs).toEqual([new Error('in open')]);
  });
});

describe('createGrpcHandler()', () => {
  it('rejects duplicate and malformed paths', () => {
    const options = { maxRequestBytes: 1, onBug: () => {} };
    const method = (path: string) => ({ kind: 'unary', path, request: {}, response: {}, handle() {} }) as never;
    expect(() => createGrpcHandler([method('/a/b'), method('/a/b')], options)).toThrow('registered twice');
    expect(() => createGrpcHandler([method('a/b')], options)).toThrow('not /package.Service/Method');
  });
});
