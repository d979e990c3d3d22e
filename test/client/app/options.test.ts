import { fileURLToPath } from 'node:url';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import * as browser from '../../../client/browser/index.ts';
import * as rosterd from '../../../client/index.ts';
import * as embedded from '../../../server/programs/embedded/embedded.ts';

/**
 * The tables below list every exported function and method, with either a call that passes `options` or the reason it
 * takes none. A new export fails the test until it is listed, so its options cannot go unchecked.
 */
type Call = (options: object) => unknown;
const NO_OPTIONS = 'takes no options';
/** The low-level byte client is used by Roster's own commands and is typed by etcd's protobuf messages. */
const BYTE_CLIENT = 'belongs to the client for bytes';

let node: embedded.EmbeddedNode;
let client: rosterd.RosterClient<rosterd.Client>;
let browserClient: browser.BrowserClient;
const warnings: string[] = [];

beforeAll(async () => {
  node = await embedded.startNode();
  client = rosterd.connect(node.endpoint);
  browserClient = browser.connect(`http://${node.endpoint}`);
  vi.spyOn(process, 'emitWarning').mockImplementation((text) => void warnings.push(String(text)));
});
afterEach(() => void warnings.splice(0));
afterAll(async () => {
  vi.restoreAllMocks();
  client?.close();
  await node?.stop();
});

const takeJob = async () => {
  const queue = new rosterd.WorkQueue(client, 'jobs');
  await queue.put('a');
  return queue.take();
};
const ONE_LINE_FILE = fileURLToPath(new URL('password.txt', import.meta.url));
const instanceDefaults = { port: 1, address: '10.0.0.1', id: 'a' };

