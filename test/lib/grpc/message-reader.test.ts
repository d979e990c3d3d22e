import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { AssemblyMemory, MessageReader } from '../../../lib/grpc/framing/message-reader.ts';
import { chooseDecompressor } from '../../../lib/grpc/server/decompress.ts';
import { scaleRuns } from '../../support/tier.ts';
import { addLengthPrefix } from './harness.ts';

const BYTES_MAX = 100_000;

/** Stores views instead of copies, so that a test fails if the reader overwrites their memory. */
function createCollector(memory = new AssemblyMemory(1 << 30), encoding?: string) {
  const messages: Uint8Array[] = [];
  const sink = {
    message: (bytes: Uint8Array, start: number, end: number) => {
      messages.push(bytes.subarray(start, end));
      return true;
    },
  };
  return { messages, memory, reader: new MessageReader(sink, BYTES_MAX, memory, chooseDecompressor(encoding)) };
}

describe('MessageReader', () => {
  it('parses the same messages regardless of how the bytes are split, and releases its memory', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.record({ size: fc.oneof(fc.nat({ max: 12 }), fc.nat({ max: 50_000 })), gzip: fc.boolean() }), {
          maxLength: 8,
        }),
        fc.iterator(fc.oneof(fc.integer({ min: 1, max: 8 }), fc.integer({ min: 1, max: 30_000 })), {
          minLength: Number.POSITIVE_INFINITY,
        }),
        (plans, sizes) => {
          const bodies = plans.map((plan, i) => Buffer.alloc(plan.size, i + 1));
          const framed = plans.map((plan, i) =>
            plan.gzip ? addLengthPrefix(gzipSync(bodies[i]!), 1) : addLengthPrefix(bodies[i]!),
          );
          const bytes = Buffer.concat(framed);
          const { messages, memory, reader } = createCollector(undefined, 'gzip');
          for (let at = 0; at < bytes.length;) {
            const end = Math.min(bytes.length, at + sizes.next().value!);
            reader.push(bytes, at, end);
            at = end;
          }
          expect(messages.length).toBe(bodies.length);
          messages.forEach((message, i) => {
            expect(Buffer.compare(message, bodies[i]!)).toBe(0);
          });
          expect(reader.hasPartialMessage).toBe(false);
          expect(memory.bytes).toBe(0);
        },
      ),
      { numRuns: scaleRuns(200) },
    );
  });

  it('allocates memory as bytes arrive, not based on the declared length', () => {
    const { memory, reader } = createCollector();
    const bytes = addLengthPrefix(Buffer.alloc(BYTES_MAX));
    reader.push(bytes, 0, 6);
    expect(memory.bytes).toBe(16_384);
    reader.push(bytes, 6, 20_000);
    expect(memory.bytes).toBeLessThanOrEqual(40_000);
    reader.release();
    reader.release();
    expect(memory.bytes).toBe(0);
  });

  it('can use the entire shared memory budget', () => {
    const memory = new AssemblyMemory(16_384);
    const first = createCollector(memory);
    const second = createCollector(memory);
    const bytes = addLengthPrefix(Buffer.alloc(16_384));
    first.reader.push(bytes, 0, 100);
    expect(() => second.reader.push(bytes, 0, 100)).toThrow('too many concurrent incoming requests');
    first.reader.push(bytes, 100, bytes.length);
    expect(first.messages[0]).toHaveLength(16_384);
    expect(memory.bytes).toBe(0);
  });

  it('stops when its sink returns false', () => {
    const messages: number[] = [];
    const sink = { message: (_bytes: Uint8Array, start: number, end: number) => messages.push(end - start) < 2 };
    const reader = new MessageReader(sink, BYTES_MAX, new AssemblyMemory(1 << 20), undefined);
    const bytes = Buffer.concat([1, 2, 3].map((size) => addLengthPrefix(Buffer.alloc(size))));
    reader.push(bytes, 0, bytes.length);
    expect(messages).toEqual([1, 2]);
  });
});
