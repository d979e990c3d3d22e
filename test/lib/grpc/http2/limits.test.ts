import { getDefaultHighWaterMark } from 'node:stream';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { encodeFrame, Flag, FrameType, Http2ErrorCode, Setting } from '../../../../lib/grpc/http2/frames.ts';
import { encodeHeaderBlock } from '../../../../lib/grpc/http2/hpack.ts';
import { HTTP2_DEFAULTS, resolveLimits } from '../../../../lib/grpc/http2/limits.ts';
import { HpackEncoder } from './hpack-encoder.ts';
import {
  Client,
  data,
  destroyClients,
  headers,
  hex,
  open,
  ping,
  REQUEST,
  recordStream,
  rst,
  settings,
  settle,
  windowUpdate,
} from './support.ts';

const OK: [string, string][] = [[':status', '200']];
const nthStreamId = (i: number): number => 2 * i + 1;

async function connectClient(options: ConstructorParameters<typeof Client>[0] = {}): Promise<Client> {
  const client = new Client(options);
  await client.handshake();
  return client;
}

/** Records streams but never responds. */
const neverRespond = { onStream: (stream: Parameters<typeof recordStream>[0]) => void recordStream(stream) };
/** Disables the ping limits and time-based budget refills. */
const noRates = { resetsPerSecond: 0, controlFramesPerSecond: 0, keepaliveMinTimeMs: 0, keepaliveIdleMinTimeMs: 0 };

async function expectEnhanceYourCalm(client: Client, debug: string): Promise<void> {
  expect(client.goaway).toBe('ENHANCE_YOUR_CALM');
  expect(client.goawayDebug).toBe(debug);
  expect(client.finished).toBe(true);
  client.destroy();
  expect(client.ended).toEqual({ code: Http2ErrorCode.ENHANCE_YOUR_CALM, text: debug });
}

afterEach(destroyClients);

describe('the reset budget', () => {
  it('closes the connection after rapid resets (CVE-2023-44487)', async () => {
    const client = await connectClient({ ...noRates, ...neverRespond, resetBurst: 10 });
    for (let i = 0; i < 10; i++) await client.send(headers(nthStreamId(i)), rst(nthStreamId(i)));
    expect(client.goaway).toBeUndefined();
    await client.send(headers(nthStreamId(10)), rst(nthStreamId(10)), headers(nthStreamId(11)));
    expect(client.streams).toHaveLength(11); // the last request is ignored
    await expectEnhanceYourCalm(client, 'too many stream resets');
  });

  it('refills as requests are served, up to the burst size', async () => {
    const client = await connectClient({ ...noRates, resetBurst: 3 });
    for (let i = 0; i < 30; i++)
      await client.send(open(nthStreamId(2 * i)), rst(nthStreamId(2 * i)), headers(nthStreamId(2 * i + 1)));
    expect(client.goaway).toBeUndefined();
    await client.send(...[0, 1, 2, 3].flatMap((i) => [open(nthStreamId(100 + i)), rst(nthStreamId(100 + i))]));
    await expectEnhanceYourCalm(client, 'too many stream resets');
  });

  it('refills over time', async () => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] });
    try {
      const client = await connectClient({ ...noRates, ...neverRespond, resetBurst: 2, resetsPerSecond: 10 });
      await client.send(open(1), rst(1), open(3), rst(3));
      vi.advanceTimersByTime(100);
      await client.send(open(5), rst(5));
      expect(client.goaway).toBeUndefined();
      await client.send(open(7), rst(7));
      await expectEnhanceYourCalm(client, 'too many stream resets');
    } finally {
      vi.useRealTimers();
    }
  });

  it('counts resets provoked by peer errors (MadeYouReset, CVE-2025-8671)', async () => {
    const errors: [string, (streamId: number) => Buffer][] = [
      [
        'WINDOW_UPDATE with an increment of 0',
        (streamId) => Buffer.concat([headers(streamId), windowUpdate(streamId, 0)]),
      ],
      ['window beyond 2^31-1', (streamId) => Buffer.concat([headers(streamId), windowUpdate(streamId, 0x7fffffff)])],
      ['DATA after the end', (streamId) => Buffer.concat([headers(streamId), data(streamId, 'x')])],
      ['HEADERS after the end', (streamId) => Buffer.concat([headers(streamId), headers(streamId)])],
      ['self-dependency', (s) => Buffer.concat([headers(s), encodeFrame(2, 0, s, Buffer.from([0, 0, 0, s, 0]))])],
      ['malformed request', (streamId) => headers(streamId, [...REQUEST, ['te', 'gzip']])],
      [
        'wrong content-length',
        (s) => Buffer.concat([open(s, [...REQUEST, ['content-length', '1']]), data(s, '', true)]),
      ],
    ];
    for (const [name, attack] of errors) {
      const client = await connectClient({ ...noRates, ...neverRespond, resetBurst: 5 });
      for (let i = 0; i < 5; i++) await client.send(attack(nthStreamId(i)));
      expect(client.goaway, name).toBeUndefined();
      expect(client.resets, name).toHaveLength(5);
      await client.send(attack(nthStreamId(5)));
      await expectEnhanceYourCalm(client, 'too many stream resets');
    }
  });

  it('counts refused streams', async () => {
    const client = await connectClient({ ...noRates, ...neverRespond, resetBurst: 5, maxConcurrentStreams: 2 });
    await client.send(open(1), open(3));
    for (let i = 2; i < 7; i++) await client.send(open(nthStreamId(i)));
    expect(client.resets).toEqual([5, 7, 9, 11, 13].map((streamId) => `${streamId} REFUSED_STREAM`));
    await client.send(open(15));
    await expectEnhanceYourCalm(client, 'too many stream resets');
  });
});

