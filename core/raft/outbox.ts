/**
 * Orders network sends after disk writes: numbers the writes, tracks the durable hard state, and withholds each message
 * until the state it depends on is on this node's disk (paper, figure 2: "updated on stable storage before responding
 * to RPCs").
 */
import { assert } from '../util/assert.ts';
import type { HardState } from '../wire/stored.ts';
import { type Message, RaftMessageType } from './messages.ts';
import { NO_INCARNATION } from './refill.ts';

interface PendingWrite {
  sequence: number;
  hardState: HardState | undefined;
  /** Sent when the write is durable. */
  messages: Message[];
}

/**
 * A leader's term is durable before it takes office, so its messages may go out ahead of its own writes (dissertation
 * 10.2.1: the leader writes to its disk in parallel). All other messages must wait. That includes vote requests, which
 * refer to the end of a log that a crash could still truncate.
 */
function canSendImmediately(message: Message): boolean {
  switch (message.type) {
    case RaftMessageType.values.APPEND:
    case RaftMessageType.values.HEARTBEAT:
    case RaftMessageType.values.SNAPSHOT:
    case RaftMessageType.values.TIMEOUT_NOW:
      return true;
    default:
      return false;
  }
}

export class Outbox {
  readonly #id: bigint;
  #sendableMessages: Message[] = [];
  /** Messages queued since the last numbered write. They wait for the next write. */
  #awaitingWrite: Message[] = [];
  #pendingWrites: PendingWrite[] = [];
  #sequence = 0;
  #persistedSequence = 0;
  #acceptedHardState: HardState;
  #durableHardState: HardState;

  constructor(id: bigint, hardState: HardState) {
    this.#id = id;
    this.#acceptedHardState = this.#durableHardState = hardState;
  }

  send(message: Message): void {
    message.from = this.#id;
    assert(message.to !== this.#id, 'raft: a message to itself');
    (canSendImmediately(message) ? this.#sendableMessages : this.#awaitingWrite).push(message);
  }

  /** The hard state of the last durable write. */
  get durableHardState(): HardState {
    return this.#durableHardState;
  }

  /** The hard state of the last write handed to the driver. */
  get acceptedHardState(): HardState {
    return this.#acceptedHardState;
  }

  get hasMessages(): boolean {
    return this.#sendableMessages.length > 0 || this.#awaitingWrite.length > 0;
  }

  /**
   * Whether the hard state must be written because the term or vote changed or a refill ended. A new commit index alone
   * does not require a write, since the node can relearn it.
   */
  mustWrite(term: number, vote: bigint, incarnation: bigint): boolean {
    const { term: acceptedTerm, vote: acceptedVote, refilling = NO_INCARNATION } = this.#acceptedHardState;
    return term !== acceptedTerm || vote !== acceptedVote || incarnation !== refilling;
  }

  /**
   * Assigns a sequence number if there is anything to write: entries or a snapshot (`withLog`), or a hard state that
   * must be persisted. A new commit index is piggybacked on the write. Returns the sequence number (0 if none) and the
   * hard state if it changed.
   */
  accept(current: HardState, withLog: boolean): { sequence: number; hardState: HardState | undefined } {
    let sequence = 0;
    let hardState: HardState | undefined;
    const mustWriteHardState = this.mustWrite(current.term, current.vote, current.refilling ?? NO_INCARNATION);
    if (withLog || mustWriteHardState) {
      sequence = ++this.#sequence;
      if (mustWriteHardState || current.commit !== this.#acceptedHardState.commit) {
        hardState = current;
        this.#acceptedHardState = current;
      }
      this.#pendingWrites.push({ sequence, hardState, messages: [] });
    }
    const last = this.#pendingWrites.at(-1);
    if (last !== undefined) last.messages.push(...this.#awaitingWrite);
    else this.#sendableMessages.push(...this.#awaitingWrite);
    this.#awaitingWrite = [];
    return { sequence, hardState };
  }

  /** Returns the messages that may be sent now. Call after `accept`. */
  take(): Message[] {
    const messages = this.#sendableMessages;
    if (messages.length > 0) this.#sendableMessages = [];
    return messages;
  }

  /** Marks writes up to `sequence` as durable and releases their messages. */
  markPersisted(sequence: number): void {
    assert(
      sequence > this.#persistedSequence && sequence <= this.#sequence,
      'raft: persisted() names no write under way',
    );
    this.#persistedSequence = sequence;
    let done = 0;
    while (done < this.#pendingWrites.length && this.#pendingWrites[done]!.sequence <= sequence) {
      const write = this.#pendingWrites[done++]!;
      if (write.hardState !== undefined) this.#durableHardState = write.hardState;
      // Drop responses from stale terms: the log may differ by now.
      for (const message of write.messages)
        if (message.term >= this.#acceptedHardState.term) this.#sendableMessages.push(message);
    }
    this.#pendingWrites.splice(0, done);
  }
}
