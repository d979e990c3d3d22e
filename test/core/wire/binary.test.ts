import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { GrpcStatus, RosterError } from '../../../core/errors.ts';
import { createDefaultMessage, decode, encode, encodeBorrowed } from '../../../core/wire/binary.ts';
import { withEncoded } from '../../../core/wire/encoded.ts';
import {
  Compare,
  Event,
  KeyValue,
  LeaseGrantRequest,
  LeaseTimeToLiveResponse,
  Member,
  PutRequest,
  RangeRequest,
  RangeResponse,
  RequestOp,
  ResponseHeader,
  TxnRequest,
  WatchCreateRequest,
} from '../../../core/wire/messages.ts';
import { MESSAGE_DEPTH_MAX } from '../../../core/wire/plan.ts';
import { enumeration, int32, message, repeated, sub, uint32 } from '../../../core/wire/schema.ts';
import { InternalRequest } from '../../../core/wire/stored.ts';
import { scaleRuns } from '../../support/tier.ts';
import { type AnyMessage, allTypes, arbitraryMessage, fromOracle, getOracleType, toOracle } from './oracle.ts';

const fromHex = (text: string) => Uint8Array.from(Buffer.from(text.replaceAll(' ', ''), 'hex'));
const toHex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');

function catchRosterError(action: () => unknown): RosterError {
  try {
    action();
  } catch (error) {
    if (error instanceof RosterError) return error;
    throw error;
  }
  throw new Error('nothing was thrown');
}

describe.each(allTypes.map((type) => [type.name, type] as const))('%s against protobufjs', (_, type) => {
  const oracle = getOracleType(type);

  it('encodes to the same bytes and decodes to the same message', async () => {
    await fc.assert(
      fc.property(arbitraryMessage(type), (message) => {
        const bytes = encode(type, message);
        const oracleBytes = oracle.encode(toOracle(type, message)).finish();
        expect(toHex(bytes)).toBe(toHex(oracleBytes));
        expect(decode(type, oracleBytes)).toEqual(message);
        expect(fromOracle(type, oracle.decode(bytes) as unknown as AnyMessage)).toEqual(message);
      }),
      { numRuns: scaleRuns(100) },
    );
  });

  it('either decodes corrupt input to a message that round-trips, or throws a RosterError', async () => {
    const corruptions = fc.array(fc.tuple(fc.nat(), fc.nat({ max: 255 })), { minLength: 1, maxLength: 4 });
    await fc.assert(
      fc.property(arbitraryMessage(type), corruptions, fc.nat(), (message, changes, cut) => {
        const bytes = Uint8Array.from(encode(type, message));
        if (bytes.length === 0) return;
        for (const [offset, value] of changes) bytes[offset % bytes.length] = value;
        const end = cut % 3 === 0 ? cut % bytes.length : bytes.length;
        try {
          const decoded = decode(type, bytes, 0, end);
          const reencoded = encode(type, decoded);
          expect(toHex(encode(type, decode(type, reencoded)))).toBe(toHex(reencoded));
        } catch (error) {
          if (!(error instanceof RosterError)) throw error;
          expect(error.status).toBe(GrpcStatus.INTERNAL);
        }
      }),
      { numRuns: scaleRuns(300) },
    );
  });
});

