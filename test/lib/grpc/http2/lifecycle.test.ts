import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { encodeFrame, Flag, FrameType, Http2ErrorCode, STREAM_ID_MAX } from '../../../../lib/grpc/http2/frames.ts';
import { Client, data, destroyClients, headers, open, ping, recordStream, rst, settle } from './support.ts';

const OK: [string, string][] = [[':status', '200']];
const neverRespond = { onStream: (stream: Parameters<typeof recordStream>[0]) => void recordStream(stream) };

async function connectClient(options: ConstructorParameters<typeof Client>[0] = {}): Promise<Client> {
  const client = new Client(options);
  await client.handshake();
  return client;
}

const listGoaways = (client: Client) =>
  client
    .filterFrames(FrameType.GOAWAY)
    .map((received) => [received.payload.readUInt32BE(0), received.payload.readUInt32BE(4)]);

afterEach(destroyClients);

describe('a stream', () => {
  it('delivers data, end and close events to its handler once and in order', async () => {
    const events: string[] = [];
    const client = await connectClient({
      onStream: (stream) => {
        events.push(`open ${stream.headers.method} ${stream.headers.path}`);
        recordStream(stream, {
          data: (bytes, start, end) => events.push(`data ${bytes.toString('latin1', start, end)}`),
          end: () => {
            events.push('end');
            stream.respond(Buffer.from([0x88]), Buffer.from('ok'), Buffer.from([0x89]));
          },
          close: (reason) => events.push(`close ${reason.by} ${reason.code}`),
        });
      },
    });
    await client.send(open(1), data(1, 'ab'), data(1, 'c', true));
    expect(events).toEqual(['open POST /', 'data ab', 'data c', 'end', 'close complete 0']);
    expect(client.connection.streamCount).toBe(0);
    client.destroy();
    expect(events).toHaveLength(5);
  });

  it('reports the error code when the peer resets it', async () => {
    const client = await connectClient(neverRespond);
    await client.send(open(1));
    const seen = recordStream(client.streams[0]!);
    await client.send(rst(1, Http2ErrorCode.CANCEL));
    expect(seen).toMatchObject({ closes: 1, ended: false, reason: { by: 'peer', code: Http2ErrorCode.CANCEL } });
    client.destroy();
    expect(seen.closes).toBe(1);
  });

  it('closes with its connection, and ignores later calls', async () => {
    const client = await connectClient(neverRespond);
    await client.send(open(1), open(3));
    const seen = client.streams.map((stream) => recordStream(stream));
    client.socket.destroy();
    await settle();
    expect(seen.map((recorded) => recorded.reason?.by)).toEqual(['connection', 'connection']);
    expect(client.ended).toEqual({ code: 0, text: 'closed by the peer' });
    const stream = client.streams[0]!;
    stream.sendHeaders(OK);
    expect(stream.sendData(Buffer.from('x'))).toBe(true);
    stream.sendTrailers(Buffer.from([0x89]));
    stream.respond(Buffer.from([0x88]), Buffer.from('x'), Buffer.from([0x89]));
    stream.reset(Http2ErrorCode.CANCEL);
    client.connection.shutdown();
    client.connection.flush();
    client.destroy();
    expect(seen.map((recorded) => recorded.closes)).toEqual([1, 1]);
  });

  it('is reset if the response ends before the request, and ignores the remaining body', async () => {
    const client = await connectClient(neverRespond);
    await client.send(open(1), data(1, 'a'));
    client.streams[0]!.sendHeaders(OK, true);
    await settle();
    expect(client.resets).toEqual(['1 NO_ERROR']);
    await client.send(data(1, 'b'), data(1, 'c', true), headers(3));
    expect(client.goaway).toBeUndefined();
    expect(client.streams.map((stream) => stream.id)).toEqual([1, 3]);
    client.destroy();
  });

  it('emits only close after the handler responds inside data()', async () => {
    const events: string[] = [];
    const client = await connectClient({
      onStream: (stream) =>
        recordStream(stream, {
          data: () => {
            events.push('data');
            stream.sendHeaders([[':status', '413']], true);
          },
          end: () => events.push('end'),
          close: () => events.push('close'),
        }),
    });
    await client.send(open(1), data(1, 'a', true));
    expect(events).toEqual(['data', 'close']);
    expect(client.resets).toEqual([]); // the request had ended: nothing to stop
    client.destroy();
  });

  it('does not catch exceptions thrown by its handler', async () => {
    const client = await connectClient({
      onStream: () => {
        throw new Error('a bug');
      },
    });
    expect(() => client.socket.push(headers(1))).toThrow('a bug');
    client.destroy();
  });

  it('asserts that its methods are called in a valid order', async () => {
    const client = await connectClient(neverRespond);
    await client.send(headers(1));
    const stream = client.streams[0]!;
    expect(() => stream.sendData(Buffer.from('x'))).toThrow('no headers sent, or response ended');
    expect(() => stream.sendTrailers(Buffer.from([0x89]))).toThrow('no headers sent, or response ended');
    stream.sendHeaders(OK);
    expect(() => stream.sendHeaders(OK)).toThrow('headers were already sent');
    expect(() => stream.respond(Buffer.from([0x88]), Buffer.from(''), Buffer.from([0x89]))).toThrow(
      'headers were already sent',
    );
    client.destroy();
  });
});

