import * as fc from 'fast-check';
import { afterEach, describe, expect, it } from 'vitest';
import {
  encodeFrame,
  Flag,
  FrameType,
  Http2ErrorCode,
  readUint32,
  Setting,
} from '../../../../lib/grpc/http2/frames.ts';
import { HTTP2_DEFAULTS } from '../../../../lib/grpc/http2/limits.ts';
import type { Http2Stream } from '../../../../lib/grpc/http2/stream.ts';
import { scaleRuns } from '../../../support/tier.ts';
import {
  Client,
  data,
  destroyClients,
  headers,
  open,
  recordStream,
  rst,
  settings,
  settle,
  windowUpdate,
} from './support.ts';

const OK: [string, string][] = [[':status', '200']];

/** Connects a client to a server that records streams but never responds. */
async function connectToSilentServer(
  options: ConstructorParameters<typeof Client>[0] = {},
  peerSettings: readonly (readonly [number, number])[] = [],
) {
  const client = new Client({ ...options, onStream: options.onStream ?? ((stream) => void recordStream(stream)) });
  await client.handshake(peerSettings);
  return client;
}

function listWindowUpdates(client: Client, streamId: number): number[] {
  return client
    .filterFrames(FrameType.WINDOW_UPDATE)
    .flatMap((received) => (received.streamId === streamId ? [readUint32(received.payload, 0)] : []));
}

afterEach(destroyClients);

