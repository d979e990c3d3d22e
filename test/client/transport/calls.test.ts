import * as grpc from '@grpc/grpc-js';
import { afterEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { KEPT_LEASES_MAX, LeaseKeeper } from '../../../client/etcd/lease-keeper.ts';
import { RosterError, WorkQueue } from '../../../client/index.ts';
import { LISTING_ATTEMPTS_MAX } from '../../../client/kv/pages.ts';
import { parseEndpoint } from '../../../client/transport/address.ts';
import { ENDPOINTS_MAX, EndpointSet } from '../../../client/transport/endpoint-set.ts';
import { WATCHES_MAX } from '../../../client/watch/watch-multiplexer.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { Backoff, sleep } from '../../../lib/async/wait.ts';
import { startFaultProxy } from '../../support/fault-proxy.ts';

const identity = (bytes: Buffer): Buffer => bytes;
const unary = (path: string) => ({
  path,
  requestStream: false,
  responseStream: false,
  requestSerialize: identity,
  requestDeserialize: identity,
  responseSerialize: identity,
  responseDeserialize: identity,
});

const servers: grpc.Server[] = [];
const clients: Client[] = [];
afterEach(() => {
  for (const client of clients.splice(0)) client.close();
  for (const server of servers.splice(0)) server.forceShutdown();
});

/** Starts a server that fails every call with `status`, or succeeds if it is undefined, and counts calls per method. */
async function startFakeServer(status: Partial<grpc.StatusObject> | undefined) {
  const callCounts: Record<string, number> = {};
  const server = new grpc.Server();
  const handler =
    (name: string): grpc.handleUnaryCall<Buffer, Buffer> =>
    (_call, done) => {
      callCounts[name] = (callCounts[name] ?? 0) + 1;
      if (status === undefined) done(null, Buffer.alloc(0));
      else done(status);
    };
  const names = ['Range', 'Put', 'DeleteRange', 'Txn', 'Compact'];
  const keepAlive = { ...unary('/etcdserverpb.Lease/LeaseKeepAlive'), requestStream: true, responseStream: true };
  server.addService(
    { ...Object.fromEntries(names.map((name) => [name, unary(`/etcdserverpb.KV/${name}`)])), keepAlive },
    {
      ...Object.fromEntries(names.map((name) => [name, handler(name)])),
      keepAlive: (call: grpc.ServerDuplexStream<Buffer, Buffer>) => call.emit('error', status),
    },
  );
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    );
  });
  servers.push(server);
  return { endpoint: `127.0.0.1:${port}`, asked: callCounts };
}

/** Starts a server that responds to each login with `outcome` after `ms`, and to each read with an empty result. */
async function startAuthServer(
  outcome: Partial<grpc.StatusObject> | null,
  ms = 0,
  onLogin = () => {},
): Promise<string> {
  const server = new grpc.Server();
  servers.push(server);
  server.addService(
    { Authenticate: unary('/etcdserverpb.Auth/Authenticate'), Range: unary('/etcdserverpb.KV/Range') },
    {
      Authenticate: (_call: unknown, done: grpc.sendUnaryData<Buffer>) => {
        onLogin();
        setTimeout(() => done(outcome, Buffer.alloc(0)), ms);
      },
      Range: (_call: unknown, done: grpc.sendUnaryData<Buffer>) => done(null, Buffer.alloc(0)),
    },
  );
  return new Promise<string>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (error, port) =>
      error === null ? resolve(`127.0.0.1:${port}`) : reject(error),
    );
  });
}

function connect(...endpoints: string[]): Client {
  const client = new Client({ endpoints, dialTimeoutMs: 400 });
  clients.push(client);
  return client;
}