describe('the concurrent stream limit', () => {
  it('rejects additional streams until an open stream closes', async () => {
    const client = await connectClient({ ...neverRespond, maxConcurrentStreams: 3 });
    await client.send(open(1), open(3), open(5), open(7));
    expect(client.streams.map((stream) => stream.id)).toEqual([1, 3, 5]);
    expect(client.connection.streamCount).toBe(3);
    expect(client.resets).toEqual(['7 REFUSED_STREAM']);
    await client.send(rst(3), open(9));
    expect(client.connection.streamCount).toBe(3);
    expect(client.streams.at(-1)!.id).toBe(9);
    client.destroy();
  });
});

it('connections can share a stream limit, and release their streams on close', async () => {
  const totals = { streams: 0, streamsMax: 3, queuedBytes: 0, queuedBytesMax: 0 };
  const [first, second] = [
    await connectClient({ ...neverRespond, totals }),
    await connectClient({ ...neverRespond, totals }),
  ];
  await first.send(open(1), open(3));
  await second.send(open(1), open(3));
  expect([first.resets, second.resets]).toEqual([[], ['3 REFUSED_STREAM']]);
  await first.send(rst(1));
  await second.send(open(5));
  expect([totals.streams, second.connection.streamCount]).toEqual([3, 2]);
  first.destroy();
  second.destroy();
  await expect.poll(() => totals.streams).toBe(0);
});

describe('header blocks', () => {
  const continuations = (count: number): Buffer[] =>
    Array.from({ length: count }, () => encodeFrame(FrameType.CONTINUATION, 0, 1, encodeHeaderBlock([['x', 'y']])));
  const first = encodeFrame(FrameType.HEADERS, Flag.END_STREAM, 1, encodeHeaderBlock(REQUEST));
  const last = encodeFrame(FrameType.CONTINUATION, Flag.END_HEADERS, 1, hex(''));

  it('close the connection after too many CONTINUATION frames (CVE-2024-27316)', async () => {
    const client = await connectClient({ continuationsMax: 4 });
    await client.send(first, ...continuations(3), last);
    expect(client.status(1)).toBe('200');
    client.destroy();
    const flood = await connectClient({ continuationsMax: 4 });
    await flood.send(first, ...continuations(5));
    await expectEnhanceYourCalm(flood, 'header block too large');
  });

  it('close the connection after too many bytes in CONTINUATION frames', async () => {
    const limits = { headerBlockBytesMax: 16_384, continuationsMax: 1000 };
    const used = first.length - 9;
    const fragment = (bytes: number): Buffer => encodeFrame(FrameType.CONTINUATION, 0, 1, Buffer.alloc(bytes, 0x82));
    const client = await connectClient(limits);
    await client.send(first, fragment(16_384 - used));
    expect(client.goaway).toBeUndefined();
    await client.send(encodeFrame(FrameType.CONTINUATION, 0, 1, hex('82')));
    await expectEnhanceYourCalm(client, 'header block too large');
  });

  it('get a 431 response when the header list is too large, without closing the connection', async () => {
    const encoder = new HpackEncoder();
    const client = await connectClient({ headerListBytesMax: 500 });
    const big = encoder.encode([...REQUEST, ['x-big', 'v'.repeat(400)]]);
    await client.send(encodeFrame(FrameType.HEADERS, 5, 1, big));
    expect(client.status(1)).toBe('431');
    expect(client.streams).toHaveLength(0);
    await client.send(encodeFrame(FrameType.HEADERS, 5, 3, encoder.encode([...REQUEST])));
    expect(client.status(3)).toBe('200');
    expect(client.resets).toEqual([]);
    client.destroy();
  });

  it('reset the request stream when the header list is too large', async () => {
    const client = await connectClient({ headerListBytesMax: 100 });
    await client.send(open(1), data(1, 'body'), data(1, 'body', true));
    expect(client.status(1)).toBe('431');
    expect(client.resets).toEqual(['1 NO_ERROR']);
    expect(client.goaway).toBeUndefined();
    client.destroy();
  });

  it('get a 431 response when a small block expands to a huge list (HPACK bomb)', async () => {
    const encoder = new HpackEncoder();
    const client = await connectClient();
    await client.send(encodeFrame(FrameType.HEADERS, 5, 1, encoder.encode([...REQUEST, ['x', 'y'.repeat(3000)]])));
    await client.send(encodeFrame(FrameType.HEADERS, 5, 3, Buffer.alloc(16_000, 0xbe)));
    expect(client.status(3)).toBe('431');
    expect(client.goaway).toBeUndefined();
    client.destroy();
  });
});