describe('sending', () => {
  it('blocks on the stream window and resumes with each update', async () => {
    const client = await connectToSilentServer({}, [[Setting.INITIAL_WINDOW_SIZE, 5]]);
    await client.send(headers(1));
    const stream = client.streams[0]!;
    stream.sendHeaders(OK);
    stream.sendData(Buffer.from('hello world!'), true);
    await settle();
    expect(client.body(1).toString()).toBe('hello');
    await client.send(windowUpdate(1, 1));
    expect(client.body(1).toString()).toBe('hello ');
    expect(stream.closed).toBe(false);
    await client.send(windowUpdate(1, 100));
    expect(client.body(1).toString()).toBe('hello world!');
    expect(client.filterFrames(FrameType.DATA).at(-1)!.flags).toBe(Flag.END_STREAM);
    expect(stream.closed).toBe(true);
    client.destroy();
  });

  it('blocks on the connection window, which all streams share', async () => {
    const client = await connectToSilentServer({}, [[Setting.INITIAL_WINDOW_SIZE, 1_000_000]]);
    await client.send(headers(1), headers(3));
    for (const stream of client.streams) {
      stream.sendHeaders(OK);
      stream.sendData(Buffer.alloc(60_000), true);
    }
    await settle();
    expect(client.body(1).length + client.body(3).length).toBe(65_535);
    expect(client.body(1).length).toBe(60_000);
    await client.send(windowUpdate(0, 10));
    expect(client.body(3).length).toBe(5_545);
    await client.send(windowUpdate(0, 100_000));
    expect(client.body(3).length).toBe(60_000);
    client.destroy();
  });

  it('writes once at the end of a turn, or earlier if enough output is buffered', async () => {
    const client = await connectToSilentServer({}, [[Setting.INITIAL_WINDOW_SIZE, 1_000_000]]);
    await client.send(headers(1));
    const stream = client.streams[0]!;
    stream.sendHeaders(OK);
    await settle();
    const parts = Array.from({ length: 60 }, (_, i) => Buffer.alloc(991, i)); // 1,000 with the frame's header
    const countWrites = async (chunks: readonly Buffer[]) => {
      client.writes = 0;
      for (const part of chunks) stream.sendData(part);
      const before = client.writes;
      await settle();
      return [before, client.writes];
    };
    expect(await countWrites(parts.slice(0, 16))).toEqual([0, 1]);
    expect(await countWrites(parts.slice(16, 33))).toEqual([1, 2]);
    expect(await countWrites(parts.slice(33))).toEqual([1, 2]);
    expect(client.body(1)).toEqual(Buffer.concat(parts));
    client.destroy();
  });

  it('offers an in-place write buffer only while no data is queued', async () => {
    const client = await connectToSilentServer({}, [[Setting.INITIAL_WINDOW_SIZE, 30_000]]);
    await client.send(headers(1));
    const stream = client.streams[0]!;
    stream.sendHeaders(OK);
    expect(stream.reserveBody(16_385)).toBeUndefined();
    stream.reserveBody(16_384)!.fill(0x61);
    stream.reserveBody(10_000)!.fill(0x62);
    expect(stream.reserveBody(3_617)).toBeUndefined();
    stream.sendData(Buffer.alloc(3_617, 'c'));
    expect(stream.reserveBody(1)).toBeUndefined();
    await client.send(windowUpdate(1, 2));
    stream.reserveBody(1)!.fill(0x64);
    expect(stream.reserveBody(1)).toBeUndefined();
    await settle();
    expect(client.body(1).toString()).toBe(`${'a'.repeat(16_384)}${'b'.repeat(10_000)}${'c'.repeat(3_617)}d`);
    stream.reset(Http2ErrorCode.CANCEL);
    expect(stream.reserveBody(1)).toBeUndefined();
    client.destroy();
  });

  it('round-robins between streams blocked on the connection window', async () => {
    const client = await connectToSilentServer({}, [[Setting.INITIAL_WINDOW_SIZE, 10_000_000]]);
    await client.send(headers(1), headers(3), headers(5));
    client.streams[0]!.sendHeaders(OK);
    client.streams[0]!.sendData(Buffer.alloc(65_535));
    for (const stream of client.streams) {
      if (!stream.headersSent) stream.sendHeaders(OK);
      stream.sendData(Buffer.alloc(100_000));
    }
    await settle();
    client.frames.length = 0;
    await client.send(windowUpdate(0, 6 * 16_384));
    expect(client.filterFrames(FrameType.DATA).map((received) => received.streamId)).toEqual([1, 3, 5, 1, 3, 5]);
    client.destroy();
  });

  it('waits until window updates offset a reduced initial window', async () => {
    const client = await connectToSilentServer({}, [[Setting.INITIAL_WINDOW_SIZE, 100]]);
    await client.send(headers(1));
    const stream = client.streams[0]!;
    stream.sendHeaders(OK);
    stream.sendData(Buffer.alloc(80));
    await client.send(settings([[Setting.INITIAL_WINDOW_SIZE, 30]])); // 20 left - 70 = -50
    stream.sendData(Buffer.alloc(40), true);
    await client.send(windowUpdate(1, 50));
    expect(client.body(1).length).toBe(80);
    await client.send(windowUpdate(1, 1));
    expect(client.body(1).length).toBe(81);
    await client.send(settings([[Setting.INITIAL_WINDOW_SIZE, 100]]));
    expect(client.body(1).length).toBe(120);
    client.destroy();
  });

  it('resumes when the initial window grows, and applies it to new streams', async () => {
    const client = await connectToSilentServer({}, [[Setting.INITIAL_WINDOW_SIZE, 0]]);
    await client.send(headers(1));
    client.streams[0]!.respond(Buffer.from([0x88]), Buffer.from('body'), Buffer.from([0x89]));
    await settle();
    expect(client.body(1).length).toBe(0);
    await client.send(settings([[Setting.INITIAL_WINDOW_SIZE, 4]]), headers(3));
    expect(client.body(1).toString()).toBe('body');
    expect(client.headers(1)).toHaveLength(2);
    client.streams[1]!.respond(Buffer.from([0x88]), Buffer.from('body'), Buffer.from([0x89]));
    await settle();
    expect(client.body(3).toString()).toBe('body');
    client.destroy();
  });

  it('needs no window for empty bodies and trailers', async () => {
    const client = await connectToSilentServer({}, [[Setting.INITIAL_WINDOW_SIZE, 0]]);
    await client.send(headers(1), headers(3));
    client.streams[0]!.sendHeaders(OK);
    client.streams[0]!.sendData(new Uint8Array(0), true);
    client.streams[1]!.sendHeaders(OK);
    client.streams[1]!.sendTrailers(Buffer.from([0x89]));
    await settle();
    expect(client.streams.every((stream) => stream.closed)).toBe(true);
    client.destroy();
  });

  it('sends trailers after queued data', async () => {
    const client = await connectToSilentServer({}, [[Setting.INITIAL_WINDOW_SIZE, 1]]);
    await client.send(headers(1));
    const stream = client.streams[0]!;
    stream.sendHeaders(OK);
    stream.sendData(Buffer.from('ab'));
    stream.sendTrailers(Buffer.from([0x89]));
    await settle();
    expect(client.headers(1)).toHaveLength(1);
    await client.send(windowUpdate(1, 1));
    expect(client.headers(1)).toHaveLength(2);
    expect(client.frames.at(-1)).toMatchObject({ type: FrameType.HEADERS, flags: Flag.END_STREAM | Flag.END_HEADERS });
    client.destroy();
  });

  it('returns false above the high-water mark, and drains below half of it', async () => {
    const client = await connectToSilentServer({ streamHighWaterBytes: 1000 }, [[Setting.INITIAL_WINDOW_SIZE, 0]]);
    const seen: ReturnType<typeof recordStream>[] = [];
    await client.send(headers(1));
    const stream = client.streams[0]!;
    seen.push(recordStream(stream));
    stream.sendHeaders(OK);
    expect(stream.sendData(Buffer.alloc(1000))).toBe(true);
    expect(stream.sendBorrowed(Buffer.alloc(1))).toBe(false);
    expect(client.connection.queuedBytes).toBeGreaterThanOrEqual(1001);
    await client.send(windowUpdate(1, 500));
    expect(seen[0]!.drains).toBe(0);
    await client.send(windowUpdate(1, 1));
    expect(seen[0]!.drains).toBe(1);
    await client.send(windowUpdate(1, 500));
    expect(seen[0]!.drains).toBe(1);
    client.destroy();
  });

  it('resets a stream whose sender ignores backpressure, but only at the queue limit', async () => {
    const client = await connectToSilentServer({ streamQueueBytesMax: 2000 }, [[Setting.INITIAL_WINDOW_SIZE, 0]]);
    await client.send(headers(1), headers(3));
    const [stream, other] = client.streams as [Http2Stream, Http2Stream];
    const seen = recordStream(stream);
    stream.sendHeaders(OK);
    stream.sendData(Buffer.alloc(1999));
    stream.sendData(Buffer.alloc(5000)); // one chunk is always taken
    expect(stream.closed).toBe(false);
    stream.sendData(Buffer.alloc(1));
    await settle();
    expect(client.resets).toEqual(['1 INTERNAL_ERROR']);
    expect(seen).toMatchObject({ closes: 1, reason: { by: 'local', code: Http2ErrorCode.INTERNAL_ERROR } });
    expect(client.connection.queuedBytes).toBe(0);
    expect(other.closed).toBe(false);
    client.destroy();
  });

  it("counts all streams toward the connection's queue limit", async () => {
    const client = await connectToSilentServer({ connectionQueueBytesMax: 3000 }, [[Setting.INITIAL_WINDOW_SIZE, 0]]);
    await client.send(headers(1), headers(3));
    for (const stream of client.streams) {
      stream.sendHeaders(OK);
      stream.sendData(Buffer.alloc(1500));
    }
    expect(client.streams.map((stream) => stream.closed)).toEqual([false, false]);
    client.streams[1]!.sendData(Buffer.alloc(1));
    await settle();
    expect(client.resets).toEqual(['3 INTERNAL_ERROR']);
    client.destroy();
  });

  it('enforces a queue limit across connections, but resets only those with large queues', async () => {
    const totals = { streams: 0, streamsMax: 10, queuedBytes: 0, queuedBytesMax: 5 * 2 ** 20 };
    const open = () => connectToSilentServer({ totals }, [[Setting.INITIAL_WINDOW_SIZE, 0]]);
    const [greedy, modest] = [await open(), await open()];
    for (const client of [greedy, modest]) {
      await client.send(headers(1));
      client.streams[0]!.sendHeaders(OK);
    }
    greedy.streams[0]!.sendData(Buffer.alloc(5 * 2 ** 20));
    modest.streams[0]!.sendData(Buffer.alloc(1000));
    modest.streams[0]!.sendData(Buffer.alloc(1000));
    greedy.streams[0]!.sendData(Buffer.alloc(1));
    await settle();
    expect([greedy.resets, modest.resets]).toEqual([['1 INTERNAL_ERROR'], []]);
    expect(totals.queuedBytes).toBe(2000);
    greedy.destroy();
    modest.destroy();
    expect(totals.queuedBytes).toBe(0);
  });

  it('delivers arbitrary chunks in order with arbitrary window sizes', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.integer({ min: 0, max: 40_000 }), fc.boolean()), { minLength: 1, maxLength: 8 }),
        fc.integer({ min: 1, max: 50_000 }),
        fc.integer({ min: 1, max: 50_000 }),
        fc.boolean(),
        async (chunks, streamUpdate, connectionUpdate, withTrailers) => {
          const total = chunks.reduce((sum, [size]) => sum + size, 0);
          const streamStep = Math.max(streamUpdate, Math.ceil(total / 100)); // not too many rounds
          const connectionStep = Math.max(connectionUpdate, Math.ceil(total / 100));
          const client = await connectToSilentServer({ controlFrameBurst: 1e9 }, [
            [Setting.INITIAL_WINDOW_SIZE, streamStep],
          ]);
          await client.send(headers(1));
          const stream = client.streams[0]!;
          const sent: Buffer[] = [];
          stream.sendHeaders(OK);
          const borrowed = Buffer.alloc(40_000);
          chunks.forEach(([size, isBorrowed], i) => {
            const chunk = Buffer.alloc(size, i + 1);
            sent.push(chunk);
            const isLast = !withTrailers && i === chunks.length - 1;
            if (isBorrowed && !isLast) stream.sendBorrowed(borrowed.fill(i + 1).subarray(0, size));
            else stream.sendData(chunk, isLast);
          });
          borrowed.fill(0);
          if (withTrailers) stream.sendTrailers(Buffer.from([0x89]));
          await settle();
          for (let rounds = 0; !stream.closed; rounds++) {
            expect(rounds).toBeLessThan(300);
            const before = client.body(1).length;
            client.socket.push(Buffer.concat([windowUpdate(1, streamStep), windowUpdate(0, connectionStep)]));
            await settle();
            if (client.body(1).length === before && !stream.closed) await client.send(windowUpdate(0, 65_535));
          }
          expect(client.body(1).equals(Buffer.concat(sent))).toBe(true);
          expect(client.connection.queuedBytes).toBe(0);
          client.destroy();
        },
      ),
      { numRuns: scaleRuns(50) },
    );
  });
});