describe('retries', () => {
  const noLeader = { code: grpc.status.UNAVAILABLE, details: 'etcdserver: no leader' };
  const read = { success: [{ request_range: undefined, request_txn: { compare: [], success: [], failure: [] } }] };

  it('retries a read on the next endpoint', async () => {
    const bad = await startFakeServer(noLeader);
    const good = await startFakeServer(undefined);
    const client = new Client({ endpoints: [bad.endpoint, good.endpoint], dialTimeoutMs: 30_000, timeoutMs: 30_000 });
    clients.push(client);
    expect(await client.get('a')).toBeUndefined();
    expect(await client.txn(read)).toMatchObject({ succeeded: false });
    expect({ badAsked: bad.asked, goodAsked: good.asked }).toEqual({
      badAsked: { Range: 1 },
      goodAsked: { Range: 1, Txn: 1 },
    });
  });

  it('never retries a write that may have been applied', async () => {
    const bad = await startFakeServer(noLeader);
    const good = await startFakeServer(undefined);
    for (const write of [
      (client: Client) => client.put('a', 'b'),
      (client: Client) => client.delete('a'),
      (client: Client) => client.compact(5),
      (client: Client) =>
        client.txn({ failure: [{ request_delete_range: { key: 'a', range_end: '', prev_kv: false } }] }),
    ]) {
      await expect(write(connect(bad.endpoint, good.endpoint))).rejects.toMatchObject({ code: 'NoLeader' });
    }
    expect(bad.asked).toEqual({ Put: 1, DeleteRange: 1, Compact: 1, Txn: 1 });
    expect(good.asked).toEqual({});
  });

  it("gives up after the dial timeout with the server's error", async () => {
    const bad = await startFakeServer(noLeader);
    await expect(connect(bad.endpoint).get('a')).rejects.toMatchObject({ code: 'NoLeader' });
    expect(bad.asked.Range).toBeGreaterThan(1);
  });

  it('does not retry a rejected request', async () => {
    const bad = await startFakeServer({ code: grpc.status.INVALID_ARGUMENT, details: 'no' });
    const error = await connect(bad.endpoint)
      .get('a')
      .catch((reason: unknown) => reason);
    expect(error).toMatchObject({ code: 'Other', status: 3, message: 'no' });
    expect(error).toBeInstanceOf(RosterError);
    expect(bad.asked).toEqual({ Range: 1 });
  });

  it('does not retry a watch that the server does not implement', async () => {
    const { endpoint } = await startFakeServer(undefined);
    await expect(connect(endpoint).watch('a').next()).rejects.toMatchObject({ status: grpc.status.UNIMPLEMENTED });
  });
});

describe('an unresponsive endpoint', () => {
  it('is not used for the next call', async () => {
    const [first, second] = [await startFakeServer(undefined), await startFakeServer(undefined)];
    const proxy = await startFaultProxy(first.endpoint);
    try {
      const client = connect(proxy.endpoint, second.endpoint);
      await client.get('a');
      proxy.silent = true;
      await expect(client.put('a', 'b', { timeoutMs: 200 })).rejects.toMatchObject({ kind: 'unreachable' });
      await client.put('a', 'b', { timeoutMs: 30_000 });
      expect(second.asked).toEqual({ Put: 1 });
    } finally {
      await proxy.close();
    }
  });

  it.each(['context deadline exceeded', 'context canceled', 'raft proposal dropped', 'raft: stopped'])(
    'is treated as unreachable if it returns UNKNOWN with "%s", as etcd 3.4 does',
    async (details) => {
      const bad = await startFakeServer({ code: grpc.status.UNKNOWN, details });
      const good = await startFakeServer(undefined);
      const client = connect(bad.endpoint, good.endpoint);
      await expect(client.put('a', 'b')).rejects.toMatchObject({ kind: 'unreachable' });
      await client.put('a', 'b');
      expect({ bad: bad.asked, good: good.asked }).toEqual({ bad: { Put: 1 }, good: { Put: 1 } });
    },
  );

  it('is skipped for the next login', async () => {
    const client = new Client({
      endpoints: [await startAuthServer({ code: grpc.status.UNAVAILABLE }), await startAuthServer(null)],
      user: 'u',
      password: 'p',
      timeoutMs: 30_000,
    });
    clients.push(client);
    await expect(client.get('a')).rejects.toMatchObject({ kind: 'unreachable' });
    expect(await client.get('a')).toBeUndefined();
  });

  it('is skipped after a failed lease renewal or streaming call', async () => {
    const noLeader = { code: grpc.status.UNAVAILABLE, details: 'etcdserver: no leader' };
    const [bad, good] = [await startFakeServer(noLeader), await startFakeServer(undefined)];
    const calls: ((client: Client) => Promise<unknown>)[] = [
      (client) => client.leaseKeepAliveOnce(1n),
      (client) => client.answers(rpcs.range, { key: 'a' }).next(),
    ];
    for (const call of calls) {
      const client = connect(bad.endpoint, good.endpoint);
      await expect(call(client)).rejects.toBeInstanceOf(RosterError);
      await client.put('a', 'b');
    }
    expect(good.asked).toEqual({ Put: 2 });
  });
});

