/**
 * Forwards calls to an upstream cluster, each with its own metadata. Picks a reachable endpoint and retries idempotent
 * calls until the dial timeout.
 */

import {
  canceledError,
  type Duplex,
  type Endpoint,
  type RequestMetadata,
  type StreamOptions,
  wasUnhandled,
} from '../../../client/transport/endpoint.ts';
import { EndpointSet } from '../../../client/transport/endpoint-set.ts';
import { ResponseBudget } from '../../../client/transport/grpc/response-budget.ts';
import { PersistentStream, type PersistentStreamOwner } from '../../../client/transport/persistent-stream.ts';
import type { TlsOptions } from '../../../client/transport/tls.ts';
import { GrpcStatus, RosterError } from '../../../core/errors.ts';
import type { ClientRpc } from '../../../core/rpc/rpc.ts';
import { Backoff, sleep } from '../../../lib/async/wait.ts';

export interface UpstreamOptions {
  readonly endpoints: readonly string[];
  readonly tls?: TlsOptions | undefined;
  /** How long a call may spend looking for a reachable endpoint. */
  readonly dialTimeoutMs: number;
  /** Total memory limit for large responses, in bytes. Unlimited by default. */
  readonly responseBytesMax?: number;
}

export interface UpstreamCall {
  readonly metadata?: RequestMetadata;
  readonly signal?: AbortSignal;
  /** Timeout for the whole call, in milliseconds. No timeout by default. */
  readonly timeoutMs?: number;
}

/** A stream and its endpoint. */
export interface UpstreamStream<Req, Res> {
  readonly stream: Duplex<Req, Res>;
  readonly endpoint: Endpoint;
}

export class Upstream {
  readonly #endpoints: EndpointSet;
  readonly #dialTimeoutMs: number;

  /** Throws a RosterError if the endpoint list is empty, too long or contains an invalid endpoint. */
  constructor(options: UpstreamOptions) {
    const { responseBytesMax: bytesMax } = options;
    const connection = bytesMax === undefined ? {} : { responseBudget: new ResponseBudget(bytesMax) };
    this.#endpoints = new EndpointSet(options.endpoints, options.tls, connection);
    this.#dialTimeoutMs = options.dialTimeoutMs;
  }

  /** Rejects with a RosterError: either the upstream error or UNAVAILABLE. */
  async call<Req extends object, Res extends object>(
    method: ClientRpc<Req, Res>,
    request: Req,
    { metadata = {}, signal, timeoutMs = Number.POSITIVE_INFINITY }: UpstreamCall = {},
  ): Promise<Res> {
    const started = Date.now();
    const deadline = started + timeoutMs;
    const backoff = new Backoff();
    for (;;) {
      const endpoint = await this.#endpoints.connect(Math.min(deadline, started + this.#dialTimeoutMs), signal);
      try {
        return await endpoint.unary(method, request, deadline, signal, metadata);
      } catch (error) {
        if (!(error instanceof RosterError) || error.status !== GrpcStatus.UNAVAILABLE) throw error;
        this.#endpoints.markFailed(endpoint);
        const delayMs = backoff.next();
        const canRetry = method.repeatable || wasUnhandled(error);
        if (!canRetry || Date.now() + delayMs >= started + this.#dialTimeoutMs) throw error;
        await sleep(delayMs, signal);
      }
    }
  }

  /** Opens a stream on a connected endpoint. Rejects with a RosterError. */
  async stream<Req extends object, Res extends object>(
    method: ClientRpc<Req, Res>,
    { metadata = {}, signal }: UpstreamCall = {},
  ): Promise<UpstreamStream<Req, Res>> {
    const endpoint = await this.#endpoints.connect(Date.now() + this.#dialTimeoutMs, signal);
    if (signal?.aborted) throw canceledError(signal);
    return { stream: endpoint.stream(method, { metadata }), endpoint };
  }

  /** Creates a stream that reconnects after failures until its owner stops it. */
  openPersistentStream<Req extends object, Res extends object>(
    method: ClientRpc<Req, Res>,
    owner: PersistentStreamOwner<Res>,
    options: StreamOptions,
  ): PersistentStream<Req, Res> {
    return new PersistentStream(this.#endpoints, method, owner, options);
  }

  /** Reports that a stream to `endpoint` failed so that the next call tries another endpoint first. */
  markFailed(endpoint: Endpoint): void {
    this.#endpoints.markFailed(endpoint);
  }

  close(): void {
    this.#endpoints.close();
  }
}
