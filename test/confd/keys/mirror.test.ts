import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { DEFAULT_PAGE_SIZE } from '../../../client/kv/pages.ts';
import { EnvironmentBackend } from '../../../confd/keys/backends/environment.ts';
import { BackendKeySource } from '../../../confd/keys/backends/listed-keys.ts';
import { MergedKeySource } from '../../../confd/keys/backends/merged-keys.ts';
import type { TreeChange } from '../../../confd/keys/key-tree.ts';
import { Mirror } from '../../../confd/keys/mirror.ts';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { PUBLISHED_PREFIX } from '../../../model/renderer-report.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { createStallingClient, type StallingClient } from '../stalling-client.ts';

describe('Mirror with a real store', () => {
  let store: EmbeddedStore;
  let client: Client;
  let network: StallingClient;
  let mirror: Mirror;
  const seen: TreeChange[] = [];
  let rewrites: (readonly string[] | undefined)[];
  const neverAborted = new AbortController().signal;

  beforeAll(async () => {
    store = await startEmbedded();
    client = new Client({ endpoints: [store.endpoint] });
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });
  afterEach(async () => {
    network.release();
    await mirror.close();
    await client.delete('/', { prefix: true });
  });

  function startMirror(scopes: string[], watch = true): Mirror {
    network = createStallingClient(client);
    mirror = new Mirror(network, silentLogger, { watch });
    seen.length = 0;
    mirror.onChange((changes) => seen.push(...changes));
    rewrites = [];
    mirror.onRewrite((keys) => rewrites.push(keys));
    mirror.setScopes(scopes);
    return mirror;
  }
  const readContent = () =>
    Object.fromEntries([...mirror.tree.keysUnder('')].sort().map((key) => [key, mirror.tree.node(key)?.value]));
  const awaitSnapshot = (scopes: string[]) => mirror.snapshot(scopes, neverAborted, () => readContent());

  it('lists keys, watches for changes, and reports only keys that actually changed', async () => {
    await client.put('/a/1', 'x');
    startMirror(['/a']);
    expect(await awaitSnapshot(['/a'])).toEqual({ '/a/1': 'x' });
    seen.length = 0;
    await client.put('/a/1', 'x');
    await client.put('/a/2', 'y');
    await client.delete('/a/1');
    await client.put('/a', 'self');
    await expect.poll(readContent).toEqual({ '/a': 'self', '/a/2': 'y' });
    expect(seen.map((change) => change.key)).toEqual(['/a/2', '/a/1', '/a']);
  });

  it('reports the writes that change only revisions, except for status reports', async () => {
    await client.put('/a/1', 'x');
    startMirror(['']);
    await awaitSnapshot(['']);
    for (const key of ['/a/1', '/a//unclean', `${PUBLISHED_PREFIX}host/a.toml`, '/a/2']) await client.put(key, 'x');
    await expect.poll(readContent).toEqual({ '/a/1': 'x', '/a/2': 'x' });
    expect(rewrites.flat()).toEqual(['/a/1', '/a//unclean']);
  });

  it('reports a change that another source shadows as a rewrite', async () => {
    await client.put('/a/1', 'x');
    const environment = new BackendKeySource(new EnvironmentBackend({ A_1: 'y' }), silentLogger, { watch: true });
    const merged = new MergedKeySource([startMirror([]), environment]);
    merged.setScopes(['/a']);
    await merged.snapshot(['/a'], neverAborted, () => {});
    const reported: unknown[] = [];
    merged.onRewrite((keys) => reported.push(keys));
    for (const value of ['x', 'z']) await client.put('/a/1', value);
    await expect.poll(() => reported).toEqual([['/a/1'], ['/a/1']]);
    await environment.close();
  });

  it('lists many scopes at one revision and retains unchanged scopes', async () => {
    const scopes = Array.from({ length: 50 }, (_, i) => `/s${i}`);
    const pairs = (names: string[]) => Object.fromEntries(names.map((scope) => [`${scope}/k`, scope]));
    await Promise.all(scopes.map((scope) => client.put(`${scope}/k`, scope)));
    startMirror(scopes.slice(0, 40));
    expect(await awaitSnapshot(scopes)).toEqual(pairs(scopes.slice(0, 40)));
    mirror.setScopes(scopes.slice(20));
    expect(mirror.revisionOf(scopes.slice(20, 40))).toBeGreaterThan(0);
    expect(await awaitSnapshot(scopes)).toEqual(pairs(scopes.slice(20)));
  });

  it.each([
    ['together', false, 2],
    ['separately if the store rejects the transaction', true, 33],
  ])('lists small ranges %s, at the revision of the first range', async (_name, isRejected, reads) => {
    const scopes = Array.from({ length: 33 }, (_, i) => `/s${10 + i}`);
    const keys = [...scopes.map((scope) => `${scope}/k`), ...Array.from({ length: 100 }, (_, i) => `/s20/${i}`)];
    await Promise.all(keys.map((key) => client.put(key, 'old')));
    startMirror(scopes, false);
    network.txn = async ({ success = [] }) => {
      await client.put('/s40/k', 'new');
      return client.txn({ success: isRejected ? Array(10).fill(success).flat() : success });
    };
    await mirror.refresh(neverAborted);
    expect(readContent()).toEqual(Object.fromEntries(keys.map((key) => [key, 'old'])));
    expect(network.rangeCalls).toBe(reads);
  });

  it('ignores keys that merely share a string prefix with the scope', async () => {
    startMirror(['/foo']);
    await awaitSnapshot(['/foo']);
    for (const key of ['/foobar/x', '/foo-bar', '/foo.d/x', '/fo', '/foo/', '/foo//x', '/foo/../x'])
      await client.put(key, '1');
    await client.put('/foo/end', '1');
    await expect.poll(() => seen.map((change) => change.key)).toEqual(['/foo/end']);
    expect(readContent()).toEqual({ '/foo/end': '1' });
  });

  it('keeps unusual keys and binary values unchanged', async () => {
    const keys = ['/h/__proto__', '/h/constructor/prototype', '/h/é😀', '/h/{{x}}'];
    for (const key of keys) await client.put(key, `v${key}`);
    await client.put('/h/bytes', Uint8Array.of(0xff, 0));
    await client.put(Buffer.from('/h/\xff', 'latin1'), 'no text');
    startMirror(['/h']);
    const all = await awaitSnapshot(['/h']);
    expect(Object.keys(all)).toHaveLength(5);
    for (const key of keys) expect(mirror.tree.node(key)?.value).toBe(`v${key}`);
    expect(mirror.tree.node('/h/bytes')?.value).toEqual(Uint8Array.of(0xff, 0));
  });

  it('paginates, and reduces the page size if the store rejects it', async () => {
    const total = DEFAULT_PAGE_SIZE + 1;
    for (let offset = 0; offset < total; offset += 100) {
      await Promise.all(
        Array.from({ length: Math.min(100, total - offset) }, (_, i) => client.put(`/p/${offset + i}`, 'x')),
      );
    }
    startMirror(['/p'], false);
    await mirror.refresh(neverAborted);
    expect(mirror.tree.size).toBe(total);
    await mirror.close();
    startMirror(['/p'], false);
    const limits: number[] = [];
    const { range } = network;
    network.range = (request, options) => {
      limits.push(request.limit!);
      if (request.limit! > 300) return Promise.reject(otherError(GrpcStatus.RESOURCE_EXHAUSTED, 'too large'));
      return range(request, options);
    };
    await mirror.refresh(neverAborted);
    expect(mirror.tree.size).toBe(total);
    expect(limits.slice(0, 2)).toEqual([1_000, 250]);
  });

  it('relists after a compaction and reports only the differences', async () => {
    await client.put('/c/stays', '1');
    await client.put('/c/goes', '1');
    await client.put('/c/changes', '1');
    startMirror(['/c']);
    // Delay the watch that follows the list until its start revision has been compacted.
    const { watch } = network;
    let reconnect = () => {};
    const connected = new Promise<void>((resolve) => {
      reconnect = resolve;
    });
    let watches = 0;
    network.watch = (key, options) => {
      watches++;
      return (async function* () {
        await connected;
        yield* watch(key, options);
      })();
    };
    await awaitSnapshot(['/c']);
    seen.length = 0;
    await client.put('/c/changes', 'lost');
    await client.delete('/c/goes');
    await client.put('/c/changes', '2');
    const { header } = await client.put('/c/new', '1');
    await client.compact(header!.revision);
    reconnect();
    await expect.poll(readContent).toEqual({ '/c/stays': '1', '/c/changes': '2', '/c/new': '1' });
    expect(seen.map((change) => change.key).sort()).toEqual(['/c/changes', '/c/goes', '/c/new']);
    expect(rewrites).toEqual([undefined]);
    await client.put('/c/last', '1');
    await expect.poll(() => mirror.tree.node('/c/last')?.value).toBe('1');
    expect(watches).toBe(2);
  });

  it('reads multiple ranges at one revision, even if a watch lags', async () => {
    startMirror(['/a', '/z']);
    await awaitSnapshot(['/a', '/z']);
    const put = (key: string, value: string) => ({
      request_put: {
        key,
        value: Buffer.from(value),
        lease: 0n,
        prev_kv: false,
        ignore_value: false,
        ignore_lease: false,
      },
    });
    let writing = true;
    const writer = (async () => {
      for (let n = 1; writing; n++) {
        if (n % 3 === 0) network.hold(n % 2 === 0 ? '/a' : '/z');
        else network.release();
        await client.txn({ compare: [], success: [put('/a/n', `${n}`), put('/z/n', `${n}`)], failure: [] });
      }
    })();
    const pairs = new Map<string, unknown[]>();
    while (pairs.size < 20) {
      await new Promise(setImmediate);
      const pair = await mirror.snapshot(['/a', '/z'], neverAborted, (tree) =>
        ['/a/n', '/z/n'].map((n) => tree.node(n)?.value),
      );
      pairs.set(pair.join(), pair);
    }
    writing = false;
    await writer;
    for (const [a, z] of pairs.values()) expect(a).toBe(z);
  });

  it('does not wait forever for a stuck watch', async () => {
    startMirror(['/a', '/z']);
    await awaitSnapshot(['/a', '/z']);
    network.hold('/z');
    await client.put('/z/n', '1');
    await client.put('/z/n', '2');
    await client.put('/a/n', '1');
    await expect.poll(() => mirror.tree.node('/a/n')?.value).toBe('1');
    expect(await awaitSnapshot(['/a', '/z'])).toEqual({ '/a/n': '1', '/z/n': '2' });
    // The late events are already reflected in the list.
    seen.length = 0;
    network.release();
    await client.put('/z/end', '1');
    await expect.poll(() => seen.map((change) => change.key)).toEqual(['/z/end']);
  });

  it('sends no additional requests for a single range', async () => {
    startMirror(['/a']);
    await awaitSnapshot(['/a']);
    const before = network.rangeCalls;
    for (let i = 0; i < 5; i++) await client.put('/a/n', `${i}`);
    await expect.poll(readContent).toEqual({ '/a/n': '4' });
    await awaitSnapshot(['/a']);
    expect(network.rangeCalls).toBe(before);
  });

  it('adds and removes scopes at runtime', async () => {
    for (const key of ['/a/1', '/b/1', '/b/sub/1', '/c/1']) await client.put(key, 'x');
    startMirror(['/a', '/b']);
    await awaitSnapshot(['/a', '/b']);
    seen.length = 0;
    mirror.setScopes(['/b/sub', '/c']);
    expect(await awaitSnapshot(['/b/sub', '/c'])).toEqual({ '/b/sub/1': 'x', '/c/1': 'x' });
    expect(seen.map((change) => change.key).sort()).toEqual(['/a/1', '/b/1', '/c/1']);
    mirror.setScopes(['']);
    expect(Object.keys(await awaitSnapshot(['']))).toHaveLength(4);
    await client.put('/d', 'x');
    await expect.poll(() => mirror.tree.node('/d')?.value).toBe('x');
  });

  it('retries until the store responds or the caller aborts', async () => {
    await client.put('/a/1', 'x');
    network = createStallingClient(client);
    network.failRanges(2);
    mirror = new Mirror(network, silentLogger, { watch: true });
    mirror.setScopes(['/a']);
    expect(await awaitSnapshot(['/a'])).toEqual({ '/a/1': 'x' });
    const stop = new AbortController();
    mirror.setScopes(['/a', '/later']);
    network.failRanges(1_000);
    const waiting = mirror.snapshot(['/later'], stop.signal, () => 0);
    stop.abort(new Error('enough'));
    await expect(waiting).rejects.toThrow('enough');
  });

  it('warns once, naming the path, when it holds too many keys', async () => {
    for (const key of ['/many/1', '/many/2', '/few/1']) await client.put(key, 'x');
    network = createStallingClient(client);
    const warnings: string[] = [];
    const log = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) };
    mirror = new Mirror(network, log, { watch: false, keyWarningThreshold: 1 });
    mirror.setScopes(['/few', '/many']);
    await mirror.refresh(neverAborted);
    await mirror.refresh(neverAborted);
    expect(warnings).toEqual([expect.stringMatching(/^more than 1 keys under \/many: each key uses about 1 KB/)]);
  });
});
