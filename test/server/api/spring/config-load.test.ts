/** CPU and memory use of `/config` and the other HTTP watches with many clients, and per-request limits. */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of Spring
import { setMaxListeners } from 'node:events';
import * as fc from 'fast-check';
import { Hono } from 'hono';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { parse } from 'yaml';
import { rosterError } from '../../../../core/errors.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import { PutRequest } from '../../../../core/wire/messages.ts';
import { DEPTH_MAX } from '../../../../lib/formats/depth.ts';
import { writeJson, writeYaml } from '../../../../model/config/writers.ts';
import { mountGateway } from '../../../../server/api/gateway/gateway.ts';
import { createKvApp } from '../../../../server/api/kv/app.ts';
import { ReadBudget } from '../../../../server/api/rpc/read-budget.ts';
import { createConfigApp } from '../../../../server/api/spring/app.ts';
import { PLACEHOLDERS_MAX } from '../../../../server/api/spring/placeholders.ts';
import { buildTree, CONTAINERS_MAX } from '../../../../server/api/spring/properties.ts';
import { KEYS_MAX } from '../../../../server/api/spring/sources.ts';
import { SlicedWorkQueue, type Work } from '../../../../server/api/spring/work-queue.ts';
import { mountV2, type V2Options } from '../../../../server/api/v2/mount.ts';
import { RpcHarness } from '../rpc/harness.ts';

const MIB = 2 ** 20;

let harness: RpcHarness;
let app: Hono;
let budget: ReadBudget;
let settleTimer: NodeJS.Timeout;
let controller: AbortController;
let countReads: () => number;

beforeEach(() => {
  budget = new ReadBudget({ bytesMax: 256 * MIB, waitMs: 600_000, queuedReadsMax: 1000 });
  harness = new RpcHarness({ reads: budget });
  const options = { context: harness.context, methods: harness.methods };
  app = new Hono().route('/', createConfigApp(options));
  app.route('/', createKvApp({ ...options, maxRequestBytes: MIB, gateway: true }));
  mountGateway(app, harness.methods, MIB, undefined);
  mountV2(app, { ...options, stats: {} as V2Options['stats'] });
  controller = new AbortController();
  setMaxListeners(0, controller.signal);
  settleTimer = setInterval(() => harness.settle(), 1);
  const spy = vi.spyOn(harness.context.machine, 'rangeReader');
  countReads = () => spy.mock.calls.filter(([{ key }]) => key === '/config/web/').length;
});
afterEach(() => {
  controller.abort();
  clearInterval(settleTimer);
  vi.restoreAllMocks();
});

function put(values: Record<string, string>): void {
  const puts = Object.entries(values).map(([name, value]) => ({
    request_put: { ...createDefaultMessage(PutRequest), key: `/config/web/${name}`, value: Buffer.from(value) },
  }));
  for (let i = 0; i < puts.length; i += 100) harness.ok('/etcdserverpb.KV/Txn', { success: puts.slice(i, i + 100) });
}
const generateEntries = (count: number, entry: (i: number) => [string, string]) =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => entry(i)));
const putLarge = () => {
  for (const name of ['a', 'b', 'c']) put({ [name]: 'x'.repeat(MIB / 2) });
};

const send = async (path: string, init: RequestInit = {}) =>
  app.fetch(new Request(`http://localhost${path}`, { signal: controller.signal, ...init }), {});
const get = (path = 'web-default.json', init?: RequestInit) => send(`/config/${path}`, init);
const getEtag = async () => (await get(undefined, { method: 'HEAD' })).headers.get('etag')!;
const poll = (etag: string) => get(`web-default.json?wait=300`, { headers: { 'If-None-Match': etag } });
const waitUntil = (condition: () => boolean) => vi.waitUntil(condition, { timeout: 60_000, interval: 5 });
const isWatching = () => harness.context.machine.hub.watcherMemoryBytes > 0;

