import { once } from 'node:events';
import { createRequire } from 'node:module';
import { expect, it } from 'vitest';
import { encodeSmallFrame, SMALL_FRAME_BYTES_MAX } from '../../../../server/member/peer/small-frame.ts';

const { Receiver } = createRequire(import.meta.url)('ws');

it.each([1, 125, 126, 127, 256, SMALL_FRAME_BYTES_MAX])('a ws server parses a frame of %i bytes', async (length) => {
  const payload = Buffer.alloc(length, 'abc');
  const receiver = new Receiver({ isServer: true });
  const received = once(receiver, 'message');
  receiver.write(encodeSmallFrame(payload));
  expect(await received).toEqual([payload, true]);
});
