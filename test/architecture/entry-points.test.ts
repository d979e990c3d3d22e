/**
 * Every entry point of a member must bound its resource use. Entry points are discovered from the code, so new RPCs,
 * routes and servers are held to the same limits. See "Limits" in docs/security.md.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { RosterError } from '../../core/errors.ts';
import { createDefaultMessage, encode } from '../../core/wire/binary.ts';
import * as m from '../../core/wire/messages.ts';
import { resolvePlan } from '../../core/wire/plan.ts';
import { isChunkedReply } from '../../lib/grpc/call/chunked-reply.ts';
import type { Method } from '../../lib/grpc/call/service.ts';
import { silentLogger } from '../../lib/log/log.ts';
import type { Catalog } from '../../registrator/catalog/catalog.ts';
import { REQUEST_BYTES_MAX, STREAMS_MAX, serveXds, type XdsServer } from '../../registrator/serve/xds/server.ts';
import { TOTAL_NAMES_MAX, XdsUsage } from '../../registrator/serve/xds/usage.ts';
import { DISCARDED_BYTES_MAX } from '../../server/api/http/request-body.ts';
import { HealthCounts } from '../../server/api/monitoring/health-counts.ts';
import { ReadBudget, type Reservation, SMALL_READ_BYTES } from '../../server/api/rpc/read-budget.ts';
import { type ClientAppOptions, createClientApp } from '../../server/programs/serve/http-apps.ts';
import { jsonPair, startFixedCatalog } from '../registrator/serve/dns/fake-catalog.ts';
import { AdsClient, ENDPOINTS_TYPE_URL } from '../registrator/serve/xds/ads.ts';
import { eventually } from '../registrator/wait.ts';
import { PendingCall, RpcHarness } from '../server/api/rpc/harness.ts';

const ALL_KEYS = { key: '\0', range_end: '\0' };
const LEASE_ID = 5n;
const KEY_COUNT = 3000;
/** The test keys also form this application's configuration. */
const APP = 'long'.repeat(50);

/** Creates a member whose keys exceed the small-read limit and whose budget for larger reads is exhausted. */
function createExhaustedMember(): RpcHarness {
  const r = new RpcHarness({ reads: new ReadBudget({ bytesMax: 2 ** 20, waitMs: 600_000, queuedReadsMax: 1000 }) });
  r.ok('/etcdserverpb.Lease/LeaseGrant', { ID: LEASE_ID, TTL: 1_000_000n });
  for (let i = 0; i < KEY_COUNT; i += 100) {
    const success = Array.from({ length: 100 }, (_, j) => {
      const key = `/config/${APP}/${i + j}`;
      return {
        request_put: { ...createDefaultMessage(m.PutRequest), key, value: Buffer.alloc(1000), lease: LEASE_ID },
      };
    });
    r.ok('/etcdserverpb.KV/Txn', { success });
  }
  r.context.reads.reserve(2 ** 20, { cancelled: false, onCancel: () => {} }, (share) => share as Reservation);
  return r;
}

/** Worst-case requests that cannot be derived from the field names alone. */
const LARGEST_REQUEST_OVERRIDES: Readonly<Record<string, object>> = {
  '/etcdserverpb.KV/Txn': { success: [{ request_range: { ...createDefaultMessage(m.RangeRequest), ...ALL_KEYS } }] },
  '/etcdserverpb.Watch/Watch': {
    create_request: { ...createDefaultMessage(m.WatchCreateRequest), ...ALL_KEYS, start_revision: 1 },
  },
};

/** Builds a request that selects everything, for any RPC. */
function buildLargestRequest({ path, request }: Method): object {
  const fields: Record<string, unknown> = {};
  for (const { name, kind } of resolvePlan(request).fields) {
    if (name === 'key' || name === 'range_end') fields[name] = '\0';
    else if (name === 'ID') fields[name] = LEASE_ID;
    else if (kind === 'bool' && name !== 'count_only' && name !== 'keys_only') fields[name] = true;
  }
  return { ...createDefaultMessage(request), ...fields, ...LARGEST_REQUEST_OVERRIDES[path] };
}

