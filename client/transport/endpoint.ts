/**
 * One server address and its gRPC channel: connecting, single calls, streams. Converts gRPC's errors to RosterErrors.
 * Never repeats a call.
 */
import { errorFromText, GrpcStatus, otherError, RosterError } from '../../core/errors.ts';
import type { Callable } from '../../core/rpc/rpc.ts';
import { decode, encode } from '../../core/wire/binary.ts';
import { onAbort } from '../../lib/host/wait.ts';
import { type Address, parseEndpoint, socketAddress } from './address.ts';
import { whyNotConnected } from './connection-probe.ts';
import { Channel, type DialRace, type Request } from './grpc/channel.ts';
import { GrpcError } from './grpc/grpc-error.ts';
import { MessageStream } from './grpc/message-stream.ts';
import type { ResponseBudget } from './grpc/response-budget.ts';
import { connectionOptions, loadSecureContext, type TlsOptions } from './tls.ts';

export type Duplex<Req, Res> = MessageStream<Req, Res>;

export interface StreamOptions {
  /** The server ends the stream when it loses its leader, instead of staying silent. */
  requireLeader?: boolean;
  /** Time limit of the stream (epoch, ms). */
  deadline?: number;
  /** Sent with the request; names must be lower case. */
  metadata?: RequestMetadata;
}

export type RequestMetadata = Readonly<Record<string, string>>;

/** These reasons are clear. The probe finds out what is behind all others. */
const CLEAR = /ECONNREFUSED|ENOTFOUND|EAI_AGAIN|ENOENT|EACCES|UNREACH|ETIMEDOUT|proxy|no response/i;
/** Time limit for finding the reason of a failed connection, after the time for connecting is over. */
const PROBE_MS_MAX = 1_000;
/** A probe costs the server a TLS handshake, so all calls that fail within this time share one. */
const PROBE_INTERVAL_MS = 10_000;
/** Servers reject more frequent pings. */
const KEEPALIVE_MS_MIN = 10_000;

/**
 * Errors of Go and of etcd's Raft library that etcd 3.4 passes on with the status UNKNOWN when it has no leader, moves
 * its leader, or stops. None of them is a refusal, and after the first two a write may still be applied.
 */
const GIVEN_UP: ReadonlyMap<string, GrpcStatus> = new Map([
  ['context deadline exceeded', GrpcStatus.DEADLINE_EXCEEDED],
  ['context canceled', GrpcStatus.UNAVAILABLE],
  ['raft proposal dropped', GrpcStatus.UNAVAILABLE],
  ['raft: stopped', GrpcStatus.UNAVAILABLE],
]);

/** Connection settings besides TLS. */
export interface ConnectionOptions {
  /**
   * Interval of keepalive pings on a silent connection (at least 10 s, since servers reject more), and the time limit
   * for their answer.
   */
  keepaliveTimeMs?: number;
  keepaliveTimeoutMs?: number;
  /** Limits on the size of messages; none by default. */
  sendBytesMax?: number;
  receiveBytesMax?: number;
  /** Limits the memory of all large responses together. */
  responseBudget?: ResponseBudget;
}

export class Endpoint {
  readonly name: string;
  readonly #channel: Channel;
  readonly #token: () => string | undefined;
  readonly #address: Address;
  readonly #tls: TlsOptions;
  #probe: { readonly reason: string; readonly untilMs: number; readonly result: Promise<string> } | undefined;

