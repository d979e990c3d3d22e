/**
 * A response that is encoded incrementally as it is sent, for responses too large to hold in memory. Only its length is
 * known in advance. Only transports that set `CallContext.takesPieces` receive one.
 */
import type { RosterError } from '../../../core/errors.ts';

/** Receives the chunks of a response. */
export interface ChunkSink {
  /**
   * Accepts the next chunk of the message. The caller may reuse the buffer afterward. Each chunk contains only complete
   * fields, so it can be decoded on its own, and list elements never share a chunk with other fields. Returns false to
   * pause until `drained` is called.
   */
  write(chunk: Uint8Array): boolean;
  /** Called after the last byte. */
  end(): void;
  /** Called if the remainder cannot be read, which leaves the response incomplete. */
  fail(error: RosterError): void;
}

export interface ChunkedReply {
  readonly pieced: true;
  /** Size of the whole message in bytes. */
  readonly bytes: number;
  /** Starts writing to `sink`. Called once. */
  begin(sink: ChunkSink): void;
  /** Called when the sink can accept more data. */
  drained(): void;
  /** Called when the rest of the response is no longer needed. */
  cancel(): void;
}

export function isChunkedReply(result: object): result is ChunkedReply {
  return 'pieced' in result;
}
