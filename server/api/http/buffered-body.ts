/**
 * Streams a fully buffered response body. Reports when its memory can be released: when the client has read everything,
 * disconnected or stalled for too long.
 */

const CHUNK_BYTES = 64 * 1024;
/** How long a client may stall, matching watches and gRPC streams. Other reads may be waiting for this memory. */
export const STALL_MS_MAX = 60_000;

export function createBufferedBody(bytes: Uint8Array, free: () => void): ReadableStream<Uint8Array> {
  let offset = 0;
  let timer: NodeJS.Timeout | undefined;
  const end = () => {
    clearTimeout(timer);
    free();
  };
  const resetStallTimer = (controller: ReadableStreamDefaultController<Uint8Array>) => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      controller.error(new Error('timed out waiting for the client to read the response'));
      free();
    }, STALL_MS_MAX);
  };
  return new ReadableStream<Uint8Array>(
    {
      start: resetStallTimer,
      pull(controller) {
        if (offset >= bytes.length) {
          controller.close();
          end();
          return;
        }
        controller.enqueue(bytes.subarray(offset, offset + CHUNK_BYTES));
        offset += CHUNK_BYTES;
        resetStallTimer(controller);
      },
      cancel: end,
    },
    { highWaterMark: 0 },
  );
}