const clientCalls: Record<string, Call | string> = {
  byteStringToUtf8: NO_OPTIONS,
  fromByteString: NO_OPTIONS,
  keyBytes: NO_OPTIONS,
  prefixRange: NO_OPTIONS,
  readTokenFile: NO_OPTIONS,
  Client: BYTE_CLIENT,
  RosterError: NO_OPTIONS,
  RosterClient: NO_OPTIONS,
  connect: (options) => rosterd.connect({ ...options }).close(),
  key: (options) => rosterd.key('a').put('1', options),
  prefix: NO_OPTIONS,
  readTlsFiles: (options) => rosterd.readTlsFiles({}, options),
  readPasswordFile: (options) => rosterd.readPasswordFile(ONE_LINE_FILE, options),
  acquireLock: (options) => rosterd.acquireLock(client, 'a', options).then((lock) => lock.release()),
  acquireReadLock: (options) => rosterd.acquireReadLock(client, 'a', options).then((lock) => lock.release()),
  acquireWriteLock: (options) => rosterd.acquireWriteLock(client, 'a', options).then((lock) => lock.release()),
  tryLock: (options) => rosterd.tryLock(client, 'a', options).then((lock) => lock?.release()),
  withLock: (options) => rosterd.withLock(client, 'a', async () => {}, options),
  campaign: (options) => rosterd.campaign(client, 'b', 'c', options).then((office) => office.resign()),
  lead: (options) => rosterd.lead(client, 'b', 'c', async () => {}, options),
  leaderOf: (options) => rosterd.leaderOf(client, 'b', options),
  observe: NO_OPTIONS,
  meet: (options) => rosterd.meet(client, 'd', 1, options).then((participant) => participant.leave()),
  atomically: (options) => rosterd.atomically(client, async () => {}, options),
  publish: (options) => rosterd.publish(client, 'e', 'f', options),
  subscribe: NO_OPTIONS,
  'Gate.shut': (options) => new rosterd.Gate(client, 'g').shut(options),
  'Gate.open': (options) => new rosterd.Gate(client, 'g').open(options),
  'Gate.pass': (options) => new rosterd.Gate(client, 'h').pass(options),
  'Counter.add': (options) => new rosterd.Counter(client, 'i').add(1, options),
  'Counter.get': (options) => new rosterd.Counter(client, 'i').get(options),
  'Queue.put': (options) => new rosterd.Queue(client, 'j').put('k', options),
  'Queue.take': (options) => new rosterd.Queue(client, 'j').take(options),
  'Queue.size': (options) => new rosterd.Queue(client, 'j').size(options),
  WorkQueue: (options) => new rosterd.WorkQueue(client, 'l', options),
  'WorkQueue.put': (options) => new rosterd.WorkQueue(client, 'l').put('m', options),
  'WorkQueue.take': async (options) => (await new rosterd.WorkQueue(client, 'l').take(options)).done(),
  'WorkQueue.size': (options) => new rosterd.WorkQueue(client, 'l').size(options),
  'WorkQueue.close': NO_OPTIONS,
  'RosterClient.get': (options) => client.get('a', options),
  'RosterClient.getBytes': (options) => client.getBytes('a', options),
  'RosterClient.getEntry': (options) => client.getEntry('a', options),
  'RosterClient.put': (options) => client.put('a', '1', options),
  'RosterClient.delete': (options) => client.delete('a', options),
  'RosterClient.list': (options) => client.list('a', options).toArray(),
  'RosterClient.transaction': (options) => client.transaction({ ...options }, options),
  'RosterClient.history': (options) => client.history('a', options).next(),
  'RosterClient.watch': (options) => client.watch('a', options).return(),
  'RosterClient.config': async (options) => (await client.config('a', options)).close(),
  'RosterClient.resolve': async (options) => {
    const service = await client.resolve('a', options);
    service.close();
    expect(() => service.pick(options)).toThrow('no available instances');
  },
  'RosterClient.register': async (options) => {
    const registration = await client.register('a', { ...instanceDefaults, ...options });
    await registration.update(options);
    await registration.close();
  },
  'RosterClient.keep': async (options) => (await client.keep('n', 'o', options)).close(),
  'RosterClient.lease': async (options) => (await client.lease(5, options)).revoke(),
  'RosterClient.namespace': NO_OPTIONS,
  'RosterClient.close': NO_OPTIONS,
  'proclaim and resign': async (options) => {
    const office = await rosterd.campaign(client, 'p', 'q');
    await office.proclaim('r', options);
    await office.resign();
  },
  'done and release': async (options) => {
    await (await takeJob()).release(options);
    await (await takeJob()).done(options);
  },
};
const browserCalls: Record<string, Call | string> = {
  StoreError: NO_OPTIONS,
  BrowserClient: NO_OPTIONS,
  connect: (options) => browser.connect({ ...options }),
  'BrowserClient.get': (options) => browserClient.get('a', options),
  'BrowserClient.getEntry': (options) => browserClient.getEntry('a', options),
  'BrowserClient.put': (options) => browserClient.put('a', '1', options),
  'BrowserClient.delete': (options) => browserClient.delete('a', options),
  'BrowserClient.list': (options) => browserClient.list('a', options).next(),
  'BrowserClient.history': (options) => browserClient.history('a', options).next(),
  'BrowserClient.watch': (options) => browserClient.watch('a', options).return(undefined),
};
const embeddedCalls: Record<string, Call | string> = {
  startNode: async (options) => (await embedded.startNode(options)).stop(),
  startCluster: async (options) => (await embedded.startCluster({ size: 1, ...options })).stop(),
};

/** Lists a module's functions and class methods, excluding the methods of the byte client. */
function listFunctions(module: object): string[] {
  return Object.entries(module).flatMap(([name, value]) => {
    if (typeof value !== 'function') return [];
    if (name === 'Client' || !/^class\b/.test(String(value))) return [name];
    const methods = Object.getOwnPropertyNames(value.prototype).filter((method) => method !== 'constructor');
    return methods
      .filter((method) => typeof Reflect.get(value.prototype, method) === 'function')
      .map((method) => `${name}.${method}`);
  });
}

describe.each([
  ['rosterd', rosterd, clientCalls],
  ['rosterd/browser', browser, browserCalls],
  ['rosterd/embedded', embedded, embeddedCalls],
] as const)('%s options', (_, module, table) => {
  it('are covered for every function and method', () => {
    const errors = ['RosterError.kind'];
    expect(listFunctions(module).filter((name) => !(name in table) && !errors.includes(name))).toEqual([]);
  });

  const calls = Object.entries(table).filter((entry): entry is [string, Call] => typeof entry[1] === 'function');
  it.each(calls)('%s ignores an unknown option with a warning', async (name, call) => {
    await call({ [`harmless ${name}`]: true, signal: undefined });
    expect(warnings.join('\n')).toContain(`ignores the unknown option "harmless ${name}"`);
  });
});

