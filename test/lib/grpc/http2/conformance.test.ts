import { describe, expect, it } from 'vitest';
import { CLIENT_PREFACE, encodeFrame, Flag, FrameType, Setting } from '../../../../lib/grpc/http2/frames.ts';
import { encodeHeaderBlock } from '../../../../lib/grpc/http2/hpack.ts';
import {
  Client,
  data,
  headers,
  hex,
  open,
  POST,
  ping,
  REQUEST,
  rst,
  settings,
  settle,
  uint32Frame,
  windowUpdate,
} from './support.ts';

/**
 * Conformance tests for individual clauses of RFC 9113 and RFC 7541. Each case gives the client's bytes and the
 * expected response. Every case runs with the bytes delivered whole, split in two at every offset, and one byte at a
 * time.
 */

interface Expected {
  /** The GOAWAY error code that closes the connection. */
  goaway?: string;
  /** Stream errors as `id CODE`. */
  resets?: string[];
  /** IDs of the streams that receive a 200 response. */
  ok?: number[];
  /** Payloads of PING acknowledgments. */
  pongs?: string[];
  statuses?: Record<number, string>;
}

interface Case {
  clause: string;
  name: string;
  bytes: Buffer;
  expected: Expected;
  /** Whether `bytes` includes the connection preface. */
  raw?: boolean;
}

const concat = (...parts: Uint8Array[]): Buffer => Buffer.concat(parts);
const paddedFrame = (type: number, flags: number, id: number, payload: Uint8Array, padding: number): Buffer =>
  encodeFrame(type, flags | Flag.PADDED, id, concat(Buffer.from([padding]), payload, Buffer.alloc(padding)));
const block = encodeHeaderBlock(REQUEST);
const request = (extra: [string, string][], base = REQUEST) => headers(1, [...base, ...extra]);
const continuation = (id: number, fragment: Uint8Array, flags = 0): Buffer =>
  encodeFrame(FrameType.CONTINUATION, flags, id, fragment);

const cases: Case[] = [];
function addCase(clause: string, name: string, bytes: Buffer, expected: Expected): void {
  cases.push({ clause, name, bytes, expected });
}
function addRawCase(clause: string, name: string, bytes: Buffer, expected: Expected): void {
  cases.push({ clause, name, bytes, expected, raw: true });
}

const PROTOCOL_ERROR = { goaway: 'PROTOCOL_ERROR' };
const FRAME_SIZE_ERROR = { goaway: 'FRAME_SIZE_ERROR' };
const STREAM_CLOSED = { goaway: 'STREAM_CLOSED' };
const COMPRESSION_ERROR = { goaway: 'COMPRESSION_ERROR' };
const OK = { ok: [1] };
const MALFORMED = { resets: ['1 PROTOCOL_ERROR'] };

// 3.4 preface
addRawCase('3.4', 'a wrong preface', Buffer.from('PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n'), PROTOCOL_ERROR);
addRawCase('3.4', 'an HTTP/1.1 request', Buffer.from('GET / HTTP/1.1\r\nHost: a\r\n\r\n'), PROTOCOL_ERROR);
addRawCase('3.4', 'a first frame that is not SETTINGS', concat(CLIENT_PREFACE, ping()), PROTOCOL_ERROR);
addRawCase(
  '3.4',
  'an acknowledgement first',
  concat(CLIENT_PREFACE, encodeFrame(4, Flag.ACK, 0, hex(''))),
  PROTOCOL_ERROR,
);
addRawCase('3.4', 'settings and a request at once', concat(CLIENT_PREFACE, settings([]), headers(1)), OK);

// 4.1, 4.2 frames
addCase(
  '4.1',
  'a frame of an unknown type is ignored',
  concat(encodeFrame(0x16, 0, 0, Buffer.from('abcdefgh')), ping()),
  {
    pongs: ['abcdefgh'],
  },
);
addCase('4.1', 'undefined flags are ignored', encodeFrame(FrameType.PING, 0xfe, 0, Buffer.from('abcdefgh')), {
  pongs: ['abcdefgh'],
});
addCase('4.1', 'the reserved bit is ignored', hex('000008 06 00 80000000 6162636465666768'), { pongs: ['abcdefgh'] });
addCase('4.2', 'a DATA frame of the maximal size', concat(open(1), data(1, Buffer.alloc(16_384), true)), OK);
addCase(
  '4.2',
  'a DATA frame of one byte more',
  concat(open(1), encodeFrame(0, 1, 1, Buffer.alloc(16_385))),
  FRAME_SIZE_ERROR,
);
addCase('4.2', 'a HEADERS frame that is too large', encodeFrame(1, 5, 1, Buffer.alloc(16_385)), FRAME_SIZE_ERROR);