describe('receiving', () => {
  it('resets a stream that exceeds its window', async () => {
    const client = await connectToSilentServer({
      streamWindowBytes: 70_000,
      onStream: (stream) => void recordStream(stream, { data: () => {} }),
    });
    await client.send(open(1), ...[1, 2, 3, 4].map(() => data(1, Buffer.alloc(16_384))), data(1, Buffer.alloc(4_464)));
    expect(client.resets).toEqual([]);
    await client.send(data(1, 'x'));
    expect(client.resets).toEqual(['1 FLOW_CONTROL_ERROR']);
    expect(client.goaway).toBeUndefined();
    client.destroy();
  });

  it('closes a connection that exceeds its window', async () => {
    const client = await connectToSilentServer({
      connectionWindowBytes: 65_535,
      streamWindowBytes: 1_000_000,
      onStream: (stream) => void recordStream(stream, { data: () => {} }),
    });
    await client.send(open(1), ...[1, 2, 3].map(() => data(1, Buffer.alloc(16_384))), data(1, Buffer.alloc(16_383)));
    expect(client.goaway).toBeUndefined();
    await client.send(data(1, 'x'));
    expect(client.goaway).toBe('FLOW_CONTROL_ERROR');
    client.destroy();
  });

  it('counts padding, and returns its credit without a call to consumed()', async () => {
    const client = await connectToSilentServer({
      connectionWindowBytes: 65_535,
      onStream: (stream) => void recordStream(stream, { data: () => {} }),
    });
    const padded = Buffer.concat([Buffer.from([255]), Buffer.alloc(255)]);
    await client.send(
      open(1),
      ...Array.from({ length: 127 }, () => encodeFrame(FrameType.DATA, Flag.PADDED, 1, padded)),
    );
    expect(listWindowUpdates(client, 0)).toEqual([]);
    await client.send(encodeFrame(FrameType.DATA, Flag.PADDED, 1, padded));
    expect(listWindowUpdates(client, 0)).toEqual([128 * 256]);
    client.destroy();
  });

  it('sends a window update once half of the window is consumed', async () => {
    const client = await connectToSilentServer({
      streamWindowBytes: 80_000,
      connectionWindowBytes: 100_000,
      onStream: (stream) => void recordStream(stream, { data: () => {} }),
    });
    await client.send(open(1), ...[1, 2, 3, 4].map(() => data(1, Buffer.alloc(16_384))));
    const stream = client.streams[0]!;
    stream.markConsumed(39_999);
    await settle();
    expect(listWindowUpdates(client, 1)).toEqual([]);
    stream.markConsumed(1);
    await settle();
    expect(listWindowUpdates(client, 1)).toEqual([40_000]);
    expect(listWindowUpdates(client, 0)).toEqual([]);
    stream.markConsumed(10_000);
    await settle();
    expect(listWindowUpdates(client, 0)).toEqual([50_000]);
    expect(() => stream.markConsumed(65_536 - 50_000 + 1)).toThrow('more bytes than were delivered');
    client.destroy();
  });

  it('returns the credit for unconsumed data when a stream ends', async () => {
    const client = await connectToSilentServer({
      connectionWindowBytes: 65_535,
      onStream: (stream) => void recordStream(stream, { data: () => {} }),
    });
    await client.send(open(1), ...[1, 2, 3].map(() => data(1, Buffer.alloc(16_384))));
    expect(listWindowUpdates(client, 0)).toEqual([]);
    await client.send(rst(1));
    expect(listWindowUpdates(client, 0)).toEqual([3 * 16_384]);
    client.streams[0]!.markConsumed(100); // too late, and harmless
    client.destroy();
  });

  it('immediately returns the credit for data sent to a reset stream', async () => {
    const client = await connectToSilentServer({ connectionWindowBytes: 65_535 });
    await client.send(open(1));
    client.streams[0]!.reset(Http2ErrorCode.CANCEL);
    await client.send(...[1, 2, 3].map(() => data(1, Buffer.alloc(16_384))));
    expect(listWindowUpdates(client, 0)).toEqual([2 * 16_384]); // sent when half of the window is free
    expect(client.goaway).toBeUndefined();
    client.destroy();
  });

  it('enforces a smaller window once the client has acknowledged it', async () => {
    const client = new Client({
      streamWindowBytes: 100,
      onStream: (stream) => void recordStream(stream, { data: () => {} }),
    });
    await client.send(
      Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
      settings([]),
      open(1),
      data(1, Buffer.alloc(150)),
    );
    expect(client.resets).toEqual([]); // the client cannot know the window yet
    await client.send(
      encodeFrame(FrameType.SETTINGS, Flag.ACK, 0, new Uint8Array(0)),
      open(3),
      data(3, Buffer.alloc(100)),
    );
    expect(client.resets).toEqual([]);
    await client.send(data(3, 'x'));
    expect(client.resets).toEqual(['3 FLOW_CONTROL_ERROR']);
    await client.send(data(1, 'x'));
    expect(client.resets).toEqual(['3 FLOW_CONTROL_ERROR', '1 FLOW_CONTROL_ERROR']);
    client.destroy();
  });

  it('accepts uploads much larger than the windows without stalling', async () => {
    const bodies: ReturnType<typeof recordStream>[] = [];
    const client = await connectToSilentServer({
      streamWindowBytes: 65_535,
      connectionWindowBytes: 65_535,
      onStream: (stream) => bodies.push(recordStream(stream)),
    });
    await client.send(open(1));
    let stream = 65_535;
    let connection = 65_535;
    let sent = 0;
    for (let i = 0; sent < 1_500_000; i++) {
      const size = Math.min(16_384, stream, connection);
      expect(size).toBeGreaterThan(0);
      client.frames.length = 0;
      await client.send(data(1, Buffer.alloc(size, i)));
      sent += size;
      stream += listWindowUpdates(client, 1).reduce((a, b) => a + b, 0) - size;
      connection += listWindowUpdates(client, 0).reduce((a, b) => a + b, 0) - size;
    }
    expect(Buffer.concat(bodies[0]!.body).length).toBe(sent);
    client.destroy();
  });
});