describe('encode', () => {
  it('omits zero values, and writes a oneof member that is set to zero', () => {
    expect(encode(RangeRequest, createDefaultMessage(RangeRequest))).toHaveLength(0);
    expect(toHex(encode(Compare, { version: 0 }))).toBe('2000');
    expect(toHex(encode(Compare, { value: new Uint8Array(0) }))).toBe('3a00');
    expect(toHex(encode(RequestOp, { request_txn: createDefaultMessage(TxnRequest) }))).toBe('2200');
  });

  it('treats a missing field as unset', () => {
    expect(toHex(encode(PutRequest, { key: 'k' }))).toBe('0a016b');
  });

  it('packs repeated numeric fields', () => {
    expect(toHex(encode(WatchCreateRequest, { filters: [0, 1, 300] }))).toBe('2a040001ac02');
  });

  it("reuses a message's cached encoding, including for nested messages", () => {
    const kv = { ...createDefaultMessage(KeyValue), key: 'a' };
    const event = withEncoded({ ...createDefaultMessage(Event), kv }, fromHex('120301 0203'));
    expect(toHex(encode(Event, event))).toBe('1203010203');
    const cachedKv = withEncoded({ ...createDefaultMessage(KeyValue) }, fromHex('aabbcc'));
    expect(toHex(encode(RangeResponse, { kvs: [cachedKv, kv, cachedKv] }))).toBe('1203aabbcc12030a01611203aabbcc');
  });

  it('reserves space before the encoded bytes on request', () => {
    const bytes = encode(PutRequest, { key: 'k' }, 5);
    expect(bytes).toHaveLength(8);
    expect(toHex(bytes.subarray(5))).toBe('0a016b');
  });

  it('produces the same bytes as the borrowed-buffer variant, which reuses its buffer for the next message', () => {
    for (const size of [3, 65_530, 3_000_000]) {
      const message = { key: 'k', value: new Uint8Array(size).fill(7) };
      const owned = encode(PutRequest, message, 5);
      const borrowed = encodeBorrowed(PutRequest, message, 5);
      expect(toHex(borrowed.subarray(5))).toBe(toHex(owned.subarray(5)));
      expect(encodeBorrowed(PutRequest, { key: 'x' }).buffer === borrowed.buffer).toBe(size < 2 ** 20);
    }
  });

  it('allocates a separate buffer for each message larger than the scratch buffer', () => {
    for (const size of [65_530, 65_536, 3_000_000]) {
      const value = new Uint8Array(size).fill(7);
      const first = encode(PutRequest, { key: 'k', value });
      const second = encode(PutRequest, { key: 'k', value: value.fill(8) });
      expect(decode(PutRequest, first).value[size - 1]).toBe(7);
      expect(decode(PutRequest, second).value[size - 1]).toBe(8);
    }
  });

  it('throws on a key that is not a byte string, and on numbers that are not safe integers', () => {
    expect(() => encode(PutRequest, { key: '\u20ac' })).toThrow(/byte string/);
    expect(() => encode(RangeRequest, { limit: 1.5 })).toThrow(/integer/);
    expect(() => encode(RangeRequest, { limit: 2 ** 53 })).toThrow(/safe integer/);
  });
});

