import * as fc from 'fast-check';
import { afterEach, describe, expect, it } from 'vitest';
import { CLIENT_PREFACE, encodeFrame, Flag, FrameType } from '../../../../lib/grpc/http2/frames.ts';
import { scaleRuns } from '../../../support/tier.ts';
import { HpackEncoder } from './hpack-encoder.ts';
import {
  Client,
  destroyClients,
  POST,
  REQUEST,
  type RecordedStream,
  recordStream,
  settings,
  settle,
} from './support.ts';

afterEach(destroyClients);

/**
 * Sends valid and invalid frames in random order. Nothing may throw, limits must be enforced, and every stream must
 * close exactly once.
 */

const streamId = fc.oneof(
  { weight: 6, arbitrary: fc.constantFrom(1, 3, 5, 7, 9, 11, 13, 15) },
  { weight: 1, arbitrary: fc.constantFrom(0, 2, 0x7fffffff) },
);
const flags = fc.oneof(
  { weight: 5, arbitrary: fc.constantFrom(0, Flag.END_HEADERS, Flag.END_STREAM | Flag.END_HEADERS, Flag.END_STREAM) },
  { weight: 1, arbitrary: fc.nat({ max: 255 }) },
);
const uint32 = fc.oneof(fc.nat({ max: 70_000 }), fc.constantFrom(0, 1, 0x7fffffff, 0xffffffff)).map((value) => {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
});
const setting = fc.tuple(fc.integer({ min: 1, max: 7 }), fc.constantFrom(0, 1, 100, 65_535, 16_384, 0x7fffffff));
const junk = fc.uint8Array({ maxLength: 40 }).map((bytes) => Buffer.from(bytes));

type Step = (encoder: HpackEncoder) => Buffer;
const toStep = (bytes: fc.Arbitrary<Buffer>): fc.Arbitrary<Step> => bytes.map((buffer) => () => buffer);

const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc
      .tuple(streamId, flags, fc.constantFrom(REQUEST, POST, [...POST, ['content-length', '3'] as const]))
      .map(
        ([id, flag, fields]) =>
          (encoder: HpackEncoder) =>
            encodeFrame(FrameType.HEADERS, flag, id, encoder.encode(fields)),
      ),
  },
  {
    weight: 5,
    arbitrary: toStep(
      fc.tuple(streamId, flags, junk).map(([id, flag, body]) => encodeFrame(FrameType.DATA, flag, id, body)),
    ),
  },
  {
    weight: 3,
    arbitrary: toStep(
      fc.tuple(streamId, uint32).map(([id, body]) => encodeFrame(FrameType.WINDOW_UPDATE, 0, id, body)),
    ),
  },
  {
    weight: 2,
    arbitrary: toStep(fc.tuple(streamId, uint32).map(([id, body]) => encodeFrame(FrameType.RST_STREAM, 0, id, body))),
  },
  { weight: 2, arbitrary: toStep(fc.array(setting, { maxLength: 4 }).map(settings)) },
  {
    weight: 1,
    arbitrary: toStep(
      fc
        .tuple(fc.nat({ max: 10 }), flags, streamId, junk)
        .map(([type, flag, id, body]) => encodeFrame(type, flag, id, body)),
    ),
  },
  { weight: 1, arbitrary: toStep(junk) },
);

describe('random HTTP/2 frames', () => {
  it('never throw, exceed a limit, or leave a stream open', async () => {
    let survived = 0;
    await fc.assert(
      fc.property(
        fc.array(step, { minLength: 1, maxLength: 40 }),
        fc.iterator(fc.integer({ min: 1, max: 60 }), { minLength: Number.POSITIVE_INFINITY }),
        fc.iterator(fc.constantFrom('now', 'end', 'never', 'reset', 'large'), { minLength: Number.POSITIVE_INFINITY }),
        async (steps, sizes, behaviors) => {
          const seen: RecordedStream[] = [];
          const client = new Client({
            maxConcurrentStreams: 3,
            streamWindowBytes: 100,
            onStream: (stream) => {
              const behavior = behaviors.next().value!;
              const respond = () => stream.respond(Buffer.from([0x88]), Buffer.from('body'), Buffer.from([0x89]));
              seen.push(recordStream(stream, behavior === 'end' ? { end: respond } : {}));
              if (behavior === 'now') respond();
              else if (behavior === 'reset') stream.reset(2);
              else if (behavior === 'large') {
                stream.sendHeaders([[':status', '200']]);
                stream.sendData(Buffer.alloc(100_000), true);
              }
            },
          });
          const encoder = new HpackEncoder();
          const bytes = Buffer.concat([
            CLIENT_PREFACE,
            settings([]),
            ...steps.map((encodeStep) => encodeStep(encoder)),
          ]);
          for (let at = 0; at < bytes.length;) {
            const size = sizes.next().value!;
            client.socket.push(Buffer.from(bytes.subarray(at, at + size)));
            at += size;
            expect(client.connection.streamCount).toBeLessThanOrEqual(3);
          }
          await settle();
          if (client.goaway === undefined) survived++;
          expect(seen.filter((recorded) => recorded.closes === 0)).toHaveLength(client.connection.streamCount);
          client.destroy();
          expect(seen.every((recorded) => recorded.closes === 1)).toBe(true);
          expect(client.connection.streamCount).toBe(0);
          expect(client.connection.queuedBytes).toBe(0);
        },
      ),
      { numRuns: scaleRuns(600) },
    );
    expect(survived).toBeGreaterThan(scaleRuns(5)); // otherwise the frames are too random to get past the first errors
  });
});
