/**
 * The format of a WebSocket frame between members: a sequence of PeerMessages. Also decides which messages may overtake
 * others.
 */
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { PeerMessage } from '../../../core/node/peer-message.ts';
import { MessageType } from '../../../core/raft/messages.ts';
import { decode, encode } from '../../../core/wire/binary.ts';
import { Reader } from '../../../core/wire/reader.ts';
import { message, repeated, sub } from '../../../core/wire/schema.ts';

/** Two encoded frames, one after the other, are the encoding of one frame with the messages of both. */
const PeerFrame = message('roster.PeerFrame', { messages: repeated(sub(1, () => PeerMessage)) });

/** Field 1, length-delimited. */
const MESSAGE_TAG = 0x0a;

/** Encodes a frame with one message. Such frames can be concatenated. */
export function encodeFrame(one: PeerMessage): Uint8Array {
  return encode(PeerFrame, { messages: [one] });
}

/**
 * Decodes the messages of a frame; their `bytes` are views into it. Throws a RosterError INTERNAL if the frame is
 * malformed or has more than `messagesMax`, which bounds the work in advance.
 */
export function decodeFrame(frame: Uint8Array, messagesMax: number): PeerMessage[] {
  const messages: PeerMessage[] = [];
  const reader = new Reader(frame, 0, frame.length);
  while (reader.at < reader.end) {
    const tag = reader.tag();
    if (tag !== MESSAGE_TAG) {
      reader.skip(tag & 7);
      continue;
    }
    if (messages.length === messagesMax) {
      throw otherError(GrpcStatus.INTERNAL, `frame contains more than ${messagesMax} messages`);
    }
    const end = reader.block();
    messages.push(decode(PeerMessage, frame, reader.at, end));
    reader.at = end;
  }
  return messages;
}

/**
 * True for messages that must not wait behind data: heartbeats and votes keep a leader in office, and responses unblock
 * other members. Messages with data (APPEND, Forward, Chunk) stay in order, because a follower rejects an APPEND that
 * has overtaken another.
 */
export function isUrgent(message: PeerMessage): boolean {
  if (message.raft !== undefined) return message.raft.type !== MessageType.values.APPEND;
  return message.forward === undefined && message.chunk === undefined;
}
