/**
 * Streams a fully buffered response body. Reports when its memory can be released: when the client has read everything,
 * disconnected or stalled for too long.
 */

const PIECE_BYTES = 64 * 1024;
/** How long a client may stall, matching watches and gRPC streams. Other reads may be waiting for this memory. */
export const STALL_MS_MAX = 60_000;

export function heldBody(bytes: Uint8Array, free: () => void): ReadableStream<Uint8Array> {
  let at = 0;
  let timer: NodeJS.Timeout | undefined;
  const end = () => {
    clearTimeout(timer);
    free();
  };
  const wait = (controller: ReadableStreamDefaultController<Uint8Array>) => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      controller.error(new Error('timed out waiting for the client to read the response'));
      free();
    }, STALL_MS_MAX);
  };
  return new ReadableStream<Uint8Array>(
    {
      start: wait,
      pull(controller) {
        if (at >= bytes.length) {
          controller.close();
          end();
          return;
        }
        controller.enqueue(bytes.subarray(at, at + PIECE_BYTES));
        at += PIECE_BYTES;
        wait(controller);
      },
      cancel: end,
    },
    { highWaterMark: 0 },
  );
}
