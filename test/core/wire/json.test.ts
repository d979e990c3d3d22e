import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { GrpcStatus, RosterError } from '../../../core/errors.ts';
import { createDefaultMessage, encode } from '../../../core/wire/binary.ts';
import { fromJson, toJson } from '../../../core/wire/json.ts';
import { JSON_DEPTH_MAX, scanValue } from '../../../core/wire/json-scanner.ts';
import {
  Compare,
  Event,
  LeaseGrantRequest,
  LeaseGrantResponse,
  PutRequest,
  RangeRequest,
  RangeResponse,
  RequestOp,
  ResponseHeader,
  StatusResponse,
  TxnRequest,
  WatchCreateRequest,
  WatchRequest,
} from '../../../core/wire/messages.ts';
import { MESSAGE_DEPTH_MAX } from '../../../core/wire/plan.ts';
import { InternalRequest } from '../../../core/wire/stored.ts';
import { scaleRuns } from '../../support/tier.ts';
import { allTypes, arbitraryMessage } from './oracle.ts';

function catchRosterError(action: () => unknown): RosterError {
  try {
    action();
  } catch (error) {
    if (error instanceof RosterError) return error;
    throw error;
  }
  throw new Error('nothing was thrown');
}

describe.each(allTypes.map((type) => [type.name, type] as const))('%s', (_, type) => {
  it('round-trips through JSON', async () => {
    await fc.assert(
      fc.property(arbitraryMessage(type), (message) => {
        const text = toJson(type, message);
        expect(fromJson(type, text)).toEqual(message);
        expect(fromJson(type, JSON.stringify(JSON.parse(text), null, 2))).toEqual(message);
        expect(text).not.toMatch(/\n/);
      }),
      { numRuns: scaleRuns(50) },
    );
  });
});

describe('toJson', () => {
  it('writes the same JSON as the etcd gateway', () => {
    expect(
      toJson(RangeResponse, {
        header: { cluster_id: 14841639068965178418n, member_id: 10276657743932975437n, revision: 3, raft_term: 2 },
        kvs: [
          {
            key: 'foo',
            create_revision: 2,
            mod_revision: 3,
            version: 2,
            value: Uint8Array.of(0xfb, 0xff),
            lease: 7587862094711100000n,
          },
        ],
        count: 1,
      }),
    ).toBe(
      '{"header":{"cluster_id":"14841639068965178418","member_id":"10276657743932975437","revision":"3","raft_term":"2"},' +
        '"kvs":[{"key":"Zm9v","create_revision":"2","mod_revision":"3","version":"2","value":"+/8=",' +
        '"lease":"7587862094711100000"}],"count":"1"}',
    );
    expect(toJson(LeaseGrantResponse, { ID: 1n, TTL: 10 })).toBe('{"ID":"1","TTL":"10"}');
    expect(toJson(StatusResponse, { dbSize: 20480, isLearner: true, errors: ['x'] })).toBe(
      '{"dbSize":"20480","errors":["x"],"isLearner":true}',
    );
  });

  it('omits zero values, writes enums by name, and keeps a oneof member that is zero', () => {
    expect(toJson(RangeResponse, createDefaultMessage(RangeResponse))).toBe('{}');
    expect(toJson(Event, { type: 0 })).toBe('{}');
    expect(toJson(Event, { type: 1 })).toBe('{"type":"DELETE"}');
    expect(toJson(Event, { type: 7 })).toBe('{"type":7}');
    expect(toJson(Compare, { target: 3, value: new Uint8Array(0) })).toBe('{"target":"VALUE","value":""}');
    expect(toJson(Compare, { version: 0 })).toBe('{"version":"0"}');
    expect(toJson(WatchCreateRequest, { filters: [0, 1] })).toBe('{"filters":["NOPUT","NODELETE"]}');
  });
});

