/**
 * A gRPC channel to one server, which connects on demand. Implements the subset of gRPC that the etcd API needs, on top
 * of node:http2. Never retries a call.
 */

import type { IncomingHttpHeaders } from 'node:http2';
import { GrpcStatus } from '../../../core/errors.ts';
import { onAbort, withTimeout } from '../../../lib/async/wait.ts';
import { Call, type CallEvents } from './call.ts';
import { type Connection, type KeepaliveSettings, openConnection } from './connection.ts';
import { GrpcError } from './grpc-error.ts';
import type { ResponseBudget } from './response-budget.ts';
import { SendQueue } from './send-queue.ts';
import type { DialTarget } from './socket.ts';

export interface ChannelOptions extends DialTarget {
  /** The `:authority` of every call. */
  readonly authority: string;
  readonly keepalive?: Partial<KeepaliveSettings>;
  /** Message size limits. Default: none. */
  readonly sendBytesMax?: number | undefined;
  readonly receiveBytesMax?: number | undefined;
  /** Shared by all channels in the process. Applies to unary responses only. */
  readonly responseBudget?: ResponseBudget | undefined;
  /** Checks each new connection before any call can use it. If it rejects, the connection attempt fails. */
  readonly verify?: ((connection: PendingConnection) => Promise<void>) | undefined;
}

/** A connection that is being verified. Its requests carry no metadata. */
export interface PendingConnection {
  /** Makes a unary call. Rejects with a GrpcError. */
  call(path: string, message: Uint8Array): Promise<Buffer>;
  /** Sends a GET request. Resolves with undefined if there is no response. */
  readHeaders(path: string): Promise<IncomingHttpHeaders | undefined>;
}

export interface Request {
  readonly path: string;
  readonly metadata: Readonly<Record<string, string>>;
  /** Epoch milliseconds. Default: none. */
  readonly deadline?: number | undefined;
}

/**
 * Concurrent connection attempts to several servers. The first to succeed aborts the others, saving their handshakes.
 */
export interface DialRace {
  readonly signal: AbortSignal;
  win(): void;
}

/** Detects a dead peer within 15 s. etcd rejects pings sent more often than every 5 s. */
const KEEPALIVE: KeepaliveSettings = { timeMs: 10_000, timeoutMs: 5_000 };
/** Initial backoff after a failed connection attempt. It doubles with each consecutive failure. */
const BACKOFF_MS_MIN = 50;
/** Shorter than the endpoint selection timeout, so that a recovered server is found in time. */
const BACKOFF_MS_MAX = 1_000;
/** Timeout for a single connection attempt. */
const CONNECT_MS_MAX = 20_000;
/** Response size limit for a server that has not been verified. */
const UNVERIFIED_BYTES_MAX = 1024 * 1024;
/** Maximum number of digits in a grpc-timeout value. */
const TIMEOUT_DIGITS_MAX = 8;

export class Channel {
  readonly #options: ChannelOptions;
  readonly #closing = new AbortController();
  readonly #calls = new Set<Call>();
  readonly #sendQueue = new SendQueue();
  #connection: Connection | undefined;
  #attempt: Promise<boolean> | undefined;
  #nextBackoffMs = BACKOFF_MS_MIN;
  /** Earliest time for the next attempt, on the `performance.now()` clock. */
  #nextAttemptMs = 0;
  /** Why the last connection attempt failed. Empty if it succeeded or no attempt has finished yet. */
  reason = '';
  /** The underlying error of the last failed connection attempt. */
  connectError: unknown;
  /** The number of connections established so far. */
  connectionCount = 0;

  constructor(options: ChannelOptions) {
    this.#options = options;
  }

  get isConnected(): boolean {
    return this.#connection !== undefined;
  }

  get isDialing(): boolean {
    return this.#attempt !== undefined;
  }

