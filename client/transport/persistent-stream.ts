/**
 * A stream that reconnects to any reachable endpoint for as long as it is needed. Handles connecting, backoff and
 * failover. The owner sends the requests and resends them after a reconnect.
 */
import { GrpcStatus, otherError, RosterError } from '../../core/errors.ts';
import type { ClientRpc } from '../../core/rpc/rpc.ts';
import { Backoff, onAbort, sleep } from '../../lib/async/wait.ts';
import type { Duplex, StreamOptions } from './endpoint.ts';
import type { EndpointSet } from './endpoint-set.ts';

/** Timeout for a single connection attempt, after which the owner is notified. */
const CONNECT_TIMEOUT_MS = 5_000;

export interface PersistentStreamOwner<Res> {
  /** A new stream is open. Requests sent on earlier streams must be resent. */
  opened(): void;
  message(response: Res): void;
  /** The stream ended or could not be opened. Another attempt follows unless `stop` is called. */
  broken(error: RosterError): void;
  /** Called before `broken` if connecting or logging in failed on every endpoint. */
  unreachable?(error: RosterError): void;
}

export class PersistentStream<Req extends object, Res extends object> {
  readonly #endpoints: EndpointSet;
  readonly #method: ClientRpc<Req, Res>;
  readonly #owner: PersistentStreamOwner<Res>;
  readonly #options: StreamOptions;
  #controller: AbortController | undefined;
  #stream: Duplex<Req, Res> | undefined;
  /** The token with which the stream was opened. */
  #token: string | undefined;
  #restartReason: RosterError | undefined;

  constructor(
    endpoints: EndpointSet,
    method: ClientRpc<Req, Res>,
    owner: PersistentStreamOwner<Res>,
    options: StreamOptions,
  ) {
    this.#endpoints = endpoints;
    this.#method = method;
    this.#owner = owner;
    this.#options = options;
  }

  /** Opens the stream and keeps it open. Does nothing if it is already started. */
  start(): void {
    if (this.#controller !== undefined) return;
    this.#controller = new AbortController();
    void this.#run(this.#controller.signal);
  }

  /** Closes the stream and does not reopen it. */
  stop(): void {
    this.#controller?.abort();
    this.#controller = undefined;
    this.#stream = undefined;
  }

  /** Replaces the current stream, as if it had failed with `reason`. */
  restart(reason?: RosterError): void {
    this.#restartReason = reason;
    this.#stream?.cancel();
  }

  /** Reopens the stream if `error`, received in a response, requires a new token. Returns true in that case. */
  renewLogin(error: RosterError): boolean {
    const { login } = this.#endpoints;
    const reason = login.invalidateRejectedToken(error, this.#token)
      ? otherError(GrpcStatus.UNAVAILABLE, error.message, { cause: error })
      : login.toOutage(error);
    if (reason !== undefined) this.restart(reason);
    return reason !== undefined;
  }

  /** Sends on the current stream. Returns false if there is none; `opened` is called once there is. */
  send(request: Req): boolean {
    if (this.#stream === undefined) return false;
    this.#stream.write(request);
    return true;
  }

  async #run(signal: AbortSignal): Promise<void> {
    const backoff = new Backoff();
    while (!signal.aborted) {
      const error = await this.#runOnce(signal, backoff);
      if (signal.aborted) return;
      this.#stream = undefined;
      this.#owner.broken(error);
      await sleep(backoff.next(), signal);
    }
  }

  /** Opens one stream, and resolves with the error that ended it. */
  async #runOnce(signal: AbortSignal, backoff: Backoff): Promise<RosterError> {
    try {
      const endpoint = await this.#endpoints.connect(Date.now() + CONNECT_TIMEOUT_MS, signal);
      const { token } = this.#endpoints.login;
      const stream = endpoint.stream(this.#method, this.#options);
      const ended = new Promise<RosterError>((resolve) => {
        stream.on('error', (error: Error) => resolve(endpoint.toRosterError(error)));
        stream.on('end', () =>
          resolve(otherError(GrpcStatus.UNAVAILABLE, `${endpoint.name}: the server closed the stream`)),
        );
      });
      stream.on('data', (response: Res) => {
        if (this.#stream !== stream) return;
        backoff.reset();
        this.#owner.message(response);
      });
      const removeListener = onAbort(signal, () => stream.cancel());
      if (!signal.aborted) {
        this.#stream = stream;
        this.#token = token;
        this.#restartReason = undefined;
        this.#owner.opened();
      }
      const error = await ended;
      removeListener();
      if (signal.aborted) return error;
      // If the token expired in the meantime, the next attempt gets a new one.
      if (this.#endpoints.login.invalidateRejectedToken(error, token)) {
        return otherError(GrpcStatus.UNAVAILABLE, `${endpoint.name}: ${error.message}`, { cause: error });
      }
      const outage = this.#endpoints.login.toOutage(this.#restartReason ?? error);
      if (outage !== undefined) {
        this.#owner.unreachable?.(outage);
        return outage;
      }
      this.#endpoints.markFailed(endpoint);
      return this.#restartReason ?? error;
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      if (!signal.aborted) this.#owner.unreachable?.(error);
      if (!this.#endpoints.login.isRotating(error)) return error;
      return otherError(GrpcStatus.UNAVAILABLE, error.message, { cause: error });
    }
  }
}
