import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { Namespace } from '../../../../client/etcd/namespace.ts';
import { ResponseBudget } from '../../../../client/transport/grpc/response-budget.ts';
import { GrpcStatus, type RosterError } from '../../../../core/errors.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import * as m from '../../../../core/wire/messages.ts';
import type { CallContext, Responder, StreamHandler, StreamMethod } from '../../../../lib/grpc/call/service.ts';
import { createLeaseProxyMethods, RENEWALS_MAX } from '../../../../server/programs/grpc-proxy/lease.ts';
import { ReadCache } from '../../../../server/programs/grpc-proxy/read-cache.ts';
import { RevisionTracker } from '../../../../server/programs/grpc-proxy/revisions.ts';
import {
  createWatchProxyMethods,
  STREAM_REQUESTS_MAX,
  STREAM_WATCHES_MAX,
  UNREAD_RESPONSES_MAX,
} from '../../../../server/programs/grpc-proxy/watch.ts';
import { Upstream } from '../../../../server/transport/upstream/upstream.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { freePort } from '../../../support/ports.ts';

/** Reaches each proxy limit exactly, then exceeds it by one. */

const call: CallContext = { metadata: () => undefined, remote: 'a test', cancelled: false, onCancel: () => {} };

/** Records a stream's responses. */
class RecordingResponder<Res extends object> implements Responder<Res> {
  onDrain: (() => void) | undefined;
  readonly responses: Res[] = [];
  ended: RosterError | undefined;
  isReading = true;

  send(response: Res): boolean {
    this.responses.push(response);
    return this.isReading;
  }

  end(error?: RosterError): void {
    this.ended = error;
  }
}

let store: EmbeddedStore;
const cleanups: (() => unknown)[] = [];
beforeAll(async () => {
  store = await startEmbedded();
});
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});
afterAll(() => store.stop());

function createUpstream(endpoint: string): Upstream {
  const upstream = new Upstream({ endpoints: [endpoint], dialTimeoutMs: 1000 });
  cleanups.push(() => upstream.close());
  return upstream;
}

it('large responses share one budget across clients, and small responses are exempt', async () => {
  const mebibyte = 1024 * 1024;
  const responseBudget = new ResponseBudget(4 * mebibyte);
  const client = new Client({ endpoints: [store.endpoint], connection: { responseBudget } });
  cleanups.push(() => client.close());
  for (const key of ['large/1', 'large/2']) await client.put(key, Buffer.alloc(mebibyte));
  const free = responseBudget.reserve(3 * mebibyte);
  await expect(client.getPrefix('large/')).rejects.toMatchObject({ status: GrpcStatus.RESOURCE_EXHAUSTED });
  expect((await client.range({ key: 'large/1', keys_only: true })).kvs).toHaveLength(1);
  free();
  expect((await client.getPrefix('large/')).kvs).toHaveLength(2);
  // The budget is released after each response.
  for (let i = 0; i < 3; i++) expect((await client.getPrefix('large/')).kvs).toHaveLength(2);
});

function openWatchStream(endpoint: string): {
  handler: StreamHandler<m.WatchRequest>;
  answers: RecordingResponder<m.WatchResponse>;
} {
  const deps = {
    upstream: createUpstream(endpoint),
    namespace: new Namespace(''),
    cache: new ReadCache({ ageMaxMs: 0, bytesMax: 0, entriesMax: 0 }),
    revisions: new RevisionTracker(),
    counts: { receivers: 0, broadcasts: 0, created: 0, eventsShared: 0 },
  };
  const answers = new RecordingResponder<m.WatchResponse>();
  const method = createWatchProxyMethods(deps)[0] as StreamMethod<m.WatchRequest, m.WatchResponse>;
  const handler = method.open(call, answers);
  cleanups.push(() => handler.cancel());
  return { handler, answers };
}

const createRequest = { create_request: { ...createDefaultMessage(m.WatchCreateRequest), key: 'k' } };

describe('a watch stream', () => {
  it(`accepts ${STREAM_WATCHES_MAX} watches, and rejects one more`, async () => {
    const { handler, answers } = openWatchStream(store.endpoint);
    handler.message(createRequest);
    await expect.poll(() => answers.responses.length, { timeout: 30_000 }).toBe(1);
    for (let i = 1; i < STREAM_WATCHES_MAX; i++) handler.message(createRequest);
    expect(answers.responses.every(({ created, canceled }) => created && !canceled)).toBe(true);
    expect(answers.responses).toHaveLength(STREAM_WATCHES_MAX);
    handler.message(createRequest);
    expect(answers.responses.at(-1)).toMatchObject({
      canceled: true,
      cancel_reason: `grpc-proxy: too many watches on one stream (limit ${STREAM_WATCHES_MAX})`,
    });
    expect(answers.ended).toBeUndefined();
  });

  it(`queues ${STREAM_REQUESTS_MAX} requests for the store and fails on the next`, async () => {
    const { handler, answers } = openWatchStream(`127.0.0.1:${await freePort()}`);
    // The first request reaches the store; the others wait for its response.
    for (let i = 0; i <= STREAM_REQUESTS_MAX; i++) handler.message(createRequest);
    expect(answers.ended).toBeUndefined();
    handler.message(createRequest);
    expect(answers.ended?.status).toBe(GrpcStatus.RESOURCE_EXHAUSTED);
  });

  it(`buffers ${UNREAD_RESPONSES_MAX} responses for a stalled client and fails on the next`, () => {
    const { handler, answers } = openWatchStream(store.endpoint);
    answers.isReading = false;
    const invalid = { create_request: { ...createRequest.create_request, start_revision: -1 } };
    // The first response does not count, because sending it is how the proxy learns that the client is not reading.
    for (let i = 0; i <= UNREAD_RESPONSES_MAX; i++) handler.message(invalid);
    expect(answers.ended).toBeUndefined();
    handler.message(invalid);
    expect(answers.ended?.status).toBe(GrpcStatus.RESOURCE_EXHAUSTED);
  });
});

describe('lease renewals', () => {
  it(`queue for the store, up to ${RENEWALS_MAX} at a time`, async () => {
    const upstream = createUpstream(`127.0.0.1:${await freePort()}`);
    const methods = createLeaseProxyMethods({
      upstream,
      namespace: new Namespace(''),
      leases: { requested: 0, sent: 0 },
    });
    const method = methods.find(({ kind }) => kind === 'stream') as StreamMethod<
      m.LeaseKeepAliveRequest,
      m.LeaseKeepAliveResponse
    >;
    const responders = [
      new RecordingResponder<m.LeaseKeepAliveResponse>(),
      new RecordingResponder<m.LeaseKeepAliveResponse>(),
    ] as const;
    const [first, second] = responders.map((responder) => method.open(call, responder)) as [
      StreamHandler<m.LeaseKeepAliveRequest>,
      StreamHandler<m.LeaseKeepAliveRequest>,
    ];
    cleanups.push(() => {
      first.cancel();
      second.cancel();
    });
    for (let i = 1; i < RENEWALS_MAX; i++) first.message({ ID: BigInt(i % 1000) });
    second.message({ ID: 1n });
    expect(responders[1].ended).toBeUndefined();
    const third = new RecordingResponder<m.LeaseKeepAliveResponse>();
    const handler = method.open(call, third);
    handler.message({ ID: 1n });
    expect(third.ended?.status).toBe(GrpcStatus.RESOURCE_EXHAUSTED);
    // Queued renewals fail once the store has been unreachable for long enough.
    await expect.poll(() => responders[1].ended?.status, { timeout: 60_000 }).toBe(GrpcStatus.UNAVAILABLE);
  });
});
