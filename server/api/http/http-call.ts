/**
 * The context of an RPC that arrived as an HTTP request: metadata, deadline and cancellation. Headers become metadata
 * as in grpc-gateway. A certificate's name is ignored here.
 */
import type { Context } from 'hono';
import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';
import { RequestGate } from '../../../lib/grpc/call/request-gate.ts';
import type { Admission, CallContext } from '../../../lib/grpc/call/service.ts';
import { parseTimeout } from '../../../lib/grpc/server/deadlines.ts';
import { type HttpEnvironment, lacksClientCertificate } from './access-control.ts';

/** The maximum delay that setTimeout accepts. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export class HttpCall implements CallContext {
  cancelled = false;
  cancelStatus: GrpcStatus = GrpcStatus.CANCELLED;
  admission: Admission | undefined = undefined;
  /** Set by callers that can send a large response in chunks. */
  takesPieces = false;
  /** Set by callers that know when a response has been sent. */
  whenSent: CallContext['whenSent'];
  readonly remote: string;
  readonly lacksCertificate: boolean;
  readonly requests = new RequestGate();
  readonly #context: Context;
  #cancelListeners: (() => void)[] = [];
  #timer: NodeJS.Timeout | undefined;

  constructor(context: Context) {
    this.#context = context;
    const environment = context.env as HttpEnvironment | undefined;
    const socket = environment?.incoming?.socket as { remoteAddress?: string } | undefined;
    this.remote = environment?.remote ?? socket?.remoteAddress ?? '';
    this.lacksCertificate = lacksClientCertificate(environment);
    const { signal } = context.req.raw;
    if (signal.aborted) this.cancelled = true;
    else signal.addEventListener('abort', () => this.cancel(), { once: true });
  }

  /**
   * `Authorization` and Roster's own headers are forwarded unchanged; all others need the prefix `Grpc-Metadata-`.
   */
  metadata(name: string): string | undefined {
    const prefixed = this.#context.req.header(`grpc-metadata-${name}`);
    return name === 'authorization' || name.startsWith('x-roster-')
      ? (this.#context.req.header(name) ?? prefixed)
      : prefixed;
  }

  onCancel(listener: () => void): void {
    if (this.cancelled) listener();
    else this.#cancelListeners.push(listener);
  }

  /**
   * Starts the deadline from the `Grpc-Timeout` header. When it expires, passes the error to `onExpired` and cancels
   * the call. Throws if the header is invalid.
   */
  startDeadline(onExpired: (error: RosterError) => void): void {
    const timeout = this.#context.req.header('grpc-timeout');
    if (timeout === undefined || timeout === '') return;
    const afterMs = parseTimeout(timeout);
    if (typeof afterMs === 'string') {
      throw otherError(GrpcStatus.INVALID_ARGUMENT, `invalid grpc-timeout: ${timeout}`);
    }
    this.#timer = setTimeout(
      () => {
        this.cancelStatus = GrpcStatus.DEADLINE_EXCEEDED;
        onExpired(otherError(this.cancelStatus, 'context deadline exceeded'));
        this.cancel();
      },
      Math.min(Math.max(Math.ceil(afterMs), 0), TIMER_MS_MAX),
    );
    this.onCancel(() => this.finish());
  }

  /** Called when the call has completed. */
  finish(): void {
    clearTimeout(this.#timer);
    this.#cancelListeners = [];
    this.requests.end();
  }

  cancel(): void {
    if (this.cancelled) return;
    this.cancelled = true;
    const listeners = this.#cancelListeners;
    this.#cancelListeners = [];
    for (const listener of listeners) listener();
  }
}
