/**
 * `FanOutResponse` sends one response several times on a stream, each time with a different ID. The bytes must match those of
 * separately sent responses, for any window and message size.
 */

import { afterEach, expect, it } from 'vitest';
import { rpcs } from '../../../core/rpc/table.ts';
import { createDefaultMessage, decode, encode } from '../../../core/wire/binary.ts';
import { WatchResponse } from '../../../core/wire/messages.ts';
import { FanOutResponse } from '../../../lib/grpc/call/fan-out-response.ts';
import { type Method, type Responder, stream } from '../../../lib/grpc/call/service.ts';
import { FRAME_BYTES_MAX, FrameType, Setting } from '../../../lib/grpc/http2/frames.ts';
import { createGrpcHandler } from '../../../lib/grpc/server/server.ts';
import { instrumentMethods } from '../../../server/api/monitoring/call-counts.ts';
import { StreamInterceptor } from '../../../server/api/rpc/stream-interceptor.ts';
import { buildCallStart, WATCH } from './harness.ts';
import { Client, destroyClients, settle, windowUpdate } from './http2/support.ts';

afterEach(destroyClients);

const WINDOW_BYTES = 10_000_000;

/** Opens `count` streams. The result includes the server's message counters. */
async function openStreams(count: number, windowBytes = WINDOW_BYTES) {
  const responders: Responder<WatchResponse>[] = [];
  const watch: Method = stream(rpcs.watch, (_call, responder: Responder<WatchResponse>) => {
    responders.push(responder);
    return { message: () => {}, halfClose: () => {}, cancel: () => {} };
  });
  const { methods, counts } = instrumentMethods([watch], { slowMs: 0, onSlow: () => {} });
  const onBug = (error: unknown) => {
    throw error;
  };
  const client = new Client({ onStream: createGrpcHandler(methods, { maxRequestBytes: 1000, onBug }) });
  await client.handshake([[Setting.INITIAL_WINDOW_SIZE, windowBytes]]);
  await client.send(windowUpdate(0, WINDOW_BYTES));
  for (let i = 0; i < count; i++) await client.send(buildCallStart(2 * i + 1, WATCH));
  return { client, responders, counts: counts.get(WATCH)! };
}

function buildResponse(value: string): WatchResponse {
  const header = { cluster_id: 1n, member_id: 2n, revision: 3, raft_term: 4 };
  return { ...createDefaultMessage(WatchResponse), header, cancel_reason: value };
}

function decodeMessages(client: Client, streamId: number): WatchResponse[] {
  const body = client.body(streamId);
  const all: WatchResponse[] = [];
  for (let at = 0; at < body.length;) {
    const end = at + 5 + body.readUInt32BE(at + 1);
    expect(body[at]).toBe(0);
    all.push(decode(WatchResponse, body, at + 5, end));
    at = end;
  }
  return all;
}

const IDS = [0n, 1n, 128n, -1n, 2n ** 62n];
const expectedCopies = (value: string) => IDS.map((watch_id) => ({ ...buildResponse(value), watch_id }));

it('copies of a response are sent as separate messages in one frame, in order with other responses', async () => {
  const { client, responders, counts } = await openStreams(2);
  const shared = buildResponse('to all');
  for (const responder of responders) {
    expect(responder.takesCopies).toBe(true);
    expect(responder.send(buildResponse('first'))).toBe(true);
    expect(responder.send(new FanOutResponse(shared, 'watch_id', IDS))).toBe(true);
    expect(responder.send(buildResponse('last'))).toBe(true);
  }
  await settle();
  for (const id of [1, 3]) {
    expect(decodeMessages(client, id)).toEqual([
      buildResponse('first'),
      ...expectedCopies('to all'),
      buildResponse('last'),
    ]);
  }
  expect(client.filterFrames(FrameType.DATA)).toHaveLength(6);
  expect(counts.sent).toBe(2 * (IDS.length + 2));
});

it('copies of a response wait for the flow-control window', async () => {
  const { client, responders } = await openStreams(1, 100);
  const [responder] = responders;
  for (let i = 0; i < 3; i++) responder!.send(new FanOutResponse(buildResponse(`no. ${i}`), 'watch_id', IDS));
  await settle();
  expect(client.body(1)).toHaveLength(100);
  await client.send(windowUpdate(1, 1));
  expect(client.body(1)).toHaveLength(101);
  await client.send(windowUpdate(1, WINDOW_BYTES));
  expect(decodeMessages(client, 1)).toEqual([0, 1, 2].flatMap((i) => expectedCopies(`no. ${i}`)));
});

it.each([FRAME_BYTES_MAX - 1, FRAME_BYTES_MAX, FRAME_BYTES_MAX + 1, 200_000])(
  'sends a %d-byte copy of a response intact',
  async (bytes) => {
    const { client, responders } = await openStreams(1);
    const [responder] = responders;
    const overhead =
      5 + encode(WatchResponse, { ...buildResponse('x'.repeat(bytes - 60)), watch_id: 1n }).length - (bytes - 60);
    const value = 'x'.repeat(bytes - overhead);
    responder!.send(new FanOutResponse(buildResponse(value), 'watch_id', [1n]));
    for (let i = 0; i < 30; i++) await settle();
    expect(client.body(1)).toHaveLength(bytes);
    expect(decodeMessages(client, 1)).toEqual([{ ...buildResponse(value), watch_id: 1n }]);
  },
);

it('a stream interceptor forwards copies of a response if the transport accepts them', () => {
  const sent: object[] = [];
  const plain = { send: (message: object) => sent.push(message) > 0, end: () => {}, onDrain: undefined };
  expect(new StreamInterceptor(plain).takesCopies).toBe(false);
  const interceptor = new StreamInterceptor({ ...plain, takesCopies: true });
  expect(interceptor.takesCopies).toBe(true);
  const copies = new FanOutResponse(buildResponse(''), 'watch_id', IDS);
  interceptor.send(copies);
  expect(sent).toEqual([copies]);
});
