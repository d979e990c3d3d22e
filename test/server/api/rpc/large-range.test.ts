import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import type { KeyValue, RangeRequest, RequestOp } from '../../../../core/wire/messages.ts';
import { type RunningRoster, startRoster } from '../../../support/roster.ts';

const KEYS = 6000;
const KEYS_PER_TXN = 100;

/** Compares large ranges, which are streamed as they are read, with the same data read in small pages. */
describe('a large range over gRPC', () => {
  let store: RunningRoster;
  let client: Client;
  beforeAll(async () => {
    store = await startRoster();
    client = new Client({ endpoints: [store.endpoint], timeoutMs: 60_000 });
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });

  const put = (key: string, bytes: number): RequestOp => ({
    request_put: {
      key,
      value: Buffer.alloc(bytes, key),
      lease: 0n,
      prev_kv: false,
      ignore_value: false,
      ignore_lease: false,
    },
  });
  const name = (i: number) => `big/${String(i).padStart(5, '0')}`;
  /** Writes all keys. The value sizes cross the boundaries at which the encoded length prefix grows. */
  const fill = async (sizes: (i: number) => number): Promise<number> => {
    let revision = 0;
    for (let from = 0; from < KEYS; from += KEYS_PER_TXN) {
      const success = Array.from({ length: KEYS_PER_TXN }, (_, i) => put(name(from + i), sizes(from + i)));
      revision = (await client.txn({ success })).header!.revision;
    }
    return revision;
  };
  const readInPages = async (revision: number): Promise<KeyValue[]> => {
    const kvs: KeyValue[] = [];
    for (let key = 'big/'; ;) {
      const page = await client.range({ key, range_end: 'big0', revision, limit: 500 });
      kvs.push(...page.kvs);
      if (!page.more) return kvs;
      key = `${page.kvs.at(-1)!.key}\0`;
    }
  };
  const readAll = (request: Partial<RangeRequest> = {}) => client.range({ key: 'big/', range_end: 'big0', ...request });

  it('returns every key-value pair at the current and an earlier revision', async () => {
    const before = await fill((i) => (i % 50 === 0 ? 20_000 : i % 300));
    await fill((i) => (i % 7 === 0 ? 130 : 0));
    await client.delete('big/000', { prefix: true });
    for (const revision of [before, 0]) {
      const whole = await readAll({ revision });
      expect(whole.kvs).toEqual(await readInPages(revision));
      expect({ more: whole.more, whole: whole.count }).toEqual({
        more: false,
        whole: revision === 0 ? KEYS - 100 : KEYS,
      });
      expect(whole.header!.revision).toBeGreaterThan(before);
    }
  });

  it('respects the limit and counts all keys', async () => {
    const { kvs } = await readAll();
    for (const limit of [kvs.length - 1, kvs.length, kvs.length + 1]) {
      const limited = await readAll({ limit });
      expect(limited.kvs).toEqual(kvs.slice(0, limit));
      expect({ more: limited.more, cut: limited.count }).toEqual({ more: limit < kvs.length, cut: kvs.length });
    }
    expect((await readAll({ keys_only: true })).kvs.every(({ value }) => value.length === 0)).toBe(true);
    expect((await readAll({ sort_order: 2, sort_target: 2 })).count).toBe(kvs.length);
  });

  it('reads a consistent revision during concurrent writes and compactions', async () => {
    let stopped = false;
    const writing = (async () => {
      for (let i = 0; !stopped; i++) {
        const { header } = await client.put(name(1000 + (i % 4000)), 'x'.repeat(i % 400));
        if (i % 50 === 49) await client.compact(header!.revision);
      }
    })();
    for (let round = 0; round < 10; round++) {
      const whole = await readAll();
      expect(whole.kvs).toHaveLength(whole.count);
      expect(whole.kvs.every(({ mod_revision }) => mod_revision <= whole.header!.revision)).toBe(true);
    }
    stopped = true;
    await writing;
  });

  it('does not block compaction after the client cancels it', async () => {
    // 24 MB is hundreds of times the flow control window, so the response is still incomplete when it is canceled.
    await fill(() => 4000);
    for (let i = 0; i < 5; i++) {
      const completed = readAll({ revision: 0 });
      const aborted = client.range({ key: 'big/', range_end: 'big0' }, { signal: AbortSignal.timeout(5) });
      await expect(aborted).rejects.toBeDefined();
      await completed;
    }
    const { header } = await client.put('other', '1');
    await client.compact(header!.revision, { physical: true });
  });
});
