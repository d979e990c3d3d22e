/**
 * The queue of encoded messages for one connection: urgent messages first, then the rest in order. Both queues are
 * bounded and drop messages when full. Batches messages into frames.
 */
import type { PeerLimits } from './limits.ts';

/** A first-in, first-out queue that removes items without moving the rest. */
class Fifo {
  #items: Uint8Array[] = [];
  #head = 0;
  bytes = 0;

  get length(): number {
    return this.#items.length - this.#head;
  }

  get first(): Uint8Array | undefined {
    return this.#items[this.#head];
  }

  push(item: Uint8Array): void {
    this.#items.push(item);
    this.bytes += item.length;
  }

  shift(): void {
    const item = this.first;
    if (item === undefined) return;
    this.bytes -= item.length;
    if (++this.#head === this.#items.length) this.clear();
    else if (this.#head >= 1024 && this.#head * 2 >= this.#items.length) {
      this.#items = this.#items.slice(this.#head);
      this.#head = 0;
    }
  }

  clear(): void {
    this.#items = [];
    this.#head = 0;
    this.bytes = 0;
  }
}

export interface OutgoingFrame {
  readonly bytes: Uint8Array;
  readonly messages: number;
}

/** Each item is a single-message frame (peer-frame.ts), so items can be concatenated. */
export class OutgoingQueue {
  readonly #limits: PeerLimits;
  readonly #urgentQueue = new Fifo();
  readonly #backlog = new Fifo();

  constructor(limits: PeerLimits) {
    this.#limits = limits;
  }

  get length(): number {
    return this.#urgentQueue.length + this.#backlog.length;
  }

  get bytes(): number {
    return this.#urgentQueue.bytes + this.#backlog.bytes;
  }

  /**
   * Always accepts the item. Returns false if the oldest urgent item was dropped to make room, which is safe because
   * newer items supersede it.
   */
  pushUrgent(item: Uint8Array): boolean {
    const full = this.#urgentQueue.length >= this.#limits.urgentMessagesMax;
    if (full) this.#urgentQueue.shift();
    this.#urgentQueue.push(item);
    return !full;
  }

  /** Returns false if the queue is full and the item was dropped. */
  push(item: Uint8Array): boolean {
    const { backlogMessagesMax, backlogBytesMax } = this.#limits;
    const { length, bytes } = this.#backlog;
    if (length >= backlogMessagesMax || (length > 0 && bytes + item.length > backlogBytesMax)) return false;
    this.#backlog.push(item);
    return true;
  }

  /** Dequeues the next frame, or returns undefined if the queue is empty. */
  takeFrame(): OutgoingFrame | undefined {
    const { frameBytesTarget, frameMessagesMax } = this.#limits;
    const items: Uint8Array[] = [];
    let bytes = 0;
    for (const fifo of [this.#urgentQueue, this.#backlog]) {
      for (let item = fifo.first; item !== undefined; item = fifo.first) {
        const full = bytes + item.length > frameBytesTarget || items.length === frameMessagesMax;
        if (full && items.length > 0) return concatFrames(items, bytes);
        fifo.shift();
        items.push(item);
        bytes += item.length;
      }
    }
    return items.length === 0 ? undefined : concatFrames(items, bytes);
  }

  /** Drops all non-urgent messages and returns the number dropped. */
  clearBacklog(): number {
    const dropped = this.#backlog.length;
    this.#backlog.clear();
    return dropped;
  }

  /** Drops all messages and returns the number dropped. */
  clear(): number {
    const dropped = this.length;
    this.#urgentQueue.clear();
    this.#backlog.clear();
    return dropped;
  }
}

function concatFrames(items: readonly Uint8Array[], bytes: number): OutgoingFrame {
  if (items.length === 1) return { bytes: items[0]!, messages: 1 };
  const frame = Buffer.allocUnsafe(bytes);
  let at = 0;
  for (const item of items) {
    frame.set(item, at);
    at += item.length;
  }
  return { bytes: frame, messages: items.length };
}
