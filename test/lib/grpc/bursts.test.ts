import { request as httpRequest, type IncomingMessage } from 'node:http';
import { connect } from 'node:http2';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { createDefaultMessage, decode, encode } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import type { MessageType } from '../../../core/wire/schema.ts';
import { startTestProxy, type TestProxy } from '../../server/programs/grpc-proxy/start.ts';
import { type RunningRoster, startRoster } from '../../support/roster.ts';
import { addLengthPrefix } from './harness.ts';

/** Tests clients that pipeline many requests on one stream before reading the first response. */

const BURST_SIZE = 50_000;
const WATCH = '/etcdserverpb.Watch/Watch';
const createRequest = { create_request: { ...createDefaultMessage(m.WatchCreateRequest), key: 'k' } };

let member: RunningRoster;
let proxy: TestProxy;
const cleanups: (() => unknown)[] = [];
beforeAll(async () => {
  member = await startRoster();
  proxy = await startTestProxy(member.endpoint);
});
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});
afterAll(async () => {
  await proxy.close();
  await member.stop();
});

/** A streaming call that does not consume responses until `read` is called. */
class Stream<Res extends object> {
  readonly responses: Res[] = [];
  status: string | undefined;
  readonly #stream;
  readonly #responseType: MessageType<Res>;
  #buffered = Buffer.alloc(0);