describe('a misnamed option', () => {
  const expectRejection = async (work: () => unknown, text: string) => {
    const error = await Promise.resolve()
      .then(work)
      .catch((reason: unknown) => reason);
    expect(error).toMatchObject({ kind: 'refused', message: text });
  };
  const put = (options: object) => () => client.put('x', '1', options);

  it('is rejected if ignoring it would write the wrong data', async () => {
    await expectRejection(put({ ttlSeconds: 5 }), 'put has no option "ttlSeconds"; use ttl');
    await expectRejection(put({ leaseId: 5n }), 'put has no option "leaseId"; use lease');
    await expectRejection(put({ ifrevision: 0 }), 'put has no option "ifrevision"; use ifRevision');
    await expectRejection(
      () => client.delete('x', { prefx: true } as object),
      'delete has no option "prefx"; use prefix',
    );
    const then = Object.fromEntries([['then', [rosterd.key('x').put('1')]]]);
    await expectRejection(() => client.transaction(then), 'transaction has no option "then"; use do');
    await expectRejection(
      () => rosterd.connect({ endpoint: 'a:1' } as object),
      'connect has no option "endpoint"; use endpoints',
    );
    await expectRejection(
      () => browserClient.put('x', '1', { expires: 5, lease: 1n } as object),
      'put has no option "lease"; use ttl',
    );
    const bytes = client.etcd;
    await expectRejection(() => bytes.put('x', '1', { ttl: 5 } as object), 'put has no option "ttl"; use lease');
    await expectRejection(
      () => bytes.put('x', '1', { ifRevision: 0 } as object),
      'put has no option "ifRevision"; use txn',
    );
    expect(await client.get('x')).toBeUndefined();
  });

  it('otherwise triggers a single warning', async () => {
    for (let i = 0; i < 2; i++) await rosterd.withLock(client, 'y', async () => {}, { ttl: 3 } as object);
    expect(warnings).toEqual(['acquireLock ignores the unknown option "ttl"; use ttlSeconds']);
  });
});

describe('put', () => {
  it('supports a TTL, a condition and a lease, like the browser client', async () => {
    const leases = async () => (await client.etcd.leases()).leases.length;
    await client.put('ttl', '1', { ttl: 60 });
    const before = await leases();
    const { lease } = (await client.getEntry('ttl'))!;
    expect((await client.etcd.leaseTimeToLive(lease!)).grantedTTL).toBe(60);
    const first = await client.put('once', '1', { ifRevision: 0 });
    const failed = { code: 'ConditionFailed', kind: 'refused' };
    await expect(client.put('once', '2', { ifRevision: 0, ttl: 60 })).rejects.toMatchObject({
      ...failed,
      message: `condition not met: once is at revision ${first} (expected revision 0); read the key again and retry`,
    });
    expect(await leases()).toBe(before);
    await client.put('once', '2', { ifRevision: first });
    await expect(client.delete('once', { ifRevision: first })).rejects.toMatchObject(failed);
    const pendingLease = client.lease(60);
    await client.put('promised', '1', { lease: pendingLease });
    const { id } = await pendingLease;
    for (const form of [id, await pendingLease, id.toString(16), `0x${id.toString(16)}`]) {
      await client.put('leased', '1', { lease: form });
      expect((await client.getEntry('leased'))?.lease).toBe(id);
    }
    await (await pendingLease).revoke();
    expect(await client.get('promised')).toBeUndefined();
    await expect(client.put('a', '1', { ttl: 5, lease: id })).rejects.toThrow('ttl and lease cannot be used together');
    await expect(client.put('a', '1', { ttl: 0 })).rejects.toThrow('ttl must be a positive whole number of seconds');
    await expect(client.put('a', '1', { lease: '1234567890123456' })).rejects.toThrow('use 0x1234567890123456');
    expect(() => rosterd.key('a').put('1', { lease: client.lease(1) as never })).toThrow('await it first');
    expect(
      await client
        .namespace('once')
        .put('', '3', { ttl: 60 })
        .catch(({ kind }) => kind),
    ).toBe('refused');
    expect(
      await client
        .namespace('on')
        .put('ce', '3', { ttl: 60, ifRevision: 0 })
        .catch(({ code }) => code),
    ).toBe('ConditionFailed');
  });

  it('writes to the cluster specified by `url`', async () => {
    const other = rosterd.connect({ url: `http://${node.endpoint}` });
    await other.put('url', '1');
    expect(await client.get('url')).toBe('1');
    other.close();
  });
});