describe('enqueuing an item', () => {
  it('waits for a server only until its timeout', async () => {
    const late = new WorkQueue(connect('127.0.0.1:1'), 'jobs').put('x', { timeoutMs: 600 });
    await expect(late).rejects.toMatchObject({
      kind: 'unreachable',
      message: 'no server responded within 600 ms',
    });
  });
});

describe('a slow login', () => {
  let logins = 0;

  const startSlowAuthServer = (ms: number) => {
    logins = 0;
    return startAuthServer(null, ms, () => logins++);
  };
  const connectWithAuth = (endpoint: string, timeoutMs: number) => {
    const client = new Client({ endpoints: [endpoint], user: 'u', password: 'p', dialTimeoutMs: 1_000, timeoutMs });
    clients.push(client);
    return client;
  };

  it('is bounded by the call timeout rather than the dial timeout', async () => {
    expect(await connectWithAuth(await startSlowAuthServer(1_500), 30_000).get('a')).toBeUndefined();
  });

  it('is shared by concurrent calls, each with its own timeout', async () => {
    const client = connectWithAuth(await startSlowAuthServer(500), 30_000);
    await Promise.all(Array.from({ length: 5 }, () => client.get('a')));
    expect(logins).toBe(1);
    const cancelled = connectWithAuth(await startSlowAuthServer(3_600_000), 30_000);
    const waitingCall = cancelled.get('a').catch(() => 'ended');
    await expect(cancelled.get('a', { signal: AbortSignal.timeout(100) })).rejects.toMatchObject({
      status: grpc.status.CANCELLED,
    });
    cancelled.close();
    expect(await waitingCall).toBe('ended');
  });

  it('is mentioned in the timeout error', async () => {
    const endpoint = await startSlowAuthServer(3_600_000);
    await expect(connectWithAuth(endpoint, 1_200).get('a')).rejects.toMatchObject({
      status: grpc.status.DEADLINE_EXCEEDED,
      message: expect.stringMatching(`^${endpoint}: authentication timed out after \\d+\\.\\d s$`),
    });
  });
});

describe('limits', () => {
  it('a list call restarts only a limited number of times after compactions', async () => {
    const details = 'etcdserver: mvcc: required revision has been compacted';
    const { endpoint, asked } = await startFakeServer({ code: grpc.status.OUT_OF_RANGE, details });
    await expect(connect(endpoint).getPrefix('a')).rejects.toMatchObject({ code: 'Compacted' });
    expect(asked).toEqual({ Range: LISTING_ATTEMPTS_MAX });
  });

  it('a client is limited to 10,000 watches', async () => {
    const client = connect('127.0.0.1:1');
    const watches = Array.from({ length: WATCHES_MAX }, () => client.watch('a'));
    expect(() => client.watch('a')).toThrow(/limited to 10000 watches/);
    await watches[0]!.return!();
    expect(() => client.watch('a')).not.toThrow();
  });

  it('a client keeps at most 10,000 leases alive', () => {
    const endpoints = new EndpointSet(['127.0.0.1:1'], undefined);
    const keeper = new LeaseKeeper(endpoints, () => Promise.resolve());
    for (let id = 1; id < KEPT_LEASES_MAX; id++) keeper.keepAlive(BigInt(id), 3_600);
    expect(() => keeper.assertHasCapacity()).not.toThrow();
    const last = keeper.keepAlive(0n, 3_600);
    expect(() => keeper.assertHasCapacity()).toThrow(/at most 10000 leases/);
    last.close();
    expect(() => keeper.assertHasCapacity()).not.toThrow();
    keeper.close();
    endpoints.close();
  });
});