// 4.3 header compression
addCase('4.3', 'a block that cannot be decoded', encodeFrame(1, 5, 1, hex('82 86 84 ff')), COMPRESSION_ERROR);
addCase(
  '4.3',
  'HEADERS, CONTINUATION, PRIORITY in between',
  concat(encodeFrame(1, 1, 1, block), encodeFrame(2, 0, 1, hex('0000000000')), continuation(1, block, 4)),
  PROTOCOL_ERROR,
);
addCase('4.3', 'HEADERS of another stream in between', concat(encodeFrame(1, 1, 1, block), headers(3)), PROTOCOL_ERROR);
addCase(
  '4.3',
  'an unknown frame in between',
  concat(encodeFrame(1, 1, 1, block), encodeFrame(0x16, 0, 0, hex('00'))),
  PROTOCOL_ERROR,
);

// 5.1 stream states
addCase('5.1', 'idle: DATA', data(1, 'x', true), PROTOCOL_ERROR);
addCase('5.1', 'idle: RST_STREAM', rst(1), PROTOCOL_ERROR);
addCase('5.1', 'idle: WINDOW_UPDATE', windowUpdate(1, 100), PROTOCOL_ERROR);
addCase('5.1', 'idle: CONTINUATION', continuation(1, block, 4), PROTOCOL_ERROR);
addCase('5.1', 'idle: PRIORITY is allowed', concat(encodeFrame(2, 0, 3, hex('0000000000')), headers(1)), OK);
// 5.1 half-closed (remote): the /hold handler never responds
const heldRequest = headers(1, [...REQUEST.slice(0, 2), [':path', '/hold']]);
addCase('5.1', 'half-closed (remote): DATA', concat(heldRequest, data(1, 'x', true)), { resets: ['1 STREAM_CLOSED'] });
addCase('5.1', 'half-closed (remote): HEADERS', concat(heldRequest, headers(1)), { resets: ['1 STREAM_CLOSED'] });
addCase('5.1', 'half-closed (remote): CONTINUATION', concat(heldRequest, continuation(1, block, 4)), PROTOCOL_ERROR);
addCase(
  '5.1',
  'half-closed (remote): WINDOW_UPDATE, PRIORITY and RST_STREAM are allowed',
  concat(heldRequest, windowUpdate(1, 1), encodeFrame(2, 0, 1, hex('0000000000')), rst(1), headers(3)),
  { ok: [3] },
);
addCase('5.1', 'closed: DATA after RST_STREAM', concat(open(1), rst(1), data(1, 'x')), STREAM_CLOSED);
addCase('5.1', 'closed: HEADERS after RST_STREAM', concat(open(1), rst(1), headers(1)), STREAM_CLOSED);
addCase(
  '5.1',
  'closed: CONTINUATION after RST_STREAM',
  concat(open(1), rst(1), continuation(1, block, 4)),
  PROTOCOL_ERROR,
);
addCase('5.1', 'closed: DATA after both have ended', concat(headers(1), data(1, 'x')), { ...STREAM_CLOSED, ok: [1] });
addCase('5.1', 'closed: HEADERS after both have ended', concat(headers(1), headers(1)), { ...STREAM_CLOSED, ok: [1] });
addCase(
  '5.1',
  'closed: WINDOW_UPDATE, RST_STREAM, PRIORITY are ignored',
  concat(headers(1), windowUpdate(1, 9), rst(1), encodeFrame(2, 0, 1, hex('0000000000')), headers(3)),
  { ok: [1, 3] },
);
addCase(
  '5.1',
  'reset by us: late DATA, trailers and updates are ignored',
  concat(open(1), windowUpdate(1, 0), data(1, 'late'), windowUpdate(1, 5), headers(1), headers(3)),
  { resets: ['1 PROTOCOL_ERROR'], ok: [3] },
);

