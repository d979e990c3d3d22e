import * as grpc from '@grpc/grpc-js';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { RosterError } from '../../../../core/errors.ts';
import type { ClientRpc } from '../../../../core/rpc/rpc.ts';
import { rpcs } from '../../../../core/rpc/table.ts';
import { UsageError } from '../../../../core/util/usage-error.ts';
import { createDefaultMessage, decode, encode } from '../../../../core/wire/binary.ts';
import { AUTHOR_HEADER, ChangesRequest, REASON_HEADER } from '../../../../core/wire/history.ts';
import * as m from '../../../../core/wire/messages.ts';
import { SCHEMAS_PREFIX } from '../../../../model/schemas/schema.ts';
import { readProxyFlags } from '../../../../server/programs/grpc-proxy/flags.ts';
import { ProxyRegistration } from '../../../../server/programs/grpc-proxy/registration.ts';
import { Upstream } from '../../../../server/transport/upstream/upstream.ts';
import { createRecordingLog } from '../../../registrator/store.ts';
import { startDns } from '../../../support/dns.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { WAIT_TIMEOUT_MS } from '../../../support/timeouts.ts';
import { hasOpenssl, TestCa, TlsDirectory } from '../../transport/tls/certificate-authority.ts';
import { startTestProxy, type TestProxy } from './start.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS, interval: 50 };

let store: EmbeddedStore;
let directClient: Client;
const cleanups: (() => unknown)[] = [];
beforeAll(async () => {
  store = await startEmbedded();
  directClient = new Client({ endpoints: [store.endpoint] });
});
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});
afterAll(async () => {
  directClient.close();
  await store.stop();
});

async function startProxyWithClient(...args: string[]): Promise<{ proxy: TestProxy; client: Client }> {
  const started = await startTestProxy(store.endpoint, ...args);
  cleanups.push(() => started.close());
  return { proxy: started, client: createClient(started.endpoint) };
}

function createClient(endpoint: string): Client {
  const client = new Client({ endpoints: [endpoint] });
  cleanups.push(() => client.close());
  return client;
}

function createUpstream(endpoint: string): Upstream {
  const calls = new Upstream({ endpoints: [endpoint], dialTimeoutMs: 10_000 });
  cleanups.push(() => calls.close());
  return calls;
}

const decodeValue = (kv: m.KeyValue | undefined) => Buffer.from(kv?.value ?? []).toString();

describe('serializable reads', () => {
  const read = async (client: Client, key: string) =>
    decodeValue((await client.range({ key, serializable: true })).kvs[0]);

  it('are served from the cache until a write through the proxy invalidates them', async () => {
    const { proxy: testProxy, client } = await startProxyWithClient('--cache-max-age', '10m');
    await directClient.put('cache/a', '1');
    expect([await read(client, 'cache/a'), await read(client, 'cache/a')]).toEqual(['1', '1']);
    expect({ hits: testProxy.cache.hits, misses: testProxy.cache.misses }).toEqual({ hits: 1, misses: 1 });
    // A write that bypasses the proxy does not invalidate the cache.
    await directClient.put('cache/a', '2');
    expect(await read(client, 'cache/a')).toBe('1');
    // A linearizable read always goes to the store and updates the cache.
    expect(decodeValue(await client.get('cache/a'))).toBe('2');
    expect(await read(client, 'cache/a')).toBe('2');
    await client.put('cache/a', '3');
    expect(await read(client, 'cache/a')).toBe('3');
    await client.txn({
      success: [{ request_put: { ...createDefaultMessage(m.PutRequest), key: 'cache/a', value: Buffer.from('4') } }],
    });
    expect(await read(client, 'cache/a')).toBe('4');
    await client.delete('cache/', { prefix: true });
    expect(await read(client, 'cache/a')).toBe('');
  });

  it('are evicted from the cache when a watch through the proxy reports a change', async () => {
    const { client } = await startProxyWithClient('--cache-max-age', '10m');
    await directClient.put('cached/a', '1');
    let onCreated = () => {};
    const created = new Promise<void>((resolve) => {
      onCreated = resolve;
    });
    const watch = client.watch('cached/', { prefix: true, onCreated });
    const next = watch.next();
    await created;
    expect(await read(client, 'cached/a')).toBe('1');
    await directClient.put('cached/a', '2');
    await next;
    expect(await read(client, 'cached/a')).toBe('2');
  });

  it('are cached for at most --cache-max-age', async () => {
    const { client } = await startProxyWithClient('--cache-max-age', '100ms');
    await directClient.put('aged/a', '1');
    expect(await read(client, 'aged/a')).toBe('1');
    await directClient.put('aged/a', '2');
    await expect.poll(() => read(client, 'aged/a'), POLL_OPTIONS).toBe('2');
  });

  it('always go to the store with --experimental-serializable-ordering', async () => {
    const { proxy: testProxy, client } = await startProxyWithClient('--experimental-serializable-ordering');
    await client.put('ordered', '1');
    for (let i = 0; i < 3; i++) expect(await read(client, 'ordered')).toBe('1');
    expect(testProxy.cache.hits).toBe(0);
  });
});

