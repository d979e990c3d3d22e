/**
 * Calls that the server makes to its own RPCs on behalf of a client. They carry the client's metadata and go through
 * the same guards, so the client's permissions and limits apply. The Lock and Election services are built on them.
 */
import { GrpcStatus, otherError, RosterError, rosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { defaults } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import { OwnRpcs } from '../../../lib/grpc/call/own-rpcs.ts';
import type {
  CallContext,
  Method,
  Responder,
  StreamHandler,
  StreamMethod,
  UnaryDone,
} from '../../../lib/grpc/call/service.ts';

/** The RPC methods available to inner calls, wrapped in their guards. */
export class InnerMethods {
  readonly own: OwnRpcs;
  /** Callers with calls in progress. */
  readonly callers = new Set<InnerCalls>();
  readonly #stopping: AbortSignal | undefined;

  /** `stopping` is aborted on server shutdown, which cancels all pending waits. */
  constructor(methods: readonly Method[], stopping: AbortSignal | undefined) {
    this.own = new OwnRpcs(methods);
    this.#stopping = stopping;
    stopping?.addEventListener('abort', () => {
      for (const calls of [...this.callers]) calls.end(rosterError('Stopped'));
    });
  }

  get stopped(): boolean {
    return this.#stopping?.aborted === true;
  }
}

/** The inner calls made for one client call. */
export class InnerCalls {
  readonly #methods: InnerMethods;
  readonly #call: CallContext;
  readonly #ended = new AbortController();
  /** The error with which pending waits reject. */
  #reason: RosterError = rosterError('Canceled');

  constructor(methods: InnerMethods, call: CallContext) {
    this.#methods = methods;
    // Inner calls are not canceled along with the client's call, because they are needed for cleanup afterward.
    const { remote, commonName } = call;
    const base = { metadata: (name: string) => call.metadata(name), cancelled: false, onCancel: () => {} };
    this.#call = { ...base, remote, commonName };
    call.onCancel(() => this.end(rosterError('Canceled')));
    if (methods.stopped) this.end(rosterError('Stopped'));
    else if (!call.cancelled) methods.callers.add(this);
  }

  /** Rejects pending and future waits with `reason`. Must be called when the client's call ends for any reason. */
  end(reason: RosterError = rosterError('Canceled')): void {
    if (this.#ended.signal.aborted) return;
    this.#reason = reason;
    this.#methods.callers.delete(this);
    this.#ended.abort();
  }

  /** Throws the reason if the call has ended. */
  check(): void {
    if (this.#ended.signal.aborted) throw this.#reason;
  }

  txn(request: Partial<m.TxnRequest>): Promise<m.TxnResponse> {
    return this.#methods.own.call(rpcs.txn, this.#call, request);
  }

  range(request: Partial<m.RangeRequest>): Promise<m.RangeResponse> {
    return this.#methods.own.call(rpcs.range, this.#call, request);
  }

  deleteKey(key: ByteString): Promise<m.DeleteRangeResponse> {
    return this.#methods.own.call(rpcs.deleteRange, this.#call, { key });
  }

  grant(TTL: bigint): Promise<m.LeaseGrantResponse> {
    return this.#methods.own.call(rpcs.leaseGrant, this.#call, { TTL });
  }

  revoke(ID: bigint): Promise<m.LeaseRevokeResponse> {
    return this.#methods.own.call(rpcs.leaseRevoke, this.#call, { ID });
  }

  /** Opens a watch. The caller must close it. */
  watch(create: Partial<m.WatchCreateRequest>): InnerWatch {
    const request = { ...defaults(m.WatchCreateRequest), ...create };
    return new InnerWatch(
      this.#methods.own.stream(rpcs.watch),
      this.#call,
      request,
      this.#ended.signal,
      () => this.#reason,
    );
  }
}

/** A watch that is consumed one response at a time. The store sends no more responses until the pending one is read. */
export class InnerWatch implements Responder<m.WatchResponse> {
  onDrain: (() => void) | undefined;
  readonly #handler: StreamHandler<m.WatchRequest>;
  readonly #signal: AbortSignal;
  readonly #reason: () => RosterError;
  readonly #answers: m.WatchResponse[] = [];
  readonly #abort = () => this.#end(this.#reason());
  #ended: RosterError | undefined;
  #wake: (() => void) | undefined;
  #over = false;

  constructor(
    method: StreamMethod<m.WatchRequest, m.WatchResponse>,
    call: CallContext,
    request: m.WatchCreateRequest,
    signal: AbortSignal,
    reason: () => RosterError,
  ) {
    this.#signal = signal;
    this.#reason = reason;
    this.#handler = method.open(call, this);
    if (signal.aborted) this.#abort();
    else {
      signal.addEventListener('abort', this.#abort, { once: true });
      if (this.#ended === undefined) this.#handler.message({ create_request: request });
    }
  }

  /**
   * Returns the next events, or a response with no events if the watched revision has been compacted. Throws if the
   * watch was rejected or the call has ended.
   */
  async next(): Promise<m.WatchResponse> {
    for (;;) {
      const answer = this.#answers.shift();
      if (answer === undefined) {
        if (this.#ended !== undefined) throw this.#ended;
        this.onDrain?.();
        if (this.#answers.length === 0 && this.#ended === undefined) {
          await new Promise<void>((resolve) => {
            this.#wake = resolve;
          });
        }
      } else if (answer.canceled && answer.compact_revision === 0) {
        throw otherError(GrpcStatus.UNKNOWN, answer.cancel_reason);
      } else if (answer.canceled || answer.events.length > 0) return answer;
    }
  }

  close(): void {
    this.#signal.removeEventListener('abort', this.#abort);
    if (this.#over) return;
    this.#over = true;
    this.#handler.cancel();
  }

  // ---- Responder interface, called by the watch handler

  send(response: m.WatchResponse): boolean {
    if (this.#over) return true;
    this.#answers.push(response);
    this.#wakeUp();
    return false;
  }

  end(error: RosterError = rosterError('Stopped')): void {
    this.#over = true;
    this.#end(error);
  }

  #end(error: RosterError): void {
    this.#ended ??= error;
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
export function answerWith<Res extends object>(
  inner: InnerMethods,
  call: CallContext,
  work: (calls: InnerCalls) => Promise<Res>,
  done: UnaryDone<Res>,
): void {
  const calls = new InnerCalls(inner, call);
  const run = async () =>
    done(
      await work(calls)
        .finally(() => calls.end())
        .catch(asPlain),
    );
  void run();
}

/** Converts an error for {@link respondWith}. Rethrows anything that is not an operational error. */
export function asPlain(error: unknown): RosterError {
  if (!(error instanceof RosterError)) throw error;
  if (error.code === 'Canceled' || error.code === 'Stopped') return error;
  return otherError(GrpcStatus.UNKNOWN, error.message, { cause: error });
}