// 5.1.1 stream identifiers
addCase('5.1.1', 'an even id', headers(2), PROTOCOL_ERROR);
addCase('5.1.1', 'stream 0', headers(0), PROTOCOL_ERROR);
addCase('5.1.1', 'an id lower than the last', concat(headers(5), headers(3)), { ...PROTOCOL_ERROR, ok: [5] });
addCase('5.1.1', 'the highest id', headers(0x7fffffff), { ok: [0x7fffffff] });

// 5.3.1 dependencies (deprecated, but a stream that depends on itself is still rejected)
addCase(
  '5.3.1',
  'HEADERS that depend on themselves',
  encodeFrame(1, 5 | Flag.PRIORITY, 1, concat(hex('00000001 ff'), block)),
  MALFORMED,
);
addCase('5.3.1', 'PRIORITY that depends on itself, idle', encodeFrame(2, 0, 3, hex('00000003 00')), PROTOCOL_ERROR);
addCase(
  '5.3.1',
  'PRIORITY that depends on itself, open',
  concat(open(1), encodeFrame(2, 0, 1, hex('00000001 00'))),
  MALFORMED,
);

// 6.1 DATA
addCase('6.1', 'stream 0', data(0, 'x'), PROTOCOL_ERROR);
addCase('6.1', 'padding', concat(open(1), paddedFrame(0, 1, 1, Buffer.from('x'), 200)), OK);
addCase('6.1', 'nothing but padding', concat(open(1), paddedFrame(0, 1, 1, hex(''), 5)), OK);
addCase(
  '6.1',
  'padding as long as the payload',
  concat(open(1), encodeFrame(0, Flag.PADDED | 1, 1, hex('04 00000000'))),
  OK,
);
addCase(
  '6.1',
  'padding longer than the payload',
  concat(open(1), encodeFrame(0, Flag.PADDED | 1, 1, hex('05 00000000'))),
  PROTOCOL_ERROR,
);
addCase('6.1', 'padded and empty', concat(open(1), encodeFrame(0, Flag.PADDED | 1, 1, hex(''))), FRAME_SIZE_ERROR);

// 6.2 HEADERS
addCase('6.2', 'padding and priority', paddedFrame(1, 5 | Flag.PRIORITY, 1, concat(hex('00000003 10'), block), 7), OK);
addCase('6.2', 'padding longer than the block', encodeFrame(1, 5 | Flag.PADDED, 1, hex('05 82868401')), PROTOCOL_ERROR);
addCase('6.2', 'too short for its priority', encodeFrame(1, 5 | Flag.PRIORITY, 1, hex('0000')), FRAME_SIZE_ERROR);
addCase('6.2', 'padded and empty', encodeFrame(1, 5 | Flag.PADDED, 1, hex('')), FRAME_SIZE_ERROR);

// 6.3 PRIORITY
addCase('6.3', 'stream 0', encodeFrame(2, 0, 0, hex('00000001 00')), PROTOCOL_ERROR);
addCase('6.3', 'not 5 bytes', encodeFrame(2, 0, 1, hex('00000001')), FRAME_SIZE_ERROR);

// 6.4 RST_STREAM
addCase('6.4', 'stream 0', rst(0), PROTOCOL_ERROR);
addCase('6.4', 'not 4 bytes', concat(open(1), encodeFrame(3, 0, 1, hex('000008'))), FRAME_SIZE_ERROR);
addCase('6.4', 'cancels the request', concat(open(1), rst(1), headers(3)), { ok: [3] });

