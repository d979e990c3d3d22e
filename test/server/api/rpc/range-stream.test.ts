import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { RosterError } from '../../../../core/errors.ts';
import { createDefaultMessage, decode, encode } from '../../../../core/wire/binary.ts';
import * as m from '../../../../core/wire/messages.ts';
import { RANGE_TURN_PAIRS_MAX } from '../../../../server/api/rpc/range.ts';
import { CHUNK_LIMITS } from '../../../../server/api/rpc/read-pacer.ts';
import { scaleRuns } from '../../../support/tier.ts';
import { RpcHarness, type Stream } from './harness.ts';

const KV = '/etcdserverpb.KV';
const ALL_KEYS = { key: '\0', range_end: '\0' };

function createFilledHarness(pairs: number, bytes = 10): RpcHarness {
  const r = new RpcHarness();
  for (let i = 0; i < pairs; i++) r.ok(`${KV}/Put`, { key: key(i), value: Buffer.alloc(bytes, i) });
  return r;
}

const key = (i: number) => `k${String(i).padStart(6, '0')}`;

/** Reads the full range in a single call, for comparison. */
const readAll = (r: RpcHarness) =>
  r.context.machine.range({ ...createDefaultMessage(m.RangeRequest), ...ALL_KEYS }) as m.RangeResponse;

async function waitForEnd(r: RpcHarness, stream: Stream): Promise<void> {
  while (stream.ended === undefined) {
    r.settle();
    await new Promise((resolve) => setImmediate(resolve));
  }
}

async function streamRange(r: RpcHarness, request: Partial<m.RangeRequest>, asBytes = false) {
  const opened = r.open(`${KV}/RangeStream`, {}, asBytes);
  opened.handler.message({ ...createDefaultMessage(m.RangeRequest), ...request });
  await waitForEnd(r, opened);
  const pieces = decodeResponses(opened);
  return { outcome: opened.ended, pieces, whole: mergeResponses(pieces) };
}

/** Returns the responses as a client would decode them. */
function decodeResponses(stream: Stream): m.RangeResponse[] {
  const sent = stream.sent as m.RangeStreamResponse[];
  return sent.map((response) => decode(m.RangeStreamResponse, encode(m.RangeStreamResponse, response)).range_response!);
}

/** Returns the response as a client would decode it. */
const roundTrip = (response: object) => decode(m.RangeResponse, encode(m.RangeResponse, response));

/** Merges the responses as a client would. */
function mergeResponses(chunks: readonly m.RangeResponse[]): m.RangeResponse | undefined {
  const last = chunks.at(-1);
  return last === undefined ? undefined : { ...last, kvs: chunks.flatMap(({ kvs }) => kvs) };
}

