import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { AssertionError } from '../../../core/util/assert.ts';
import { encode } from '../../../core/wire/binary.ts';
import { MessageTemplate } from '../../../core/wire/message-template.ts';
import { ResponseHeader, WatchResponse } from '../../../core/wire/messages.ts';
import { int64, message, sub } from '../../../core/wire/schema.ts';
import { arbitraryMessage } from './oracle.ts';

const INT64_MIN = -(2n ** 63n);
const INT64_MAX = 2n ** 63n - 1n;

const ids = fc.array(
  fc.oneof(
    fc.bigInt({ min: INT64_MIN, max: INT64_MAX }),
    fc.bigInt({ min: -2n, max: 20_000n }),
    // Boundary values at which the varint length changes.
    fc
      .tuple(fc.integer({ min: 0, max: 62 }), fc.constantFrom(-1n, 0n))
      .map(([bits, offset]) => 2n ** BigInt(bits) + offset),
  ),
  { minLength: 1, maxLength: 20 },
);

function renderTemplate<T extends object>(template: MessageTemplate<T>, values: readonly bigint[]): Buffer {
  const buffer = Buffer.alloc(template.measure(values), 0xee);
  template.write(values, buffer);
  return buffer;
}

it('a template writes the same bytes as the encoder, for any message and value', async () => {
  await fc.assert(
    fc.property(arbitraryMessage(WatchResponse), ids, (random, values) => {
      const response = random as unknown as WatchResponse;
      const encoded = values.map((watch_id) => encode(WatchResponse, { ...response, watch_id }));
      const template = new MessageTemplate(WatchResponse, response, 'watch_id');
      expect(renderTemplate(template, values)).toEqual(Buffer.concat(encoded));
      expect(renderTemplate(template, values.slice(0, 1))).toEqual(Buffer.from(encoded[0]!));
    }),
  );
});

it('a template reserves space before each message for a length prefix', () => {
  const header = { cluster_id: 0n, member_id: 3n, revision: 5, raft_term: 1 };
  const template = new MessageTemplate(ResponseHeader, header, 'cluster_id', 2, (bytes) => {
    bytes[0] = 0xaa;
    bytes[1] = bytes.length;
  });
  const values = [0n, 1n, 300n, 1n];
  const encoded = values.map((cluster_id) => encode(ResponseHeader, { ...header, cluster_id }));
  const framed = encoded.flatMap((bytes) => [Buffer.of(0xaa, bytes.length + 2), bytes]);
  expect(renderTemplate(template, values)).toEqual(Buffer.concat(framed));
});

it('a template supports fields with long tags', () => {
  const Far = message('test.Far', { near: int64(1), far: int64(5000), further: int64(5001) });
  const template = new MessageTemplate(Far, { near: 1n, far: 0n, further: 2n }, 'far');
  const values = [0n, 7n, -1n];
  const encoded = values.map((far) => encode(Far, { near: 1n, far, further: 2n }));
  expect(renderTemplate(template, values)).toEqual(Buffer.concat(encoded));
});

it('a template accepts only plain 64-bit fields', () => {
  const Other = message('test.Other', { nested: sub(1, () => ResponseHeader) });
  expect(() => new MessageTemplate(Other, { nested: undefined }, 'nested')).toThrow(AssertionError);
});
