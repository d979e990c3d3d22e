/**
 * The follower's side of log replication: applies APPEND, HEARTBEAT and SNAPSHOT messages to this node's log and
 * responds to them (paper, figures 2 and 13). raft.ts has already checked the term and the sender.
 */
import type { RaftLog } from './log.ts';
import { type Message, newMessage, RaftMessageType, type SnapshotMetadata } from './messages.ts';
import type { Outbox } from './outbox.ts';
import type { Refill } from './refill.ts';
import type { Tracker } from './tracker.ts';

const T = RaftMessageType.values;

export class Follower {
  readonly #log: RaftLog;
  readonly #tracker: Tracker;
  readonly #outbox: Outbox;
  readonly #refill: Refill;

  constructor(log: RaftLog, tracker: Tracker, outbox: Outbox, refill: Refill) {
    this.#log = log;
    this.#tracker = tracker;
    this.#outbox = outbox;
    this.#refill = refill;
  }

  #createResponse(message: Message, type: typeof T.APPEND_RESPONSE | typeof T.HEARTBEAT_RESPONSE): Message {
    const response = newMessage(type, message.from, message.term);
    response.refill = this.#refill.incarnation;
    return response;
  }

  /** AppendEntries receiver (figure 2). The response waits until the entries are durable. */
  handleAppend(message: Message): void {
    const response = this.#createResponse(message, T.APPEND_RESPONSE);
    response.index = this.#log.committed;
    if (this.#tracker.isUnconfigured) {
      // The log holds configuration changes, but not the initial configuration, which comes with the snapshot.
      response.reject = true;
      response.needs_snapshot = true;
    } else if (message.index >= this.#log.committed) this.#append(message, response);
    if (response.reject || !message.quiet) this.#outbox.send(response);
  }

  #append(message: Message, response: Message): void {
    const lastNew = this.#log.tryAppend(message.index, message.log_term, message.entries);
    if (lastNew === undefined) {
      const hint = this.#log.findConflictByTerm(message.index, message.log_term);
      response.index = message.index;
      response.reject = true;
      response.reject_hint = hint.index;
      response.log_term = hint.term;
    } else {
      this.#log.commitTo(Math.min(message.commit, lastNew));
      response.index = lastNew;
    }
  }

  handleHeartbeat(message: Message): void {
    const response = this.#createResponse(message, T.HEARTBEAT_RESPONSE);
    // During a refill, the commit index may refer to the lost log, and this node cannot tell whether it has seen a
    // later term.
    if (!this.#refill.isActive) {
      this.#log.commitTo(message.commit);
      response.context = message.context;
    }
    this.#outbox.send(response);
  }

  /**
   * InstallSnapshot receiver (figure 13), called once the full content has arrived. The response is withheld until the
   * snapshot is installed, and reports how far this log is known to match the leader's.
   */
  handleSnapshot(message: Message): void {
    const { snapshot } = message;
    if (snapshot !== undefined) this.#restore(snapshot);
    const response = this.#createResponse(message, T.APPEND_RESPONSE);
    response.index = this.#log.committed;
    this.#outbox.send(response);
  }

  #restore(snapshot: SnapshotMetadata): void {
    const { index, term, conf_state: conf } = snapshot;
    if (conf === undefined || index <= this.#log.committed) return;
    if (this.#log.term(index) === term) {
      // Figure 13, step 6: the log already has everything in the snapshot, and may have more.
      this.#log.commitTo(index);
      return;
    }
    // The snapshot's configuration may not include this node, in which case the change that adds it follows in the log.
    this.#log.restore(snapshot);
    this.#tracker.switchToConf(conf, index);
  }
}
