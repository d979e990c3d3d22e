/**
 * A response that is encoded while it is sent: its length is known in advance, its bytes are not. For responses that
 * are too large to hold in memory. Only transports that set `CallContext.takesPieces` receive one.
 */
import type { RosterError } from '../../../core/errors.ts';

/** Receives the pieces. */
export interface PieceSink {
  /**
   * Takes the next bytes of the message; the caller may reuse their memory afterwards. Each piece consists of whole
   * fields, so it can be decoded alone; elements of a list come in pieces without other fields. Returns false to pause
   * until `drained`.
   */
  write(piece: Uint8Array): boolean;
  /** Called after the last byte. */
  end(): void;
  /** Called if the rest cannot be read; the response is then incomplete. */
  fail(error: RosterError): void;
}

export interface PiecedReply {
  readonly pieced: true;
  /** Size of the whole message in bytes. */
  readonly bytes: number;
  /** Starts to write to `sink`. Called once. */
  begin(sink: PieceSink): void;
  /** Called when the sink accepts data again. */
  drained(): void;
  /** Called when the rest is no longer wanted. */
  cancel(): void;
}

export function isPieced(result: object): result is PiecedReply {
  return 'pieced' in result;
}