describe('--namespace', () => {
  it('translates keys in all requests and responses', async () => {
    const { client } = await startProxyWithClient('--namespace', 'ns/');
    await client.put('a', '1');
    await client.put('b', '2');
    await directClient.put('ns0', 'not in it');
    await directClient.put('a', 'outside');
    const listKeys = async (from: Client, request: Partial<m.RangeRequest>) =>
      (await from.range(request)).kvs.map(({ key }) => key);
    expect(await listKeys(directClient, { key: 'ns/', range_end: 'ns0' })).toEqual(['ns/a', 'ns/b']);
    expect(await listKeys(client, { key: '\0', range_end: '\0' })).toEqual(['a', 'b']);
    expect(await listKeys(client, { key: 'b', range_end: '\0' })).toEqual(['b']);
    expect(await listKeys(client, { key: 'a', range_end: 'b' })).toEqual(['a']);
    const txn = await client.txn({
      compare: [{ ...createDefaultMessage(m.Compare), key: 'a', target: 1, result: 1, create_revision: 0 }],
      success: [
        { request_put: { ...createDefaultMessage(m.PutRequest), key: 'c', value: Buffer.from('3'), prev_kv: true } },
        {
          request_txn: {
            compare: [],
            success: [{ request_range: { ...createDefaultMessage(m.RangeRequest), key: 'a' } }],
            failure: [],
          },
        },
        { request_delete_range: { ...createDefaultMessage(m.DeleteRangeRequest), key: 'b', prev_kv: true } },
      ],
    });
    expect(txn.succeeded).toBe(true);
    expect(txn.responses[1]!.response_txn!.responses[0]!.response_range!.kvs[0]!.key).toBe('a');
    expect(txn.responses[2]!.response_delete_range!.prev_kvs[0]!.key).toBe('b');
    expect(await listKeys(directClient, { key: 'ns/', range_end: 'ns0' })).toEqual(['ns/a', 'ns/c']);
    const captureErrorCode = (work: Promise<unknown>) =>
      work.then(
        () => 'done',
        (error: RosterError) => error.code,
      );
    expect(await captureErrorCode(client.range({ key: '' }))).toBe('EmptyKey');
    expect(await captureErrorCode(client.put('', 'x'))).toBe('EmptyKey');
    expect(await captureErrorCode(client.deleteRange({ key: '', range_end: '\0' }))).toBe('EmptyKey');
    expect((await client.delete('', { prefix: true })).deleted).toBe(2);
    expect(decodeValue(await directClient.get('a'))).toBe('outside');
  });

  it('applies to watches, leases, locks and range streams', async () => {
    const { proxy: testProxy, client } = await startProxyWithClient('--namespace', 'tenant/');
    const { header, ID } = await client.leaseGrant(60);
    await client.put('leased', '1', { lease: ID });
    await directClient.put('elsewhere', '2', { lease: ID });
    expect((await client.leaseTimeToLive(ID, { keys: true })).keys).toEqual(['leased']);
    const watch = client.watch('', { prefix: true, prev_kv: true, start_revision: header!.revision + 1 });
    await client.put('leased', '3');
    const events: m.Event[] = [];
    while (events.length < 2) {
      const { value } = await watch.next();
      if (value?.kind === 'events') events.push(...value.events);
    }
    expect(events.map(({ kv, prev_kv: before }) => [kv!.key, before?.key])).toEqual([
      ['leased', undefined],
      ['leased', 'leased'],
    ]);
    const lock: ClientRpc<m.LockRequest, m.LockResponse> = {
      path: '/v3lockpb.Lock/Lock',
      request: m.LockRequest,
      response: m.LockResponse,
      repeatable: false,
    };
    const calls = createUpstream(testProxy.endpoint);
    const held = await calls.call(lock, { name: 'l', lease: ID });
    expect(held.key).toBe(`l/${ID.toString(16)}`);
    expect(await directClient.get(`tenant/l/${ID.toString(16)}`)).toBeDefined();
    const { stream } = await calls.stream({ ...rangeStream }, {});
    stream.write({ ...createDefaultMessage(m.RangeRequest), key: '\0', range_end: '\0' });
    const seen: string[] = [];
    for await (const part of stream) {
      for (const { key } of (part as m.RangeStreamResponse).range_response?.kvs ?? []) seen.push(key);
    }
    expect(seen).toEqual([`l/${ID.toString(16)}`, 'leased']);
  });
});