describe('/config long polls', () => {
  it('share one read and one response, and hold no memory while waiting', async () => {
    putLarge();
    const etag = await getEtag();
    const polls = [poll(etag)];
    await waitUntil(() => countReads() === 2 && budget.reservedBytes === 0);
    polls.push(...Array.from({ length: 30 }, () => poll(etag)));
    await harness.settleAsync();
    expect([countReads(), budget.reservedBytes]).toEqual([2, 0]);

    put({ port: '80' });
    const [last, ...others] = await Promise.all(polls);
    expect(countReads()).toBe(3);
    for (const response of others) await response.body!.cancel();
    expect(budget.reservedBytes).toBeGreaterThan(1.5 * MIB);
    expect(budget.reservedBytes).toBeLessThan(4 * MIB);
    expect(await last!.json()).toMatchObject({ port: '80' });
    expect([budget.reservedBytes, isWatching()]).toEqual([0, false]);
  });

  it('confirm with a quorum that nothing has changed before returning 304', async () => {
    put({ port: '1' });
    const init = { headers: { 'If-None-Match': await getEtag() } };
    expect((await get('web-default.json?wait=1', init)).status).toBe(304);
    const { node } = harness.context;
    const read = node.linearizableRead.bind(node);
    vi.spyOn(node, 'linearizableRead')
      .mockImplementation((done) => done(rosterError('NoLeader')))
      .mockImplementationOnce(read);
    expect((await get('web-default.json?wait=2', init)).status).toBe(503);
  });

  it('never cause another request to miss an acknowledged write', async () => {
    put({ port: '1' });
    const etag = await getEtag();
    const waiting = poll(etag);
    await waitUntil(() => countReads() === 2);
    put({ port: '2' });
    expect(await (await get(undefined, { headers: { 'If-None-Match': etag } })).json()).toEqual({ port: '2' });
    expect(await (await waiting).json()).toEqual({ port: '2' });
  });

  it('wait for the read budget and release everything when their clients disconnect', async () => {
    putLarge();
    const taken = budget.share();
    taken.grow(256 * MIB);
    const unread = get();
    const abandoned = new AbortController();
    const cancelled = get('web-other.json', { signal: abandoned.signal });
    await waitUntil(() => budget.queueLength === 2);
    abandoned.abort();
    await cancelled;
    expect([budget.queueLength, countReads()]).toEqual([1, 0]);
    taken.release();
    const response = await unread;
    expect(budget.reservedBytes).toBeGreaterThan(0);
    controller.abort();
    expect([budget.reservedBytes, isWatching()]).toEqual([0, false]);
    await response.body!.cancel();
  });

  it('are not shared between users, and send nothing after a permission is revoked', async () => {
    const auth = (method: string, request: object = {}) => harness.ok(`/etcdserverpb.Auth/${method}`, request);
    put({ port: '1' });
    const etag = await getEtag();
    for (const name of ['root', 'web']) {
      auth('UserAdd', { name, options: { no_password: true } });
      auth('RoleAdd', { name });
      auth('UserGrantRole', { user: name, role: name });
    }
    auth('RoleGrantPermission', { name: 'web', perm: { permType: 0, key: '/config/', range_end: '/config0' } });
    auth('AuthEnable');
    vi.spyOn(harness.context.security.tokens, 'identify').mockImplementation((user, done) =>
      done({ user, revision: undefined }),
    );
    const [root, web] = ['root', 'web'].map((user) =>
      get('web-default.json?wait=300', { headers: { 'If-None-Match': etag, 'X-Config-Token': user } }),
    );
    await waitUntil(() => countReads() === 3);
    const asRoot = (path: string, request: object) => expect(harness.code(path, request, { token: 'root' })).toBe('ok');
    asRoot('/etcdserverpb.Auth/UserRevokeRole', { name: 'web', role: 'web' });
    asRoot('/etcdserverpb.KV/Put', { key: '/config/web/port', value: Buffer.from('2') });
    expect([(await root!).status, (await web!).status]).toEqual([200, 403]);
  });
});

it('yields to the event loop during a long job and between short jobs', async () => {
  let nowMs = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  let [steps, longest] = [0, 0];
  function* work(length: number): Work<void> {
    for (let i = 0; i < length; i++) {
      nowMs++;
      if (steps++ === 0) {
        queueMicrotask(() => {
          steps = 0;
        });
      }
      longest = Math.max(longest, steps);
      yield;
    }
  }
  const queue = new SlicedWorkQueue(harness.context);
  await Promise.all(
    [100, ...Array<number>(100).fill(1)].map((length) => queue.run(work(length), { cancelled: false })),
  );
  expect([nowMs, longest]).toEqual([200, 5]);
});

function runToCompletion<T>(work: Work<T>): T {
  for (;;) {
    const step = work.next();
    if (step.done) return step.value;
  }
}