describe('the control frame budget', () => {
  const floods: [string, Buffer][] = [
    ['SETTINGS', settings([])],
    ['SETTINGS acknowledgments', encodeFrame(FrameType.SETTINGS, Flag.ACK, 0, hex(''))],
    ['PING', ping()],
    ['PING acknowledgments', ping('abcdefgh', Flag.ACK)],
    ['PRIORITY', encodeFrame(FrameType.PRIORITY, 0, 9, hex('0000000000'))],
    ['WINDOW_UPDATE', windowUpdate(0, 1)],
    ['WINDOW_UPDATE on a stream', windowUpdate(1, 1)],
    ['empty DATA', data(1, '')],
    ['RST_STREAM on a closed stream', rst(3)],
    ['unknown frames', encodeFrame(0x42, 0, 0, hex('00'))],
    ['GOAWAY', encodeFrame(FrameType.GOAWAY, 0, 0, Buffer.alloc(8))],
  ];

  it.each(floods)('closes the connection after too many frames: %s', async (_name, floodFrame) => {
    // The requests refund the budget that the handshake used, so the full budget is available.
    const client = await connectClient({ ...noRates, ...neverRespond, controlFrameBurst: 20 });
    await client.send(open(1), headers(3));
    client.streams[1]!.sendHeaders(OK, true);
    await client.send(...Array.from({ length: 20 }, () => floodFrame));
    expect(client.goaway).toBeUndefined();
    await client.send(floodFrame);
    await expectEnhanceYourCalm(client, 'too many control frames');
  });

  it('counts each setting in a SETTINGS frame', async () => {
    const client = await connectClient({ ...noRates, ...neverRespond, controlFrameBurst: 20 });
    await client.send(open(1), settings(Array.from({ length: 19 }, () => [Setting.ENABLE_PUSH, 0] as const)));
    expect(client.goaway).toBeUndefined();
    await client.send(settings([]));
    await expectEnhanceYourCalm(client, 'too many control frames');
  });

  it('closes the connection after too many settings in one frame', async () => {
    const buildSettings = (count: number) =>
      settings(Array.from({ length: count }, () => [Setting.ENABLE_PUSH, 0] as const));
    const client = await connectClient({ settingsEntriesMax: 32 });
    await client.send(buildSettings(32));
    expect(client.goaway).toBeUndefined();
    await client.send(buildSettings(33));
    await expectEnhanceYourCalm(client, 'too many settings in one frame');
  });

  it('refills on frames that carry a request', async () => {
    const client = await connectClient({ ...noRates, controlFrameBurst: 10 });
    for (let i = 0; i < 100; i++) await client.send(headers(nthStreamId(i)), windowUpdate(0, 1), windowUpdate(0, 1));
    expect(client.goaway).toBeUndefined();
    expect(client.streams).toHaveLength(100);
    client.destroy();
  });
});