const rangeStream = {
  path: '/etcdserverpb.KV/RangeStream',
  request: m.RangeRequest,
  response: m.RangeStreamResponse,
  repeatable: true,
};

describe('lease renewals', () => {
  it('for the same lease are coalesced while a request to the store is in flight', async () => {
    const { proxy: testProxy } = await startProxyWithClient();
    const { ID } = await directClient.leaseGrant(60);
    const calls = createUpstream(testProxy.endpoint);
    const keepAlive: ClientRpc<m.LeaseKeepAliveRequest, m.LeaseKeepAliveResponse> = {
      path: '/etcdserverpb.Lease/LeaseKeepAlive',
      request: m.LeaseKeepAliveRequest,
      response: m.LeaseKeepAliveResponse,
      repeatable: true,
    };
    const responses: m.LeaseKeepAliveResponse[] = [];
    const streams = await Promise.all(Array.from({ length: 20 }, () => calls.stream(keepAlive)));
    for (const { stream } of streams) {
      stream.on('data', (response: m.LeaseKeepAliveResponse) => responses.push(response));
      stream.on('error', () => {});
      for (let i = 0; i < 20; i++) stream.write({ ID });
    }
    await expect.poll(() => responses.length, POLL_OPTIONS).toBe(400);
    expect(responses.every((response) => response.ID === ID && response.TTL === 60)).toBe(true);
    expect(testProxy.leases.requested).toBe(400);
    expect(testProxy.leases.sent).toBeLessThan(200);
    await directClient.leaseRevoke(ID);
    streams[0]!.stream.write({ ID });
    await expect.poll(() => responses.at(-1)?.TTL, POLL_OPTIONS).toBe(0);
    for (const { stream } of streams) stream.cancel();
  });
});

describe('a watch stream through the proxy', () => {
  it('responds to requests in order and reports progress only after all earlier events', async () => {
    const { proxy: testProxy } = await startProxyWithClient();
    const channel = new grpc.Client(testProxy.endpoint, grpc.credentials.createInsecure());
    const stream = channel.makeBidiStreamRequest(
      '/etcdserverpb.Watch/Watch',
      (request: Partial<m.WatchRequest>) => Buffer.from(encode(m.WatchRequest, request)),
      (bytes: Buffer) => decode(m.WatchResponse, bytes),
      new grpc.Metadata(),
    );
    stream.on('error', () => {});
    const responses: m.WatchResponse[] = [];
    stream.on('data', (response: m.WatchResponse) => responses.push(response));
    const create = (overrides: Partial<m.WatchCreateRequest>) =>
      stream.write({
        create_request: { ...createDefaultMessage(m.WatchCreateRequest), key: 'p/', range_end: 'p0', ...overrides },
      });
    try {
      create({});
      // Responses arrive in request order, regardless of how long each request takes. Client-supplied IDs are
      // preserved.
      create({ start_revision: 1 });
      create({ watch_id: 7n });
      create({ watch_id: 7n });
      create({ range_end: 'a' });
      create({ start_revision: -1 });
      await expect.poll(() => responses.length, POLL_OPTIONS).toBe(6);
      expect(
        responses.map(({ watch_id: id, created, canceled, cancel_reason: reason }) => [id, created, canceled, reason]),
      ).toEqual([
        [0n, true, false, ''],
        [1n, true, false, ''],
        [7n, true, false, ''],
        [-1n, true, true, 'mvcc: duplicate watch ID provided on the WatchStream'],
        [-1n, true, true, 'mvcc: watcher range is empty'],
        [-1n, true, true, 'etcdserver: mvcc: required revision has been compacted'],
      ]);
      responses.length = 0;
      const { header } = await directClient.put('p/1', 'x');
      const requestProgress = () => {
        stream.write({ progress_request: {} });
        return responses.find(({ watch_id: id }) => id === -1n)?.header?.revision;
      };
      await expect.poll(requestProgress, POLL_OPTIONS).toBeGreaterThanOrEqual(header!.revision);
      const progressIndex = responses.findIndex(({ watch_id: id }) => id === -1n);
      expect(responses.slice(0, progressIndex).filter(({ events }) => events.length > 0)).toHaveLength(3);
      responses.length = 0;
      stream.write({ cancel_request: { watch_id: 7n } });
      await expect.poll(() => responses.find(({ watch_id: id }) => id === 7n)?.canceled, POLL_OPTIONS).toBe(true);
    } finally {
      stream.cancel();
      channel.close();
    }
  });
});