describe('shutdown', () => {
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] });
  });
  afterEach(() => {
    vi.useRealTimers();
  });

  it('sends GOAWAY, serves open streams, ignores new ones, and closes after the last stream', async () => {
    const client = await connectClient(neverRespond);
    await client.send(headers(1));
    client.connection.shutdown();
    client.connection.shutdown();
    await settle();
    expect(listGoaways(client)).toEqual([[STREAM_ID_MAX, Http2ErrorCode.NO_ERROR]]);
    const notice = client.filterFrames(FrameType.PING)[0]!;
    // The peer sent this request before it received the GOAWAY.
    await client.send(headers(3));
    expect(client.streams.map((stream) => stream.id)).toEqual([1, 3]);
    await client.send(encodeFrame(FrameType.PING, Flag.ACK, 0, notice.payload));
    expect(listGoaways(client)[1]).toEqual([3, Http2ErrorCode.NO_ERROR]);
    await client.send(headers(5), open(7), data(7, 'ignored'), data(7, '', true));
    expect(client.streams).toHaveLength(2);
    expect(client.resets).toEqual([]);
    expect(client.finished).toBe(false);
    client.streams[1]!.sendHeaders(OK, true);
    await settle();
    expect(client.finished).toBe(false);
    client.streams[0]!.sendHeaders(OK, true);
    await settle();
    expect(client.status(1)).toBe('200');
    expect(client.finished).toBe(true);
    expect(client.goaway).toBe('NO_ERROR');
    vi.advanceTimersByTime(2_000);
    expect(client.ended).toEqual({ code: Http2ErrorCode.NO_ERROR, text: 'shut down' });
  });

  it('closes an idle connection as soon as the peer acknowledges the shutdown notice', async () => {
    const client = await connectClient();
    client.connection.shutdown();
    await settle();
    await client.send(encodeFrame(FrameType.PING, Flag.ACK, 0, client.filterFrames(FrameType.PING)[0]!.payload));
    expect(client.finished).toBe(true);
    client.destroy();
  });

  it('proceeds after a timeout if the peer does not acknowledge the shutdown notice', async () => {
    const client = await connectClient({ shutdownNoticeMs: 1_000 });
    client.connection.shutdown();
    await settle();
    vi.advanceTimersByTime(500);
    expect(listGoaways(client)).toHaveLength(1);
    vi.advanceTimersByTime(1_000);
    await settle();
    expect(listGoaways(client)).toHaveLength(2);
    expect(client.finished).toBe(true);
    client.destroy();
  });

  it('ignores the acknowledgment of an unrelated PING', async () => {
    const client = await connectClient(neverRespond);
    client.connection.shutdown();
    await client.send(ping('another!', Flag.ACK));
    expect(listGoaways(client)).toHaveLength(1);
    client.destroy();
  });

  it('closes the connection after the last stream when the client has sent GOAWAY', async () => {
    const client = await connectClient(neverRespond);
    await client.send(headers(1), encodeFrame(FrameType.GOAWAY, 0, 0, Buffer.alloc(8)));
    expect(client.finished).toBe(false);
    client.streams[0]!.sendHeaders(OK, true);
    await settle();
    expect(client.finished).toBe(true);
    client.destroy();
  });
});