// 6.5 SETTINGS
addCase('6.5', 'an acknowledgement with a payload', encodeFrame(4, Flag.ACK, 0, Buffer.alloc(6)), FRAME_SIZE_ERROR);
addCase('6.5', 'on a stream', encodeFrame(4, 0, 1, hex('')), PROTOCOL_ERROR);
addCase('6.5', 'not a multiple of 6', encodeFrame(4, 0, 0, hex('000300')), FRAME_SIZE_ERROR);
addCase('6.5.2', 'ENABLE_PUSH 2', settings([[Setting.ENABLE_PUSH, 2]]), PROTOCOL_ERROR);
addCase('6.5.2', 'ENABLE_PUSH 1', concat(settings([[Setting.ENABLE_PUSH, 1]]), headers(1)), OK);
addCase('6.5.2', 'INITIAL_WINDOW_SIZE 2^31', settings([[Setting.INITIAL_WINDOW_SIZE, 2 ** 31]]), {
  goaway: 'FLOW_CONTROL_ERROR',
});
addCase('6.5.2', 'MAX_FRAME_SIZE below 2^14', settings([[Setting.MAX_FRAME_SIZE, 16_383]]), PROTOCOL_ERROR);
addCase('6.5.2', 'MAX_FRAME_SIZE above 2^24-1', settings([[Setting.MAX_FRAME_SIZE, 2 ** 24]]), PROTOCOL_ERROR);
addCase('6.5.2', 'MAX_FRAME_SIZE 2^24-1', concat(settings([[Setting.MAX_FRAME_SIZE, 2 ** 24 - 1]]), headers(1)), OK);
addCase('6.5.2', 'an unknown setting is ignored', concat(settings([[0xfff0, 7]]), headers(1)), OK);
addCase(
  '6.5.3',
  'the same setting twice: the last holds',
  concat(
    settings([
      [Setting.INITIAL_WINDOW_SIZE, 0],
      [Setting.INITIAL_WINDOW_SIZE, 100],
    ]),
    headers(1),
  ),
  OK,
);

// 6.6 PUSH_PROMISE
addCase('6.6', 'from a client', encodeFrame(5, 4, 1, concat(hex('00000002'), block)), PROTOCOL_ERROR);

// 6.7 PING
addCase('6.7', 'is answered with its payload', ping('12345678'), { pongs: ['12345678'] });
addCase('6.7', 'an acknowledgement is not answered', concat(ping('12345678', Flag.ACK), ping('abcdefgh')), {
  pongs: ['abcdefgh'],
});
addCase('6.7', 'on a stream', encodeFrame(6, 0, 1, Buffer.alloc(8)), PROTOCOL_ERROR);
addCase('6.7', 'not 8 bytes', encodeFrame(6, 0, 0, Buffer.alloc(6)), FRAME_SIZE_ERROR);

// 6.8 GOAWAY
addCase('6.8', 'on a stream', encodeFrame(7, 0, 1, Buffer.alloc(8)), PROTOCOL_ERROR);
addCase('6.8', 'too short', encodeFrame(7, 0, 0, Buffer.alloc(7)), FRAME_SIZE_ERROR);
addCase(
  '6.8',
  'open requests are still answered',
  concat(open(1), encodeFrame(7, 0, 0, Buffer.alloc(8)), data(1, 'x', true)),
  OK,
);

// 6.9 WINDOW_UPDATE
addCase('6.9', '0 on the connection', windowUpdate(0, 0), PROTOCOL_ERROR);
addCase('6.9', '0 on a stream', concat(open(1), windowUpdate(1, 0)), MALFORMED);
addCase('6.9', 'not 4 bytes', encodeFrame(8, 0, 0, hex('000001')), FRAME_SIZE_ERROR);
addCase('6.9.1', 'the connection beyond 2^31-1', concat(windowUpdate(0, 2 ** 31 - 1), windowUpdate(0, 2 ** 31 - 1)), {
  goaway: 'FLOW_CONTROL_ERROR',
});
addCase('6.9.1', 'a stream beyond 2^31-1', concat(open(1), windowUpdate(1, 2 ** 31 - 1), headers(3)), {
  resets: ['1 FLOW_CONTROL_ERROR'],
  ok: [3],
});
addCase(
  '6.9.2',
  'a stream beyond 2^31-1 by SETTINGS',
  concat(open(1), windowUpdate(1, 2 ** 31 - 1 - 65_535), settings([[Setting.INITIAL_WINDOW_SIZE, 65_536]])),
  { goaway: 'FLOW_CONTROL_ERROR' },
);

