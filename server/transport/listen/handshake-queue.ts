/**
 * Schedules TLS handshakes during a connection storm. Node accepts one connection per event loop iteration, so on a
 * busy member clients would time out in the kernel's backlog, and every handshake would be wasted on a client that has
 * already disconnected.
 *
 * Connections are therefore accepted first, which is cheap. Handshakes start one at a time, behind queued requests, so
 * that connected clients can finish their work. The newest connection goes first because its client is furthest from
 * timing out.
 */
import type { Socket } from 'node:net';

/** gRPC clients give up after 20 s. */
export const WAIT_MS_MAX = 25_000;
/** Under a steady stream of connections, at least one handshake starts per this many accepts. */
export const ACCEPTS_PER_HANDSHAKE_MAX = 8;
/** Health probes and operators must get through any backlog of requests. */
export const YIELD_MS_MAX = 250;
/** Reading pauses after this many bytes, which is more than any ClientHello needs. */
const PRE_HANDSHAKE_BYTES_MAX = 16 * 1024;

/** See lib/grpc/call/request-queue.ts. */
export interface RequestBacklog {
  admit(): boolean;
  add(run: () => void): void;
}

export class HandshakeQueue {
  readonly #startHandshake: (socket: Socket) => void;
  readonly #requests: RequestBacklog | undefined;
  /** Oldest first. Bounded by the listener's connection limit. */
  readonly #pendingHandshakes: (() => void)[] = [];
  #isScheduled = false;
  /** Accepts since the last handshake started: the total, and the count as of the previous event loop iteration. */
  #acceptCount = 0;
  #previousAcceptCount = 0;

  /** `begin` receives each socket with all of its bytes unread. */
  constructor(begin: (socket: Socket) => void, requests?: RequestBacklog) {
    this.#startHandshake = begin;
    this.#requests = requests;
  }

  /** Closes the socket if it sends nothing for `silenceMs`. */
  add(socket: Socket, silenceMs: number): void {
    if (socket.destroyed) return;
    let timer = setTimeout(() => socket.destroy(), silenceMs);
    // A socket only reports a client disconnect while it is being read.
    let early = Buffer.alloc(0);
    const onData = (chunk: Buffer): void => {
      // Wait for the ClientHello. A handshake started earlier would do its work later, concurrently with an unbounded
      // number of others.
      if (early.length === 0) {
        clearTimeout(timer);
        timer = setTimeout(() => socket.destroy(), WAIT_MS_MAX);
        this.#pendingHandshakes.push(begin);
        this.#schedule();
      }
      early = Buffer.concat([early, chunk]);
      if (early.length > PRE_HANDSHAKE_BYTES_MAX) socket.pause();
    };
    const dequeue = (): void => {
      clearTimeout(timer);
      socket.off('data', onData).off('close', dequeue);
      if (early.length > 0) this.#pendingHandshakes.splice(this.#pendingHandshakes.lastIndexOf(begin), 1);
    };
    const begin = (): void => {
      dequeue();
      if (!socket.readable) socket.destroy();
      else {
        socket.pause().unshift(early);
        this.#startHandshake(socket);
      }
    };
    socket.on('data', onData).on('close', dequeue).resume();
    this.#acceptCount++;
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    const isAccepting = this.#acceptCount > this.#previousAcceptCount && this.#acceptCount < ACCEPTS_PER_HANDSHAKE_MAX;
    this.#previousAcceptCount = this.#acceptCount;
    if (isAccepting) setImmediate(this.#endTurn);
    else if (this.#pendingHandshakes.length > 0 && this.#requests?.admit() === false) this.#yieldTo(this.#requests);
    else this.#startNewestHandshake();
  };

  #yieldTo(requests: RequestBacklog): void {
    let hasBegun = false;
    const begin = (): void => {
      if (hasBegun) return;
      hasBegun = true;
      clearTimeout(timer);
      this.#startNewestHandshake();
    };
    const timer = setTimeout(begin, YIELD_MS_MAX);
    requests.add(begin);
  }

  #startNewestHandshake(): void {
    this.#isScheduled = false;
    this.#acceptCount = 0;
    this.#previousAcceptCount = 0;
    this.#pendingHandshakes.at(-1)?.();
    if (this.#pendingHandshakes.length > 0) this.#schedule();
  }
}
