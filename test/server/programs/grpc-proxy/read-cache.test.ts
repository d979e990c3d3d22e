import { beforeEach, describe, expect, it } from 'vitest';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import { RangeRequest, type RangeResponse } from '../../../../core/wire/messages.ts';
import { ReadCache } from '../../../../server/programs/grpc-proxy/read-cache.ts';

const request = (key: string, overrides: Partial<RangeRequest> = {}): RangeRequest => {
  return { ...createDefaultMessage(RangeRequest), key, ...overrides };
};
const response = (value: string): RangeResponse => ({
  kvs: [{ key: 'k', value: Buffer.from(value), create_revision: 1, mod_revision: 1, version: 1, lease: 0n }],
  more: false,
  count: 1,
});

let cache: ReadCache;
beforeEach(() => {
  cache = new ReadCache({ ageMaxMs: 1000, bytesMax: 100_000, entriesMax: 4 });
});

function cacheRead(rangeRequest: RangeRequest, value = 'v', caller = 'c', nowMs = 0): void {
  cache.beginRead(caller, rangeRequest, nowMs).keep(response(value));
}
const findCached = (rangeRequest: RangeRequest, caller = 'c', nowMs = 0) =>
  cache.find(caller, { ...rangeRequest, serializable: true }, nowMs)?.kvs[0]?.value.toString();

describe('ReadCache.find()', () => {
  it('returns a cached response only for the same caller and request', () => {
    cacheRead(request('a', { limit: 1 }));
    expect(findCached(request('a', { limit: 1 }))).toBe('v');
    expect(findCached(request('a'))).toBeUndefined();
    expect(findCached(request('a', { limit: 1 }), 'd')).toBeUndefined();
    expect({ hits: cache.hits, misses: cache.misses }).toEqual({ hits: 1, misses: 2 });
  });

  it('returns responses up to the maximum age, measured from the request', () => {
    cacheRead(request('a'), 'v', 'c', 500);
    expect(findCached(request('a'), 'c', 1499)).toBe('v');
    expect(findCached(request('a'), 'c', 1500)).toBeUndefined();
    expect(cache.size).toBe(0);
    expect(cache.bytes).toBe(0);
  });

  it('returns nothing when the maximum age is 0 or the range is empty', () => {
    cacheRead(request('b', { range_end: 'a' }));
    expect(cache.size).toBe(0);
    cache = new ReadCache({ ageMaxMs: 0, bytesMax: 100_000, entriesMax: 4 });
    cacheRead(request('a'));
    expect(findCached(request('a'))).toBeUndefined();
  });

  it('evicts the least recently used response when full', () => {
    for (const key of ['a', 'b', 'c', 'd']) cacheRead(request(key));
    expect(findCached(request('a'))).toBe('v');
    cacheRead(request('e'));
    expect(cache.size).toBe(4);
    expect(['a', 'b', 'c', 'd', 'e'].map((key) => findCached(request(key)))).toEqual(['v', undefined, 'v', 'v', 'v']);
  });

  it('stays within its byte limit and does not cache large responses', () => {
    cache = new ReadCache({ ageMaxMs: 1000, bytesMax: 16 * 2000, entriesMax: 1000 });
    for (let i = 0; i < 100; i++) cacheRead(request(`a${i}`), 'x'.repeat(1000));
    expect(cache.bytes).toBeLessThanOrEqual(16 * 2000);
    expect(cache.size).toBeGreaterThan(10);
    const before = cache.size;
    cacheRead(request('large'), 'x'.repeat(2000));
    expect({ large: findCached(request('large')), cacheCount: cache.size }).toEqual({
      large: undefined,
      cacheCount: before,
    });
  });
});

describe('ReadCache.changed()', () => {
  const all = {
    key: request('b'),
    range: request('a', { range_end: 'c' }),
    open: request('b', { range_end: '\0' }),
    other: request('c'),
  };
  const listCached = () =>
    Object.entries(all).flatMap(([name, rangeRequest]) => (findCached(rangeRequest) === undefined ? [] : [name]));
  beforeEach(() => {
    for (const rangeRequest of Object.values(all)) cacheRead(rangeRequest);
  });

  it.each([
    ['b', undefined, ['other']],
    ['c', undefined, ['key', 'range']],
    ['a', undefined, ['key', 'open', 'other']],
    ['b0', 'c', ['key', 'other']],
    ['c', 'd', ['key', 'range']],
    ['\0', '\0', []],
    ['0', 'a', ['key', 'range', 'open', 'other']],
  ] as const)('after a change from key %j to range end %j, keeps %j', (key, end, expected) => {
    cache.invalidate(key, end);
    expect(listCached()).toEqual(expected);
  });

  it('discards the response of an in-flight read', () => {
    const reading = cache.beginRead('c', request('z'), 0);
    cache.invalidate('z');
    cache.invalidate('z');
    reading.keep(response('old'));
    expect(findCached(request('z'))).toBeUndefined();
    const later = cache.beginRead('c', request('z'), 0);
    later.keep(response('new'));
    later.keep(response('twice'));
    expect(findCached(request('z'))).toBe('new');
    cache.beginRead('c', request('y'), 0).drop();
    cache.invalidate('y');
  });

  it('keeps reads at a fixed revision until that revision is compacted', () => {
    cache.clear();
    cacheRead(request('a', { revision: 5 }));
    cache.invalidate('a');
    cache.evictCompacted(5);
    expect(findCached(request('a', { revision: 5 }))).toBe('v');
    cache.evictCompacted(6);
    expect(findCached(request('a', { revision: 5 }))).toBeUndefined();
    expect(cache.bytes).toBe(0);
  });
});
