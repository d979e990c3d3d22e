import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { FrameReader } from '../../../../lib/grpc/http2/frame-reader.ts';
import { encodeFrame } from '../../../../lib/grpc/http2/frames.ts';
import { hex } from './support.ts';

function createCollector(payloadBytesMax = 16_384, stopAfter = Number.POSITIVE_INFINITY) {
  const frames: string[] = [];
  const reader = new FrameReader(
    {
      onFrame(type, flags, streamId, bytes, start, end) {
        frames.push(`${type} ${flags} ${streamId} ${bytes.toString('hex', start, end)}`);
        return frames.length < stopAfter;
      },
      onOversizedFrame(type, streamId, payloadBytes) {
        frames.push(`oversized ${type} ${streamId} ${payloadBytes}`);
      },
    },
    payloadBytesMax,
  );
  return { frames, reader };
}

const anyFrame = fc.record({
  type: fc.nat({ max: 255 }),
  flags: fc.nat({ max: 255 }),
  streamId: fc.nat({ max: 0x7fffffff }),
  payload: fc.uint8Array({ maxLength: 40 }),
});

describe('FrameReader', () => {
  it('parses the same frames regardless of how the bytes are split', async () => {
    await fc.assert(
      fc.property(
        fc.array(anyFrame, { maxLength: 12 }),
        fc.iterator(fc.integer({ min: 1, max: 30 }), { minLength: Number.POSITIVE_INFINITY }),
        (list, sizes) => {
          const bytes = Buffer.concat(
            list.map((input) => encodeFrame(input.type, input.flags, input.streamId, input.payload)),
          );
          const { frames, reader } = createCollector();
          for (let at = 0; at < bytes.length;) {
            const size = sizes.next().value!;
            reader.push(bytes.subarray(at, at + size));
            at += size;
          }
          expect(frames).toEqual(
            list.map(
              (input) => `${input.type} ${input.flags} ${input.streamId} ${Buffer.from(input.payload).toString('hex')}`,
            ),
          );
          expect(reader.hasPartialFrame).toBe(false);
          expect(reader.frames).toBe(list.length);
        },
      ),
    );
  });

  it('reports whether a frame is incomplete', () => {
    const { reader } = createCollector();
    const bytes = encodeFrame(0, 0, 1, Buffer.from('abc'));
    for (let at = 0; at < bytes.length; at++) {
      expect(reader.hasPartialFrame).toBe(at > 0);
      reader.push(bytes.subarray(at, at + 1));
    }
    expect(reader.hasPartialFrame).toBe(false);
  });

  it('reports an oversized frame before its payload arrives, and reads nothing after it', () => {
    for (const cutAt of [9, 4, 1]) {
      const { frames, reader } = createCollector(100);
      const bytes = Buffer.concat([
        encodeFrame(0, 0, 1, Buffer.alloc(100)),
        hex('000065 00 01 00000003'),
        Buffer.alloc(200),
      ]);
      reader.push(bytes.subarray(0, 109 + cutAt));
      reader.push(bytes.subarray(109 + cutAt));
      expect(frames).toEqual([`0 0 1 ${'00'.repeat(100)}`, 'oversized 0 3 101']);
    }
  });

  it('stops when the handler returns false', () => {
    const { frames, reader } = createCollector(16_384, 1);
    reader.push(Buffer.concat([encodeFrame(6, 0, 0, hex('01')), encodeFrame(6, 0, 0, hex('02'))]));
    reader.push(encodeFrame(6, 0, 0, hex('03')));
    expect(frames).toEqual(['6 0 0 01']);
  });

  it('never overwrites a buffer that it has passed to the handler', () => {
    const seen: Buffer[] = [];
    const reader = new FrameReader(
      {
        onFrame: (_type, _flags, _id, bytes, start, end) => seen.push(bytes.subarray(start, end)) > 0,
        onOversizedFrame() {},
      },
      100,
    );
    for (const text of ['first', 'other']) {
      const bytes = encodeFrame(0, 0, 1, Buffer.from(text));
      reader.push(bytes.subarray(0, 11));
      reader.push(bytes.subarray(11));
    }
    expect(seen.map(String)).toEqual(['first', 'other']);
  });
});