describe('a request to /config', () => {
  async function expectError(path: string, status: number, text: string): Promise<void> {
    const response = await get(path);
    expect([response.status, await response.text()]).toEqual([status, expect.stringContaining(text)]);
    expect(budget.reservedBytes).toBe(0);
  }

  it('limits the depth of JSON and YAML', async () => {
    put({ [`${'a/'.repeat(DEPTH_MAX - 1)}a`]: '1' });
    expect((await get('web-default.yaml')).status).toBe(200);
    put({ [`${'b.'.repeat(DEPTH_MAX)}b`]: '1' });
    for (const format of ['json', 'yaml']) await expectError(`web-default.${format}`, 400, 'more than 100 levels');
    expect((await get('web-default.properties')).status).toBe(200);
  });

  it('limits the number of maps and lists in a document', async () => {
    put(generateEntries(CONTAINERS_MAX / 50 + 1, (i) => [`k${i}${'/a'.repeat(50)}`, '']));
    await expectError('web-default.json', 413, '200000 maps and lists');
  });

  it('limits the number of keys', async () => {
    vi.spyOn(harness.context.machine.store, 'knownCount').mockImplementation((key) =>
      key === '/config/web/' ? KEYS_MAX + 1 : 0,
    );
    await expectError('web/default', 413, '100000 keys');
  });

  it('limits the total size of key names', async () => {
    for (let i = 0; i < 16; i++) put({ [`${i}${'k'.repeat(MIB / 2)}`]: '' });
    await expectError('web/default', 413, '8 MiB of names');
  });

  it('limits the size of the response', async () => {
    for (let i = 0; i < 12; i++) put({ [`${i}${'\x01'.repeat(MIB / 2)}`]: '' });
    for (let i = 0; i < 12; i++) put({ [`k${i}`]: '\x01'.repeat(MIB / 2) });
    await expectError('web-default.json', 413, 'exceeds the 64 MiB limit');
  });

  it.each([
    ['too deeply nested', `${'${'.repeat(200_000)}${'}'.repeat(200_000)}`],
    ['200000 placeholders', '${}'.repeat(PLACEHOLDERS_MAX + 1)],
  ])('limits placeholder expansion: %s', async (text, value) => {
    put({ value });
    await expectError('web-default.json', 400, text);
    expect((await get('web-default.json?resolvePlaceholders=false', { method: 'HEAD' })).status).toBe(200);
  });

  it('returns the same strings in JSON, YAML 1.1 and YAML 1.2', async () => {
    const words = [
      '0',
      '1',
      '2',
      'a',
      'y',
      'No',
      'null',
      '~',
      '<<',
      'e3',
      '_',
      '1e3',
      '-',
      '__proto__',
      'k'.repeat(1100),
    ];
    const text = fc.oneof(fc.constantFrom(...words, '\x85\u2028\ufeff'), fc.string(), fc.string({ unit: 'binary' }));
    const name = fc.array(text, { minLength: 1, maxLength: 3 }).map((parts) => parts.join('.'));
    await fc.assert(
      fc.property(fc.array(fc.tuple(name, text), { maxLength: 6 }), (properties) => {
        const tree = runToCompletion(
          buildTree(
            properties.map(([key, value]) => ({ key, name: key, value })),
            new Map(properties),
          ),
        );
        const json = JSON.stringify(JSON.parse([...writeJson(tree)].join('')));
        const yaml = [...writeYaml(tree)].join('');
        for (const version of ['1.1', '1.2'] as const) expect(JSON.stringify(parse(yaml, { version }))).toBe(json);
      }),
    );
  });

  it('preserves surrogate pairs in a long value', async () => {
    const value = `x${'\u{1f600}'.repeat(40_000)}`;
    put({ value });
    expect(await (await get('web-default.properties')).text()).toBe(`value: ${value}\n`);
  });
});

describe('HTTP watchers of the same change', () => {
  const create_request = { key: btoa('/config/web/port') };

  /** Returns the first chunk that contains the value. */
  async function readEvent(response: Response): Promise<Uint8Array> {
    for await (const chunk of response.body as unknown as AsyncIterable<Uint8Array>) {
      if (/"value"/.test(Buffer.from(chunk).toString())) return chunk;
    }
    throw new Error('the watch ended without an event');
  }

  it.each<[string, RequestInit]>([
    ['/kv//config/web/port?watch', {}],
    ['/v2/keys/config/web/port?wait=true', {}],
    ['/v3/watch', { method: 'POST', body: JSON.stringify({ create_request }) }],
  ])('share one buffer on %s', async (path, init) => {
    const responses = await Promise.all([send(path, init), send(path, init)]);
    put({ port: '80' });
    const [first, second] = await Promise.all(responses.map(readEvent));
    expect(first).toBe(second);
  });

  it('each receive their own format and fields', async () => {
    put({ port: '1' });
    const path = '/kv//config/web/port?watch';
    const events = { headers: { Accept: 'text/event-stream' } };
    const responses = await Promise.all([
      send(path),
      send(`${path}&authors`),
      send(`${path}&prev`),
      send(path, events),
    ]);
    put({ port: '2' });
    const chunks = await Promise.all(responses.map(readEvent));
    expect(new Set(chunks.map((chunk) => Buffer.from(chunk).toString())).size).toBe(4);
  });
});

it('releases the read budget after a HEAD request for a large v2 directory', async () => {
  putLarge();
  expect((await send('/v2/keys/config?recursive=true', { method: 'HEAD' })).status).toBe(200);
  expect(budget.reservedBytes).toBe(0);
});