describe('decode', () => {
  it('fills in all defaults, with fresh arrays on every call', () => {
    const first = decode(RangeResponse, new Uint8Array(0));
    expect(first).toEqual({ header: undefined, kvs: [], more: false, count: 0 });
    expect(Object.keys(first)).toEqual(['header', 'kvs', 'more', 'count']);
    expect(first.kvs).not.toBe(decode(RangeResponse, new Uint8Array(0)).kvs);
    expect(first.kvs).not.toBe(createDefaultMessage(RangeResponse).kvs);
  });

  it('reads only the given range', () => {
    expect(decode(PutRequest, fromHex('ff 0a016b ff'), 1, 4).key).toBe('k');
  });

  it('returns bytes as views into the input', () => {
    const input = encode(PutRequest, { key: 'k', value: Uint8Array.of(1, 2) });
    const { value } = decode(PutRequest, input);
    input[input.length - 1] = 9;
    expect([...value]).toEqual([1, 9]);
  });

  it('skips unknown fields of every wire type', () => {
    const unknown = 'f87f8001' + 'f97f0102030405060708' + 'fa7f03aabbcc' + 'fd7f01020304';
    expect(decode(PutRequest, fromHex(`${unknown}0a016b${unknown}`)).key).toBe('k');
  });

  it('treats a known field with the wrong wire type as unknown', () => {
    expect(decode(PutRequest, fromHex('0805 0a016b'))).toEqual({ ...createDefaultMessage(PutRequest), key: 'k' });
    expect(decode(LeaseGrantRequest, fromHex('0a016b'))).toEqual(createDefaultMessage(LeaseGrantRequest));
    expect(decode(WatchCreateRequest, fromHex('2d01020304 2801'))).toEqual({
      ...createDefaultMessage(WatchCreateRequest),
      filters: [1],
    });
  });

  it('reads packed, unpacked and mixed repeated fields', () => {
    expect(decode(WatchCreateRequest, fromHex('2800 2a020100 2801')).filters).toEqual([0, 1, 0, 1]);
    expect(decode(WatchCreateRequest, fromHex('2a00')).filters).toEqual([]);
  });

  it('takes the last value of a scalar, and merges sub-messages', () => {
    expect(decode(PutRequest, fromHex('0a0161 0a0162')).key).toBe('b');
    const merged = decode(Event, fromHex('1203 0a0161 1202 1005 1203 0a0162')).kv;
    expect(merged).toEqual({ ...createDefaultMessage(KeyValue), key: 'b', create_revision: 5 });
  });

  it('replaces a oneof member with a later one, and merges repeats of the same member', () => {
    const later = decode(RequestOp, fromHex('0a03 0a0161 1203 0a0162'));
    expect(later.request_range).toBeUndefined();
    expect(later.request_put?.key).toBe('b');
    const same = decode(RequestOp, fromHex('0a03 0a0161 0a02 1805'));
    expect(same.request_range).toMatchObject({ key: 'a', limit: 5 });
    expect(decode(Compare, fromHex('2005 2800'))).toMatchObject({ version: undefined, create_revision: 0 });
  });

  it('preserves unknown enum values, including negative ones', () => {
    expect(decode(Event, fromHex('0863')).type).toBe(99);
    expect(decode(Event, fromHex('08ffffffffffffffffff01')).type).toBe(-1);
  });

  it('saturates revisions and counters, and keeps 64-bit identifiers exact', () => {
    expect(decode(RangeRequest, fromHex('18ffffffffffffffff7f')).limit).toBe(Number.MAX_SAFE_INTEGER);
    expect(decode(RangeRequest, fromHex('1880808080808080808001')).limit).toBe(Number.MIN_SAFE_INTEGER);
    expect(decode(RangeRequest, fromHex('18ffffffffffffffffff01')).limit).toBe(-1);
    expect(decode(ResponseHeader, fromHex('20ffffffffffffffffff01')).raft_term).toBe(Number.MAX_SAFE_INTEGER);
    expect(decode(ResponseHeader, fromHex('08ffffffffffffffffff01')).cluster_id).toBe(2n ** 64n - 1n);
    expect(decode(LeaseGrantRequest, fromHex('10ffffffffffffffff7f')).ID).toBe(2n ** 63n - 1n);
    expect(decode(LeaseGrantRequest, fromHex('1080808080808080808001')).ID).toBe(-(2n ** 63n));
  });

  it('accepts overlong varints, and truncates values in 32-bit fields', () => {
    expect(decode(RangeRequest, fromHex('18 8580808000')).limit).toBe(5);
    const Small = message('test.Small', { a: int32(1), b: uint32(2), c: repeated(uint32(3)) });
    expect(decode(Small, fromHex('08ffffffff1f 10ffffffff1f'))).toEqual({ a: -1, b: 0xffffffff, c: [] });
    expect(decode(Small, encode(Small, { a: -5, b: 0xfffffffe, c: [0, 1 << 20, 0xffffffff] }))).toEqual({
      a: -5,
      b: 0xfffffffe,
      c: [0, 1 << 20, 0xffffffff],
    });
  });

  it('reads any non-zero varint as true', () => {
    expect(decode(PutRequest, fromHex('20 80808080808001')).prev_kv).toBe(true);
    expect(decode(PutRequest, fromHex('20 8000')).prev_kv).toBe(false);
  });

  it('preserves a byte order mark, and rejects invalid UTF-8', () => {
    expect(decode(Member, fromHex('1204 efbbbf61')).name).toBe('\ufeffa');
    expect(decode(Member, fromHex('1203 efbfbd')).name).toBe('\ufffd');
    for (const bad of ['ff', 'c080', 'eda080', 'e282', 'f4908080']) {
      const size = (bad.length / 2).toString(16).padStart(2, '0');
      expect(catchRosterError(() => decode(Member, fromHex(`12${size}${bad}`))).message).toContain('UTF-8');
    }
    expect(decode(LeaseTimeToLiveResponse, fromHex('2a01ff')).keys).toEqual(['\xff']);
  });

  it.each([
    ['a truncated tag', '80'],
    ['a truncated integer', '18ff'],
    ['a missing integer', '18'],
    ['an 11-byte integer', '1880808080808080808080 01'],
    ['a 65-bit integer', '18ffffffffffffffffff02'],
    ['a length past the end of the input', '0a0261'],
    ['a length of 4 GiB or more', '0a8180808010 61'],
    ['field number 0', '0001'],
    ['a length-delimited field with number 0', '02016b'],
    ['a 33-bit field number', '8880808080 01 01'],
    ['a group', '0b 0c'],
    ['an end-group tag', '0c'],
    ['wire type 6', '0e'],
    ['wire type 7', '0f'],
    ['a truncated fixed64', '7101020304050607'],
    ['a truncated fixed32', '75010203'],
  ])('rejects %s', (_, text) => {
    const error = catchRosterError(() => decode(RangeRequest, fromHex(text)));
    expect(error.status).toBe(GrpcStatus.INTERNAL);
    expect(error.message).toMatch(/^proto: cannot parse invalid wire-format data: .* at byte \d+$/);
  });

  it('rejects a nested value that extends past the end of its message', () => {
    expect(catchRosterError(() => decode(Event, fromHex('1202 0a05 6161616161'))).message).toContain(
      'exceeds the message size',
    );
    expect(catchRosterError(() => decode(WatchCreateRequest, fromHex('2a01 80 01'))).message).toContain(
      'truncated integer',
    );
  });

  it('accepts messages nested up to the limit, and rejects deeper ones', () => {
    interface Nest {
      next?: Nest | undefined;
      mark: number;
    }
    const Nest: ReturnType<typeof message<never>> & { _value?: Nest } = message('test.Nest', {
      next: sub(1, () => Nest),
      mark: enumeration(2, { name: 'test.Mark', values: { A: 0 } }),
    }) as never;
    const buildNested = (levels: number): Nest =>
      levels === 1 ? { mark: 1 } : { mark: 0, next: buildNested(levels - 1) };
    const encodeNested = (levels: number) => encode(Nest as never, buildNested(levels) as never);
    expect(encode(Nest as never, decode(Nest as never, encodeNested(MESSAGE_DEPTH_MAX)))).toEqual(
      encodeNested(MESSAGE_DEPTH_MAX),
    );
    expect(catchRosterError(() => decode(Nest as never, encodeNested(MESSAGE_DEPTH_MAX + 1))).message).toContain(
      'deeper than 100',
    );
  });

  it('accepts a maximally nested transaction, even inside a log entry', () => {
    let txn = createDefaultMessage(TxnRequest);
    for (let depth = 1; depth + 2 <= MESSAGE_DEPTH_MAX; depth += 2) txn = { ...txn, success: [{ request_txn: txn }] };
    expect(() => decode(TxnRequest, encode(TxnRequest, txn))).not.toThrow();
    expect(() => decode(InternalRequest, encode(InternalRequest, { id: 1n, txn }))).not.toThrow();
  });
});