// 6.10 CONTINUATION
const splitBlock = (at: number) => [block.subarray(0, at), block.subarray(at)] as const;
addCase(
  '6.10',
  'one after HEADERS',
  concat(encodeFrame(1, 1, 1, splitBlock(2)[0]), continuation(1, splitBlock(2)[1], 4)),
  OK,
);
addCase(
  '6.10',
  'several, one of them empty',
  concat(
    encodeFrame(1, 1, 1, hex('')),
    continuation(1, splitBlock(1)[0]),
    continuation(1, hex('')),
    continuation(1, splitBlock(1)[1], 4),
  ),
  OK,
);
addCase('6.10', 'after a block that has ended', concat(heldRequest, continuation(1, block, 4)), PROTOCOL_ERROR);
addCase(
  '6.10',
  'on stream 0',
  concat(encodeFrame(1, 1, 1, splitBlock(2)[0]), continuation(0, splitBlock(2)[1], 4)),
  PROTOCOL_ERROR,
);
addCase(
  '6.10',
  'DATA instead of CONTINUATION',
  concat(encodeFrame(1, 0, 1, splitBlock(2)[0]), data(1, 'x')),
  PROTOCOL_ERROR,
);

// 8.1 messages
addCase('8.1', 'trailers end the request', concat(open(1), data(1, 'x'), headers(1, [['x-checksum', '1']])), OK);
addCase(
  '8.1',
  'trailers without END_STREAM',
  concat(open(1), headers(1, [['x-checksum', '1']], Flag.END_HEADERS)),
  MALFORMED,
);
addCase('8.1', 'a pseudo-header field in trailers', concat(open(1), headers(1, [[':method', 'GET']])), MALFORMED);
addCase(
  '8.1.1',
  'content-length and the right body',
  concat(open(1, [...POST, ['content-length', '4']]), data(1, 'ab'), data(1, 'cd', true)),
  OK,
);
addCase(
  '8.1.1',
  'content-length, body too short',
  concat(open(1, [...POST, ['content-length', '4']]), data(1, 'abc', true)),
  MALFORMED,
);
addCase(
  '8.1.1',
  'content-length, body too long',
  concat(open(1, [...POST, ['content-length', '1']]), data(1, 'ab'), data(1, 'c')),
  MALFORMED,
);
addCase(
  '8.1.1',
  'content-length, body too short, trailers',
  concat(open(1, [...POST, ['content-length', '4']]), data(1, 'abc'), headers(1, [['x', '1']])),
  MALFORMED,
);
addCase('8.1.1', 'content-length, no body', request([['content-length', '1']]), MALFORMED);
addCase('8.1.1', 'content-length 0, no body', request([['content-length', '0']]), OK);
addCase('8.1.1', 'content-length is no number', request([['content-length', '+1']]), MALFORMED);
addCase(
  '8.1.1',
  'two content-lengths that differ',
  concat(open(1, [...POST, ['content-length', '1'], ['content-length', '2']])),
  MALFORMED,
);

// 8.2 fields
addCase('8.2.1', 'an upper-case name', request([['X-Test', '1']]), MALFORMED);
addCase('8.2.1', 'an empty name', request([['', '1']]), MALFORMED);
addCase('8.2.1', 'a space in a name', request([['x test', '1']]), MALFORMED);
addCase('8.2.1', 'a colon in a name', request([['x:test', '1']]), MALFORMED);
addCase('8.2.1', 'a line feed in a value', request([['x', 'a\nb: c']]), MALFORMED);
addCase('8.2.1', 'a NUL in a value', request([['x', 'a\0']]), MALFORMED);
addCase('8.2.1', 'a value that begins with a space', request([['x', ' a']]), MALFORMED);
addCase('8.2.1', 'a value that ends with a tab', request([['x', 'a\t']]), MALFORMED);
addCase('8.2.1', 'octets above 127 in a value', request([['x', 'caf\xe9']]), OK);
addCase(
  '8.2.1',
  'names of object properties',
  request([
    ['__proto__', '1'],
    ['constructor', '2'],
    ['tostring', '3'],
  ]),
  OK,
);
for (const name of ['connection', 'keep-alive', 'proxy-connection', 'transfer-encoding', 'upgrade']) {
  addCase('8.2.2', `${name} belongs to HTTP/1.1`, request([[name, 'x']]), MALFORMED);
}
addCase('8.2.2', 'te: trailers', request([['te', 'trailers']]), OK);
addCase('8.2.2', 'te: gzip', request([['te', 'gzip']]), MALFORMED);