describe('a peer that does not read', () => {
  it('is disconnected after a limited number of unread replies', async () => {
    const client = await connectClient({ ...noRates, controlFrameBurst: 1e6, repliesOwedMax: 50, ...neverRespond });
    await client.send(settings([[Setting.INITIAL_WINDOW_SIZE, 1e6]]), windowUpdate(0, 1e6), headers(1));
    client.reading = false;
    client.streams[0]!.sendHeaders(OK);
    client.streams[0]!.sendData(Buffer.alloc(100_000)); // the socket is full
    await settle();
    await client.send(...Array.from({ length: 50 }, () => settings([])));
    expect(client.connection.streamCount).toBe(1);
    await client.send(settings([]));
    expect(client.connection.streamCount).toBe(0);
    client.resumeReading();
    await settle();
    await expectEnhanceYourCalm(client, 'too many unread acknowledgements and resets');
  });

  it('is paused once queued output exceeds the limit, until it resumes reading', async () => {
    // Exceeds the socket's high-water mark, which is 64 KiB.
    const pauseBytes = 100_000;
    expect(getDefaultHighWaterMark(false)).toBeLessThan(pauseBytes);
    const limits = { outputPauseBytes: pauseBytes, maxConcurrentStreams: 1e6, resetBurst: 1e6 };
    const client = await connectClient({
      ...limits,
      onStream: (stream) => stream.sendHeaders([[':status', '404']], true),
    });
    client.reading = false;
    // Responses without a body need no flow-control window, so only this limit applies.
    for (let i = 0; i < 20_000; i++) client.socket.push(headers(nthStreamId(i)));
    await settle();
    expect(client.socket.isPaused()).toBe(true);
    // The server stops after the frame that exceeds the limit, so one extra response is queued.
    expect(client.connection.queuedBytes).toBeGreaterThan(pauseBytes);
    expect(client.connection.queuedBytes).toBeLessThan(pauseBytes + 100);
    expect(client.streams.length).toBeLessThan(20_000);
    client.resumeReading();
    for (let i = 0; i < 200 && client.streams.length < 20_000; i++) await settle();
    await settle();
    expect(client.streams).toHaveLength(20_000);
    expect(client.status(nthStreamId(19_999))).toBe('404');
    client.destroy();
  });
});

