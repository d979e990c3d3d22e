/**
 * A server address and its gRPC channel. Handles connecting, unary calls and streams, and converts gRPC errors to
 * RosterErrors. Never retries a call.
 */
import { errorFromText, GrpcStatus, otherError, RosterError } from '../../core/errors.ts';
import type { ClientRpc } from '../../core/rpc/rpc.ts';
import { decode, encode } from '../../core/wire/binary.ts';
import { onAbort } from '../../lib/async/wait.ts';
import { type Address, parseEndpoint, toSocketAddress } from './address.ts';
import { verifyCluster, WrongClusterError } from './cluster-identity.ts';
import { diagnoseConnectionFailure } from './connection-probe.ts';
import { Channel, type DialRace, type Request } from './grpc/channel.ts';
import { GrpcError } from './grpc/grpc-error.ts';
import { MessageStream } from './grpc/message-stream.ts';
import type { ResponseBudget } from './grpc/response-budget.ts';
import { buildTlsConnectOptions, loadSecureContext, type TlsOptions } from './tls.ts';

export type Duplex<Req, Res> = MessageStream<Req, Res>;

export interface StreamOptions {
  /** Makes the server close the stream when it loses its leader, instead of leaving it idle. */
  requireLeader?: boolean;
  /** Stream deadline (epoch ms). */
  deadline?: number;
  /** Sent with the request. Names must be lowercase. */
  metadata?: RequestMetadata;
}

export type RequestMetadata = Readonly<Record<string, string>>;

/** Failure reasons that need no further diagnosis. Any other reason triggers a connection probe. */
const SELF_EXPLANATORY_REASONS = /ECONNREFUSED|ENOTFOUND|EAI_AGAIN|ENOENT|EACCES|UNREACH|ETIMEDOUT|proxy|no response/i;
/** Timeout for diagnosing a failed connection, in addition to the connect timeout. */
const PROBE_MS_MAX = 1_000;
/** A probe costs the server a TLS handshake, so all calls that fail within this interval share one probe. */
const PROBE_INTERVAL_MS = 10_000;
/** Servers reject more frequent pings. */
const KEEPALIVE_MS_MIN = 10_000;

/**
 * Go and Raft library errors that etcd 3.4 returns with status UNKNOWN when it has no leader, is transferring
 * leadership, or is stopping. None of them is a rejection, and after the first two a write may still be applied.
 */
const TRANSIENT_ERROR_STATUSES: ReadonlyMap<string, GrpcStatus> = new Map([
  ['context deadline exceeded', GrpcStatus.DEADLINE_EXCEEDED],
  ['context canceled', GrpcStatus.UNAVAILABLE],
  ['raft proposal dropped', GrpcStatus.UNAVAILABLE],
  ['raft: stopped', GrpcStatus.UNAVAILABLE],
]);

/** Settings for the HTTP/2 connection to each endpoint. */
export interface ConnectionOptions {
  /** The keepalive ping interval on an idle connection. At least 10 s, because servers reject more frequent pings. */
  keepaliveTimeMs?: number;
  /** How long to wait for the acknowledgment of a keepalive ping. */
  keepaliveTimeoutMs?: number;
  /** The size limit for a request message. Unlimited by default. */
  sendBytesMax?: number;
  /** The size limit for a response message. Unlimited by default. */
  receiveBytesMax?: number;
  /** Caps the combined memory use of large responses. */
  responseBudget?: ResponseBudget;
}

export class Endpoint {
  readonly name: string;
  readonly address: Address;
  readonly #channel: Channel;
  readonly #getToken: () => string | undefined;
  readonly #tls: TlsOptions;
  #probe: { readonly reason: string; readonly untilMs: number; readonly result: Promise<string> } | undefined;

  constructor(
    name: string,
    tls: TlsOptions | undefined,
    connection: ConnectionOptions = {},
    token: () => string | undefined = () => undefined,
    /** If set, each connection is used only after the server has reported this cluster ID. */
    clusterId?: bigint,
  ) {
    this.name = name;
    this.address = parseEndpoint(name, tls !== undefined);
    this.#tls = tls ?? {};
    this.#getToken = token;
    const { host, target, secure, path } = this.address;
    if (secure) loadSecureContext(this.#tls);
    const { keepaliveTimeMs, keepaliveTimeoutMs, sendBytesMax, receiveBytesMax, responseBudget } = connection;
    this.#channel = new Channel({
      address: toSocketAddress(this.address),
      authority: path === undefined ? target : host,
      tls: secure ? () => buildTlsConnectOptions(host, this.#tls) : undefined,
      keepalive: {
        ...(keepaliveTimeMs && { timeMs: Math.max(keepaliveTimeMs, KEEPALIVE_MS_MIN) }),
        ...(keepaliveTimeoutMs && { timeoutMs: keepaliveTimeoutMs }),
      },
      // 0 means no limit.
      sendBytesMax: sendBytesMax || undefined,
      receiveBytesMax: receiveBytesMax || undefined,
      responseBudget,
      verify: clusterId === undefined ? undefined : (pending) => verifyCluster(pending, clusterId),
    });
  }