describe.each([
  ['as messages', false],
  ['as bytes', true],
])('RangeStream with key-value pairs %s', (_, asBytes) => {
  it('sends chunks of increasing size, with the count and header in the last chunk', async () => {
    const r = createFilledHarness(2000);
    const { pieces, whole } = await streamRange(r, ALL_KEYS, asBytes);
    expect(pieces.slice(0, 4).map(({ kvs }) => kvs.length)).toEqual([10, 20, 40, 80]);
    expect(Math.max(...pieces.map(({ kvs }) => kvs.length))).toBe(CHUNK_LIMITS.pairs);
    for (const piece of pieces.slice(0, -1)) expect(piece).toEqual({ kvs: piece.kvs, more: false, count: 0 });
    const { kvs, count } = readAll(r);
    expect(whole).toMatchObject({ kvs, count, more: false });
    expect(whole!.header).toMatchObject({ cluster_id: 77n, member_id: 1n, revision: 2001 });
  });

  it('returns the same result as Range for any request', async () => {
    const r = createFilledHarness(60);
    for (let i = 0; i < 60; i += 3) r.ok(`${KV}/DeleteRange`, { key: key(i) });
    for (let i = 1; i < 60; i += 4) r.ok(`${KV}/Put`, { key: key(i), value: Buffer.from('new') });
    r.ok(`${KV}/Compact`, { revision: 20 });
    const anyKey = fc.nat(62).map(key);
    const request = fc.record({
      key: anyKey,
      range_end: fc.oneof(anyKey, fc.constantFrom('', '\0')),
      limit: fc.constantFrom(0, 0, 1, 5, 39, 40, 41, -1),
      revision: fc.constantFrom(0, -3, 19, 20, 21, 61, 70, 85, 96, 97, 200),
      keys_only: fc.boolean(),
      count_only: fc.boolean(),
      serializable: fc.boolean(),
    });
    await fc.assert(
      fc.property(request, async (rangeRequest) => {
        const expected = r.call(`${KV}/Range`, rangeRequest);
        const { outcome, whole, pieces } = await streamRange(r, rangeRequest, asBytes);
        if (expected instanceof RosterError) expect(outcome).toBe(expected.code);
        else {
          expect(outcome).toBe('ok');
          expect(whole).toEqual(decode(m.RangeResponse, encode(m.RangeResponse, expected as m.RangeResponse)));
          if (rangeRequest.count_only) expect(pieces).toHaveLength(1);
        }
      }),
      { numRuns: scaleRuns(300) },
    );
  });

  it('reads a consistent revision despite concurrent writes and compactions', async () => {
    const r = createFilledHarness(3000);
    const { kvs, count } = readAll(r);
    const stream = r.open(`${KV}/RangeStream`, {}, asBytes);
    stream.handler.message({ ...createDefaultMessage(m.RangeRequest), ...ALL_KEYS });
    for (let i = 0; stream.ended === undefined; i++) {
      r.ok(`${KV}/Put`, { key: key(2999 - i), value: Buffer.from('later') });
      r.ok(`${KV}/DeleteRange`, { key: key(1500 + i) });
      r.ok(`${KV}/Put`, { key: `${key(2000 + i)}x` });
      r.ok(`${KV}/Compact`, { revision: r.context.machine.store.revision });
      await new Promise((resolve) => setImmediate(resolve));
    }
    const whole = mergeResponses(decodeResponses(stream));
    expect(whole).toMatchObject({ kvs, count, more: false, header: { revision: 3001 } });
    r.settle();
    expect(r.context.machine.compacting).toBe(false);
  });

  it('pauses for a slow client and stops blocking compaction once the client cancels', async () => {
    const r = createFilledHarness(300);
    const stream = r.open(`${KV}/RangeStream`, {}, asBytes);
    stream.send = (response) => {
      stream.sent.push(response);
      return false;
    };
    stream.handler.message({ ...createDefaultMessage(m.RangeRequest), ...ALL_KEYS });
    await r.settleAsync();
    expect(stream.sent).toHaveLength(1);
    r.ok(`${KV}/Put`, { key: key(299) });
    r.ok(`${KV}/Compact`, { revision: r.context.machine.store.revision });
    expect(r.context.machine.compacting).toBe(true);
    stream.onDrain?.();
    await expect.poll(() => stream.sent.length).toBe(2);
    stream.handler.cancel();
    r.settle();
    expect(r.context.machine.compacting).toBe(false);
  });

  it('rejects sort orders and filters that require reading the entire range first', async () => {
    const r = createFilledHarness(3);
    const outcomes = [];
    for (const overrides of [
      { sort_order: 2 },
      { sort_target: 3 },
      { min_mod_revision: 2 },
      { max_create_revision: 3 },
    ]) {
      outcomes.push((await streamRange(r, { ...ALL_KEYS, ...overrides }, asBytes)).outcome);
    }
    expect(outcomes).toEqual(Array(4).fill('Other'));
    expect((await streamRange(r, { key: '' }, asBytes)).outcome).toBe('EmptyKey');
    expect((await streamRange(r, { ...ALL_KEYS, sort_order: 7 }, asBytes)).outcome).toBe('InvalidSortOption');
    expect((await streamRange(r, { ...ALL_KEYS, sort_order: 1 }, asBytes)).whole).toMatchObject({ count: 3 });
    expect((await streamRange(r, { key: 'none' }, asBytes)).pieces).toEqual([
      { header: expect.objectContaining({ revision: 4 }), kvs: [], more: false, count: 0 },
    ]);
  });
});

describe('a large Range', () => {
  it('is read in slices at a single revision, and other requests are served in between', async () => {
    const r = createFilledHarness(RANGE_TURN_PAIRS_MAX + 500);
    const large = r.begin(`${KV}/Range`, ALL_KEYS);
    r.settle();
    expect(large.outcome).toBe('waits');
    r.ok(`${KV}/Put`, { key: key(5), value: Buffer.from('later') });
    r.ok(`${KV}/DeleteRange`, { key: key(1400), range_end: key(1450) });
    await expect.poll(() => large.outcome).toBe('ok');
    const { kvs, count, header, more } = large.result as m.RangeResponse;
    expect({ kvsCount: kvs.length, count, revision: header!.revision, more }).toEqual({
      kvsCount: 1500,
      count: 1500,
      revision: 1501,
      more: false,
    });
    expect(Buffer.from(kvs[5]!.value)).toEqual(Buffer.alloc(10, 5));
    // A range exactly at the limit is served immediately.
    expect(r.ok<m.RangeResponse>(`${KV}/Range`, { key: key(0), range_end: key(1000) }).kvs).toHaveLength(1000);
  });

  it('applies the requested order, filters and limit', async () => {
    const r = createFilledHarness(1500);
    const variants: Partial<m.RangeRequest>[] = [
      { limit: 1200 },
      { limit: 3, sort_order: 2 },
      { sort_order: 2, sort_target: 3, limit: 7 },
      { min_mod_revision: 1400, keys_only: true },
      { revision: 700, limit: 5 },
      { revision: 700, count_only: true },
      { count_only: true },
    ];
    for (const overrides of variants) {
      const expected = roundTrip(
        r.context.machine.range({ ...createDefaultMessage(m.RangeRequest), ...ALL_KEYS, ...overrides }),
      );
      const pending = r.begin(`${KV}/Range`, { ...ALL_KEYS, ...overrides });
      await r.settleAsync();
      const { kvs, count, more: left } = roundTrip(pending.result!);
      expect({ kvs, count, left }).toEqual({ kvs: expected.kvs, count: expected.count, left: expected.more });
    }
  });
});
