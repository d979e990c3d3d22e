/**
 * The format of a peer WebSocket frame: a sequence of PeerMessages. Also determines which messages may overtake others.
 */
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { PeerMessage } from '../../../core/node/peer-message.ts';
import { RaftMessageType } from '../../../core/raft/messages.ts';
import { decode, encode } from '../../../core/wire/binary.ts';
import { Reader } from '../../../core/wire/reader.ts';
import { message, repeated, sub } from '../../../core/wire/schema.ts';

/** Concatenating two encoded frames yields a valid frame with the messages of both. */
const PeerFrame = message('roster.PeerFrame', { messages: repeated(sub(1, () => PeerMessage)) });

/** Field 1, length-delimited. */
const MESSAGE_TAG = 0x0a;

/** Encodes a frame with one message. Such frames can be concatenated. */
export function encodeFrame(peerMessage: PeerMessage): Uint8Array {
  return encode(PeerFrame, { messages: [peerMessage] });
}

/**
 * Decodes the messages in a frame. Their `bytes` are views into the frame. Throws an INTERNAL RosterError if the frame
 * is malformed or has more than `messagesMax` messages, which bounds the decoding work.
 */
export function decodeFrame(frame: Uint8Array, messagesMax: number): PeerMessage[] {
  const messages: PeerMessage[] = [];
  const reader = new Reader(frame, 0, frame.length);
  while (reader.at < reader.end) {
    const tag = reader.readTag();
    if (tag !== MESSAGE_TAG) {
      reader.skip(tag & 7);
      continue;
    }
    if (messages.length === messagesMax) {
      throw otherError(GrpcStatus.INTERNAL, `frame contains more than ${messagesMax} messages`);
    }
    const end = reader.readDelimitedEnd();
    messages.push(decode(PeerMessage, frame, reader.at, end));
    reader.at = end;
  }
  return messages;
}

/**
 * Whether a message must not wait behind data. Heartbeats and votes maintain leadership, and responses unblock other
 * members. Data messages (APPEND, Forward, Chunk) stay in order, because a follower rejects an out-of-order APPEND.
 */
export function isUrgent(message: PeerMessage): boolean {
  if (message.raft !== undefined) return message.raft.type !== RaftMessageType.values.APPEND;
  return message.forward === undefined && message.chunk === undefined;
}