  get isConnected(): boolean {
    return this.#channel.isConnected;
  }

  /** The number of connections established so far. */
  get connectionCount(): number {
    return this.#channel.connectionCount;
  }

  /** A busy member queues TLS handshakes. */
  get mayBeQueued(): boolean {
    return this.address.secure && this.#channel.isDialing;
  }

  get backoffMs(): number {
    return this.#channel.backoffMs;
  }

  /** Resolves with whether the endpoint is connected, waiting until `deadline` (epoch ms) for a pending attempt. */
  connect(deadline: number, signal?: AbortSignal, race?: DialRace): Promise<boolean> {
    return this.#channel.connect(deadline, signal, race);
  }

  /** Describes why the endpoint is not connected. Resolves by `deadline` (epoch ms) or shortly after. */
  async reason(deadline: number): Promise<string> {
    // Without a reason, the attempt is still pending, and a probe would only add to the load of a slow server.
    const reason = this.#channel.reason || 'no response';
    if (SELF_EXPLANATORY_REASONS.test(reason) || this.#channel.connectError instanceof WrongClusterError) return reason;
    if (this.#probe?.reason !== reason || performance.now() >= this.#probe.untilMs) {
      const result = diagnoseConnectionFailure(this.address, this.#tls, Math.min(deadline, Date.now() + PROBE_MS_MAX));
      this.#probe = { reason, untilMs: performance.now() + PROBE_INTERVAL_MS, result };
    }
    return this.#probe.result;
  }

  /** Makes a single call without retries. Rejects with a RosterError. */
  async unary<Req extends object, Res extends object>(
    method: ClientRpc<Req, Res>,
    request: Partial<Req>,
    deadline: number,
    signal?: AbortSignal,
    metadata: RequestMetadata = {},
  ): Promise<Res> {
    if (signal?.aborted) throw canceledError(signal);
    const message = encode(method.request, request);
    try {
      const response = await this.#channel.unary(this.#buildRequest(method, metadata, deadline), message, signal);
      return decode(method.response, response);
    } catch (error) {
      throw signal?.aborted ? canceledError(signal) : this.toRosterError(error as Error);
    }
  }

  /** Opens a bidirectional stream. */
  stream<Req extends object, Res extends object>(
    method: ClientRpc<Req, Res>,
    options: StreamOptions,
  ): Duplex<Req, Res> {
    const metadata = { ...options.metadata, ...(options.requireLeader && { hasleader: 'true' }) };
    const codec = {
      encode: (request: Req) => encode(method.request, request),
      decode: (bytes: Buffer) => decode(method.response, bytes),
    };
    return new MessageStream(codec, (events) =>
      this.#channel.call(this.#buildRequest(method, metadata, options.deadline), events),
    );
  }

  /** Sends one request and returns a stream of responses. Fails with a RosterError. */
  async *serverStream<Req extends object, Res extends object>(
    method: ClientRpc<Req, Res>,
    request: Partial<Req>,
    signal?: AbortSignal,
  ): AsyncGenerator<Res, void> {
    const stream = this.stream(method, {});
    const removeListener = onAbort(signal, () => stream.cancel());
    stream.write(request as Req);
    stream.end();
    try {
      yield* stream;
    } catch (error) {
      throw signal?.aborted ? canceledError(signal) : this.toRosterError(error as Error);
    } finally {
      removeListener();
    }
  }

  /** Converts a call or stream error from this endpoint to a RosterError. */
  toRosterError(error: Error): RosterError {
    if (error instanceof RosterError) return error;
    if (!(error instanceof GrpcError)) throw error;
    const { message } = error;
    const status = (error.status === GrpcStatus.UNKNOWN && TRANSIENT_ERROR_STATUSES.get(message)) || error.status;
    const known = errorFromText(status, message, { cause: error });
    // Preserve the server's message. If there was no response, prefix it with the endpoint name.
    const isUnreachable = status === GrpcStatus.UNAVAILABLE || status === GrpcStatus.DEADLINE_EXCEEDED;
    return known.code === 'Other' && isUnreachable
      ? otherError(status, `${this.name}: ${message}`, { cause: error })
      : known;
  }

  close(): void {
    this.#channel.close();
  }

  /** Closes an endpoint that has left the cluster. Its calls fail as if it were unreachable. */
  retire(): void {
    this.#channel.retire('the server is no longer a member');
  }

  #buildRequest({ path }: ClientRpc, metadata: RequestMetadata, deadline: number | undefined): Request {
    const token = this.#getToken();
    return { path, metadata: token === undefined ? metadata : { ...metadata, token }, deadline };
  }
}

/** Whether the server definitely did not handle the call, so that even a write is safe to retry. */
export function wasUnhandled({ cause }: RosterError): boolean {
  return cause instanceof GrpcError && cause.unhandled;
}

/** Returns the error for a call that was aborted through its AbortSignal. */
export function canceledError(signal: AbortSignal): RosterError {
  return otherError(GrpcStatus.CANCELLED, 'the call was canceled', { cause: signal.reason });
}