  constructor(
    name: string,
    tls: TlsOptions | undefined,
    connection: ConnectionOptions = {},
    token: () => string | undefined = () => undefined,
  ) {
    this.name = name;
    this.#address = parseEndpoint(name, tls !== undefined);
    this.#tls = tls ?? {};
    this.#token = token;
    const { host, target, secure, path } = this.#address;
    if (secure) loadSecureContext(this.#tls);
    const { keepaliveTimeMs, keepaliveTimeoutMs, sendBytesMax, receiveBytesMax, responseBudget } = connection;
    this.#channel = new Channel({
      address: socketAddress(this.#address),
      authority: path === undefined ? target : host,
      tls: secure ? () => connectionOptions(host, this.#tls) : undefined,
      keepalive: {
        ...(keepaliveTimeMs && { timeMs: Math.max(keepaliveTimeMs, KEEPALIVE_MS_MIN) }),
        ...(keepaliveTimeoutMs && { timeoutMs: keepaliveTimeoutMs }),
      },
      // 0 is no limit.
      sendBytesMax: sendBytesMax || undefined,
      receiveBytesMax: receiveBytesMax || undefined,
      responseBudget,
    });
  }

  /** A busy member queues TLS handshakes. */
  get mayBeQueued(): boolean {
    return this.#address.secure && this.#channel.isDialing;
  }

  get backoffMs(): number {
    return this.#channel.backoffMs;
  }

  /**
   * Returns whether there is a connection, and waits until `deadline` (epoch, ms) for one that is being established.
   */
  connect(deadline: number, signal?: AbortSignal, race?: DialRace): Promise<boolean> {
    return this.#channel.connect(deadline, signal, race);
  }

  /** Returns the reason why there is no connection, as a sentence, by `deadline` (epoch, ms) or shortly after. */
  async reason(deadline: number): Promise<string> {
    // Without a reason, the attempt is still pending, and a probe would only add to the load of a slow server.
    const reason = this.#channel.reason || 'no response';
    if (CLEAR.test(reason)) return reason;
    if (this.#probe?.reason !== reason || performance.now() >= this.#probe.untilMs) {
      const result = whyNotConnected(this.#address, this.#tls, Math.min(deadline, Date.now() + PROBE_MS_MAX));
      this.#probe = { reason, untilMs: performance.now() + PROBE_INTERVAL_MS, result };
    }
    return this.#probe.result;
  }

  /** Makes one call without repeating it. Rejects with a RosterError. */
  async unary<Req extends object, Res extends object>(
    method: Callable<Req, Res>,
    request: Partial<Req>,
    deadline: number,
    signal?: AbortSignal,
    metadata: RequestMetadata = {},
  ): Promise<Res> {
    if (signal?.aborted) throw cancelled(signal);
    const message = encode(method.request, request);
    try {
      const response = await this.#channel.unary(this.#request(method, metadata, deadline), message, signal);
      return decode(method.response, response);
    } catch (error) {
      throw signal?.aborted ? cancelled(signal) : this.errorOf(error as Error);
    }
  }

  /** Opens a bidirectional stream. */
  stream<Req extends object, Res extends object>(method: Callable<Req, Res>, options: StreamOptions): Duplex<Req, Res> {
    const metadata = { ...options.metadata, ...(options.requireLeader && { hasleader: 'true' }) };
    const codec = {
      encode: (request: Req) => encode(method.request, request),
      decode: (bytes: Buffer) => decode(method.response, bytes),
    };
    return new MessageStream(codec, (events) =>
      this.#channel.call(this.#request(method, metadata, options.deadline), events),
    );
  }

  /** Sends one request and returns a stream of responses. Fails with a RosterError. */
  async *answers<Req extends object, Res extends object>(
    method: Callable<Req, Res>,
    request: Partial<Req>,
    signal?: AbortSignal,
  ): AsyncGenerator<Res, void> {
    const stream = this.stream(method, {});
    const forget = onAbort(signal, () => stream.cancel());
    stream.write(request as Req);
    stream.end();
    try {
      yield* stream;
    } catch (error) {
      throw signal?.aborted ? cancelled(signal) : this.errorOf(error as Error);
    } finally {
      forget();
    }
  }

  /** Converts the error of a call or stream of this endpoint to a RosterError. */
  errorOf(error: Error): RosterError {
    if (error instanceof RosterError) return error;
    if (!(error instanceof GrpcError)) throw error;
    const { message } = error;
    const status = (error.status === GrpcStatus.UNKNOWN && GIVEN_UP.get(message)) || error.status;
    const known = errorFromText(status, message, { cause: error });
    // Keeps the server's own text. If there was no answer, adds the name of the endpoint.
    const silent = status === GrpcStatus.UNAVAILABLE || status === GrpcStatus.DEADLINE_EXCEEDED;
    return known.code === 'Other' && silent ? otherError(status, `${this.name}: ${message}`, { cause: error }) : known;
  }

  close(): void {
    this.#channel.close();
  }

  #request({ path }: Callable, metadata: RequestMetadata, deadline: number | undefined): Request {
    const token = this.#token();
    return { path, metadata: token === undefined ? metadata : { ...metadata, token }, deadline };
  }
}

/** Whether the server has certainly not handled the call, so that even a write may be repeated. */
export function wasUnhandled({ cause }: RosterError): boolean {
  return cause instanceof GrpcError && cause.unhandled;
}

/** The error of a call that was aborted by its AbortSignal. */
export function cancelled(signal: AbortSignal): RosterError {
  return otherError(GrpcStatus.CANCELLED, 'the call was canceled', { cause: signal.reason });
}
