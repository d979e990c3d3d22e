import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { type Event, EventType } from '../../../../core/wire/messages.ts';
import { type RunningRoster, startRoster } from '../../../support/roster.ts';
import { byTier } from '../../../support/tier.ts';
import { type Json, V2TestClient } from './v2-client.ts';

/** Tests the v2 and v3 APIs against the same keys. */

let server: RunningRoster;
let v2: V2TestClient;
let v3: Client;

beforeAll(async () => {
  server = await startRoster();
  v2 = new V2TestClient('roster', server.endpoint);
  v3 = new Client({ endpoints: [server.endpoint] });
});
afterAll(async () => {
  v2?.close();
  v3?.close();
  await server?.stop();
});

const sendForm = async (method: string, path: string, body?: string): Promise<Json> =>
  JSON.parse((await v2.keys({ method, path, ...(body === undefined ? {} : { body }) })).text) as Json;

/** Waits for a key's TTL to expire, calling `onPoll` repeatedly in the meantime. */
async function waitForExpiry(path: string, onPoll = async (): Promise<void> => {}): Promise<void> {
  while (!('errorCode' in (await sendForm('GET', path)))) {
    await onPoll();
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

/** Watches a prefix with the v3 API and returns events one revision at a time. */
async function startWatch(
  prefix: string,
): Promise<{ next(): Promise<{ revision: number; events: Event[] }>; stop(): void }> {
  const controller = new AbortController();
  let created!: () => void;
  const started = new Promise<void>((resolve) => {
    created = resolve;
  });
  const watch = v3.watch(prefix, {
    prefix: true,
    prev_kv: true,
    signal: controller.signal,
    onCreated: () => created(),
  });
  const first = watch.next();
  await started;
  let pending: Promise<IteratorResult<unknown>> | undefined = first;
  return {
    async next() {
      for (;;) {
        const { value } = (await (pending ?? watch.next())) as { value: { revision: number; events?: Event[] } };
        pending = undefined;
        if (value.events !== undefined) return { revision: value.revision, events: value.events };
      }
    },
    stop: () => controller.abort(),
  };
}

const decodeValue = (event: Event) => Buffer.from(event.kv!.value).toString();

describe('v3 clients', () => {
  it('see a v2 write as an event with the same key and value', async () => {
    const events = await startWatch('/one/');
    await sendForm('PUT', '/one/a', 'value=1');
    const { revision, events: seen } = await events.next();
    expect(seen.map((event) => [event.type, event.kv!.key, decodeValue(event)])).toEqual([
      [EventType.values.PUT, '/one/a', '1'],
    ]);
    expect((await v2.keys({ method: 'GET', path: '/one/a' })).headers['x-etcd-index']).toBe(String(revision));
    events.stop();
  });

  it('see no directory markers under their prefixes', async () => {
    await sendForm('PUT', '/two/d?dir=true');
    await sendForm('PUT', '/two/f', 'value=1&ttl=1000');
    await sendForm('PUT', '/two/f?prevExist=true', 'value=2');
    const { kvs } = await v3.range({ key: '/two/', range_end: '/two0' });
    expect(kvs.map(({ key }) => key)).toEqual(['/two/f']);
  });

  it('see a TTL expiry as a delete', async () => {
    const events = await startWatch('/three/');
    await sendForm('PUT', '/three/a', 'value=1&ttl=1');
    await events.next();
    const { events: seen } = await events.next();
    expect(seen.map((event) => [event.type, event.kv!.key])).toEqual([[EventType.values.DELETE, '/three/a']]);
    events.stop();
  });

  it('see a directory expiry as deletes in one revision', async () => {
    const events = await startWatch('/four/');
    await sendForm('PUT', '/four?dir=true&ttl=2');
    for (const name of ['a', 'b/c', 'b/_hidden', 'd/e/f']) await sendForm('PUT', `/four/${name}`, 'value=1');
    await v3.put('/four/by-v3', '1');
    await v3.put('/four//unseen', '1');
    for (let i = 0; i < 6; i++) await events.next();
    const { events: seen } = await events.next();
    expect(seen.every(({ type }) => type === EventType.values.DELETE)).toBe(true);
    expect(seen.map((event) => event.kv!.key).sort()).toEqual(
      ['/four/a', '/four/b/_hidden', '/four/b/c', '/four/by-v3', '/four/d/e/f', '/four//unseen'].sort(),
    );
    expect(await sendForm('GET', '/four')).toMatchObject({ errorCode: 100 });
    // None of the directory's markers remain in the reserved range.
    const { kvs } = await v3.range({ key: '\0roster/v2/', range_end: '\0roster/v20' });
    expect(kvs.filter(({ key }) => key.includes('/four/'))).toEqual([]);
    events.stop();
  });
});

describe('v2 clients', () => {
  it('see a put as a set, and a delete as a delete', async () => {
    const first = await v2.wait('/five?wait=true&recursive=true&stream=true');
    await v3.put('/five/a', '1');
    await v3.put('/five/a', '2');
    await v3.delete('/five/a');
    expect(await first.waitUntil(() => first.lines.length === 3)).toBe(true);
    const [one, two, three] = first.lines as [Json, Json, Json];
    expect(one).toMatchObject({ action: 'set', node: { key: '/five/a', value: '1' } });
    expect(one.prevNode).toBeUndefined();
    expect(two).toMatchObject({ action: 'set', node: { value: '2' }, prevNode: { value: '1' } });
    expect(three).toMatchObject({ action: 'delete', node: { key: '/five/a' }, prevNode: { value: '2' } });
    first.close();
  });

  it('see every change in a transaction with the same index', async () => {
    const stream = await v2.wait('/six?wait=true&recursive=true&stream=true');
    const put = (key: string) => ({
      request_put: {
        key,
        value: Buffer.from('1'),
        lease: 0n,
        prev_kv: false,
        ignore_value: false,
        ignore_lease: false,
      },
    });
    await v3.txn({ success: [put('/six/a'), put('/six/b'), put('/sixty')] });
    expect(await stream.waitUntil(() => stream.lines.length === 2)).toBe(true);
    const nodes = stream.lines.map(({ node }) => node as Json);
    expect(nodes.map(({ key }) => key)).toEqual(['/six/a', '/six/b']);
    expect(nodes[0]!.modifiedIndex).toBe(nodes[1]!.modifiedIndex);
    stream.close();
  });

  it('see parent directories, with or without markers', async () => {
    await v3.put('/seven/x/y', '1');
    expect(await sendForm('GET', '/seven?recursive=true')).toMatchObject({
      node: {
        key: '/seven',
        dir: true,
        nodes: [{ key: '/seven/x', dir: true, nodes: [{ key: '/seven/x/y', value: '1' }] }],
      },
    });
    expect(await sendForm('PUT', '/seven/x', 'value=1')).toMatchObject({ errorCode: 102 });
    expect(await sendForm('PUT', '/seven/x/y/z', 'value=1')).toMatchObject({ errorCode: 104, cause: '/seven/x/y' });
    await sendForm('DELETE', '/seven/x/y');
    expect(await sendForm('GET', '/seven')).toMatchObject({ errorCode: 100 });
  });

  it('do not see keys that are not valid paths', async () => {
    for (const key of ['eight', '/eight//a', '/eight/b/', '/eight/./c', '/eight/d/\xff']) {
      await v3.put(Buffer.from(key, 'latin1'), '1');
    }
    const { node } = (await sendForm('GET', '/eight?recursive=true&sorted=true')) as { node: { nodes: Json[] } };
    expect(node.nodes.map(({ key, dir }) => [key, dir])).toEqual([
      ['/eight/b', true],
      ['/eight/d', true],
    ]);
  });

  it('see a file if v3 has written both the key itself and keys under it', async () => {
    await v3.put('/nine/a', 'file');
    await v3.put('/nine/a/b', 'below');
    const { node } = (await sendForm('GET', '/nine?recursive=true')) as { node: { nodes: Json[] } };
    expect(node.nodes).toMatchObject([{ key: '/nine/a', value: 'file' }]);
    expect(await sendForm('GET', '/nine/a/b')).toMatchObject({ node: { value: 'below' } });
  });

  it('see a lease as a TTL, and revoking it removes only the attached keys', async () => {
    const { ID } = await v3.leaseGrant(600);
    await v3.put('/ten/a', '1', { lease: ID });
    const { node } = (await sendForm('GET', '/ten/a')) as { node: Json };
    expect(node.ttl).toBeGreaterThan(500);
    expect(node.expiration).toMatch(/^\d{4}-/);
    await sendForm('PUT', '/ten/d?dir=true&ttl=600');
    await sendForm('PUT', '/ten/d/x', 'value=1');
    // Revoking a lease attached to a directory marker removes only the marker.
    await v3.putRequest({ key: '\0roster/v2/dir/ten/d/', ignore_value: true, lease: ID });
    await v3.leaseRevoke(ID);
    expect(await sendForm('GET', '/ten/a')).toMatchObject({ errorCode: 100 });
    expect(await sendForm('GET', '/ten/d/x')).toMatchObject({ node: { value: '1' } });
  });

  it('see the TTL cleared and the value kept after a v3 put', async () => {
    await sendForm('PUT', '/eleven', 'value=1&ttl=1');
    await v3.put('/eleven', '2');
    const { kvs } = await v3.range({ key: '/eleven' });
    expect(kvs[0]!.lease).toBe(0n);
    expect((await sendForm('GET', '/eleven')).node).not.toHaveProperty('ttl');
    // Wait for a newer key with the same TTL to expire, which shows that the original TTL has elapsed.
    await sendForm('PUT', '/eleven-later', 'value=1&ttl=1');
    await waitForExpiry('/eleven-later');
    expect(await sendForm('GET', '/eleven')).toMatchObject({ node: { value: '2' } });
  });

  it('see no event for a refresh, which extends the TTL', async () => {
    await sendForm('PUT', '/twelve', 'value=1&ttl=5');
    const wait = await v2.wait('/twelve?wait=true');
    await sendForm('PUT', '/twelve-alone', 'value=1&ttl=5');
    await waitForExpiry('/twelve-alone', async () => {
      expect(await sendForm('PUT', '/twelve?prevExist=true', 'refresh=true&ttl=5')).toMatchObject({ action: 'update' });
    });
    expect(wait.lines).toEqual([]);
    await sendForm('PUT', '/twelve?prevExist=true', 'refresh=true&ttl=1');
    expect(await wait.waitUntil(() => wait.ended)).toBe(true);
    expect(wait.lines).toMatchObject([{ action: 'expire', prevNode: { value: '1' } }]);
    // Each refresh replaces the lease without leaking the old one.
    const { leases } = await v3.leases();
    for (const { ID } of leases) expect((await v3.leaseTimeToLive(ID, { keys: true })).keys).not.toContain('/twelve');
  });
});

describe('many concurrent clients', () => {
  const CLIENTS = 50;

  it('compare-and-swap neither loses nor duplicates an increment', async () => {
    const perClient = byTier({ ci: 1, soak: 5 });
    await sendForm('PUT', '/counter', 'value=0');
    const increment = async (): Promise<void> => {
      for (;;) {
        const { node } = (await sendForm('GET', '/counter?quorum=true')) as { node: Json };
        const next = Number(node.value) + 1;
        const condition = next % 2 === 0 ? `prevIndex=${node.modifiedIndex}` : `prevValue=${node.value}`;
        const { status } = await v2.keys({ method: 'PUT', path: `/counter?${condition}`, body: `value=${next}` });
        if (status === 200) return;
        expect(status).toBe(412);
        await new Promise((resolve) => setTimeout(resolve, 100 * Math.random()));
      }
    };
    const client = async () => {
      for (let i = 0; i < perClient; i++) await increment();
    };
    await Promise.all(Array.from({ length: CLIENTS }, client));
    expect(await sendForm('GET', '/counter')).toMatchObject({ node: { value: String(CLIENTS * perClient) } });
  });

  it("POST stores every value once and preserves each client's order", async () => {
    const perClient = 10;
    const acknowledged = new Map<string, string>();
    const client = async (_: unknown, clientId: number) => {
      for (let i = 0; i < perClient; i++) {
        const { node } = (await sendForm('POST', '/queue', `value=${clientId}.${i}`)) as {
          node: { key: string; value: string };
        };
        expect(acknowledged.has(node.key)).toBe(false);
        acknowledged.set(node.key, node.value);
      }
    };
    await Promise.all(Array.from({ length: CLIENTS }, client));
    const { node } = (await sendForm('GET', '/queue?sorted=true')) as {
      node: { nodes: { key: string; value: string }[] };
    };
    expect(new Map(node.nodes.map(({ key, value }) => [key, value]))).toEqual(acknowledged);
    expect(node.nodes).toHaveLength(CLIENTS * perClient);
    // Each client's values must appear in the order it sent them.
    for (let clientId = 0; clientId < CLIENTS; clientId++) {
      const clientValues = node.nodes.filter(({ value }) => value.startsWith(`${clientId}.`)).map(({ value }) => value);
      expect(clientValues).toEqual(Array.from({ length: perClient }, (_, i) => `${clientId}.${i}`));
    }
  });
});

describe('history', () => {
  it('is available back to the last compaction, and the error names the first available index', async () => {
    const written = (await sendForm('PUT', '/history/a', 'value=1')) as { node: { modifiedIndex: number } };
    const first = written.node.modifiedIndex;
    for (let i = 2; i <= 5; i++) await sendForm('PUT', '/history/a', `value=${i}`);
    await v3.compact(first + 2);
    const cleared = await sendForm('GET', `/history/a?wait=true&waitIndex=${first}`);
    expect(cleared).toMatchObject({
      errorCode: 401,
      message: 'The event in requested index is outdated and cleared',
      cause: `the requested history has been cleared [${first + 3}/${first}]`,
    });
    const from = /\[(\d+)\//.exec(cleared.cause as string)![1]!;
    const wait = await v2.wait(`/history?wait=true&recursive=true&stream=true&waitIndex=${from}`);
    expect(await wait.waitUntil(() => wait.lines.length === 2)).toBe(true);
    expect(wait.lines.map(({ node }) => (node as Json).value)).toEqual(['4', '5']);
    wait.close();
  });

  it('is fully replayed to a stream that starts in the past and continues live', async () => {
    const { node } = (await sendForm('PUT', '/long/0', 'value=0')) as { node: { modifiedIndex: number } };
    for (let i = 1; i < 300; i++) await v3.put(`/long/${i}`, `${i}`);
    const stream = await v2.wait(`/long?wait=true&recursive=true&stream=true&waitIndex=${node.modifiedIndex}`);
    for (let i = 300; i < 320; i++) await sendForm('PUT', `/long/${i}`, `value=${i}`);
    expect(await stream.waitUntil(() => stream.lines.length >= 320)).toBe(true);
    expect(stream.lines.map((line) => (line.node as Json).value)).toEqual(
      Array.from({ length: 320 }, (_, i) => `${i}`),
    );
    stream.close();
  });

  it('is fully delivered to a temporarily stalled stream', async () => {
    const stream = await v2.wait('/slow?wait=true&recursive=true&stream=true');
    stream.pause();
    const value = 'x'.repeat(100_000);
    for (let i = 0; i < 100; i++) await v3.put(`/slow/${i}`, value);
    stream.resume();
    expect(await stream.waitUntil(() => stream.lines.length === 100)).toBe(true);
    expect(stream.lines.map((line) => (line.node as Json).key)).toEqual(
      Array.from({ length: 100 }, (_, i) => `/slow/${i}`),
    );
    stream.close();
  });
});

describe('open watches', () => {
  const countWatchers = async () =>
    (JSON.parse((await v2.sendRequest('GET', '/v2/stats/store')).text) as { watchers: number }).watchers;

  it('are removed when their client disconnects', async () => {
    // Watchers from earlier tests are removed once the server notices that their clients have disconnected.
    await expect.poll(countWatchers, { timeout: 20_000 }).toBe(0);
    const waits = await Promise.all(Array.from({ length: 5 }, () => v2.wait('/gone?wait=true&stream=true')));
    expect(await countWatchers()).toBe(5);
    for (const wait of waits) wait.close();
    await expect.poll(countWatchers, { timeout: 20_000 }).toBe(0);
  });

  it('do not delay a shutdown', async () => {
    const stopping = await startRoster();
    const client = new V2TestClient('stopping', stopping.endpoint);
    const wait = await client.wait('/x?wait=true');
    expect(await stopping.terminate()).toBe(0);
    expect(await wait.waitUntil(() => wait.ended)).toBe(true);
    expect(wait.lines).toEqual([]);
    client.close();
    await stopping.stop();
  });
});

describe('an oversized request', () => {
  // Each byte of --max-request-bytes may be escaped as three characters. The extra 64 KiB allows for other fields.
  const formBytesMax = 1_572_864 * 3 + 64 * 1024;
  const putWithSize = (bytes: number) => sendForm('PUT', '/too/large', `value=${'x'.repeat(bytes - 'value='.length)}`);

  it('is rejected by the form size limit or the request size limit', async () => {
    expect(await putWithSize(1_500_000)).toMatchObject({ action: 'set' });
    expect(await putWithSize(1_572_864)).toMatchObject({ errorCode: 300, cause: 'etcdserver: request is too large' });
    expect(await putWithSize(formBytesMax)).toMatchObject({
      errorCode: 300,
      cause: 'etcdserver: request is too large',
    });
    expect(await putWithSize(formBytesMax + 1)).toMatchObject({ errorCode: 210, cause: 'http: POST too large' });
  });
});

describe('large directories', () => {
  it('are listed in full, both shallowly and recursively', async () => {
    const put = (key: string) => ({
      request_put: {
        key,
        value: Buffer.from('v'),
        lease: 0n,
        prev_kv: false,
        ignore_value: false,
        ignore_lease: false,
      },
    });
    for (let dir = 0; dir < 20; dir++) {
      for (let from = 0; from < 500; from += 100) {
        await v3.txn({ success: Array.from({ length: 100 }, (_, i) => put(`/large/${dir}/${from + i}`)) });
      }
    }
    for (let from = 0; from < 1500; from += 100) {
      await v3.txn({ success: Array.from({ length: 100 }, (_, i) => put(`/large/flat/${from + i}`)) });
    }
    const level = (await sendForm('GET', '/large')) as { node: { nodes: Json[] } };
    expect(level.node.nodes).toHaveLength(21);
    const flat = (await sendForm('GET', '/large/flat?sorted=true')) as { node: { nodes: { key: string }[] } };
    const names = Array.from({ length: 1500 }, (_, i) => `/large/flat/${i}`).sort();
    expect(flat.node.nodes.map(({ key }) => key)).toEqual(names);
    const tree = (await sendForm('GET', '/large?recursive=true')) as { node: { nodes: { nodes: Json[] }[] } };
    expect(tree.node.nodes.reduce((sum, { nodes }) => sum + nodes.length, 0)).toBe(20 * 500 + 1500);
    expect(await sendForm('DELETE', '/large?recursive=true')).toMatchObject({ action: 'delete', node: { dir: true } });
    expect(await sendForm('GET', '/large')).toMatchObject({ errorCode: 100 });
  });
});
