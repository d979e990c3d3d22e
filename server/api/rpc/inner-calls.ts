/**
 * Calls that the server makes to its own RPCs on behalf of a client. They carry the client's metadata and go through
 * the same guards, so the client's permissions and limits apply. The Lock and Election services are built on them.
 */
import { GrpcStatus, otherError, RosterError, rosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import { LocalRpcClient } from '../../../lib/grpc/call/local-rpc-client.ts';
import type {
  CallContext,
  Method,
  Responder,
  StreamHandler,
  StreamMethod,
  UnaryCallback,
} from '../../../lib/grpc/call/service.ts';

/** The RPC methods available to inner calls, wrapped in their guards. */
export class InnerMethods {
  readonly localRpcs: LocalRpcClient;
  /** Callers with calls in progress. */
  readonly callers = new Set<InnerCalls>();
  readonly #stopSignal: AbortSignal | undefined;

  /** `stopping` is aborted on server shutdown, which cancels all pending waits. */
  constructor(methods: readonly Method[], stopping: AbortSignal | undefined) {
    this.localRpcs = new LocalRpcClient(methods);
    this.#stopSignal = stopping;
    stopping?.addEventListener('abort', () => {
      for (const calls of [...this.callers]) calls.end(rosterError('Stopped'));
    });
  }

  get stopped(): boolean {
    return this.#stopSignal?.aborted === true;
  }
}

/** The inner calls made for one client call. */
export class InnerCalls {
  readonly #methods: InnerMethods;
  readonly #call: CallContext;
  readonly #abortController = new AbortController();
  /** The error with which pending waits reject. */
  #endReason: RosterError = rosterError('Canceled');

  constructor(methods: InnerMethods, call: CallContext) {
    this.#methods = methods;
    // Inner calls are not canceled along with the client's call, because they are needed for cleanup afterward.
    const { remote, commonName, lacksCertificate } = call;
    const base = { metadata: (name: string) => call.metadata(name), cancelled: false, onCancel: () => {} };
    this.#call = { ...base, remote, commonName, lacksCertificate };
    call.onCancel(() => this.end(rosterError('Canceled')));
    if (methods.stopped) this.end(rosterError('Stopped'));
    else if (!call.cancelled) methods.callers.add(this);
  }

  /** Rejects pending and future waits with `reason`. Must be called when the client's call ends for any reason. */
  end(reason: RosterError = rosterError('Canceled')): void {
    if (this.#abortController.signal.aborted) return;
    this.#endReason = reason;
    this.#methods.callers.delete(this);
    this.#abortController.abort();
  }

  /** Throws the reason if the call has ended. */
  throwIfEnded(): void {
    if (this.#abortController.signal.aborted) throw this.#endReason;
  }

  txn(request: Partial<m.TxnRequest>): Promise<m.TxnResponse> {
    return this.#methods.localRpcs.call(rpcs.txn, this.#call, request);
  }

  range(request: Partial<m.RangeRequest>): Promise<m.RangeResponse> {
    return this.#methods.localRpcs.call(rpcs.range, this.#call, request);
  }

  deleteKey(key: ByteString): Promise<m.DeleteRangeResponse> {
    return this.#methods.localRpcs.call(rpcs.deleteRange, this.#call, { key });
  }

  grant(TTL: bigint): Promise<m.LeaseGrantResponse> {
    return this.#methods.localRpcs.call(rpcs.leaseGrant, this.#call, { TTL });
  }

  revoke(ID: bigint): Promise<m.LeaseRevokeResponse> {
    return this.#methods.localRpcs.call(rpcs.leaseRevoke, this.#call, { ID });
  }

  /** Opens a watch. The caller must close it. */
  watch(create: Partial<m.WatchCreateRequest>): InnerWatch {
    const request = { ...createDefaultMessage(m.WatchCreateRequest), ...create };
    return new InnerWatch(
      this.#methods.localRpcs.stream(rpcs.watch),
      this.#call,
      request,
      this.#abortController.signal,
      () => this.#endReason,
    );
  }
}

/** A watch that is consumed one response at a time. The store sends no more responses until the pending one is read. */
export class InnerWatch implements Responder<m.WatchResponse> {
  onDrain: (() => void) | undefined;
  readonly #handler: StreamHandler<m.WatchRequest>;
  readonly #signal: AbortSignal;
  readonly #getEndReason: () => RosterError;
  readonly #responses: m.WatchResponse[] = [];
  readonly #abort = () => this.#end(this.#getEndReason());
  #endError: RosterError | undefined;
  #wake: (() => void) | undefined;
  #closed = false;

  constructor(
    method: StreamMethod<m.WatchRequest, m.WatchResponse>,
    call: CallContext,
    request: m.WatchCreateRequest,
    signal: AbortSignal,
    reason: () => RosterError,
  ) {
    this.#signal = signal;
    this.#getEndReason = reason;
    this.#handler = method.open(call, this);
    if (signal.aborted) this.#abort();
    else {
      signal.addEventListener('abort', this.#abort, { once: true });
      if (this.#endError === undefined) this.#handler.message({ create_request: request });
    }
  }

  /**
   * Returns the next events, or a response with no events if the watched revision has been compacted. Throws if the
   * watch was rejected or the call has ended.
   */
  async next(): Promise<m.WatchResponse> {
    for (;;) {
      const response = this.#responses.shift();
      if (response === undefined) {
        if (this.#endError !== undefined) throw this.#endError;
        this.onDrain?.();
        if (this.#responses.length === 0 && this.#endError === undefined) {
          await new Promise<void>((resolve) => {
            this.#wake = resolve;
          });
        }
      } else if (response.canceled && response.compact_revision === 0) {
        throw otherError(GrpcStatus.UNKNOWN, response.cancel_reason);
      } else if (response.canceled || response.events.length > 0) return response;
    }
  }

  close(): void {
    this.#signal.removeEventListener('abort', this.#abort);
    if (this.#closed) return;
    this.#closed = true;
    this.#handler.cancel();
  }

  // ---- Responder interface, called by the watch handler

  send(response: m.WatchResponse): boolean {
    if (this.#closed) return true;
    this.#responses.push(response);
    this.#wakeUp();
    return false;
  }

  end(error: RosterError = rosterError('Stopped')): void {
    this.#closed = true;
    this.#end(error);
  }

  #end(error: RosterError): void {
    this.#endError ??= error;
    this.#wakeUp();
  }

  #wakeUp(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }
}

/**
 * Responds with the result of `work`. etcd implements these services as a client of itself and returns that client's
 * errors as plain errors, so every error keeps its message and gets status UNKNOWN.
 */
export function respondWith<Res extends object>(
  inner: InnerMethods,
  call: CallContext,
  work: (calls: InnerCalls) => Promise<Res>,
  done: UnaryCallback<Res>,
): void {
  const calls = new InnerCalls(inner, call);
  const run = async () =>
    done(
      await work(calls)
        .finally(() => calls.end())
        .catch(toPlainError),
    );
  void run();
}

/** Converts an error for {@link respondWith}. Rethrows anything that is not an operational error. */
export function toPlainError(error: unknown): RosterError {
  if (!(error instanceof RosterError)) throw error;
  if (error.code === 'Canceled' || error.code === 'Stopped') return error;
  return otherError(GrpcStatus.UNKNOWN, error.message, { cause: error });
}
