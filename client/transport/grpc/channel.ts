/**
 * A gRPC channel to one server: connects when it is asked to, and makes calls on the connection. The parts of gRPC that
 * etcd's API needs, on node:http2. A call is never repeated here.
 */

import { GrpcStatus } from '../../../core/errors.ts';
import { onAbort, withTimeout } from '../../../lib/host/wait.ts';
import { Call, type CallEvents } from './call.ts';
import { type Connection, type Keepalive, openConnection } from './connection.ts';
import { GrpcError } from './grpc-error.ts';
import type { ResponseBudget } from './response-budget.ts';
import type { Place } from './socket.ts';

export interface ChannelOptions extends Place {
  /** The `:authority` of every call. */
  readonly authority: string;
  readonly keepalive?: Partial<Keepalive>;
  /** Limits on the size of messages. Default: none. */
  readonly sendBytesMax?: number | undefined;
  readonly receiveBytesMax?: number | undefined;
  /** Shared by all channels of the program. It limits responses of calls without a stream. */
  readonly responseBudget?: ResponseBudget | undefined;
}

export interface Request {
  readonly path: string;
  readonly metadata: Readonly<Record<string, string>>;
  /** Epoch, in milliseconds. Default: none. */
  readonly deadline?: number | undefined;
}

/** Attempts to connect to several servers. The first to succeed ends the others, which spares their handshakes. */
export interface DialRace {
  readonly signal: AbortSignal;
  win(): void;
}

/** Detects a peer that has disappeared within 15 s. etcd rejects pings more frequent than every 5 s. */
const KEEPALIVE: Keepalive = { timeMs: 10_000, timeoutMs: 5_000 };
/** The pause after a failed attempt to connect, doubled with each further one. */
const PAUSE_MS_MIN = 50;
/** Shorter than the time for finding an endpoint, so that a server that is back is found. */
const PAUSE_MS_MAX = 1_000;
/** Time limit for one attempt to connect. */
const CONNECT_MS_MAX = 20_000;
/** The longest number that a grpc-timeout may have. */
const TIMEOUT_DIGITS_MAX = 8;

export class Channel {
  readonly #options: ChannelOptions;
  readonly #life = new AbortController();
  readonly #calls = new Set<Call>();
  #connection: Connection | undefined;
  #attempt: Promise<boolean> | undefined;
  #pauseMs = PAUSE_MS_MIN;
  /** No attempt before this time, on the clock of `performance.now()`. */
  #nextAttemptMs = 0;
  /** Why the last attempt to connect failed; empty if it has succeeded, or none has ended yet. */
  reason = '';
  /** The error behind the last failure to connect. */
  connectError: unknown;

  constructor(options: ChannelOptions) {
    this.#options = options;
  }

  get isDialing(): boolean {
    return this.#attempt !== undefined;
  }

