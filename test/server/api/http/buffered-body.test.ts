import { expect, it, onTestFinished, vi } from 'vitest';
import { createBufferedBody, STALL_MS_MAX } from '../../../../server/api/http/buffered-body.ts';

it('releases its memory when the body is fully read or the reader cancels', async () => {
  const bytes = Buffer.alloc(200_000, 'abc');
  let releaseCount = 0;
  const read = await new Response(createBufferedBody(bytes, () => releaseCount++)).arrayBuffer();
  expect([Buffer.from(read).equals(bytes), releaseCount]).toEqual([true, 1]);
  const reader = createBufferedBody(bytes, () => releaseCount++).getReader();
  await reader.read();
  expect(releaseCount).toBe(1);
  await reader.cancel();
  expect(releaseCount).toBe(2);
});

it('frees its memory when the reader has stalled for a minute', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const free = vi.fn();
  const reader = createBufferedBody(Buffer.alloc(200_000), free).getReader();
  await reader.read();
  vi.advanceTimersByTime(STALL_MS_MAX - 1);
  await reader.read();
  vi.advanceTimersByTime(STALL_MS_MAX - 1);
  expect(free).not.toHaveBeenCalled();
  vi.advanceTimersByTime(1);
  expect(free).toHaveBeenCalledOnce();
  await expect(reader.read()).rejects.toThrow('timed out waiting for the client to read the response');
});