  constructor(endpoint: string, path: string, response: MessageType<Res>) {
    this.#responseType = response;
    const session = connect(`http://${endpoint}`);
    session.on('error', () => {});
    cleanups.push(() => session.destroy());
    this.#stream = session.request({
      ':method': 'POST',
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    this.#stream.on('trailers', (headers) => {
      this.status = `${headers['grpc-status']} ${headers['grpc-message'] ?? ''}`.trim();
    });
    this.#stream.on('error', (error) => {
      this.status = error.message;
    });
  }

  /** Sends all requests in one write. */
  send<Req extends object>(type: MessageType<Req>, requests: readonly Req[]): this {
    this.#stream.write(Buffer.concat(requests.map((request) => addLengthPrefix(encode(type, request)))));
    return this;
  }

  /** Starts consuming responses. If `slowly` is set, pauses for a millisecond after each chunk. */
  read(slowly = false): this {
    this.#stream.on('data', (chunk: Buffer) => {
      this.#parseChunk(chunk);
      if (!slowly) return;
      this.#stream.pause();
      setTimeout(() => this.#stream.resume(), 1);
    });
    return this;
  }

  async waitForResponses(count: number): Promise<void> {
    await expect.poll(() => this.status ?? this.responses.length >= count, { timeout: 60_000 }).toBe(true);
  }

  #parseChunk(chunk: Buffer): void {
    const bytes = Buffer.concat([this.#buffered, chunk]);
    let at = 0;
    while (bytes.length - at >= 5 && bytes.length - at - 5 >= bytes.readUInt32BE(at + 1)) {
      const end = at + 5 + bytes.readUInt32BE(at + 1);
      this.responses.push(decode(this.#responseType, bytes.subarray(at + 5, end)));
      at = end;
    }
    this.#buffered = bytes.subarray(at);
  }
}

async function readMetric(name: string): Promise<number> {
  const text = await (await fetch(`http://${member.endpoint}/metrics`)).text();
  return Number(new RegExp(`^${name} (.*)$`, 'm').exec(text)?.[1]);
}

const repeat = <T>(item: T, count = BURST_SIZE): T[] => new Array<T>(count).fill(item);

describe('a client that sends a burst on one stream and reads the responses', () => {
  it.each([
    ['a member', () => member.endpoint],
    ['the proxy', () => proxy.endpoint],
  ])(
    `creates ${BURST_SIZE} watches on %s in order, and can cancel them`,
    async (_name, endpoint) => {
      const stream = new Stream(endpoint(), WATCH, m.WatchResponse).read().send(m.WatchRequest, repeat(createRequest));
      await stream.waitForResponses(BURST_SIZE);
      const created = stream.responses.splice(0);
      expect(
        created.findIndex(({ created, canceled, watch_id }, i) => !created || canceled || watch_id !== BigInt(i)),
      ).toBe(-1);
      stream.send(
        m.WatchRequest,
        created.map(({ watch_id }) => ({ cancel_request: { watch_id } })),
      );
      await stream.waitForResponses(BURST_SIZE);
      expect(stream.responses.findIndex(({ canceled, watch_id }, i) => !canceled || watch_id !== BigInt(i))).toBe(-1);
    },
    120_000,
  );

  it('gets a response to every progress request', async () => {
    const requests = [createRequest, ...repeat({ progress_request: {} })];
    const stream = new Stream(member.endpoint, WATCH, m.WatchResponse).read().send(m.WatchRequest, requests);
    await stream.waitForResponses(1 + BURST_SIZE);
    expect(stream.status).toBeUndefined();
  });

  it.each([
    ['a member', () => member.endpoint],
    ['the proxy', () => proxy.endpoint],
  ])(
    `receives ${BURST_SIZE} lease renewals from %s in order`,
    async (_name, endpoint) => {
      const requests = Array.from({ length: BURST_SIZE }, (_, i) => ({ ID: BigInt(i + 1) }));
      const stream = new Stream(endpoint(), '/etcdserverpb.Lease/LeaseKeepAlive', m.LeaseKeepAliveResponse)
        .read()
        .send(m.LeaseKeepAliveRequest, requests);
      await stream.waitForResponses(BURST_SIZE);
      expect(stream.responses.findIndex(({ ID }, i) => ID !== BigInt(i + 1))).toBe(-1);
    },
    90_000,
  );

  it('receives all responses even when reading slowly', async () => {
    const count = 10_000;
    const stream = new Stream(member.endpoint, WATCH, m.WatchResponse)
      .read(true)
      .send(m.WatchRequest, repeat(createRequest, count));
    await stream.waitForResponses(count);
    expect(stream.status).toBeUndefined();
  });

  it('gets a line per response from the JSON gateway, and a message per response from a WebSocket', async () => {
    const count = 3_000;
    const line = JSON.stringify({ create_request: { key: 'aw==' } });
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const request = httpRequest(`http://${member.endpoint}/v3/watch`, { method: 'POST' }, resolve);
      request.on('error', reject);
      cleanups.push(() => request.destroy());
      request.write(`${line}\n`.repeat(count));
    });
    let lines = 0;
    response.on('error', () => {});
    response.on('data', (chunk: Buffer) => {
      for (const byte of chunk) if (byte === 0x0a) lines++;
    });
    const socket = new WebSocket(`ws://${member.endpoint}/v3/watch`);
    cleanups.push(() => socket.terminate());
    let messages = 0;
    socket.on('message', () => messages++);
    await new Promise((resolve) => socket.once('open', resolve));
    for (let i = 0; i < count; i++) socket.send(line);
    await expect.poll(() => ({ lines, messages }), { timeout: 60_000 }).toEqual({ lines: count, messages: count });
  });
});

describe('a client that sends a burst on one stream and does not read', () => {
  it('is served until its window and the queue fill up, and resumes once it reads', async () => {
    // Watches from earlier tests are removed shortly after their streams close.
    await expect.poll(() => readMetric('etcd_debugging_mvcc_watcher_total')).toBe(0);
    const stream = new Stream(member.endpoint, WATCH, m.WatchResponse).send(m.WatchRequest, repeat(createRequest));
    let watchers = 0;
    // The metrics endpoint stays responsive. The watcher count is final once two consecutive reads agree.
    await expect
      .poll(async () => {
        const last = watchers;
        watchers = await readMetric('etcd_debugging_mvcc_watcher_total');
        return watchers > 0 && watchers === last;
      })
      .toBe(true);
    expect(watchers).toBeLessThan(10_000);
    stream.read();
    await stream.waitForResponses(BURST_SIZE);
    expect(stream.status).toBeUndefined();
  });
});
