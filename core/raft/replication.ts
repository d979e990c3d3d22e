/**
 * The leader's side of log replication (paper 5.3; section 7 for snapshots): decides what to send to each follower and
 * updates its progress from the responses. Does not advance the commit index.
 */
import type { RaftConfig } from './config.ts';
import { measureEntry, type RaftLog } from './log.ts';
import { type Message, newMessage, RaftMessageType } from './messages.ts';
import type { Outbox } from './outbox.ts';
import type { Progress } from './progress.ts';
import { NO_INCARNATION } from './refill.ts';
import type { Tracker } from './tracker.ts';

const T = RaftMessageType.values;

export class Replication {
  readonly #config: RaftConfig;
  readonly #log: RaftLog;
  readonly #tracker: Tracker;
  readonly #outbox: Outbox;

  constructor(config: RaftConfig, log: RaftLog, tracker: Tracker, outbox: Outbox) {
    this.#config = config;
    this.#log = log;
    this.#tracker = tracker;
    this.#outbox = outbox;
  }

  /**
   * Sends every follower the new commit index, along with any missing entries. A message with only the commit index
   * needs no response: if it is lost, the next heartbeat carries the index.
   */
  broadcastCommit(term: number): void {
    for (const peer of this.#tracker.peers) this.send(peer, term, true, true);
  }

  /** Sends every follower its missing entries, or just the commit index if none are missing. */
  broadcast(term: number): void {
    for (const peer of this.#tracker.peers) this.send(peer, term, true);
  }

  /**
   * Sends one APPEND if flow control allows it. An empty APPEND is sent only if `evenIfEmpty` is set, and is marked
   * `quiet` if no response is needed. Falls back to a snapshot if the entries are compacted. Returns false if nothing
   * was sent.
   */
  send(peer: Progress, term: number, evenIfEmpty: boolean, quiet = false): boolean {
    if (peer.paused) return false;
    const prevIndex = peer.next - 1;
    const prevTerm = this.#log.term(prevIndex);
    if (prevTerm === undefined) return this.sendSnapshot(peer, term);
    const entries = peer.inflights.full
      ? []
      : this.#log.slice(peer.next, this.#log.lastIndex, this.#config.appendBytesMax);
    if (entries.length === 0 && !evenIfEmpty) return false;
    let bytes = 0;
    for (const entry of entries) bytes += measureEntry(entry);
    const message = newMessage(T.APPEND, peer.id, term);
    message.index = prevIndex;
    message.log_term = prevTerm;
    message.entries = entries;
    message.commit = this.#log.committed;
    // A refilled member must respond, even to an empty message (refill.ts).
    message.quiet = quiet && entries.length === 0 && peer.state === 'replicate' && !this.isRefilled(peer);
    if (this.isRefilled(peer)) message.refill = peer.refilling;
    this.#outbox.send(message);
    peer.recordSent(entries.length, bytes);
    peer.sentCommit = message.commit;
    return true;
  }

  /**
   * Offers a snapshot of the applied state (section 7), but not to an unresponsive follower, which would not receive
   * its content. Returns false when nothing was sent.
   */
  sendSnapshot(peer: Progress, term: number): boolean {
    if (!peer.recentActive) return false;
    const index = this.#log.applied;
    const message = newMessage(T.SNAPSHOT, peer.id, term);
    message.snapshot = { index, term: this.#log.term(index)!, conf_state: this.#tracker.conf };
    message.commit = this.#log.committed;
    this.#outbox.send(message);
    peer.becomeSnapshotting(index);
    return true;
  }

  /**
   * Whether the member's refill is complete: the other members have committed the fence, and the member has stored it.
   */
  isRefilled({ refilling, fenceIndex, match }: Progress): boolean {
    return refilling !== NO_INCARNATION && match >= fenceIndex && this.#log.committed >= fenceIndex;
  }

  /** Notifies the follower that it has entry `index` but this leader's log does not (inconsistency.ts). */
  sendInconsistency(peer: Progress, term: number, index: number): void {
    const message = newMessage(T.APPEND, peer.id, term);
    message.reject = true;
    message.reject_hint = index;
    // The leader needs no response.
    message.quiet = true;
    this.#outbox.send(message);
  }

  /** Dissertation 3.10: instructs the follower to start an election immediately. */
  sendTimeoutNow(to: bigint, term: number): void {
    this.#outbox.send(newMessage(T.TIMEOUT_NOW, to, term));
  }

  /**
   * Sends heartbeats to all followers. The commit index is capped at what each follower is known to have, so that the
   * follower can use it without checking.
   */
  broadcastHeartbeat(term: number, readRound: number): void {
    for (const peer of this.#tracker.peers) {
      const message = newMessage(T.HEARTBEAT, peer.id, term);
      message.commit = Math.max(peer.ackedCommit, Math.min(peer.match, this.#log.committed));
      message.context = readRound;
      this.#outbox.send(message);
    }
  }

  /** Resumes sending to a live follower if it is missing entries or a response was lost. */
  handleHeartbeatResponse(peer: Progress, term: number): void {
    if (peer.state === 'snapshotting') return;
    peer.paused = false;
    if (peer.match < this.#log.lastIndex || peer.state === 'probe') this.send(peer, term, true);
  }

  /** Handles a rejected APPEND: backs up in the follower's log, skipping whole terms (5.3), and retries. */
  handleRejection(peer: Progress, message: Message, term: number): void {
    if (message.needs_snapshot) {
      if (peer.match === 0 && peer.state !== 'snapshotting') this.sendSnapshot(peer, term);
      return;
    }
    // If the follower included the term at its hint, none of our entries from a later term can match.
    const hint =
      message.log_term > 0
        ? this.#log.findConflictByTerm(message.reject_hint, message.log_term).index
        : message.reject_hint;
    if (peer.recordRejection(message.index, hint)) this.send(peer, term, true);
  }

  /** Records that the follower has every entry up to `message.index`. Returns false if that was already known. */
  handleAck(peer: Progress, message: Message): boolean {
    const advanced = peer.recordAck(message.index);
    if (!advanced && !(peer.state === 'probe' && peer.match === message.index)) return false;
    if (peer.state === 'probe') peer.becomeReplicate();
    else if (peer.state === 'snapshotting') {
      // The follower can now catch up from the log, regardless of whether a snapshot or entries got it there.
      if (peer.match + 1 >= this.#log.firstIndex) peer.becomeReplicate();
    } else peer.inflights.freeUpTo(message.index);
    return true;
  }

  /** Sends as many entries as flow control allows. */
  sendAll(peer: Progress, term: number): void {
    while (this.send(peer, term, false)) {}
  }
}