describe('keepalive', () => {
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] });
  });
  afterEach(() => {
    vi.useRealTimers();
  });

  const TOO_MANY = 'too_many_pings';

  it('allows a ping every 5 s with an open stream, and closes on the third violation', async () => {
    const client = await connectClient(neverRespond);
    await client.send(open(1));
    for (let i = 0; i < 10; i++) {
      await client.send(ping());
      vi.advanceTimersByTime(5_000);
    }
    await client.send(ping());
    vi.advanceTimersByTime(4_999);
    await client.send(ping()); // strike one
    await client.send(ping()); // two
    expect(client.goaway).toBeUndefined();
    await client.send(ping());
    expect(client.goaway).toBe('ENHANCE_YOUR_CALM');
    expect(client.goawayDebug).toBe(TOO_MANY);
    client.destroy();
  });

  it('allows a ping every two hours with no open streams', async () => {
    const client = await connectClient();
    for (let i = 0; i < 3; i++) {
      await client.send(ping());
      vi.advanceTimersByTime(7_100_000); // less than two hours: too soon
    }
    expect(client.goaway).toBeUndefined();
    await client.send(ping());
    expect(client.goawayDebug).toBe(TOO_MANY);
    client.destroy();
  });

  it('resets the ping strikes when the server sends HEADERS or DATA', async () => {
    const client = await connectClient(neverRespond);
    await client.send(open(1));
    const stream = client.streams[0]!;
    stream.sendHeaders(OK);
    for (let i = 0; i < 20; i++) {
      await client.send(ping(), ping(), ping()); // after a reply one is free, then two strikes
      stream.sendData(Buffer.from('x'));
    }
    expect(client.goaway).toBeUndefined();
    await client.send(ping(), ping(), ping(), ping());
    expect(client.goawayDebug).toBe(TOO_MANY);
    client.destroy();
  });

  it('pings the client after two idle hours, and closes 20 s later without a response', async () => {
    const client = await connectClient(neverRespond);
    await client.send(open(1));
    const seen = recordStream(client.streams[0]!);
    vi.advanceTimersByTime(7_199_000);
    await settle();
    expect(client.filterFrames(FrameType.PING)).toHaveLength(0);
    vi.advanceTimersByTime(2_000);
    await settle();
    expect(client.filterFrames(FrameType.PING)).toHaveLength(1);
    vi.advanceTimersByTime(18_000);
    expect(client.ended).toBeUndefined();
    vi.advanceTimersByTime(3_000);
    expect(client.ended).toEqual({ code: Http2ErrorCode.NO_ERROR, text: 'keepalive timeout: no response to a ping' });
    expect(seen.reason?.by).toBe('connection');
  });

  it('keeps the connection open while the client acknowledges pings', async () => {
    const client = await connectClient({ ...neverRespond, keepaliveTimeMs: 10_000, keepaliveTimeoutMs: 5_000 });
    for (let i = 0; i < 5; i++) {
      vi.advanceTimersByTime(11_000);
      await settle();
      const pings = client.filterFrames(FrameType.PING);
      expect(pings).toHaveLength(i + 1);
      await client.send(encodeFrame(FrameType.PING, Flag.ACK, 0, pings.at(-1)!.payload));
    }
    expect(client.ended).toBeUndefined();
    client.destroy();
  });
});
