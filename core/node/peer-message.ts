/**
 * The messages exchanged between members: Raft messages and node-level messages (forwarded requests, leader queries,
 * snapshot content). Defines their schema and which connection carries each message.
 */
import { Message } from '../raft/messages.ts';
import { LeaseTimeToLiveResponse } from '../wire/messages.ts';
import {
  bool,
  bytes,
  counter,
  type Decoded,
  int64,
  key,
  message,
  oneof,
  repeated,
  revision,
  string,
  sub,
  uint64,
} from '../wire/schema.ts';
import { MemberChange } from '../wire/stored.ts';

/**
 * Requests for the leader of `term`, to be proposed together and at most once, however often the message arrives. The
 * sender never resends a batch below `floor`, so the leader can discard its record of those batches.
 */
export const Forward = message('roster.Forward', {
  term: counter(1),
  batch: uint64(2),
  floor: uint64(3),
  /** Encoded InternalRequests. */
  requests: repeated(bytes(4)),
  /** Mutually exclusive with `requests`. */
  member_change: sub(5, () => MemberChange),
  /** Identifies the sending process's run. Batch numbers from different runs are unrelated. */
  run: uint64(6),
});
export type Forward = Decoded<typeof Forward>;

/** The wire format of an error sent between members. */
export const PeerError = message('roster.PeerError', { status: counter(1), text: string(2) });
export type PeerError = Decoded<typeof PeerError>;

/**
 * The reply to a Forward. If `error` is unset, the batch will be appended to the leader's log unless the term ends
 * first. Otherwise the batch was rejected and had no effect.
 */
export const ForwardReply = message('roster.ForwardReply', {
  term: counter(1),
  batch: uint64(2),
  error: sub(3, () => PeerError),
});
export type ForwardReply = Decoded<typeof ForwardReply>;

export const TimeToLiveQuery = message('roster.TimeToLiveQuestion', { lease: int64(1), keys: bool(2) });

/** A query to the leader. `number` is unique within the sender's run, and the response echoes it. */
export const LeaderQuery = message('roster.Ask', {
  number: uint64(1),
  /** Requests the index that must be applied before serving reads that started before this query. */
  read_index: oneof('question', bool(2)),
  renew_lease: oneof('question', int64(3)),
  time_to_live: oneof(
    'question',
    sub(4, () => TimeToLiveQuery),
  ),
});
export type LeaderQuery = Decoded<typeof LeaderQuery>;

/** The response to a LeaderQuery. `error` is NotLeader if the query must be sent to another member. */
export const LeaderQueryResponse = message('roster.Answer', {
  number: uint64(1),
  error: oneof(
    'answer',
    sub(2, () => PeerError),
  ),
  read_index: oneof('answer', counter(3)),
  /** Seconds; 0 if the lease does not exist or has expired. */
  renewed_ttl: oneof('answer', revision(4)),
  time_to_live: oneof(
    'answer',
    sub(5, () => LeaseTimeToLiveResponse),
  ),
});
export type LeaderQueryResponse = Decoded<typeof LeaderQueryResponse>;

/** Requests the next rows of an offered snapshot. The response is a window of chunks. */
export const ChunkRequest = message('roster.ChunkRequest', {
  /** The snapshot ID, in case the sender has moved on to a newer snapshot. */
  snapshot: uint64(1),
  from: key(2),
  /** CRC-32 of everything received so far. The sender continues the checksum from this value. */
  crc: counter(3),
  /** The receiver has the full snapshot and is installing it. */
  complete: bool(4),
  /** The receiver cannot use the snapshot. */
  abandoned: bool(5),
  /** The receiver's disk cannot keep up. It will request more later. */
  paused: bool(6),
});
export type ChunkRequest = Decoded<typeof ChunkRequest>;

export const Chunk = message('roster.Chunk', {
  snapshot: uint64(1),
  from: key(2),
  rows: bytes(3),
  /** The key to resume from. Unused if `last` is set. */
  next: key(4),
  last: bool(5),
  /** CRC-32 of all rows up to the end of this chunk. */
  crc: counter(6),
  /** The sender no longer has this snapshot. No other field is set. */
  gone: bool(7),
});
export type Chunk = Decoded<typeof Chunk>;

/** A message from one member to another. Exactly one `part` field is set. */
export const PeerMessage = message('roster.PeerMessage', {
  from: uint64(1),
  to: uint64(2),
  raft: oneof(
    'part',
    sub(3, () => Message),
  ),
  forward: oneof(
    'part',
    sub(4, () => Forward),
  ),
  forward_reply: oneof(
    'part',
    sub(5, () => ForwardReply),
  ),
  ask: oneof(
    'part',
    sub(6, () => LeaderQuery),
  ),
  answer: oneof(
    'part',
    sub(7, () => LeaderQueryResponse),
  ),
  chunk_request: oneof(
    'part',
    sub(8, () => ChunkRequest),
  ),
  chunk: oneof(
    'part',
    sub(9, () => Chunk),
  ),
  /** Accompanies a Raft SNAPSHOT message: the ID used to request the snapshot's content. */
  snapshot: uint64(10),
});
export type PeerMessage = Decoded<typeof PeerMessage>;

/**
 * Selects the connection for a message: `bulk` for snapshot content, which must not delay other traffic, and `stream`
 * for everything else.
 */
export function selectLane(message: PeerMessage): 'stream' | 'bulk' {
  return message.chunk === undefined ? 'stream' : 'bulk';
}