// 8.3 pseudo-header fields
addCase('8.3', 'an unknown pseudo-header field', request([], [...REQUEST, [':test', '1']]), MALFORMED);
addCase('8.3', 'the pseudo-header field of a response', request([], [...REQUEST, [':status', '200']]), MALFORMED);
addCase(
  '8.3',
  'a pseudo-header field after another field',
  headers(1, [...REQUEST.slice(0, 2), ['x', '1'], [':path', '/']]),
  MALFORMED,
);
for (const name of [':method', ':scheme', ':path', ':authority']) {
  const value = REQUEST.find((field) => field[0] === name)![1];
  addCase('8.3.1', `${name} twice`, request([], [...REQUEST, [name, value]]), MALFORMED);
  if (name === ':authority') continue;
  addCase(
    '8.3.1',
    `no ${name}`,
    headers(
      1,
      REQUEST.filter((field) => field[0] !== name),
    ),
    MALFORMED,
  );
}
addCase('8.3.1', 'an empty :path', headers(1, [...REQUEST.slice(0, 2), [':path', '']]), MALFORMED);
addCase('8.3.1', 'no :authority', headers(1, REQUEST.slice(0, 3)), OK);
addCase('8.5', 'CONNECT with a path', headers(1, [[':method', 'CONNECT'], ...REQUEST.slice(1)]), MALFORMED);
addCase('8.5', 'CONNECT without authority', headers(1, [[':method', 'CONNECT']]), MALFORMED);
addCase(
  '8.5',
  'CONNECT',
  headers(1, [
    [':method', 'CONNECT'],
    [':authority', 'test:80'],
  ]),
  OK,
);

// RFC 7541
const requestPrefix = hex('82 86 84');
addCase(
  'HPACK 2.3.3',
  'an index beyond the tables',
  encodeFrame(1, 5, 1, concat(requestPrefix, hex('be'))),
  COMPRESSION_ERROR,
);
addCase(
  'HPACK 4.2',
  'a size update at the end of a block',
  encodeFrame(1, 5, 1, concat(requestPrefix, hex('20'))),
  COMPRESSION_ERROR,
);
addCase(
  'HPACK 4.2',
  'a size update at the beginning',
  encodeFrame(1, 5, 1, concat(hex('20 3fe11f'), requestPrefix)),
  OK,
);
addCase(
  'HPACK 4.2',
  'three size updates',
  encodeFrame(1, 5, 1, concat(hex('20 21 22'), requestPrefix)),
  COMPRESSION_ERROR,
);
addCase(
  'HPACK 5.1',
  'an integer without end',
  encodeFrame(1, 5, 1, concat(requestPrefix, hex('ff ffffffffffffffff'))),
  COMPRESSION_ERROR,
);
addCase(
  'HPACK 5.2',
  'a string past the end',
  encodeFrame(1, 5, 1, concat(requestPrefix, hex('00 05 61'))),
  COMPRESSION_ERROR,
);
addCase(
  'HPACK 5.2',
  'Huffman padding of more than 7 bits',
  encodeFrame(1, 5, 1, concat(requestPrefix, hex('00 85f2b24a84ff 8449509fff'))),
  COMPRESSION_ERROR,
);
addCase(
  'HPACK 5.2',
  'Huffman padding of zeros',
  encodeFrame(1, 5, 1, concat(requestPrefix, hex('00 85f2b24a87fffffffd25427f 83 000000'))),
  COMPRESSION_ERROR,
);
addCase(
  'HPACK 5.2',
  'EOS inside a Huffman string',
  encodeFrame(1, 5, 1, concat(requestPrefix, hex('00 8185 84 ffffffff'))),
  COMPRESSION_ERROR,
);
addCase('HPACK 6.1', 'index 0', encodeFrame(1, 5, 1, concat(requestPrefix, hex('80'))), COMPRESSION_ERROR);
addCase(
  'HPACK 6.3',
  'a size update beyond the limit',
  encodeFrame(1, 5, 1, concat(hex('3fe21f'), requestPrefix)),
  COMPRESSION_ERROR,
);

