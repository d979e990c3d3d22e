/**
 * Sends snapshots (Raft paper, section 7). When Raft needs to send one, this offers the state under a unique ID and
 * streams its content for as long as the receiver requests it. Content is sent in bounded chunks, one per idle
 * callback, each with a running checksum.
 */

import type { StateReader } from '../machine/machine.ts';
import type { Message } from '../raft/messages.ts';
import type { Crc32 } from '../util/crc32.ts';
import type { NodeLimits, SnapshotPhase } from './deps.ts';
import type { Chunk, ChunkRequest, PeerMessage } from './peer-message.ts';

/** Chunks sent in response to one request. */
export const CHUNKS_PER_REQUEST = 16;
/** Maximum number of concurrent receivers. Others wait for a later offer. */
export const OUTGOING_SNAPSHOTS_MAX = 2;
/** Ticks without a message from the receiver before the transfer is abandoned. */
export const SNAPSHOT_IDLE_TICKS = 50;
/** Ticks before an unacknowledged offer is resent. */
const OFFER_RESEND_TICKS = 5;

/** Snapshot transfer counts for this process. */
export interface TransferCounts {
  succeeded: number;
  failed: number;
}

interface OutgoingTransfer {
  readonly to: bigint;
  readonly name: bigint;
  readonly reader: StateReader;
  readonly offer: PeerMessage;
  /** The unsent remainder of the last request, if any. */
  next: { from: string; crc: number; chunksLeft: number } | undefined;
  requested: boolean;
  complete: boolean;
  lastContactTick: number;
  lastOfferedTick: number;
}

export interface SnapshotSenderDeps {
  /**
   * Asynchronously calls `done` with a reader over a durable state that includes entry `index`. `done` is not called if
   * the node stops first.
   */
  openReader(index: number, done: (reader: StateReader) => void): void;
  send(message: PeerMessage): void;
  scheduleIdle(run: () => void): void;
  crc32: Crc32;
  /** Returns a new snapshot ID. */
  nextSnapshotId(): bigint;
  /** Reports that the snapshot will not be delivered. */
  reportFailure(to: bigint): void;
  /** Whether the member still needs a snapshot. */
  needsSnapshot(to: bigint): boolean;
  /** For metrics. */
  observe?(to: bigint, phase: SnapshotPhase): void;
}

export class SnapshotSender {
  readonly #id: bigint;
  readonly #chunkBytes: number;
  readonly #deps: SnapshotSenderDeps;
  readonly #outgoingTransfers = new Map<bigint, OutgoingTransfer>();
  /** Members for which a reader is being opened, mapped to Raft's latest message for each. */
  readonly #pendingOffers = new Map<bigint, Message>();
  readonly counts: TransferCounts = { succeeded: 0, failed: 0 };
  #tick = 0;
  #workScheduled = false;
  #closed = false;

  constructor(id: bigint, { snapshotChunkBytes }: NodeLimits, deps: SnapshotSenderDeps) {
    this.#id = id;
    this.#chunkBytes = snapshotChunkBytes;
    this.#deps = deps;
  }

  /** The number of members currently being sent a snapshot. */
  get inFlight(): number {
    return this.#outgoingTransfers.size;
  }

