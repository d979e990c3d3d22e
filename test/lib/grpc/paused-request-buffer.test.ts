import { describe, expect, it } from 'vitest';
import { PausedRequestBuffer } from '../../../lib/grpc/server/paused-request-buffer.ts';

describe('PausedRequestBuffer', () => {
  it('returns bytes in order regardless of write and read sizes', () => {
    const held = new PausedRequestBuffer();
    const all = Buffer.from(Array.from({ length: 60_000 }, (_, i) => i % 251));
    const read: Buffer[] = [];
    let at = 0;
    const add = (bytes: number) => {
      held.add(all, at, at + bytes);
      at += bytes;
    };
    const take = (bytesMax: number) =>
      held.read((bytes, start, end) => {
        const stop = Math.min(end, start + bytesMax);
        read.push(bytes.subarray(start, stop));
        return stop;
      });
    for (let i = 0; i < 100; i++) add(1);
    take(50);
    add(20_000);
    add(16_284);
    take(7);
    add(3);
    while (at < all.length) add(Math.min(999, all.length - at));
    while (!held.isEmpty) take(10_000);
    expect(Buffer.concat(read).equals(all)).toBe(true);
  });
});