async function runCase(testCase: Case, splitOffsets: readonly number[] | 'bytes'): Promise<string> {
  const client = new Client({
    // Disable the ping rate limits.
    keepaliveMinTimeMs: 0,
    keepaliveIdleMinTimeMs: 0,
    onStream: (stream) => {
      stream.events = {
        data: (_bytes, from, to) => stream.markConsumed(to - from),
        end: () => {
          if (stream.headers.path !== '/hold') stream.sendHeaders([[':status', '200']], true);
        },
        drain: () => {},
        close: () => {},
      };
    },
  });
  if (testCase.raw !== true) {
    client.socket.push(concat(CLIENT_PREFACE, settings([]), encodeFrame(4, Flag.ACK, 0, hex(''))));
  }
  if (splitOffsets === 'bytes') for (const byte of testCase.bytes) client.socket.push(Buffer.from([byte]));
  else {
    let from = 0;
    for (const to of [...splitOffsets, testCase.bytes.length]) {
      if (to > from) client.socket.push(Buffer.from(testCase.bytes.subarray(from, to)));
      from = to;
    }
  }
  await settle();
  const result = summarize(client);
  client.destroy();
  return result;
}

function summarize(client: Client): string {
  const ok = client.streams.filter((stream) => client.status(stream.id) === '200').map((stream) => stream.id);
  const pongs = client.filterFrames(FrameType.PING).filter((received) => (received.flags & Flag.ACK) !== 0);
  return JSON.stringify({
    goaway: client.goaway ?? '',
    resets: client.resets,
    ok,
    pongs: pongs.map((received) => received.payload.toString()),
  });
}

function formatExpected(expected: Expected): string {
  return JSON.stringify({
    goaway: expected.goaway ?? '',
    resets: expected.resets ?? [],
    ok: expected.ok ?? [],
    pongs: expected.pongs ?? [],
  });
}

/** Splitting a long body at additional offsets would add no coverage. */
const OFFSETS_MAX = 160;

describe('RFC 9113 and RFC 7541, clause by clause', () => {
  it.each(cases.map((one) => [`${one.clause}: ${one.name}`, one] as const))('%s', async (_name, one) => {
    const expected = formatExpected(one.expected);
    expect(await runCase(one, [])).toBe(expected);
    if (one.bytes.length < 2000) expect(await runCase(one, 'bytes'), 'byte by byte').toBe(expected);
    for (let at = 1; at < Math.min(one.bytes.length, OFFSETS_MAX); at++) {
      expect(await runCase(one, [at]), `cut at ${at}`).toBe(expected);
    }
  });

  it('serves nothing after a connection error', async () => {
    const client = new Client();
    await client.handshake();
    await client.send(windowUpdate(0, 0), headers(1));
    expect(client.goaway).toBe('PROTOCOL_ERROR');
    await client.send(headers(3));
    expect(client.streams).toHaveLength(0);
    expect(client.finished).toBe(true);
    expect(client.filterFrames(FrameType.GOAWAY)).toHaveLength(1);
    client.destroy();
    expect(client.ended).toEqual({ code: 1, text: 'WINDOW_UPDATE with an increment of 0' });
  });

  it('reports the last stream ID in GOAWAY', async () => {
    const client = new Client();
    await client.handshake();
    await client.send(headers(1), headers(7), uint32Frame(FrameType.WINDOW_UPDATE, 0, 0));
    expect(client.filterFrames(FrameType.GOAWAY)[0]!.payload.readUInt32BE(0)).toBe(7);
    client.destroy();
  });

  it('sends its settings first', async () => {
    const client = new Client({ maxConcurrentStreams: 77, streamWindowBytes: 70_000, headerListBytesMax: 9_000 });
    await settle();
    const [first, second] = client.frames;
    expect(first).toMatchObject({ type: FrameType.SETTINGS, flags: 0, streamId: 0 });
    expect(first!.payload.toString('hex')).toBe('00030000004d' + '000400011170' + '000600002328');
    expect(second).toMatchObject({ type: FrameType.WINDOW_UPDATE, streamId: 0 });
    expect(second!.payload.readUInt32BE(0)).toBe(4 * 1024 * 1024 - 65_535);
    client.destroy();
  });
});
