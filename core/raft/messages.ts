/**
 * The wire format of messages between Raft nodes, as a single schema message. Defines only names and field numbers; see
 * raft.ts, replication.ts and follower.ts for when each message is sent and how it is handled.
 */

import {
  bool,
  counter,
  type Decoded,
  type EnumType,
  enumeration,
  message,
  repeated,
  sub,
  uint64,
} from '../wire/schema.ts';
import { LogEntry } from '../wire/stored.ts';

/**
 * The RPCs of figure 2 of the Raft paper, each as a request and a response; PreVote (dissertation 9.6); InstallSnapshot
 * (paper, figure 13), whose response is an APPEND_RESPONSE; and TimeoutNow (dissertation 3.10).
 */
export const RaftMessageType = {
  name: 'roster.raft.MessageType',
  values: {
    PRE_VOTE: 1,
    PRE_VOTE_RESPONSE: 2,
    VOTE: 3,
    VOTE_RESPONSE: 4,
    APPEND: 5,
    APPEND_RESPONSE: 6,
    HEARTBEAT: 7,
    HEARTBEAT_RESPONSE: 8,
    SNAPSHOT: 9,
    TIMEOUT_NOW: 10,
  },
} as const satisfies EnumType;
export type RaftMessageType = (typeof RaftMessageType.values)[keyof typeof RaftMessageType.values];

/**
 * The voters and learners as of a given entry. The configuration is joint if `voters_outgoing` is not empty (paper
 * section 6).
 */
export const ConfState = message('roster.raft.ConfState', {
  voters: repeated(uint64(1)),
  learners: repeated(uint64(2)),
  /** The voters before the change. Their majority is also required until the cluster leaves the joint configuration. */
  voters_outgoing: repeated(uint64(3)),
  /** The outgoing voters that become learners when the cluster leaves the joint configuration. */
  learners_next: repeated(uint64(4)),
  /** Whether the leader leaves the joint configuration automatically. */
  auto_leave: bool(5),
});
export type ConfState = Decoded<typeof ConfState>;

/** Snapshot metadata: the last included entry and the configuration at that entry. The driver owns the content. */
export const SnapshotMetadata = message('roster.raft.Snapshot', {
  index: counter(1),
  term: counter(2),
  conf_state: sub(3, () => ConfState),
});
export type SnapshotMetadata = Decoded<typeof SnapshotMetadata>;

/**
 * `index` and `log_term` identify a log position:
 * - vote requests: the sender's last entry
 * - APPEND: the entry preceding `entries`
 * - APPEND_RESPONSE: the last entry that now matches the leader's log
 * - APPEND_RESPONSE with `reject`: the rejected entry; `reject_hint` and `log_term` indicate where to retry
 *
 * An APPEND with `reject` is sent to a member that acknowledged entry `reject_hint`, which the leader does not have,
 * meaning that one of them has lost data. `context` is the ReadIndex round that a heartbeat carries and its response
 * echoes, or 0 for none.
 */
export const Message = message('roster.raft.Message', {
  type: enumeration(1, RaftMessageType),
  to: uint64(2),
  from: uint64(3),
  term: counter(4),
  log_term: counter(5),
  index: counter(6),
  entries: repeated(sub(7, () => LogEntry)),
  commit: counter(8),
  reject: bool(9),
  reject_hint: counter(10),
  context: counter(11),
  /** Set on SNAPSHOT. A driver that streams a later state must update this field to describe what it actually sends. */
  snapshot: sub(12, () => SnapshotMetadata),
  /**
   * Set on a VOTE for a leadership transfer. Voters grant it even if they are in contact with the leader (dissertation
   * 4.2.3).
   */
  transfer: bool(13),
  /**
   * Set on an empty APPEND that only carries the commit index. The follower responds only if it rejects the message.
   */
  quiet: bool(16),
  /** Set on an APPEND_RESPONSE from a node that has no configuration and can only start from a snapshot. */
  needs_snapshot: bool(14),
  /**
   * On a response, the incarnation under which the sender is refilling its lost log. On an APPEND, confirms that this
   * refill is complete. See refill.ts.
   */
  refill: uint64(15),
});
export type Message = Decoded<typeof Message>;

/** Creates a message with only its type, recipient and term set. The outbox fills in `from`. */
export function newMessage(type: RaftMessageType, to: bigint, term: number): Message {
  return {
    type,
    to,
    from: 0n,
    term,
    log_term: 0,
    index: 0,
    entries: [],
    commit: 0,
    reject: false,
    reject_hint: 0,
    context: 0,
    transfer: false,
    quiet: false,
    needs_snapshot: false,
    refill: 0n,
  };
}