describe('output', () => {
  it('batches the responses from one turn into a single write', async () => {
    const client = await connectToSilentServer();
    await client.send(headers(1), headers(3), headers(5));
    client.writes = 0;
    for (const stream of client.streams) stream.respond(Buffer.from([0x88]), Buffer.from('body'), Buffer.from([0x89]));
    expect(client.writes).toBe(0);
    await settle();
    expect(client.writes).toBe(1);
    expect(client.filterFrames(FrameType.HEADERS)).toHaveLength(6);
    client.destroy();
  });

  it('is written immediately by flush()', async () => {
    const client = await connectToSilentServer();
    await client.send(headers(1));
    client.writes = 0;
    client.streams[0]!.respond(Buffer.from([0x88]), Buffer.from('body'), Buffer.from([0x89]));
    client.connection.flush();
    expect(client.writes).toBe(1);
    await settle();
    expect(client.writes).toBe(1);
    client.destroy();
  });

  it('is queued in the stream rather than the socket when a response is large', async () => {
    const client = await connectToSilentServer({ outputHighWaterBytes: 100_000 }, [
      [Setting.INITIAL_WINDOW_SIZE, 2 ** 31 - 1],
    ]);
    await client.send(windowUpdate(0, 2 ** 30), headers(1));
    client.reading = false;
    const stream = client.streams[0]!;
    stream.sendHeaders(OK);
    stream.sendData(Buffer.alloc(10_000_000, 7), true);
    await settle();
    const inSocket = client.connection.queuedBytes - stream.queuedBytes;
    expect(inSocket).toBeLessThan(100_000 + 2 * 16_384);
    expect(stream.queuedBytes).toBeGreaterThan(9_800_000);
    client.resumeReading();
    for (let i = 0; i < 400 && !stream.closed; i++) await settle();
    expect(client.body(1).length).toBe(10_000_000);
    client.destroy();
  });

  it('splits large header blocks into several frames', async () => {
    const client = await connectToSilentServer();
    await client.send(headers(1));
    client.streams[0]!.sendHeaders([...OK, ['x-large', '~'.repeat(40_000)]], true);
    await settle();
    expect(client.filterFrames(FrameType.CONTINUATION).length).toBeGreaterThan(0);
    expect(client.headers(1)[0]!.get('x-large')).toHaveLength(40_000);
    client.destroy();
  });

  it('has the documented default windows', () => {
    expect(HTTP2_DEFAULTS.streamWindowBytes).toBe(1_048_576);
    expect(HTTP2_DEFAULTS.connectionWindowBytes).toBe(4_194_304);
  });
});
