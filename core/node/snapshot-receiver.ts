/**
 * Receives one snapshot at a time: requests its content in chunks, resumes after lost messages, and hands the snapshot
 * off once it is complete. Does not install it.
 */
import type { RosterError } from '../errors.ts';
import type { StateWriter } from '../machine/machine.ts';
import type { Message } from '../raft/messages.ts';
import type { Crc32 } from '../util/crc32.ts';
import type { SnapshotPhase } from './deps.ts';
import type { Chunk, ChunkRequest, PeerMessage } from './peer-message.ts';
import { CHUNKS_PER_REQUEST, type TransferCounts } from './snapshot-sender.ts';

/** Ticks without a chunk before the request is resent. */
const RESEND_TICKS = 3;
/** Ticks without a chunk before the sender is considered unreachable. */
export const SNAPSHOT_RECEIVE_TIMEOUT_TICKS = 50;

interface IncomingTransfer {
  readonly name: bigint;
  readonly message: Message;
  readonly writer: StateWriter;
  from: string;
  crc: number;
  lastChunkTick: number;
  lastAskedTick: number;
  /** Chunks still expected in response to the last request. */
  expected: number;
  complete: boolean;
}

/** A fully received snapshot. */
export interface ReceivedSnapshot {
  readonly message: Message;
  readonly writer: StateWriter;
}

export interface SnapshotReceiverDeps {
  receive(): StateWriter;
  send(message: PeerMessage): void;
  crc32: Crc32;
  /** Called when the content is complete. The callee takes ownership of it. */
  complete(received: ReceivedSnapshot): void;
  /** For metrics. */
  observe?(from: bigint, phase: SnapshotPhase): void;
}

export class SnapshotReceiver {
  readonly #deps: SnapshotReceiverDeps;
  #incomingTransfer: IncomingTransfer | undefined;
  #tick = 0;
  readonly counts: TransferCounts = { succeeded: 0, failed: 0 };

  constructor(deps: SnapshotReceiverDeps) {
    this.#deps = deps;
  }

  /** Whether a snapshot is being received or installed. */
  get isInProgress(): boolean {
    return this.#incomingTransfer !== undefined;
  }

  /** Whether the content is complete and being installed. */
  get isComplete(): boolean {
    return this.#incomingTransfer?.complete === true;
  }

  /** Handles the leader's offer of a snapshot that this node needs. A newer offer replaces the current transfer. */
  handleOffer(snapshotId: bigint, message: Message): void {
    const current = this.#incomingTransfer;
    if (current !== undefined) {
      if (current.complete || !isNewerOffer(snapshotId, message, current)) return;
      this.abandon();
    }
    const writer = this.#deps.receive();
    const [lastChunkTick, lastAskedTick] = [this.#tick, this.#tick];
    const progress = { from: '', crc: 0, expected: 0, complete: false, lastChunkTick, lastAskedTick };
    this.#incomingTransfer = { name: snapshotId, message, writer, ...progress };
    writer.onDrain = () => this.#resume(writer);
    this.#deps.observe?.(message.from, 'begun');
    this.#requestChunks();
  }

  handleChunk(chunk: Chunk): void {
    const incoming = this.#incomingTransfer;
    if (incoming === undefined || incoming.complete || chunk.snapshot !== incoming.name) return;
    if (chunk.gone) {
      this.abandon();
      return;
    }
    // A duplicate, or a response to an earlier request.
    if (chunk.from !== incoming.from) return;
    incoming.lastChunkTick = this.#tick;
    if (this.#deps.crc32(chunk.rows, incoming.crc) !== chunk.crc) {
      this.#requestChunks();
      return;
    }
    const error: RosterError | undefined = incoming.writer.write(chunk.rows);
    if (error !== undefined) {
      this.abandon();
      return;
    }
    incoming.crc = chunk.crc;
    incoming.from = chunk.next;
    incoming.expected--;
    if (chunk.last) {
      incoming.complete = true;
      this.counts.succeeded++;
      this.#deps.observe?.(incoming.message.from, 'complete');
      this.#send({ complete: true });
      this.#deps.complete({ message: incoming.message, writer: incoming.writer });
    } else if (incoming.expected === 0) this.#requestChunks();
  }

  tick(): void {
    this.#tick++;
    const incoming = this.#incomingTransfer;
    if (incoming === undefined) return;
    if (incoming.complete) this.#send({ complete: true });
    else if (incoming.writer.congested) {
      incoming.lastChunkTick = this.#tick;
      this.#send({ paused: true });
    } else if (this.#tick - incoming.lastChunkTick >= SNAPSHOT_RECEIVE_TIMEOUT_TICKS) this.abandon();
    else if (incoming.expected <= 0 || this.#tick - incoming.lastChunkTick >= RESEND_TICKS) this.#retryIfDue();
  }

  /**
   * Called once the received snapshot is installed or no longer needed. The sender learns of the installation from
   * Raft's response.
   */
  done(): void {
    this.#incomingTransfer = undefined;
  }

  /** Abandons the current transfer and notifies the sender. Does nothing once the content is complete. */
  abandon(): void {
    const incoming = this.#incomingTransfer;
    if (incoming === undefined || incoming.complete) return;
    this.counts.failed++;
    this.#deps.observe?.(incoming.message.from, 'failed');
    this.#send({ abandoned: true });
    incoming.writer.discard();
    this.#incomingTransfer = undefined;
  }

  #retryIfDue(): void {
    if (this.#tick - this.#incomingTransfer!.lastAskedTick >= RESEND_TICKS || this.#incomingTransfer!.expected <= 0)
      this.#requestChunks();
  }

  /** Sends the request that was deferred while `writer` was congested. */
  #resume(writer: StateWriter): void {
    const incoming = this.#incomingTransfer;
    if (incoming?.writer === writer && !incoming.complete && incoming.expected <= 0) this.#requestChunks();
  }

  /** If the disk cannot keep up, defers the request until it has. */
  #requestChunks(): void {
    const incoming = this.#incomingTransfer!;
    if (incoming.writer.congested) {
      incoming.expected = 0;
      return;
    }
    incoming.lastAskedTick = this.#tick;
    incoming.expected = CHUNKS_PER_REQUEST;
    this.#send({});
  }

  #send(overrides: Partial<ChunkRequest>): void {
    const { name, message, from, crc } = this.#incomingTransfer!;
    const chunk_request = { snapshot: name, from, crc, complete: false, abandoned: false, paused: false, ...overrides };
    this.#deps.send({ from: message.to, to: message.from, snapshot: 0n, chunk_request });
  }
}

/** Offers can arrive out of order, but a leader's snapshot IDs always increase. */
function isNewerOffer(snapshotId: bigint, { term }: Message, current: IncomingTransfer): boolean {
  return term > current.message.term || (term === current.message.term && snapshotId > current.name);
}
