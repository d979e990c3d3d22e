/**
 * Connects Raft to snapshot transfers: starts a transfer when Raft needs to send a snapshot, passes SNAPSHOT messages
 * to Raft once their content has arrived, and retains the log entries needed in the meantime. Installation is handled
 * in log-writer.ts.
 */

import type { StateReader, StateWriter } from '../machine/machine.ts';
import { type Message, RaftMessageType } from '../raft/messages.ts';
import type { Raft } from '../raft/raft.ts';
import type { NodeConfig, NodeDeps } from './deps.ts';
import type { Chunk, ChunkRequest, PeerMessage } from './peer-message.ts';
import { type ReceivedSnapshot, SnapshotReceiver } from './snapshot-receiver.ts';
import { SnapshotSender, type TransferCounts } from './snapshot-sender.ts';

/** For metrics. */
export interface SnapshotCounts {
  readonly sent: TransferCounts & { readonly underWay: number };
  readonly received: TransferCounts & { readonly underWay: number };
  /** 1 while a snapshot is being installed. */
  readonly installing: number;
}

export interface SnapshotTransfersDeps extends Pick<NodeDeps, 'machine' | 'transport' | 'crc32' | 'observer'> {
  /**
   * Asynchronously calls `done` once the state up to entry `index` is durable. `done` is not called after the node has
   * stopped.
   */
  whenDurable(index: number, done: () => void): void;
  scheduleIdle(run: () => void): void;
  newId(): bigint;
  isActive(id: bigint): boolean;
}

export class SnapshotTransfers {
  readonly #raft: Raft;
  readonly #deps: SnapshotTransfersDeps;
  readonly #sender: SnapshotSender;
  readonly #receiver: SnapshotReceiver;
  /** The content of a snapshot that Raft has accepted but not yet returned in a Ready. */
  #content: StateWriter | undefined;
  #closed = false;

  constructor({ id, limits }: Pick<NodeConfig, 'id' | 'limits'>, raft: Raft, deps: SnapshotTransfersDeps) {
    this.#raft = raft;
    this.#deps = deps;
    const send = (message: PeerMessage) => deps.transport.send([message]);
    this.#sender = new SnapshotSender(id, limits, {
      openReader: (index: number, done: (reader: StateReader) => void) =>
        deps.whenDurable(index, () => done(deps.machine.read())),
      send,
      scheduleIdle: (run) => deps.scheduleIdle(run),
      crc32: deps.crc32,
      nextSnapshotId: () => deps.newId(),
      reportFailure: (to) => raft.reportSnapshot(to, false),
      needsSnapshot: (to) => raft.progress(to)?.state === 'snapshotting',
      observe: (to, phase) => deps.observer?.snapshot?.('send', to, phase),
    });
    this.#receiver = new SnapshotReceiver({
      receive: () => deps.machine.receive(),
      send,
      crc32: deps.crc32,
      complete: (received) => this.#onReceived(received),
      observe: (from, phase) => deps.observer?.snapshot?.('receive', from, phase),
    });
  }

  /** Handles an outgoing SNAPSHOT message from Raft. */
  offer(message: Message): void {
    if (!this.#closed) this.#sender.offer(message);
  }

  /**
   * Handles an incoming Raft message. For a SNAPSHOT, `snapshotId` identifies the content, and the message is passed to Raft
   * only after that content has arrived.
   */
  step(message: Message, snapshotId: bigint): void {
    const { snapshot, type, term } = message;
    if (type !== RaftMessageType.values.SNAPSHOT || snapshot === undefined) {
      this.#raft.step(message);
      return;
    }
    const { committed, log } = this.#raft;
    const isNeeded = snapshot.index > committed && log.term(snapshot.index) !== snapshot.term;
    // Let Raft respond immediately to an unneeded or stale SNAPSHOT, unless another snapshot is being installed.
    if (!isNeeded || term < this.#raft.term) {
      if (!this.#receiver.isComplete) this.#raft.step(message);
    } else if (!this.#closed) this.#receiver.handleOffer(snapshotId, message);
  }

  get counts(): SnapshotCounts {
    return {
      sent: { ...this.#sender.counts, underWay: this.#sender.inFlight },
      received: { ...this.#receiver.counts, underWay: this.#receiver.isInProgress ? 1 : 0 },
      installing: this.#receiver.isComplete ? 1 : 0,
    };
  }

  handleChunkRequest(from: bigint, request: ChunkRequest): void {
    this.#sender.handleChunkRequest(from, request);
  }

  handleChunk(chunk: Chunk): void {
    this.#receiver.handleChunk(chunk);
  }

  #onReceived({ message, writer }: ReceivedSnapshot): void {
    this.#raft.step(message);
    if (this.#raft.log.hasPendingSnapshot) this.#content = writer;
    else {
      writer.discard();
      this.#receiver.done();
    }
  }

  /** Returns the content of the snapshot that Raft is ready to install, at most once. */
  takeContent(): StateWriter | undefined {
    const content = this.#content;
    this.#content = undefined;
    return content;
  }

  onInstalled(): void {
    this.#receiver.done();
  }

  /** Log entries after this index may still be needed by an active member. */
  get floorIndex(): number {
    let floor = this.#sender.floorIndex;
    if (this.#raft.role !== 'leader') return floor;
    const { voters, learners } = this.#raft.confState;
    for (const id of [...voters, ...learners]) {
      const progress = this.#raft.progress(id);
      if (progress !== undefined && progress.state !== 'snapshotting' && this.#deps.isActive(id))
        floor = Math.min(floor, progress.match);
    }
    return floor;
  }

  tick(): void {
    this.#receiver.tick();
    this.#sender.tick();
  }

  /** Called when this node gains or loses leadership, which makes any outgoing transfers obsolete. */
  onRoleChange(): void {
    this.#sender.clear();
  }

  /** Stops sending and receiving. A fully received snapshot is still installed. */
  close(): void {
    this.#closed = true;
    this.#sender.close();
    this.#receiver.abandon();
  }
}