  /** The time until the next attempt to connect is allowed. */
  get backoffMs(): number {
    return Math.max(this.#nextAttemptMs - performance.now(), 0);
  }

  /**
   * Returns whether there is a connection, and waits until `deadline` (epoch, ms) for one that is being established.
   * Shortly after a failed attempt, it returns false at once.
   */
  async connect(deadline: number, signal?: AbortSignal, race?: DialRace): Promise<boolean> {
    if (this.#connection !== undefined) return true;
    if (this.#life.signal.aborted || signal?.aborted || Date.now() >= deadline) return false;
    if (this.#attempt === undefined) {
      if (this.backoffMs > 0) return false;
      this.#attempt = this.#dial(race).finally(() => {
        this.#attempt = undefined;
      });
    }
    return (await withTimeout(this.#attempt, Math.max(deadline - Date.now(), 0), signal)) ?? false;
  }

  /** Begins a call. Throws a GrpcError if there is no connection. */
  call({ path, metadata, deadline }: Request, events: CallEvents): Call {
    const { authority, tls, sendBytesMax = Infinity, receiveBytesMax = Infinity } = this.#options;
    const connection = this.#connection;
    if (connection === undefined) throw unconnected(this.reason);
    for (const [name, value] of Object.entries(metadata)) checkValue(name, value);
    const stream = opened(() =>
      connection.request({
        ':method': 'POST',
        ':scheme': tls === undefined ? 'http' : 'https',
        ':authority': authority,
        ':path': path,
        'content-type': 'application/grpc',
        te: 'trailers',
        'user-agent': 'roster-client',
        ...timeoutHeader(deadline),
        ...metadata,
      }),
    );
    const limits = { deadline, sendBytesMax, receiveBytesMax };
    const call = new Call(
      stream,
      { ...limits, connectionLost: () => connection.lost },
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
  unary(request: Request, message: Uint8Array, signal?: AbortSignal): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      let response: Buffer | undefined;
      let forget = (): void => {};
      let free = (): void => {};
      const { responseBudget } = this.#options;
      const call = this.call(request, {
        expect: (bytes) => {
          if (responseBudget !== undefined) free = responseBudget.reserve(bytes);
        },
        message: (bytes) => {
          response = bytes;
        },
        ended: (error) => {
          forget();
          // By then, the caller has forwarded the response, and its parts are no longer needed.
          setImmediate(free);
          if (error !== undefined) reject(error);
          else if (response !== undefined) resolve(response);
          else reject(new GrpcError(GrpcStatus.INTERNAL, 'the server ended the call without a response'));
        },
      });
      forget = onAbort(signal, () => call.cancel());
      call.send(message, true);
    });
  }

  /** Cancels all calls. */
  close(): void {
    this.#life.abort();
    for (const call of this.#calls) call.cancel();
    this.#connection?.close();
    this.#connection = undefined;
  }

  async #dial(race: DialRace | undefined): Promise<boolean> {
    const keepalive = { ...KEEPALIVE, ...this.#options.keepalive };
    const attempt = new AbortController();
    const forget = onAbort(this.#life.signal, () => attempt.abort());
    const leaveRace = onAbort(race?.signal, () => attempt.abort());
    const timer = setTimeout(() => attempt.abort(), CONNECT_MS_MAX).unref();
    try {
      const connection = await openConnection(this.#options, keepalive, attempt.signal);
      if (this.#life.signal.aborted) {
        connection.close();
        return false;
      }
      this.#connection = connection;
      this.reason = '';
      this.#pauseMs = PAUSE_MS_MIN;
      connection.onLost = () => {
        if (this.#connection === connection) this.#connection = undefined;
      };
      leaveRace();
      race?.win();
      return true;
    } catch (error) {
      if (race?.signal.aborted) return false;
      this.reason = reasonOf(error as Error);
      this.connectError = error;
      this.#nextAttemptMs = performance.now() + this.#pauseMs * (0.8 + Math.random() * 0.4);
      this.#pauseMs = Math.min(2 * this.#pauseMs, PAUSE_MS_MAX);
      return false;
    } finally {
      clearTimeout(timer);
      forget();
      leaveRace();
    }
  }
}

function unconnected(reason: string): GrpcError {
  return new GrpcError(GrpcStatus.UNAVAILABLE, reason || 'no connection', { unhandled: true });
}

/** node:http2 throws if the connection has been lost and this side has not noticed yet. */
function opened<T>(open: () => T): T {
  try {
    return open();
  } catch (cause) {
    throw new GrpcError(GrpcStatus.UNAVAILABLE, 'the connection was lost', { cause, unhandled: true });
  }
}

function checkValue(name: string, value: string): void {
  if (/^[ -~]*$/.test(value)) return;
  throw new GrpcError(GrpcStatus.INVALID_ARGUMENT, `the value of ${name} must contain only printable ASCII characters`);
}

function timeoutHeader(deadline = Number.POSITIVE_INFINITY): { 'grpc-timeout'?: string } {
  if (!Number.isFinite(deadline)) return {};
  const ms = Math.max(1, Math.ceil(deadline - Date.now()));
  return { 'grpc-timeout': `${ms}`.length <= TIMEOUT_DIGITS_MAX ? `${ms}m` : `${Math.ceil(ms / 1_000)}S` };
}

/** A host with several addresses fails with the reasons of all of them. */
function reasonOf(error: Error): string {
  const errors = error instanceof AggregateError ? (error.errors as Error[]) : [error];
  return [...new Set(errors.map(({ message }) => message))].join(', ');
}