describe('the member list', () => {
  it('shows registered proxies until they stop', async () => {
    const flags = ['--resolver-prefix', '/proxies', '--resolver-ttl', '5', '--advertise-client-url'];
    const { client } = await startProxyWithClient(...flags, 'one:23790');
    const second = await startTestProxy(store.endpoint, ...flags, 'two:23790');
    const listClientUrls = async () =>
      (await client.memberList()).members.flatMap(({ clientURLs }) => clientURLs).sort();
    await expect.poll(listClientUrls, POLL_OPTIONS).toEqual(['one:23790', 'two:23790']);
    const { kvs } = await directClient.getPrefix('/proxies/');
    expect(kvs[0]!.key).toBe('/proxies/one:23790');
    expect(JSON.parse(decodeValue(kvs[0]))).toMatchObject({ Op: 0, Addr: 'one:23790' });
    await second.close();
    await expect.poll(listClientUrls, POLL_OPTIONS).toEqual(['one:23790']);
    await directClient.delete('/proxies/one:23790');
    await expect.poll(listClientUrls, POLL_OPTIONS).toEqual(['one:23790']);
  });

  it('reuses one lease while the store rejects the registration', async () => {
    const client = { endpoints: [store.endpoint] };
    const countLeases = async () => (await directClient.leases()).leases.length;
    const before = await countLeases();
    const schemaKey = `${SCHEMAS_PREFIX}/rejected/`;
    await directClient.put(schemaKey, '{"additionalProperties": false}');
    const log = createRecordingLog();
    const options = { prefix: '/rejected', address: 'one:23790', name: 'one', ttlSeconds: 60 };
    const registration = new ProxyRegistration({ ...options, client, log });
    cleanups.push(() => registration.close());
    await expect
      .poll(() => log.lines, POLL_OPTIONS)
      .toContain('warn cannot register under the resolver prefix; retrying');
    await directClient.delete(schemaKey);
    await expect.poll(() => registration.members(), POLL_OPTIONS).toHaveLength(1);
    expect(await countLeases()).toBe(before + 1);
  });
});

describe('the proxy command line', () => {
  it.each([
    [['--experimental-leasing-prefix', 'x'], 'is not supported: with leasing, a disconnected proxy'],
    [['--endpoints-auto-sync-interval', '5s'], 'is not supported: use --endpoints or --discovery-srv'],
    [['--resolver-prefix', 'x'], 'invalid resolver-ttl 0'],
    [['--resolver-ttl', '5'], 'invalid resolver-prefix'],
    [['--resolver-prefix', 'x', '--resolver-ttl', '5', '--advertise-client-url='], 'invalid advertise-client-url'],
    [['--cert', 'x'], '--cert and --key must be set together'],
    [['--listen-addr', 'nowhere'], '--listen-addr: "nowhere" must be host:port'],
    [['--endpoints', ''], '--endpoints must list at least one member'],
    [['--trusted-ca-file', 'x'], '--trusted-ca-file requires --cert-file or --auto-tls'],
    [['--client-crl-file', 'x'], '--client-crl-file has no effect without --trusted-ca-file'],
    [['--namespaces', 'x'], 'unknown flag --namespaces: did you mean --namespace?'],
  ])('rejects %j', (args, message) => {
    expect(() => readProxyFlags(args)).toThrow(UsageError);
    expect(() => readProxyFlags(args)).toThrow(message);
  });

  it("accepts etcd's flags", () => {
    const names =
      'dial-keepalive-time=5s dial-keepalive-timeout=5s permit-without-stream debug max-recv-bytes=9 enable-pprof';
    const { flags, ignored } = readProxyFlags(names.split(' ').map((name) => `--${name}`));
    expect(flags['log-level']).toBe('debug');
    expect(ignored.sort()).toEqual(
      [
        '--dial-keepalive-time',
        '--dial-keepalive-timeout',
        '--enable-pprof',
        '--max-recv-bytes',
        '--permit-without-stream',
      ].sort(),
    );
  });

  it('discovers endpoints through SRV records', async () => {
    const dns = await startDns();
    cleanups.push(() => dns.stop());
    const port = Number(store.endpoint.split(':')[1]);
    dns.srv.set('_etcd-client._tcp.example.org', [{ host: '127.0.0.1', port }]);
    const flags = ['--discovery-srv', 'example.org', '--discovery-dns-servers', dns.address];
    await expect(startProxyWithClient(...flags)).rejects.toThrow('which cannot be verified');
    const { client } = await startProxyWithClient(...flags, '--insecure-discovery');
    await client.put('srv', 'x');
    expect(decodeValue(await directClient.get('srv'))).toBe('x');
  });
});

