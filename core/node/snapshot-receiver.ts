/**
 * Receives one snapshot at a time: requests its content in chunks, resumes after lost messages, and hands the snapshot
 * off once it is complete. Does not install it.
 */
import type { RosterError } from '../errors.ts';
import type { StateWriter } from '../machine/machine.ts';
import type { Message } from '../raft/messages.ts';
import type { Crc32 } from '../util/crc32.ts';
import type { Chunk, ChunkRequest, PeerMessage } from './peer-message.ts';
import { CHUNKS_PER_REQUEST, type TransferCounts } from './snapshot-sender.ts';
import type { SnapshotPhase } from './world.ts';

/** Ticks without a chunk before the request is resent. */
const ASK_AGAIN_TICKS = 3;
/** Ticks without a chunk before the sender is considered unreachable. */
export const SNAPSHOT_SILENT_TICKS = 50;

interface Incoming {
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

export interface SnapshotReceiverWorld {
  receive(): StateWriter;
  send(message: PeerMessage): void;
  crc32: Crc32;
  /** Called when the content is complete. The callee takes ownership of it. */
  complete(received: ReceivedSnapshot): void;
  /** For metrics. */
  observe?(from: bigint, phase: SnapshotPhase): void;
}

export class SnapshotReceiver {
  readonly #world: SnapshotReceiverWorld;
  #incoming: Incoming | undefined;
  #tick = 0;
  readonly counts: TransferCounts = { succeeded: 0, failed: 0 };

  constructor(world: SnapshotReceiverWorld) {
    this.#world = world;
  }

  /** Whether a snapshot is being received or installed. */
  get isUnderWay(): boolean {
    return this.#incoming !== undefined;
  }

  /** Whether the content is complete and being installed. */
  get isComplete(): boolean {
    return this.#incoming?.complete === true;
  }

  /** Handles the leader's offer of a snapshot that this node needs. A newer offer replaces the current transfer. */
  offered(name: bigint, message: Message): void {
    const current = this.#incoming;
    if (current !== undefined) {
      if (current.complete || !isLater(name, message, current)) return;
      this.abandon();
    }
    const writer = this.#world.receive();
    const [lastChunkTick, lastAskedTick] = [this.#tick, this.#tick];
    const progress = { from: '', crc: 0, expected: 0, complete: false, lastChunkTick, lastAskedTick };
    this.#incoming = { name, message, writer, ...progress };
    this.#world.observe?.(message.from, 'begun');
    this.#ask();
  }

  chunk(chunk: Chunk): void {
    const incoming = this.#incoming;
    if (incoming === undefined || incoming.complete || chunk.snapshot !== incoming.name) return;
    if (chunk.gone) {
      this.abandon();
      return;
    }
    // A duplicate, or a response to an earlier request.
    if (chunk.from !== incoming.from) return;
    incoming.lastChunkTick = this.#tick;
    if (this.#world.crc32(chunk.rows, incoming.crc) !== chunk.crc) {
      this.#ask();
      return;
    }
    const refusal: RosterError | undefined = incoming.writer.write(chunk.rows);
    if (refusal !== undefined) {
      this.abandon();
      return;
    }
    incoming.crc = chunk.crc;
    incoming.from = chunk.next;
    incoming.expected--;
    if (chunk.last) {
      incoming.complete = true;
      this.counts.succeeded++;
      this.#world.observe?.(incoming.message.from, 'complete');
      this.#send({ complete: true });
      this.#world.complete({ message: incoming.message, writer: incoming.writer });
    } else if (incoming.expected === 0) this.#ask();
  }

  tick(): void {
    this.#tick++;
    const incoming = this.#incoming;
    if (incoming === undefined) return;
    if (incoming.complete) this.#send({ complete: true });
    else if (incoming.writer.congested) {
      incoming.lastChunkTick = this.#tick;
      this.#send({ paused: true });
    } else if (this.#tick - incoming.lastChunkTick >= SNAPSHOT_SILENT_TICKS) this.abandon();
    else if (incoming.expected <= 0 || this.#tick - incoming.lastChunkTick >= ASK_AGAIN_TICKS) this.#askAgain();
  }

  /**
   * Called once the received snapshot is installed or no longer needed. The sender learns of the installation from
   * Raft's response.
   */
  done(): void {
    this.#incoming = undefined;
  }

  /** Abandons the current transfer and notifies the sender. Does nothing once the content is complete. */
  abandon(): void {
    const incoming = this.#incoming;
    if (incoming === undefined || incoming.complete) return;
    this.counts.failed++;
    this.#world.observe?.(incoming.message.from, 'failed');
    this.#send({ abandoned: true });
    incoming.writer.discard();
    this.#incoming = undefined;
  }

  #askAgain(): void {
    if (this.#tick - this.#incoming!.lastAskedTick >= ASK_AGAIN_TICKS || this.#incoming!.expected <= 0) this.#ask();
  }

  /** If the disk cannot keep up, defers the request to the next tick. */
  #ask(): void {
    const incoming = this.#incoming!;
    if (incoming.writer.congested) {
      incoming.expected = 0;
      return;
    }
    incoming.lastAskedTick = this.#tick;
    incoming.expected = CHUNKS_PER_REQUEST;
    this.#send({});
  }

  #send(changes: Partial<ChunkRequest>): void {
    const { name, message, from, crc } = this.#incoming!;
    const chunk_request = { snapshot: name, from, crc, complete: false, abandoned: false, paused: false, ...changes };
    this.#world.send({ from: message.to, to: message.from, snapshot: 0n, chunk_request });
  }
}

/** Offers can arrive out of order, but a leader's snapshot IDs always increase. */
function isLater(name: bigint, { term }: Message, current: Incoming): boolean {
  return term > current.message.term || (term === current.message.term && name > current.name);
}
