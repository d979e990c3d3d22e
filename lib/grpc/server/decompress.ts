/** Decompresses requests. Separate from the framing code so that clients do not load zlib. */
import { gunzipSync } from 'node:zlib';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import type { Decompress } from '../framing/message-reader.ts';

/** `encoding` is the value of the grpc-encoding header. */
export function chooseDecompressor(encoding: string | undefined): Decompress | undefined {
  return encoding === undefined || encoding === 'identity' ? undefined : gunzip;
}

function gunzip(bytes: Buffer, bytesMax: number): Buffer {
  try {
    return gunzipSync(bytes, { maxOutputLength: Math.max(1, bytesMax) });
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') {
      throw otherError(
        GrpcStatus.RESOURCE_EXHAUSTED,
        `grpc: received message after decompression larger than max ${bytesMax}`,
      );
    }
    const { message } = cause as Error;
    throw otherError(GrpcStatus.INTERNAL, `grpc: failed to decompress the message: ${message}`, { cause });
  }
}
