/**
 * Orders the TLS handshakes of a connection storm. Node accepts one connection per turn of the event loop, so on a busy
 * member the kernel's backlog would outlast its clients' patience, and every handshake would be for one that has left.
 *
 * Connections are therefore accepted first, which is cheap. Handshakes begin one at a time and behind queued requests,
 * so that connected clients finish their work. The newest goes first, because its client will wait the longest.
 */
import type { Socket } from 'node:net';

/** gRPC clients give up after 20 s. */
export const WAIT_MS_MAX = 25_000;
/** A steady stream of connections still leaves one handshake for this many. */
export const ACCEPTS_PER_HANDSHAKE_MAX = 8;
/** Health probes and operators must get through any backlog of requests. */
export const YIELD_MS_MAX = 250;
/** A socket is no longer read after this much, which is more than any ClientHello. */
const EARLY_BYTES_MAX = 16 * 1024;

/** See lib/grpc/call/request-queue.ts. */
export interface RequestBacklog {
  admit(): boolean;
  add(run: () => void): void;
}

export class HandshakeQueue {
  readonly #begin: (socket: Socket) => void;
  readonly #requests: RequestBacklog | undefined;
  /** Oldest first. The listener's connection limit bounds it. */
  readonly #waiting: (() => void)[] = [];
  #isScheduled = false;
  /** Since the latest handshake began: in all, and up to the previous turn. */
  #accepts = 0;
  #earlierAccepts = 0;

  /** `begin` gets each socket with all of its bytes unread. */
  constructor(begin: (socket: Socket) => void, requests?: RequestBacklog) {
    this.#begin = begin;
    this.#requests = requests;
  }

  /** Closes the socket if it sends nothing for `silenceMs`. */
  add(socket: Socket, silenceMs: number): void {
    if (socket.destroyed) return;
    let timer = setTimeout(() => socket.destroy(), silenceMs);
    // Only a socket that is being read reports that its client has left.
    let early = Buffer.alloc(0);
    const onData = (chunk: Buffer): void => {
      // A handshake that began before its ClientHello would do its work later, together with any number of others.
      if (early.length === 0) {
        clearTimeout(timer);
        timer = setTimeout(() => socket.destroy(), WAIT_MS_MAX);
        this.#waiting.push(begin);
        this.#schedule();
      }
      early = Buffer.concat([early, chunk]);
      if (early.length > EARLY_BYTES_MAX) socket.pause();
    };
    const leave = (): void => {
      clearTimeout(timer);
      socket.off('data', onData).off('close', leave);
      if (early.length > 0) this.#waiting.splice(this.#waiting.lastIndexOf(begin), 1);
    };
    const begin = (): void => {
      leave();
      if (!socket.readable) socket.destroy();
      else {
        socket.pause().unshift(early);
        this.#begin(socket);
      }
    };
    socket.on('data', onData).on('close', leave).resume();
    this.#accepts++;
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    const isAccepting = this.#accepts > this.#earlierAccepts && this.#accepts < ACCEPTS_PER_HANDSHAKE_MAX;
    this.#earlierAccepts = this.#accepts;
    if (isAccepting) setImmediate(this.#endTurn);
    else if (this.#waiting.length > 0 && this.#requests?.admit() === false) this.#yieldTo(this.#requests);
    else this.#beginNewest();
  };

  #yieldTo(requests: RequestBacklog): void {
    let hasBegun = false;
    const begin = (): void => {
      if (hasBegun) return;
      hasBegun = true;
      clearTimeout(timer);
      this.#beginNewest();
    };
    const timer = setTimeout(begin, YIELD_MS_MAX);
    requests.add(begin);
  }

  #beginNewest(): void {
    this.#isScheduled = false;
    this.#accepts = 0;
    this.#earlierAccepts = 0;
    this.#waiting.at(-1)?.();
    if (this.#waiting.length > 0) this.#schedule();
  }
}
