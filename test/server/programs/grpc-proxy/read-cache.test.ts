import { beforeEach, describe, expect, it } from 'vitest';
import { defaults } from '../../../../core/wire/binary.ts';
import { RangeRequest, type RangeResponse } from '../../../../core/wire/messages.ts';
import { ReadCache } from '../../../../server/programs/grpc-proxy/read-cache.ts';

const request = (key: string, more: Partial<RangeRequest> = {}): RangeRequest => {
  return { ...defaults(RangeRequest), key, ...more };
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

function read(asked: RangeRequest, value = 'v', caller = 'c', nowMs = 0): void {
  cache.begin(caller, asked, nowMs).keep(response(value));
}
const found = (asked: RangeRequest, caller = 'c', nowMs = 0) =>
  cache.find(caller, { ...asked, serializable: true }, nowMs)?.kvs[0]?.value.toString();

describe('ReadCache.find()', () => {
  it('returns a cached response only for the same caller and request', () => {
    read(request('a', { limit: 1 }));
    expect(found(request('a', { limit: 1 }))).toBe('v');
    expect(found(request('a'))).toBeUndefined();
    expect(found(request('a', { limit: 1 }), 'd')).toBeUndefined();
    expect({ hits: cache.hits, misses: cache.misses }).toEqual({ hits: 1, misses: 2 });
  });

  it('returns responses up to the maximum age, measured from the request', () => {
    read(request('a'), 'v', 'c', 500);
    expect(found(request('a'), 'c', 1499)).toBe('v');
    expect(found(request('a'), 'c', 1500)).toBeUndefined();
    expect(cache.size).toBe(0);
    expect(cache.bytes).toBe(0);
  });

  it('returns nothing when the maximum age is 0 or the range is empty', () => {
    read(request('b', { range_end: 'a' }));
    expect(cache.size).toBe(0);
    cache = new ReadCache({ ageMaxMs: 0, bytesMax: 100_000, entriesMax: 4 });
    read(request('a'));
    expect(found(request('a'))).toBeUndefined();
  });

  it('evicts the least recently used response when full', () => {
    for (const key of ['a', 'b', 'c', 'd']) read(request(key));
    expect(found(request('a'))).toBe('v');
    read(request('e'));
    expect(cache.size).toBe(4);
    expect(['a', 'b', 'c', 'd', 'e'].map((key) => found(request(key)))).toEqual(['v', undefined, 'v', 'v', 'v']);
  });

  it('stays within its byte limit and does not cache large responses', () => {
    cache = new ReadCache({ ageMaxMs: 1000, bytesMax: 16 * 2000, entriesMax: 1000 });
    for (let i = 0; i < 100; i++) read(request(`a${i}`), 'x'.repeat(1000));
    expect(cache.bytes).toBeLessThanOrEqual(16 * 2000);
    expect(cache.size).toBeGreaterThan(10);
    const before = cache.size;
    read(request('large'), 'x'.repeat(2000));
    expect({ large: found(request('large')), cacheCount: cache.size }).toEqual({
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
  const left = () => Object.entries(all).flatMap(([name, asked]) => (found(asked) === undefined ? [] : [name]));
  beforeEach(() => {
    for (const asked of Object.values(all)) read(asked);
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
    cache.changed(key, end);
    expect(left()).toEqual(expected);
  });

  it('discards the response of an in-flight read', () => {
    const reading = cache.begin('c', request('z'), 0);
    cache.changed('z');
    cache.changed('z');
    reading.keep(response('old'));
    expect(found(request('z'))).toBeUndefined();
    const later = cache.begin('c', request('z'), 0);
    later.keep(response('new'));
    later.keep(response('twice'));
    expect(found(request('z'))).toBe('new');
    cache.begin('c', request('y'), 0).drop();
    cache.changed('y');
  });

  it('keeps reads at a fixed revision until that revision is compacted', () => {
    cache.clear();
    read(request('a', { revision: 5 }));
    cache.changed('a');
    cache.compacted(5);
    expect(found(request('a', { revision: 5 }))).toBe('v');
    cache.compacted(6);
    expect(found(request('a', { revision: 5 }))).toBeUndefined();
    expect(cache.bytes).toBe(0);
  });
});