describe.skipIf(!hasOpenssl)('TLS', () => {
  it('secures client and store connections, and rejects a --cert with a common name', async () => {
    const directory = new TlsDirectory();
    const authority = new TestCa('proxy');
    cleanups.push(() => {
      directory.remove();
      authority.remove();
    });
    const leaf = authority.issue('somebody');
    const [cert, key, ca] = [
      directory.write('c.pem', leaf.cert),
      directory.write('c.key', leaf.key),
      directory.write('ca.pem', authority.cert),
    ];
    await expect(startProxyWithClient('--cert', cert, '--key', key)).rejects.toThrow(
      'cert has non empty Common Name (somebody)',
    );
    const { proxy: mtlsProxy } = await startProxyWithClient(
      '--cert-file',
      cert,
      '--key-file',
      key,
      '--trusted-ca-file',
      ca,
    );
    expect(mtlsProxy.url).toMatch(/^https:/);
    const withCert = new Client({
      endpoints: [mtlsProxy.url],
      tls: { ca: authority.cert, cert: leaf.cert, key: leaf.key },
    });
    cleanups.push(() => withCert.close());
    await withCert.put('tls', 'x');
    const withoutCert = new Client({ endpoints: [mtlsProxy.url], tls: { ca: authority.cert }, dialTimeoutMs: 1000 });
    cleanups.push(() => withoutCert.close());
    await expect(withoutCert.get('tls')).rejects.toThrow(RosterError);
    // Put a second proxy in front of a TLS proxy to test TLS on the upstream connection.
    const { proxy: tlsProxy } = await startProxyWithClient('--cert-file', cert, '--key-file', key);
    const getViaFrontProxy = async (...args: string[]) => {
      const started = await startTestProxy(tlsProxy.url, '--dial-timeout', '1s', ...args);
      cleanups.push(() => started.close());
      return createClient(started.endpoint).get('tls').then(decodeValue);
    };
    expect(await getViaFrontProxy('--cacert', ca)).toBe('x');
    expect(await getViaFrontProxy('--insecure-skip-tls-verify')).toBe('x');
    await expect(getViaFrontProxy()).rejects.toThrow(RosterError);
  });
});

describe('change authors', () => {
  it('pass through the proxy and are scoped to its namespace', async () => {
    const { proxy: testProxy } = await startProxyWithClient('--namespace', 'team/');
    const calls = createUpstream(testProxy.endpoint);
    const metadata = { [AUTHOR_HEADER]: 'ann', [REASON_HEADER]: 'first' };
    await calls.call(rpcs.put, { ...createDefaultMessage(m.PutRequest), key: 'a' }, { metadata });
    await directClient.put('other', 'x');
    const { changes } = await calls.call(rpcs.changes, {
      ...createDefaultMessage(ChangesRequest),
      key: '\0',
      range_end: '\0',
    });
    expect(changes).toMatchObject([{ key: 'a', author: { name: 'ann', reason: 'first' } }]);
    const { authors } = await calls.call(rpcs.authors, { changes: [{ key: 'a', revision: 0 }] });
    expect(authors).toEqual([changes[0]!.author]);
    const { revision } = await calls.call(rpcs.revisionAt, { time_ms: authors[0]!.time_ms });
    expect(revision).toBeGreaterThanOrEqual(changes[0]!.revision);
    const empty = calls.call(rpcs.changes, createDefaultMessage(ChangesRequest));
    await expect(empty).rejects.toMatchObject({ code: 'EmptyKey' });
  });
});