  /** Time remaining until the next connection attempt is allowed. */
  get backoffMs(): number {
    return Math.max(this.#nextAttemptMs - performance.now(), 0);
  }

  /**
   * Resolves with whether the channel is connected, waiting until `deadline` (epoch ms) for a pending attempt. Returns
   * false immediately while backing off after a failure.
   */
  async connect(deadline: number, signal?: AbortSignal, race?: DialRace): Promise<boolean> {
    if (this.#connection !== undefined) return true;
    if (this.#closing.signal.aborted || signal?.aborted || Date.now() >= deadline) return false;
    if (this.#attempt === undefined) {
      if (this.backoffMs > 0) return false;
      this.#attempt = this.#dial(race).finally(() => {
        this.#attempt = undefined;
      });
    }
    return (await withTimeout(this.#attempt, Math.max(deadline - Date.now(), 0), signal)) ?? false;
  }

  /** Starts a call. Throws a GrpcError if there is no connection. */
  call(request: Request, events: CallEvents): Call {
    return this.#call(this.#connection, request, events);
  }

  #call(connection: Connection | undefined, { path, metadata, deadline }: Request, events: CallEvents): Call {
    if (connection === undefined) throw notConnectedError(this.reason);
    const { authority, tls, sendBytesMax = Infinity } = this.#options;
    const isVerified = connection === this.#connection;
    const receiveBytesMax = isVerified ? (this.#options.receiveBytesMax ?? Infinity) : UNVERIFIED_BYTES_MAX;
    for (const [name, value] of Object.entries(metadata)) checkMetadataValue(name, value);
    const stream = openStream(() =>
      connection.request({
        ':method': 'POST',
        ':scheme': tls === undefined ? 'http' : 'https',
        ':authority': authority,
        ':path': path,
        'content-type': 'application/grpc',
        te: 'trailers',
        'user-agent': 'roster-client',
        ...buildTimeoutHeader(deadline),
        ...metadata,
      }),
    );
    const limits = { deadline, sendBytesMax, receiveBytesMax };
    const call = new Call(
      stream,
      { ...limits, getDisconnectReason: () => connection.disconnectReason },
      {
        ...events,
        ended: (error) => {
          this.#calls.delete(call);
          events.ended(error);
        },
      },
    );
    this.#calls.add(call);
    return call;
  }

  /** Sends one message and resolves with the response. Rejects with a GrpcError. */
  async unary(request: Request, message: Uint8Array, signal?: AbortSignal): Promise<Buffer> {
    if (!this.#sendQueue.tryAcquire()) await this.#sendQueue.acquire(request.deadline, signal);
    let hasSlot = true;
    const release = (): void => {
      if (hasSlot) this.#sendQueue.release();
      hasSlot = false;
    };
    try {
      return await this.#unary(this.#connection, request, message, signal, release);
    } finally {
      release();
    }
  }

  #unary(
    connection: Connection | undefined,
    request: Request,
    message: Uint8Array,
    signal?: AbortSignal,
    onSent?: () => void,
  ): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      let response: Buffer | undefined;
      let removeListener = (): void => {};
      let releaseBudget = (): void => {};
      const { responseBudget } = this.#options;
      const call = this.#call(connection, request, {
        onMessageLength: (bytes) => {
          if (responseBudget !== undefined) releaseBudget = responseBudget.reserve(bytes);
        },
        message: (bytes) => {
          response = bytes;
        },
        ended: (error) => {
          removeListener();
          // Deferred until the caller has forwarded the response and no longer needs its buffers.
          setImmediate(releaseBudget);
          if (error !== undefined) reject(error);
          else if (response !== undefined) resolve(response);
          else reject(new GrpcError(GrpcStatus.INTERNAL, 'the server ended the call without a response'));
        },
      });
      removeListener = onAbort(signal, () => call.cancel());
      call.send(message, true, onSent);
    });
  }

  /** Cancels all calls. */
  close(): void {
    this.#closing.abort();
    for (const call of this.#calls) call.cancel();
    this.#connection?.close();
    this.#connection = undefined;
  }

  /** Like `close`, but calls fail with UNAVAILABLE, so that their callers move to another server. */
  retire(reason: string): void {
    this.reason = reason;
    this.#closing.abort();
    this.#connection?.destroy(reason);
  }

  async #dial(race: DialRace | undefined): Promise<boolean> {
    const keepalive = { ...KEEPALIVE, ...this.#options.keepalive };
    const attempt = new AbortController();
    const removeListener = onAbort(this.#closing.signal, () => attempt.abort());
    const leaveRace = onAbort(race?.signal, () => attempt.abort());
    const timer = setTimeout(() => attempt.abort(), CONNECT_MS_MAX).unref();
    try {
      const connection = await openConnection(this.#options, keepalive, attempt.signal);
      if (this.#options.verify !== undefined) await this.#verify(connection, this.#options.verify, attempt.signal);
      if (this.#closing.signal.aborted) {
        connection.close();
        return false;
      }
      this.#connection = connection;
      this.connectionCount++;
      this.reason = '';
      this.#nextBackoffMs = BACKOFF_MS_MIN;
      connection.onLost = () => {
        if (this.#connection === connection) this.#connection = undefined;
      };
      leaveRace();
      race?.win();
      return true;
    } catch (error) {
      if (race?.signal.aborted) return false;
      this.reason = describeConnectError(error as Error);
      this.connectError = error;
      this.#nextAttemptMs = performance.now() + this.#nextBackoffMs * (0.8 + Math.random() * 0.4);
      this.#nextBackoffMs = Math.min(2 * this.#nextBackoffMs, BACKOFF_MS_MAX);
      return false;
    } finally {
      clearTimeout(timer);
      removeListener();
      leaveRace();
    }
  }

  async #verify(
    connection: Connection,
    verify: NonNullable<ChannelOptions['verify']>,
    signal: AbortSignal,
  ): Promise<void> {
    const { authority, tls } = this.#options;
    const removeListener = onAbort(signal, () => connection.destroy('no response'));
    try {
      await verify({
        call: (path, message) => this.#unary(connection, { path, metadata: {} }, message),
        readHeaders: (path) =>
          readHeaders(connection, {
            ':scheme': tls === undefined ? 'http' : 'https',
            ':authority': authority,
            ':path': path,
          }),
      });
      if (connection.disconnectReason !== undefined) throw new Error(connection.disconnectReason);
    } catch (error) {
      const lostReason = connection.disconnectReason;
      connection.destroy('the verification failed');
      throw lostReason === undefined ? error : new Error(lostReason);
    } finally {
      removeListener();
    }
  }
}

function readHeaders(
  connection: Connection,
  request: Record<string, string>,
): Promise<IncomingHttpHeaders | undefined> {
  return new Promise((resolve) => {
    const stream = openStream(() => connection.request({ ':method': 'GET', ...request }));
    stream.on('error', () => {}).once('close', () => resolve(undefined));
    stream.once('response', resolve).resume().end();
  });
}

function notConnectedError(reason: string): GrpcError {
  return new GrpcError(GrpcStatus.UNAVAILABLE, reason || 'no connection', { unhandled: true });
}

/** node:http2 throws if the connection was lost before the client noticed. */
function openStream<T>(open: () => T): T {
  try {
    return open();
  } catch (cause) {
    throw new GrpcError(GrpcStatus.UNAVAILABLE, 'the connection was lost', { cause, unhandled: true });
  }
}

function checkMetadataValue(name: string, value: string): void {
  if (/^[ -~]*$/.test(value)) return;
  throw new GrpcError(GrpcStatus.INVALID_ARGUMENT, `the value of ${name} must contain only printable ASCII characters`);
}

function buildTimeoutHeader(deadline = Number.POSITIVE_INFINITY): { 'grpc-timeout'?: string } {
  if (!Number.isFinite(deadline)) return {};
  const ms = Math.max(1, Math.ceil(deadline - Date.now()));
  return { 'grpc-timeout': `${ms}`.length <= TIMEOUT_DIGITS_MAX ? `${ms}m` : `${Math.ceil(ms / 1_000)}S` };
}

/** For a host with several addresses, combines the errors from all of them. */
function describeConnectError(error: Error): string {
  const errors = error instanceof AggregateError ? (error.errors as Error[]) : [error];
  return [...new Set(errors.map(({ message }) => message))].join(', ');
}