/** Reads run first because some writes delete the data that the reads would return. */
const sortReadsFirst = <M extends Method>(methods: readonly M[]) =>
  methods.toSorted((a, b) => Number(a.writes) - Number(b.writes)).map((method) => [method.path, method] as const);

describe('RPCs when the read budget is exhausted', () => {
  const r = createExhaustedMember();
  const streams = r.methods.filter((method) => method.kind === 'stream');
  const unary = r.methods.filter((method) => method.kind === 'unary');

  it.each(sortReadsFirst(streams))('%s with a client that never reads', async (_, method) => {
    let bytes = 0;
    const responder = {
      onDrain: undefined,
      send: (response: object) => {
        bytes += encode(method.response, response).length;
        return false;
      },
      end: () => {},
    };
    const handler = method.open(new PendingCall({}), responder);
    handler.message(buildLargestRequest(method));
    await r.settleAsync();
    expect(bytes).toBeLessThan(4 * SMALL_READ_BYTES);
    handler.cancel();
  });

  it.each(sortReadsFirst(unary))('%s', async (path, method) => {
    const call = Object.assign(new PendingCall({}), { takesPieces: true });
    method.handle(call, buildLargestRequest(method), (result) => call.recordResult(result));
    await r.settleAsync();
    const { result } = call;
    if (result !== undefined && !(result instanceof RosterError)) {
      expect(isChunkedReply(result), `${path} sends a long response without a share`).toBe(false);
      expect(encode(method.response, result).length).toBeLessThan(2 * SMALL_READ_BYTES);
    }
    call.cancel();
  });
});

/** Creates an infinite request body and counts the bytes read from it. */
function createInfiniteBody(): { body: ReadableStream<Uint8Array>; read: () => number } {
  const chunk = Buffer.alloc(256 * 1024, 'a');
  let read = 0;
  const body = new ReadableStream<Uint8Array>({
    pull(controller) {
      read += chunk.length;
      if (read > BODY_BYTES_MAX) controller.error(new Error('too much of the body was read'));
      else controller.enqueue(read === chunk.length ? Buffer.from('{"key":"') : chunk);
    },
  });
  return { body, read: () => read };
}

/**
 * Upper bound on the bytes read from any body: the largest allowed body plus the bytes discarded before it is rejected.
 */
const BODY_BYTES_MAX = DISCARDED_BYTES_MAX + 8 * 2 ** 20;

describe('member HTTP routes', () => {
  const r = createExhaustedMember();
  const options = {
    context: r.context,
    methods: r.methods,
    metrics: { type: 'text/plain', text: async () => '' },
    health: new HealthCounts(),
    isServingClients: () => true,
    access: { cors: ['*'], hostWhitelist: ['*'] },
    pprof: true,
    gateway: true,
    v2: { traffic: { received: () => new Map(), sent: () => new Map() }, leaders: { count: 0, sinceMs: 0 } },
    maxRequestBytes: 1000,
    console: { mode: 'on', cluster: { read: async () => ({}) }, urls: [] },
    onBug: (error: Error) => expect(error).toBeUndefined(),
  } as unknown as ClientAppOptions;
  const app = createClientApp(options);
  const paths = [...new Set(app.routes.map(({ path }) => path))];
  let maxBytesRead = 0;
  let blockedRequests = 0;
  const toUrl = (path: string, query = '') => `http://localhost${path.replace(/\*$/, 'x')}${query}`;

  it.each(paths)('%s stops reading an infinite body', async (path) => {
    for (const method of ['POST', 'PUT']) {
      const { body, read } = createInfiniteBody();
      const headers = { 'content-type': 'application/x-www-form-urlencoded' };
      const request = new Request(toUrl(path), { method, body, headers, duplex: 'half' } as RequestInit);
      const response = await app.fetch(request, {});
      await response.body?.cancel();
      expect(read()).toBeLessThanOrEqual(BODY_BYTES_MAX);
      maxBytesRead = Math.max(maxBytesRead, read());
    }
  });

  it.each(paths)('%s blocks or sends a small response when the read budget is exhausted', async (path) => {
    for (const query of ['', '?prefix', '?prefix&sort=value', '?children', '?recursive=true']) {
      const target = toUrl(path, query).replace(/\/x(\?|$)/, '/$1');
      const controller = new AbortController();
      const pending = Promise.resolve(app.fetch(new Request(target, { signal: controller.signal }), {}));
      const response = await Promise.race([pending, r.settleAsync().then(() => undefined)]);
      if (response === undefined) blockedRequests++;
      else expect((await response.arrayBuffer()).byteLength).toBeLessThan(2 * SMALL_READ_BYTES);
      controller.abort();
    }
  });

  it.each(['/default', '-default.json', '/default/1?useDefaultLabel'])(
    '/config/APP%s is subject to the read budget',
    async (form) => {
      const [response] = await Promise.all([
        app.fetch(new Request(toUrl(`/config/${APP}${form}`)), {}),
        r.settleAsync(),
      ]);
      expect(response.status).toBe(429);
      expect(await response.text()).toContain('needs more than 1 MiB of memory');
    },
  );

  it('the tests above exercised both limits', () => {
    expect(maxBytesRead).toBeGreaterThan(DISCARDED_BYTES_MAX);
    // At least the two list queries and the children query of the plain HTTP API.
    expect(blockedRequests).toBeGreaterThanOrEqual(3);
  });
});

