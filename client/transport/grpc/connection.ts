/** A single HTTP/2 connection to a server. It keeps the process alive only while calls are in flight. */
import { type ClientHttp2Session, type ClientHttp2Stream, connect, type OutgoingHttpHeaders } from 'node:http2';
import type { Socket } from 'node:net';
import { onAbort, setIoTimeout } from '../../../lib/async/wait.ts';
import { type DialTarget, openSocket } from './socket.ts';

export interface KeepaliveSettings {
  /** Ping interval while calls are in flight. */
  readonly timeMs: number;
  /** How long to wait for a ping acknowledgment before closing the connection. */
  readonly timeoutMs: number;
}

/** HTTP/2 flow control windows, per call and per connection. */
const CALL_WINDOW_BYTES = 1024 * 1024;
const CONNECTION_WINDOW_BYTES = 8 * 1024 * 1024;
/** How long the server has to close its side after the client closes the connection. */
const CLOSE_TIMEOUT_MS = 1_000;

/** Resolves once the server completes the HTTP/2 handshake. Rejects on failure or when `signal` aborts. */
export async function openConnection(
  target: DialTarget,
  keepalive: KeepaliveSettings,
  signal: AbortSignal,
): Promise<Connection> {
  const socket = await openSocket(target, signal);
  // The session reports errors, but only while it exists.
  socket.on('error', () => {});
  const session = connect('http://localhost', {
    createConnection: () => socket,
    settings: { enablePush: false, initialWindowSize: CALL_WINDOW_BYTES },
    // The client enforces its own limits. The default would close connections that carry many large responses.
    maxSessionMemory: Number.MAX_SAFE_INTEGER,
  });
  // Callers waiting for the connection have their own timers, which keep the process alive.
  session.unref();
  return new Promise((resolve, reject) => {
    let removeListener = (): void => {};
    const onError = (error: Error): void => {
      removeListener();
      session.destroy();
      socket.destroy();
      reject(error);
    };
    const onClose = (): void => onError(new Error('the server closed the connection'));
    session.on('error', onError);
    session.once('close', onClose);
    removeListener = onAbort(signal, () => onError(new Error('no response')));
    session.once('remoteSettings', () => {
      removeListener();
      session.off('close', onClose);
      session.setLocalWindowSize(CONNECTION_WINDOW_BYTES);
      resolve(new Connection(session, socket, keepalive));
    });
  });
}

export class Connection {
  readonly #session: ClientHttp2Session;
  readonly #socket: Socket;
  readonly #keepalive: KeepaliveSettings;
  /** Called once, when no more calls can be made. */
  onLost: () => void = () => {};
  #disconnectReason: string | undefined;
  #activeCallCount = 0;
  /** Whether the most recently closed call received no response at all. */
  #isUnresponsive = false;
  #pingTimer: NodeJS.Timeout | undefined;

  constructor(session: ClientHttp2Session, socket: Socket, keepalive: KeepaliveSettings) {
    this.#session = session;
    this.#socket = socket;
    this.#keepalive = keepalive;
    session.on('error', (error: Error) => this.#markLost(error.message));
    session.on('goaway', () => this.#markLost('the server is closing the connection'));
    session.once('close', () => {
      this.#stopPings();
      this.#markLost('the connection was lost');
    });
  }

  /** Why the connection is unusable, or undefined while it is usable. */
  get disconnectReason(): string | undefined {
    return (
      this.#disconnectReason ??
      (this.#session.closed || this.#session.destroyed ? 'the connection was lost' : undefined)
    );
  }

  /** Opens a stream for one call. Throws if the connection is lost. */
  request(headers: OutgoingHttpHeaders): ClientHttp2Stream {
    const stream = this.#session.request(headers, { endStream: false });
    let hasResponse = false;
    stream.once('response', () => {
      hasResponse = true;
    });
    if (this.#activeCallCount++ === 0) this.#markActive();
    stream.once('close', () => {
      this.#isUnresponsive = !hasResponse;
      if (--this.#activeCallCount === 0) this.#markIdle();
    });
    return stream;
  }

  /** Must be called only when no call is in progress. */
  close(): void {
    this.#session.close();
    // An unresponsive server never closes its side, and must not keep this process alive.
    this.#socket.unref();
    setTimeout(() => this.#socket.destroy(), CLOSE_TIMEOUT_MS).unref();
  }

  /** Fails all calls as if the connection had been lost. */
  destroy(reason: string): void {
    this.#markLost(reason);
    this.#session.destroy();
  }

  #markLost(reason: string): void {
    if (this.#disconnectReason !== undefined) return;
    this.#disconnectReason = reason;
    this.onLost();
  }

  #markActive(): void {
    this.#session.ref();
    this.#pingTimer ??= setInterval(() => this.#ping(), this.#keepalive.timeMs).unref();
  }

  #ping(): void {
    const { timeoutMs } = this.#keepalive;
    const onTimeout = (): void => this.destroy(`no response to a keepalive ping within ${timeoutMs / 1_000} s`);
    const cancel = setIoTimeout(onTimeout, timeoutMs);
    const onAck = (): void => {
      cancel();
      this.#isUnresponsive = false;
      if (this.#activeCallCount === 0) this.#stopPings();
    };
    if (this.#session.destroyed || !this.#session.ping(onAck)) cancel();
  }

  #markIdle(): void {
    // Keep pinging an unresponsive connection. Otherwise, a dead connection would stay in use if all its calls ended
    // before a ping was due.
    if (!this.#isUnresponsive) this.#stopPings();
    if (!this.#session.destroyed) this.#session.unref();
  }

  #stopPings(): void {
    clearInterval(this.#pingTimer);
    this.#pingTimer = undefined;
  }
}
