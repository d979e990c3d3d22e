/** One HTTP/2 connection to a server. It keeps the process alive only while it carries calls. */
import { type ClientHttp2Session, type ClientHttp2Stream, connect, type OutgoingHttpHeaders } from 'node:http2';
import type { Socket } from 'node:net';
import { onAbort, setIoTimeout } from '../../../lib/host/wait.ts';
import { openSocket, type Place } from './socket.ts';

export interface Keepalive {
  /** Interval of pings while there are calls. */
  readonly timeMs: number;
  /** Time limit for the answer to a ping, after which the connection is closed. */
  readonly timeoutMs: number;
}

/** What the server may send before this side has read it: per call, and per connection. */
const CALL_WINDOW_BYTES = 1024 * 1024;
const CONNECTION_WINDOW_BYTES = 8 * 1024 * 1024;
/** Time that the server has to close its side of a connection that this side has closed. */
const CLOSE_MS = 1_000;

/** Resolves once the server has answered with HTTP/2; rejects with the reason, or when `signal` fires. */
export async function openConnection(place: Place, keepalive: Keepalive, signal: AbortSignal): Promise<Connection> {
  const socket = await openSocket(place, signal);
  // The session reports errors, but only while it exists.
  socket.on('error', () => {});
  const session = connect('http://localhost', {
    createConnection: () => socket,
    settings: { enablePush: false, initialWindowSize: CALL_WINDOW_BYTES },
    // The client's own limits apply; the default one would end connections with many large responses.
    maxSessionMemory: Number.MAX_SAFE_INTEGER,
  });
  // Those who wait for the connection have timers that keep the process alive.
  session.unref();
  return new Promise((resolve, reject) => {
    let forget = (): void => {};
    const failed = (error: Error): void => {
      forget();
      session.destroy();
      socket.destroy();
      reject(error);
    };
    const closed = (): void => failed(new Error('the server closed the connection'));
    session.on('error', failed);
    session.once('close', closed);
    forget = onAbort(signal, () => failed(new Error('no response')));
    session.once('remoteSettings', () => {
      forget();
      session.off('close', closed);
      session.setLocalWindowSize(CONNECTION_WINDOW_BYTES);
      resolve(new Connection(session, socket, keepalive));
    });
  });
}

export class Connection {
  readonly #session: ClientHttp2Session;
  readonly #socket: Socket;
  readonly #keepalive: Keepalive;
  /** Called once, when no more calls can be made. */
  onLost: () => void = () => {};
  #lost: string | undefined;
  #calls = 0;
  /** Whether the last call to end had no answer at all. */
  #isSilent = false;
  #pings: NodeJS.Timeout | undefined;

  constructor(session: ClientHttp2Session, socket: Socket, keepalive: Keepalive) {
    this.#session = session;
    this.#socket = socket;
    this.#keepalive = keepalive;
    session.on('error', (error: Error) => this.#lose(error.message));
    session.on('goaway', () => this.#lose('the server is closing the connection'));
    session.once('close', () => {
      this.#stopPings();
      this.#lose('the connection was lost');
    });
  }

  /** Why no more calls can be made; undefined while they can. */
  get lost(): string | undefined {
    return this.#lost ?? (this.#session.closed || this.#session.destroyed ? 'the connection was lost' : undefined);
  }

  /** Opens a stream for one call. Throws if the connection is lost. */
  request(headers: OutgoingHttpHeaders): ClientHttp2Stream {
    const stream = this.#session.request(headers, { endStream: false });
    let isAnswered = false;
    stream.once('response', () => {
      isAnswered = true;
    });
    if (this.#calls++ === 0) this.#begin();
    stream.once('close', () => {
      this.#isSilent = !isAnswered;
      if (--this.#calls === 0) this.#rest();
    });
    return stream;
  }

  /** Must be called only when no call is in progress. */
  close(): void {
    this.#session.close();
    // A server that no longer answers does not close its side either. It must not keep this process alive.
    this.#socket.unref();
    setTimeout(() => this.#socket.destroy(), CLOSE_MS).unref();
  }

  #lose(reason: string): void {
    if (this.#lost !== undefined) return;
    this.#lost = reason;
    this.onLost();
  }

  #begin(): void {
    this.#session.ref();
    this.#pings ??= setInterval(() => this.#ping(), this.#keepalive.timeMs).unref();
  }

  #ping(): void {
    const { timeoutMs } = this.#keepalive;
    const cancel = setIoTimeout(() => {
      this.#lose(`no response to a keepalive ping within ${timeoutMs / 1_000} s`);
      this.#session.destroy();
    }, timeoutMs);
    const answered = (): void => {
      cancel();
      this.#isSilent = false;
      if (this.#calls === 0) this.#stopPings();
    };
    if (this.#session.destroyed || !this.#session.ping(answered)) cancel();
  }

  #rest(): void {
    // A silent connection is still pinged: if all its calls end before a ping is due, a dead one would stay in use.
    if (!this.#isSilent) this.#stopPings();
    if (!this.#session.destroyed) this.#session.unref();
  }

  #stopPings(): void {
    clearInterval(this.#pings);
    this.#pings = undefined;
  }
}