describe('agent xDS server', () => {
  let catalog: Catalog;
  let server: XdsServer;
  const usage = new XdsUsage();
  beforeAll(async () => {
    catalog = await startFixedCatalog([jsonPair('web', 'a')]);
    server = await serveXds({ host: '127.0.0.1', port: 0 }, { catalog, log: silentLogger, usage });
  });
  afterAll(async () => {
    await server.close();
    await catalog.close();
  });

  /** Subscribes to `names` and resolves with the stream's final status. */
  async function subscribeAndGetStatus(names: readonly string[]): Promise<string> {
    const client = new AdsClient(server.port);
    client.send({ type_url: ENDPOINTS_TYPE_URL, resource_names: [...names] });
    const end = await eventually('the end', () => client.finalStatus);
    client.close();
    return `${end.code} ${end.details}`;
  }

  it('enforces the limits on request size, streams and subscriptions', async () => {
    const tooLong = 'x'.repeat(REQUEST_BYTES_MAX);
    expect(await subscribeAndGetStatus([tooLong])).toMatch(/^8 .*larger than max/);
    usage.clients = STREAMS_MAX;
    expect(await subscribeAndGetStatus(['web'])).toBe('8 this agent has reached the limit of 10000 xDS clients');
    usage.clients = 0;
    for (let i = 0; i < TOTAL_NAMES_MAX; i++) usage.addName();
    expect(await subscribeAndGetStatus(['web'])).toBe(
      '8 this agent has reached its limit on xDS service subscriptions',
    );
    for (let i = 0; i < TOTAL_NAMES_MAX; i++) usage.removeName();
    expect(usage.clients).toBe(0);
    expect(usage.addName()).toBe(true);
  });
});

it('limits connections on every server', () => {
  const root = fileURLToPath(new URL('../..', import.meta.url));
  // A server created with no arguments is only used to find a free port.
  const exemptions: Readonly<Record<string, string>> = {
    'server/api/listeners/client-listeners.ts': 'never listens; http2/listener.ts passes connections to it',
    'cli/dev/demo-service.ts': 'part of the demo',
    'server/transport/tls/tls-server.ts': 'limits handshakes; its owners limit connections',
  };
  const unlimited = ['cli', 'server', 'registrator', 'exec', 'health-checks', 'confd', 'lib']
    .flatMap((directory) =>
      readdirSync(join(root, directory), { recursive: true, encoding: 'utf8' }).map((name) => join(directory, name)),
    )
    .filter((name) => name.endsWith('.ts'))
    .filter((name) => {
      const text = readFileSync(join(root, name), 'utf8');
      return (
        /\b(?:createServer|createNetServer|createAdaptorServer)\((?!\))/.test(text) &&
        !/maxConnections|connectionsMax|UNDECIDED_MAX/.test(text)
      );
    });
  expect(unlimited.sort()).toEqual(Object.keys(exemptions).sort());
});