describe('endpoints', () => {
  it.each([
    ['127.0.0.1:2379', false, '127.0.0.1', '127.0.0.1:2379', false],
    ['etcd-0.local', true, 'etcd-0.local', 'etcd-0.local:2379', true],
    ['http://h:1/', true, 'h', 'h:1', false],
    ['https://h:1', false, 'h', 'h:1', true],
    ['[::1]:2380', false, '[::1]', '[::1]:2380', false],
    ['https://[fe80::1]', false, '[fe80::1]', '[fe80::1]:2379', true],
  ])('are parsed: %s', (name, tls, host, target, secure) => {
    expect(parseEndpoint(name, tls)).toEqual({ host, target, secure });
  });

  it.each([
    ['unix:///run/roster.sock', false, '/run/roster.sock', false],
    ['unixs:///run/roster.sock', false, '/run/roster.sock', true],
    ['unix:/run/roster.sock', true, '/run/roster.sock', true],
    ['unix:here.sock', false, 'here.sock', false],
    ['unix://localhost:2379', false, 'localhost:2379', false],
  ])('%s is a socket file', (name, tls, path, secure) => {
    expect(parseEndpoint(name, tls)).toEqual({ host: 'localhost', target: `unix:${path}`, secure, path });
  });

  it.each(['', 'a b', 'ftp://h:1', 'h:1/path', 'h:99999', 'h:', '::1', 'http://', 'user@h:1', 'unix://', 'unix:a b'])(
    'cannot be %j',
    (name) => {
      expect(() => parseEndpoint(name, false)).toThrow(RosterError);
    },
  );

  it('must number between 1 and 64', () => {
    const connectToMany = (count: number) => () =>
      connect(...Array.from({ length: count }, (_, i) => `127.0.0.1:${i + 1}`));
    expect(connectToMany(ENDPOINTS_MAX)).not.toThrow();
    expect(connectToMany(ENDPOINTS_MAX + 1)).toThrow(/between 1 and 64 endpoints/);
    expect(connectToMany(0)).toThrow(/between 1 and 64 endpoints/);
  });
});

describe('arguments of the wrong type', () => {
  it('are rejected with an error that names the argument', async () => {
    const client = connect('127.0.0.1:1');
    const wrong = 5 as unknown as string;
    const status = grpc.status.INVALID_ARGUMENT;
    const value = { status, message: 'value must be a string or a Uint8Array, not number' };
    const key = { status, message: 'key must be a string or a Uint8Array, not number' };
    await expect(client.put('a', wrong)).rejects.toMatchObject(value);
    await expect(client.put(wrong, 'a')).rejects.toMatchObject(key);
    await expect(client.get(wrong)).rejects.toMatchObject(key);
    await expect(client.delete(wrong)).rejects.toMatchObject(key);
    expect(() => new Client({ endpoints: '127.0.0.1:1' as unknown as string[] })).toThrow(
      /^endpoints must be an array/,
    );
  });
});

describe('retry backoff', () => {
  it('grows from 50 ms to 2 s with jitter, and resets after a success', () => {
    const backoff = new Backoff();
    const delays = Array.from({ length: 50 }, () => backoff.next());
    expect(Math.min(...delays)).toBeGreaterThanOrEqual(50);
    expect(Math.max(...delays)).toBeLessThanOrEqual(2_000);
    expect(Math.min(...delays.slice(10))).toBeGreaterThanOrEqual(1_000);
    expect(new Set(delays.slice(10)).size).toBeGreaterThan(1);
    backoff.reset();
    expect(backoff.next()).toBeLessThanOrEqual(50);
  });

  it('respects custom bounds', () => {
    const backoff = new Backoff(100, 5_000);
    expect(backoff.next()).toBe(100);
    const delays = Array.from({ length: 50 }, () => backoff.next());
    expect(Math.min(...delays.slice(10))).toBeGreaterThanOrEqual(2_500);
    expect(Math.max(...delays)).toBeLessThanOrEqual(5_000);
  });

  it('ends early when its signal is aborted', async () => {
    const controller = new AbortController();
    const long = sleep(3_600_000, controller.signal);
    controller.abort();
    await long;
    await sleep(3_600_000, AbortSignal.abort());
  });
});