describe('fromJson', () => {
  it('reads field names in snake_case and in lowerCamelCase', () => {
    expect(fromJson(RangeRequest, '{"range_end":"eg==","sortOrder":"DESCEND","minModRevision":"5"}')).toEqual({
      ...createDefaultMessage(RangeRequest),
      range_end: 'z',
      sort_order: 2,
      min_mod_revision: 5,
    });
    expect(fromJson(LeaseGrantRequest, '{"TTL":10,"ID":"0"}')).toEqual({ TTL: 10n, ID: 0n });
  });

  it('keeps 64-bit integers exact, as strings and as bare numbers', () => {
    for (const text of ['7587862094711100123', '"7587862094711100123"', ' 7587862094711100123 ']) {
      expect(fromJson(LeaseGrantRequest, `{"ID":${text},"TTL":5}`)).toEqual({ ID: 7587862094711100123n, TTL: 5n });
    }
    expect(fromJson(LeaseGrantRequest, '{"ID":-9223372036854775808}').ID).toBe(-(2n ** 63n));
    expect(fromJson(ResponseHeader, '{"cluster_id":18446744073709551615}').cluster_id).toBe(2n ** 64n - 1n);
    expect(fromJson(LeaseGrantRequest, '{"TTL":1e3}').TTL).toBe(1000n);
  });

  it('does not change digits inside strings', () => {
    const text = '{"error":"a \\" , 12345678901234567890 \\\\","ID":12345678901234567}';
    expect(fromJson(LeaseGrantResponse, text)).toMatchObject({
      error: 'a " , 12345678901234567890 \\',
      ID: 12345678901234567n,
    });
    expect(fromJson(PutRequest, '{"x":[1.12345678901234567890, 12345678901234567e2],"key":"aw=="}').key).toBe('k');
  });

  it('clamps revisions to safe integers', () => {
    expect(fromJson(RangeRequest, '{"limit":"9223372036854775807"}').limit).toBe(Number.MAX_SAFE_INTEGER);
    expect(fromJson(RangeRequest, '{"limit":9223372036854775807}').limit).toBe(Number.MAX_SAFE_INTEGER);
    expect(fromJson(RangeRequest, '{"limit":"-9223372036854775808"}').limit).toBe(Number.MIN_SAFE_INTEGER);
  });

  it('reads standard and URL-safe base64, with or without padding', () => {
    for (const text of ['+/8=', '-_8=', '+/8', '-_8']) {
      expect([...fromJson(PutRequest, JSON.stringify({ value: text })).value]).toEqual([0xfb, 0xff]);
      expect(fromJson(PutRequest, JSON.stringify({ key: text })).key).toBe('\xfb\xff');
    }
  });

  it('treats null as the default, and ignores unknown fields', () => {
    expect(fromJson(PutRequest, '{"key":null,"lease":null,"nonsense":{"a":[1]},"prev_kv":true}')).toEqual({
      ...createDefaultMessage(PutRequest),
      prev_kv: true,
    });
    expect(fromJson(TxnRequest, '{"compare":null,"success":[{"request_put":null}]}')).toEqual({
      compare: [],
      success: [{}],
      failure: [],
    });
  });

  it('treats __proto__ and other Object.prototype properties as unknown fields', () => {
    const text = '{"__proto__":{"key":"aw==","polluted":true},"constructor":1,"toString":2,"hasOwnProperty":3}';
    const message = fromJson(PutRequest, text);
    expect(message).toEqual(createDefaultMessage(PutRequest));
    expect(Object.getPrototypeOf(message)).toBe(Object.prototype);
    expect(({} as { polluted?: boolean }).polluted).toBeUndefined();
    expect(fromJson(Event, '{"type":"toString"}').type).toBe(0);
  });

  it('reads enums by name and by number', () => {
    expect(fromJson(WatchCreateRequest, '{"filters":["NODELETE",0,17]}').filters).toEqual([1, 0, 17]);
  });

  it.each([
    [PutRequest, '{"key":"a"}', '(line 1:8): invalid value for bytes field key: "a"'],
    [PutRequest, '{"key":5}', '(line 1:8): invalid value for bytes field key: 5'],
    [PutRequest, '{"key":"a!=="}', '(line 1:8): invalid value for bytes field key: "a!=="'],
    [PutRequest, '{"key":"aw="}', '(line 1:8): invalid value for bytes field key: "aw="'],
    [PutRequest, '{"key":"+_8="}', '(line 1:8): invalid value for bytes field key: "+_8="'],
    [PutRequest, '{"prev_kv":"true"}', '(line 1:12): invalid value for bool field prevKv: "true"'],
    [PutRequest, '{"prevKv":1}', '(line 1:11): invalid value for bool field prevKv: 1'],
    [PutRequest, '{\n  "é":1, "lease":"12x"}', '(line 2:18): invalid value for int64 field lease: "12x"'],
    [PutRequest, '{"lease":""}', '(line 1:10): invalid value for int64 field lease: ""'],
    [PutRequest, '{"lease":" 1"}', '(line 1:10): invalid value for int64 field lease: " 1"'],
    [PutRequest, '{"lease":"01"}', '(line 1:10): invalid value for int64 field lease: "01"'],
    [PutRequest, '{"lease":1.5}', '(line 1:10): invalid value for int64 field lease: 1.5'],
    [PutRequest, '{"lease":true}', '(line 1:10): invalid value for int64 field lease: true'],
    [
      PutRequest,
      '{"lease":"9223372036854775808"}',
      '(line 1:10): invalid value for int64 field lease: "9223372036854775808"',
    ],
    [ResponseHeader, '{"member_id":-1}', '(line 1:14): invalid value for uint64 field memberId: -1'],
    [ResponseHeader, '{"raft_term":"-1"}', '(line 1:14): invalid value for uint64 field raftTerm: "-1"'],
    [Event, '{"type":2147483648}', '(line 1:9): invalid value for enum field type: 2147483648'],
    [Event, '{"type":"1","type":1}', '(line 1:13): duplicate field "type"'],
    [PutRequest, '{"prev_kv":true,"prevKv":true}', '(line 1:17): duplicate field "prevKv"'],
    [Event, '{"kv":[]}', 'syntax error (line 1:7): unexpected token ['],
    [Event, '{"kv":{"version":{}}}', '(line 1:18): invalid value for int64 field version: {'],
    [TxnRequest, '{"compare":{}}', 'syntax error (line 1:12): unexpected token {'],
    [TxnRequest, '{"compare":"no"}', 'syntax error (line 1:12): unexpected token "no"'],
    [TxnRequest, '{"success":[{},{"request_put":{"value":0}}]}', '(line 1:40): invalid value for bytes field value: 0'],
    [TxnRequest, '{"success":[null]}', 'syntax error (line 1:13): unexpected token null'],
    [
      RequestOp,
      '{"request_put":{},"requestRange":{}}',
      '(line 1:19): error parsing "requestRange", oneof etcdserverpb.RequestOp.request is already set',
    ],
    [LeaseGrantResponse, '{"error":7}', '(line 1:10): invalid value for string field error: 7'],
    [LeaseGrantResponse, '{"error":"\\ud800"}', '(line 1:10): invalid value for string field error: "\\ud800"'],
    [LeaseGrantRequest, '[]', 'syntax error (line 1:1): unexpected token ['],
    [LeaseGrantRequest, 'null', 'syntax error (line 1:1): unexpected token null'],
    [LeaseGrantRequest, '"x"', 'syntax error (line 1:1): unexpected token "x"'],
  ] as const)('%#: reports the same error as protojson: %s %s', (type, text, message) => {
    const error = catchRosterError(() => fromJson<object>(type, text));
    expect(error.status).toBe(GrpcStatus.INVALID_ARGUMENT);
    expect(error.message).toBe(`proto: ${message}`);
  });

  it('truncates a long value in the error message', () => {
    const error = catchRosterError(() => fromJson(PutRequest, `{"lease":${'9'.repeat(400)}}`));
    expect(error.message).toMatch(/field lease: 9{256}\.\.\.$/);
  });

  it.each([
    ['', 'unexpected EOF'],
    ['{', 'unexpected EOF'],
    ['{"a":1,', 'unexpected EOF'],
    ['{"a', 'unexpected EOF'],
    ['{"a":tru', 'unexpected EOF'],
    ['x', "invalid character 'x' looking for beginning of value"],
    ['{"a":}', "invalid character '}' looking for beginning of value"],
    ["{'ID':1}", "invalid character '\\'' looking for beginning of object key string"],
    ['{"a":1,}', "invalid character '}' looking for beginning of object key string"],
    ['{"a" 1}', "invalid character '1' after object key"],
    ['{"a":1 "b":2}', "invalid character '\"' after object key:value pair"],
    ['{"ID":0123}', "invalid character '1' after object key:value pair"],
    ['{"a":[1 2]}', "invalid character '2' after array element"],
    ['{"a":[1,]}', "invalid character ']' looking for beginning of value"],
    ['{"a":"\n"}', "invalid character '\\n' in string literal"],
    ['{"a":"\u0001"}', "invalid character '\\x01' in string literal"],
    ['{"a":"\\x"}', "invalid character 'x' in string escape code"],
    ['{"a":"\\u12g4"}', "invalid character 'g' in \\u hexadecimal character escape"],
    ['{"a":-x}', "invalid character 'x' in numeric literal"],
    ['{"a":1.x}', "invalid character 'x' after decimal point in numeric literal"],
    ['{"a":1ex}', "invalid character 'x' in exponent of numeric literal"],
    ['{"a":trie}', "invalid character 'i' in literal true (expecting 'u')"],
    ['{"a":nulx}', "invalid character 'x' in literal null (expecting 'l')"],
    ['é', "invalid character 'Ã' looking for beginning of value"],
  ])('rejects %j with the same error as encoding/json', (text, message) => {
    const error = catchRosterError(() => fromJson(LeaseGrantRequest, text));
    expect({ status: error.status, message: error.message }).toEqual({ status: GrpcStatus.INVALID_ARGUMENT, message });
  });

  it('reports a syntax error in preference to a type error', () => {
    expect(catchRosterError(() => fromJson(PutRequest, '{"key":5,"value":x}')).message).toMatch(
      /^invalid character 'x'/,
    );
  });

  it('accepts exactly the values that JSON.parse accepts', async () => {
    const mutatedJson = fc
      .json()
      .chain((text) =>
        fc
          .tuple(fc.nat(text.length), fc.constantFrom('', '{', '}', ',', '"', '\\', '1', 'e', '.', '-', ' ', 't'))
          .map(([index, replacement]) => text.slice(0, index) + replacement + text.slice(index + 1)),
      );
    await fc.assert(
      fc.property(fc.oneof(fc.json(), mutatedJson), (text) => {
        const object = `{"unknown":${text}}`;
        let valid = true;
        try {
          JSON.parse(object);
        } catch {
          valid = false;
        }
        const read = () => fromJson(LeaseGrantRequest, object);
        // Data after the first value is ignored, so input that JSON.parse rejects may still start with a valid value.
        if (valid) expect(read()).toEqual(createDefaultMessage(LeaseGrantRequest));
        else {
          let end = -1;
          try {
            end = scanValue(object, 0);
          } catch (error) {
            expect(error).toBeInstanceOf(RosterError);
          }
          if (end >= 0) expect(() => JSON.parse(object.slice(0, end))).not.toThrow();
        }
      }),
      { numRuns: scaleRuns(2000) },
    );
  });

  it('parses integers in any notation, and treats unknown enum names as unset', () => {
    const parseId = (text: string) => fromJson(LeaseGrantRequest, `{"ID":${text}}`).ID;
    expect([
      parseId('1e3'),
      parseId('"1e3"'),
      parseId('1.0'),
      parseId('15.00e1'),
      parseId('100e-2'),
      parseId('-0'),
    ]).toEqual([1000n, 1000n, 1n, 150n, 1n, 0n]);
    expect(catchRosterError(() => parseId('1e400')).message).toContain('invalid value');
    expect(fromJson(Event, '{"type":"UPDATE"}').type).toBe(0);
    expect(fromJson(WatchCreateRequest, '{"filters":["NOPE","NODELETE"]}').filters).toEqual([1]);
  });

  it('ignores trailing data after the first value, like a stream decoder', () => {
    expect(fromJson(LeaseGrantRequest, ' {"ID":1}} x').ID).toBe(1n);
  });

  it('limits the nesting depth of known and unknown fields', () => {
    const txn = (levels: number) => `${'{"success":[{"request_txn":'.repeat(levels)}{}${'}]}'.repeat(levels)}`;
    expect(() => fromJson(TxnRequest, txn(MESSAGE_DEPTH_MAX / 2 - 1))).not.toThrow();
    expect(catchRosterError(() => fromJson(TxnRequest, txn(MESSAGE_DEPTH_MAX / 2))).message).toContain(
      'deeper than 100',
    );
    expect(catchRosterError(() => fromJson(TxnRequest, txn(100_000))).status).toBe(GrpcStatus.INVALID_ARGUMENT);
    const arrays = (depth: number) => `{"x":${'['.repeat(depth)}${']'.repeat(depth)},"key":"aw=="}`;
    expect(fromJson(PutRequest, arrays(JSON_DEPTH_MAX - 1)).key).toBe('k');
    expect(catchRosterError(() => fromJson(PutRequest, arrays(JSON_DEPTH_MAX))).message).toBe('exceeded max depth');
    expect(catchRosterError(() => fromJson(PutRequest, arrays(1_000_000))).message).toBe('exceeded max depth');
    expect(() => fromJson(InternalRequest, `{"txn":${txn(MESSAGE_DEPTH_MAX / 2 - 1)}}`)).not.toThrow();
  });

  it('produces a message with the expected binary encoding', () => {
    const fromText = fromJson(WatchRequest, '{"create_request":{"key":"Zm9v","prevKv":true,"startRevision":"7"}}');
    const inMemory = {
      create_request: { ...createDefaultMessage(WatchCreateRequest), key: 'foo', prev_kv: true, start_revision: 7 },
    };
    expect(encode(WatchRequest, fromText)).toEqual(encode(WatchRequest, inMemory));
  });
});