  /** Log entries after this index are needed by members that are receiving a snapshot; Infinity if there are none. */
  get floorIndex(): number {
    let floor = Number.POSITIVE_INFINITY;
    for (const { reader } of this.#outgoingTransfers.values()) floor = Math.min(floor, reader.point.index);
    return floor;
  }

  /** Handles Raft's SNAPSHOT message: offers the state at the message's index or later. */
  offer(message: Message): void {
    const { to } = message;
    this.#closeTransfer(to);
    const isOpening = this.#pendingOffers.has(to);
    if (!isOpening && this.#outgoingTransfers.size + this.#pendingOffers.size >= OUTGOING_SNAPSHOTS_MAX) {
      this.#deps.reportFailure(to);
      return;
    }
    this.#pendingOffers.set(to, message);
    if (isOpening) return;
    this.#deps.openReader(message.snapshot!.index, (reader) => {
      const latest = this.#pendingOffers.get(to)!;
      this.#pendingOffers.delete(to);
      if (this.#closed || !this.#deps.needsSnapshot(to)) {
        reader.close();
        this.#deps.reportFailure(to);
        return;
      }
      const { index, term, conf } = reader.point;
      const name = this.#deps.nextSnapshotId();
      const raft = { ...latest, snapshot: { index, term, conf_state: conf } };
      const offer: PeerMessage = { from: this.#id, to, raft, snapshot: name };
      const [lastHeardTick, lastOfferedTick] = [this.#tick, this.#tick];
      const base = { to, name, reader, offer, next: undefined, requested: false, complete: false };
      this.#outgoingTransfers.set(to, { ...base, lastContactTick: lastHeardTick, lastOfferedTick });
      this.#deps.observe?.(to, 'begun');
      this.#deps.send(offer);
    });
  }

  /** Handles a receiver's request for more chunks, or its progress report. */
  handleChunkRequest(from: bigint, request: ChunkRequest): void {
    const outgoing = this.#outgoingTransfers.get(from);
    if (outgoing?.name !== request.snapshot) {
      const gone = { snapshot: request.snapshot, from: '', rows: new Uint8Array(0), next: '', last: false, crc: 0 };
      if (!request.abandoned)
        this.#deps.send({ from: this.#id, to: from, snapshot: 0n, chunk: { ...gone, gone: true } });
      return;
    }
    outgoing.requested = true;
    outgoing.lastContactTick = this.#tick;
    if (request.abandoned) this.#fail(from);
    else if (request.complete) this.#complete(outgoing);
    else if (!request.paused) {
      outgoing.next = { from: request.from, crc: request.crc, chunksLeft: CHUNKS_PER_REQUEST };
      this.#scheduleWork();
    }
  }

  tick(): void {
    this.#tick++;
    for (const outgoing of this.#outgoingTransfers.values()) {
      const { to, offer } = outgoing;
      if (!this.#deps.needsSnapshot(to)) this.#closeTransfer(to);
      else if (this.#tick - outgoing.lastContactTick >= SNAPSHOT_IDLE_TICKS) this.#fail(to);
      else if (!outgoing.requested && this.#tick - outgoing.lastOfferedTick >= OFFER_RESEND_TICKS) {
        outgoing.lastOfferedTick = this.#tick;
        this.#deps.send(offer);
      }
    }
  }

  /** Drops all transfers when this node loses leadership or stops. Raft does not need to be notified. */
  clear(): void {
    for (const to of this.#outgoingTransfers.keys()) this.#closeTransfer(to);
  }

  close(): void {
    this.#closed = true;
    this.clear();
  }

  /** The receiver repeats this message until Raft reports that the snapshot is installed. */
  #complete(outgoing: OutgoingTransfer): void {
    if (outgoing.complete) return;
    outgoing.complete = true;
    this.counts.succeeded++;
    this.#deps.observe?.(outgoing.to, 'complete');
  }

  #fail(to: bigint): void {
    this.counts.failed++;
    this.#closeTransfer(to, 'failed');
    this.#deps.reportFailure(to);
  }

  #closeTransfer(to: bigint, phase: SnapshotPhase = 'dropped'): void {
    const outgoing = this.#outgoingTransfers.get(to);
    if (outgoing === undefined) return;
    outgoing.reader.close();
    this.#outgoingTransfers.delete(to);
    if (!outgoing.complete) this.#deps.observe?.(to, phase);
  }

  #scheduleWork(): void {
    if (this.#workScheduled) return;
    this.#workScheduled = true;
    this.#deps.scheduleIdle(() => {
      this.#workScheduled = false;
      let hasMore = false;
      for (const outgoing of this.#outgoingTransfers.values()) {
        this.#sendChunk(outgoing);
        hasMore ||= outgoing.next !== undefined;
      }
      if (hasMore) this.#scheduleWork();
    });
  }

  #sendChunk(outgoing: OutgoingTransfer): void {
    const { next, name, to, reader } = outgoing;
    if (next === undefined) return;
    const read = reader.read(next.from, this.#chunkBytes);
    const crc = this.#deps.crc32(read.rows, next.crc);
    const last = read.next === undefined;
    const chunk: Chunk = {
      snapshot: name,
      from: next.from,
      rows: read.rows,
      next: read.next ?? '',
      last,
      crc,
      gone: false,
    };
    this.#deps.send({ from: this.#id, to, snapshot: 0n, chunk });
    const chunksLeft = next.chunksLeft - 1;
    outgoing.next = last || chunksLeft === 0 ? undefined : { from: read.next!, crc, chunksLeft };
  }
}