describe('timeouts', () => {
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] });
  });
  afterEach(() => {
    vi.useRealTimers();
  });

  async function advanceTime(ms: number): Promise<void> {
    vi.advanceTimersByTime(ms);
    await settle();
  }

  it('close a connection without a complete preface', async () => {
    for (const bytes of ['', 'PRI * HTTP/2.0', 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n']) {
      const client = new Client({ prefaceTimeoutMs: 10_000 });
      await client.send(Buffer.from(bytes));
      await advanceTime(9_500);
      expect(client.goaway).toBeUndefined();
      await advanceTime(1_000);
      await expectEnhanceYourCalm(client, 'timeout waiting for the client preface');
    }
  });

  it('close a connection that never completes a header block', async () => {
    const client = await connectClient({ headerTimeoutMs: 10_000 });
    await client.send(encodeFrame(FrameType.HEADERS, 0, 1, hex('82')));
    for (let i = 0; i < 5; i++) {
      await advanceTime(1_900);
      await client.send(encodeFrame(FrameType.CONTINUATION, 0, 1, hex('84'))); // more fragments do not extend the time
    }
    expect(client.goaway).toBeUndefined();
    await advanceTime(1_000);
    await expectEnhanceYourCalm(client, 'timeout waiting for the end of a header block');
  });

  it('close a connection that never completes a frame', async () => {
    const client = await connectClient({ frameTimeoutMs: 30_000, ...neverRespond });
    const dataFrame = data(1, Buffer.alloc(100), true);
    await client.send(open(1), dataFrame.subarray(0, 50));
    for (let i = 0; i < 29; i++) {
      await advanceTime(1_000);
      await client.send(dataFrame.subarray(50 + i, 51 + i));
    }
    expect(client.goaway).toBeUndefined();
    await advanceTime(2_000);
    await expectEnhanceYourCalm(client, 'timeout waiting for the end of a frame');
  });

  it('allow slow frames that complete in time', async () => {
    const client = await connectClient({ frameTimeoutMs: 2_000, ...neverRespond });
    await client.send(open(1));
    for (let i = 0; i < 10; i++) {
      const dataFrame = data(1, 'abc');
      await client.send(dataFrame.subarray(0, 5));
      await advanceTime(1_500);
      await client.send(dataFrame.subarray(5));
      await advanceTime(1_500);
    }
    expect(client.goaway).toBeUndefined();
    client.destroy();
  });

  it('reset only the stream whose output is stalled (zero window)', async () => {
    const client = await connectClient({ streamStallTimeoutMs: 60_000 });
    await client.send(settings([[Setting.INITIAL_WINDOW_SIZE, 0]]), headers(1));
    await client.send(open(3));
    await advanceTime(59_000);
    expect(client.resets).toEqual([]);
    await advanceTime(2_000);
    expect(client.resets).toEqual(['1 INTERNAL_ERROR']);
    expect(client.connection.streamCount).toBe(1);
    expect(client.connection.queuedBytes).toBe(0);
    await client.send(windowUpdate(1, 10), windowUpdate(3, 10), data(3, '', true));
    expect(client.body(3).toString()).toBe('ok');
    client.destroy();
  });

  it('reset a stream whose output drains too slowly (slow drip)', async () => {
    const client = await connectClient({ ...neverRespond, streamStallTimeoutMs: 60_000, streamStallBytesMin: 16_384 });
    await client.send(settings([[Setting.INITIAL_WINDOW_SIZE, 0]]), headers(1), headers(3));
    for (const stream of client.streams) {
      stream.sendHeaders(OK);
      stream.sendData(Buffer.alloc(100_000));
    }
    for (let i = 0; i < 13; i++) {
      await client.send(windowUpdate(1, 1), windowUpdate(3, 3_500));
      await advanceTime(5_000);
    }
    expect(client.resets).toEqual(['1 INTERNAL_ERROR']);
    client.destroy();
  });

  it('ignore an idle stream with no queued output', async () => {
    const client = await connectClient({ ...neverRespond });
    await client.send(headers(1));
    client.streams[0]!.sendHeaders(OK);
    for (let i = 0; i < 20; i++) {
      await advanceTime(600_000);
      await client.send(windowUpdate(0, 1));
    }
    expect(client.connection.streamCount).toBe(1);
    client.destroy();
  });

  it('close a socket that accepts no output', async () => {
    const client = await connectClient({ ...neverRespond, writeStallTimeoutMs: 30_000 });
    const seen: ReturnType<typeof recordStream>[] = [];
    await client.send(settings([[Setting.INITIAL_WINDOW_SIZE, 1e6]]), headers(1));
    seen.push(recordStream(client.streams[0]!));
    client.reading = false;
    client.streams[0]!.sendHeaders(OK);
    await settle();
    await advanceTime(29_000);
    expect(client.ended).toBeUndefined();
    await advanceTime(2_000);
    expect(client.ended).toEqual({ code: 0, text: 'write timeout: the peer is not reading' });
    expect(client.socket.destroyed).toBe(true);
    expect(seen[0]).toMatchObject({ closes: 1, reason: { by: 'connection' } });
  });

  it('keep a socket open if it occasionally accepts output', async () => {
    const client = await connectClient({ ...neverRespond, writeStallTimeoutMs: 30_000 });
    await client.send(headers(1));
    const stream = client.streams[0]!;
    stream.sendHeaders(OK);
    client.reading = false;
    for (let i = 0; i < 10; i++) {
      stream.sendData(Buffer.from('x'));
      await advanceTime(20_000);
      client.resumeReading();
      client.reading = false;
    }
    expect(client.ended).toBeUndefined();
    client.destroy();
  });

  it('give the peer time to read a connection error before closing the socket', async () => {
    const client = await connectClient({ lingerMs: 1_000 });
    await client.send(windowUpdate(0, 0));
    expect(client.goaway).toBe('PROTOCOL_ERROR');
    expect(client.socket.destroyed).toBe(false);
    await advanceTime(2_000);
    expect(client.socket.destroyed).toBe(true);
    expect(client.ended?.code).toBe(Http2ErrorCode.PROTOCOL_ERROR);
  });
});

describe('resolveLimits()', () => {
  it('rejects values that the protocol does not allow', () => {
    expect(() => resolveLimits({ connectionWindowBytes: 65_534 })).toThrow('connectionWindowBytes');
    expect(() => resolveLimits({ streamWindowBytes: 2 ** 31 })).toThrow('streamWindowBytes');
    expect(() => resolveLimits({ maxConcurrentStreams: 2 ** 32 })).toThrow('maxConcurrentStreams');
    expect(() => resolveLimits({ headerBlockBytesMax: 16_383 })).toThrow('headerBlockBytesMax');
    expect(resolveLimits({ maxConcurrentStreams: 2 ** 32 - 1 })).toEqual({
      ...HTTP2_DEFAULTS,
      maxConcurrentStreams: 2 ** 32 - 1,
    });
  });
});
