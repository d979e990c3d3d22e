/**
 * The etcd v3 gRPC client used by the agent, the renderer and the CLI. This file decides which calls may be retried and
 * for how long. Endpoints, watches and leases are implemented in separate files.
 */
import { GrpcStatus, otherError, RosterError } from '../../core/errors.ts';
import type { ClientRpc } from '../../core/rpc/rpc.ts';
import { readOnlyTxn, rpcs } from '../../core/rpc/table.ts';
import type {
  AuthorsRequest,
  AuthorsResponse,
  ChangesRequest,
  ChangesResponse,
  RevisionAtResponse,
} from '../../core/wire/history.ts';
import { AUTHOR_TOKEN_HEADER } from '../../core/wire/history.ts';
import type {
  AlarmMember,
  DeleteRangeRequest,
  DeleteRangeResponse,
  LeaseGrantResponse,
  LeaseKeepAliveResponse,
  LeaseLeasesResponse,
  LeaseTimeToLiveResponse,
  MemberListResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  RequestOp,
  StatusResponse,
  TxnRequest,
  TxnResponse,
} from '../../core/wire/messages.ts';
import { Backoff, onAbort, sleep } from '../../lib/async/wait.ts';
import type {
  CallOptions,
  CallTarget,
  DelegatedCall,
  KeepLeaseOptions,
  KeptLease,
  Key,
  WatchItem,
  WatchOptions,
} from '../kv/api.ts';
import { checkCallOptions } from '../kv/call-options.ts';
import { resolveWatchRange } from '../kv/key.ts';
import { KeyCalls } from '../kv/key-calls.ts';
import { buildAuthorshipHeaders } from '../options/authorship.ts';
import {
  type ConnectionOptions,
  canceledError,
  type Endpoint,
  type RequestMetadata,
  wasUnhandled,
} from '../transport/endpoint.ts';
import { EndpointSet, type MemberFallback } from '../transport/endpoint-set.ts';
import type { Credentials } from '../transport/login.ts';
import type { TlsOptions } from '../transport/tls.ts';
import { Checkpoint } from '../watch/checkpoint.ts';
import { Watch } from '../watch/watch.ts';
import { WatchMultiplexer } from '../watch/watch-multiplexer.ts';
import { formatDefaultAuthor } from './author-name.ts';
import { checkLeaseMargin, LeaseKeeper } from './lease-keeper.ts';

/** The endpoints, credentials and timeouts of a byte-level client. */
export interface ClientOptions extends Credentials {
  /** `host:port` addresses, or `http://`, `https://`, `unix://` or `unixs://` URLs. The port defaults to 2379. */
  endpoints: readonly string[];
  /** Per-call timeout in milliseconds. Default 5,000. */
  timeoutMs?: number;
  /**
   * Timeout for finding a reachable endpoint, in milliseconds, excluding authentication. Default: 2,000, extended to
   * the call timeout while a TLS connection is pending.
   */
  dialTimeoutMs?: number;
  /** If set, endpoints without a scheme use TLS. */
  tls?: TlsOptions;
  /** Keepalive settings and message size limits. */
  connection?: ConnectionOptions;
  /**
   * Author name sent with every write. Roster records it with the timestamp, as unverified unless the client is
   * authenticated. Default: this process's `user@host`. Pass '' to send none.
   */
  author?: string;
}

const endpointSets = new WeakMap<Client, EndpointSet>();

/** @internal For Roster's own programs. A method would become part of the library's API. */
export const getEndpointSet = (client: Client): EndpointSet => endpointSets.get(client)!;

/** The byte-level etcd v3 client, with failover between endpoints. `RosterClient.etcd` returns one. */
export class Client extends KeyCalls {
  readonly #endpoints: EndpointSet;
  readonly #timeoutMs: number;
  readonly #dialTimeoutMs: number;
  readonly #watches: WatchMultiplexer;
  readonly #leases: LeaseKeeper;
  readonly #lifetime = new AbortController();
  readonly #options: ClientOptions;
  readonly #fallback: MemberFallback | undefined;
  /** Cached metadata for writes that have no reason. */
  readonly #defaultMetadata: RequestMetadata;

  /** Creates a client that connects lazily on its first call. */
  constructor(options: ClientOptions);
  /** @internal */
  constructor(options: ClientOptions, fallback: MemberFallback | undefined);
  /** @internal */
  constructor(options: ClientOptions, fallback?: MemberFallback) {
    super();
    this.#options = options;
    this.#fallback = fallback;
    this.#defaultMetadata = buildAuthorshipHeaders(
      { author: options.author ?? formatDefaultAuthor() },
      invalidArgumentError,
    );
    this.#endpoints = new EndpointSet(options.endpoints, options.tls, options.connection, options, fallback);
    endpointSets.set(this, this.#endpoints);
    this.#timeoutMs = options.timeoutMs ?? 5_000;
    this.#dialTimeoutMs = options.dialTimeoutMs ?? 2_000;
    this.#watches = new WatchMultiplexer(this.#endpoints, async (key, call) => {
      const { header } = await this.range({ key, count_only: true }, call);
      return header?.revision ?? 0;
    });
    this.#leases = new LeaseKeeper(this.#endpoints, (id, options) => this.#revokeKeptLease(id, options));
  }

  /** The current auth token. Undefined before the first call, or if there are no credentials. */
  get token(): string | undefined {
    return this.#endpoints.login.token;
  }

  // ---- keys

  range(request: Partial<RangeRequest>, options?: CallTarget): Promise<RangeResponse> {
    return this.#call(rpcs.range, request, options);
  }

  putRequest(request: Partial<PutRequest>, options?: CallTarget): Promise<PutResponse> {
    return this.#call(rpcs.put, request, options);
  }

  deleteRange(request: Partial<DeleteRangeRequest>, options?: CallTarget): Promise<DeleteRangeResponse> {
    return this.#call(rpcs.deleteRange, request, options);
  }

  txn(request: Partial<TxnRequest>, options?: DelegatedCall): Promise<TxnResponse> {
    return this.#call(isReadOnly(request) ? readOnlyTxn : rpcs.txn, request, options);
  }

  async compact(revision: number, options?: CallTarget & { physical?: boolean }): Promise<void> {
    await this.#call(rpcs.compact, { revision, physical: options?.physical ?? false }, options);
  }

  changes(request: Partial<ChangesRequest>, options?: CallTarget): Promise<ChangesResponse> {
    return this.#call(rpcs.changes, request, options);
  }

  authors(request: AuthorsRequest, options?: CallTarget): Promise<AuthorsResponse> {
    return this.#call(rpcs.authors, request, options);
  }

  revisionAt(timeMs: number, options?: CallTarget): Promise<RevisionAtResponse> {
    return this.#call(rpcs.revisionAt, { time_ms: timeMs }, options);
  }

  watch(key: Key, options: WatchOptions = {}): AsyncIterableIterator<WatchItem> {
    checkCallOptions(options);
    const { prefix: _prefix, rangeEnd: _rangeEnd, signal, ...rest } = options;
    const { whole, onCreated, onUnreachable, heartbeat, history: customHistory, ...request } = rest;
    const range = resolveWatchRange(key, options);
    this.#assertOpen();
    const start = { revision: 0, startRevision: request.start_revision, isFiltered: Boolean(request.filters?.length) };
    const history = customHistory ?? new Checkpoint(this, range, start);
    const hooks = { whole, onCreated, onUnreachable, heartbeat, history };
    const watch = new Watch(this.#watches, { ...request, ...range }, hooks);
    this.#watches.add(watch);
    watch.onEnd = onAbort(signal, () => void watch.return());
    return watch;
  }

  requestProgress(): void {
    this.#watches.requestProgress();
  }

  // ---- leases

  async keepLease(ttlSeconds: number, options?: KeepLeaseOptions): Promise<KeptLease> {
    checkLeaseMargin(options);
    this.#leases.assertHasCapacity();
    let sentAt = this.#leases.nowMs();
    const granted = await this.#grant(ttlSeconds, options, () => {
      sentAt = this.#leases.nowMs();
    });
    this.#assertOpen();
    return this.#leases.keepAlive(granted.ID, granted.TTL, sentAt, options);
  }

  /**
   * Like {@link keepLease}, but takes over a lease that another process has stopped renewing. Returns undefined if the
   * lease has expired.
   */
  async resumeLease(id: bigint, options?: KeepLeaseOptions): Promise<KeptLease | undefined> {
    checkLeaseMargin(options);
    this.#leases.assertHasCapacity();
    const sentAt = this.#leases.nowMs();
    const { TTL } = await this.leaseKeepAliveOnce(id, options);
    this.#assertOpen();
    return TTL > 0 ? this.#leases.keepAlive(id, TTL, sentAt, options) : undefined;
  }

  /** Grants a lease that the caller must renew. If `id` is 0, the server assigns an ID. */
  leaseGrant(ttlSeconds: number, options?: DelegatedCall & { id?: bigint }): Promise<LeaseGrantResponse> {
    return this.#grant(ttlSeconds, options);
  }

  async #grant(
    ttlSeconds: number,
    options?: CallTarget & { id?: bigint },
    onSend?: () => void,
  ): Promise<LeaseGrantResponse> {
    if (!Number.isSafeInteger(ttlSeconds)) {
      throw otherError(GrpcStatus.INVALID_ARGUMENT, `the TTL must be a whole number of seconds, not ${ttlSeconds}`);
    }
    return this.#call(rpcs.leaseGrant, { TTL: BigInt(ttlSeconds), ID: options?.id ?? 0n }, options, onSend);
  }

  async leaseRevoke(id: bigint, options?: DelegatedCall): Promise<void> {
    await this.#call(rpcs.leaseRevoke, { ID: id }, options);
  }

  /** Returns a lease's remaining TTL and, with `keys`, its keys. A TTL of -1 means that the lease does not exist. */
  leaseTimeToLive(id: bigint, options?: CallTarget & { keys?: boolean }): Promise<LeaseTimeToLiveResponse> {
    return this.#call(rpcs.leaseTimeToLive, { ID: id, keys: options?.keys ?? false }, options);
  }

  /** Lists the IDs of all leases in the store. */
  leases(options?: CallTarget): Promise<LeaseLeasesResponse> {
    return this.#call(rpcs.leaseLeases, {}, options);
  }

  /** Renews a lease once. A TTL of 0 in the response means that the lease does not exist. */
  async leaseKeepAliveOnce(id: bigint, options?: CallTarget): Promise<LeaseKeepAliveResponse> {
    const deadline = Date.now() + (options?.timeoutMs ?? this.#timeoutMs);
    for (let mayRetry = true; ; mayRetry = false) {
      const endpoint = await this.#acquireEndpoint(deadline, options, deadline);
      const { token } = this.#endpoints.login;
      try {
        return await sendKeepAlive(endpoint, id, deadline, options?.signal);
      } catch (error) {
        if (mayRetry && this.#endpoints.login.invalidateRejectedToken(error, token)) continue;
        this.#endpoints.report(endpoint, error);
        throw error;
      }
    }
  }

  // ---- cluster

  /** Without `endpoint`, any member answers. */
  status(endpoint?: string, options?: CallOptions): Promise<StatusResponse> {
    return this.#call(rpcs.status, {}, { ...options, ...(endpoint !== undefined && { endpoint }) });
  }

  memberList(options?: CallTarget & { serializable?: boolean }): Promise<MemberListResponse> {
    return this.#call(rpcs.memberList, { linearizable: options?.serializable !== true }, options);
  }

  /** Lists all active alarms in the cluster. */
  async alarms(options?: CallTarget): Promise<AlarmMember[]> {
    return (await this.#call(rpcs.alarm, {}, options)).alarms;
  }

  get closed(): AbortSignal {
    return this.#lifetime.signal;
  }

  /** Cancels all watches and calls, and stops all renewals. Leases are left to expire. */
  close(): void {
    if (this.closed.aborted) return;
    this.#lifetime.abort();
    this.#watches.close();
    this.#leases.close();
    this.#endpoints.close();
  }

  // ---- calls

  /** Calls any unary RPC, given its descriptor. */
  call<Req extends object, Res extends object>(
    method: ClientRpc<Req, Res>,
    request: Partial<Req>,
    options?: CallTarget,
  ): Promise<Res> {
    return this.#call(method, request, options);
  }

  /**
   * Calls any server-streaming RPC, given its descriptor. Yields responses, with no timeout, until the server ends the
   * stream.
   */
  async *answers<Req extends object, Res extends object>(
    method: ClientRpc<Req, Res>,
    request: Partial<Req>,
    options?: CallTarget,
  ): AsyncGenerator<Res, void> {
    const started = Date.now();
    for (let mayRetry = true; ; mayRetry = false) {
      const endpoint = await this.#acquireEndpoint(started + this.#dialTimeoutMs, options, started + this.#timeoutMs);
      const { token } = this.#endpoints.login;
      try {
        for await (const response of endpoint.serverStream(method, request, options?.signal)) {
          mayRetry = false;
          yield response;
        }
        return;
      } catch (error) {
        if (mayRetry && this.#endpoints.login.invalidateRejectedToken(error, token)) continue;
        this.#endpoints.report(endpoint, error);
        throw error;
      }
    }
  }

  async #call<Req extends object, Res extends object>(
    method: ClientRpc<Req, Res>,
    request: Partial<Req>,
    options: CallTarget | undefined,
    onSend?: () => void,
  ): Promise<Res> {
    const started = Date.now();
    const deadline = started + (options?.timeoutMs ?? this.#timeoutMs);
    const backoff = new Backoff();
    const metadata = method.writes ? this.#buildMetadata(options) : undefined;
    let renewed = false;
    for (;;) {
      const endpoint = await this.#acquireEndpoint(
        Math.min(deadline, started + this.#dialTimeoutMs),
        options,
        deadline,
      );
      const { token } = this.#endpoints.login;
      const isLate = Date.now() > (started + deadline) / 2;
      try {
        onSend?.();
        return await endpoint.unary(method, request, deadline, options?.signal, metadata);
      } catch (error) {
        if (this.closed.aborted) throw otherError(GrpcStatus.CANCELLED, 'the client is closed', { cause: error });
        if (!(error instanceof RosterError)) throw error;
        if (!renewed && this.#endpoints.login.invalidateRejectedToken(error, token)) {
          renewed = true;
          continue;
        }
        // Connecting consumed most of the timeout. Failing over would cost an already busy cluster another handshake.
        if (isLate && error.status === GrpcStatus.DEADLINE_EXCEEDED) {
          error.message += ` (connecting took the rest of the ${(deadline - started) / 1_000} s timeout)`;
          throw error;
        }
        this.#endpoints.report(endpoint, error);
        if (error.status !== GrpcStatus.UNAVAILABLE) throw this.#endpoints.login.toOutage(error) ?? error;
        const delayMs = backoff.next();
        const mayRetry = method.repeatable || wasUnhandled(error);
        if (!mayRetry || Date.now() + delayMs >= started + this.#dialTimeoutMs) throw error;
        await sleep(delayMs, options?.signal);
      }
    }
  }

  #buildMetadata(options: DelegatedCall | undefined): RequestMetadata {
    const { reason, authorToken } = options ?? {};
    if (reason === undefined && authorToken === undefined) return this.#defaultMetadata;
    return {
      ...this.#defaultMetadata,
      ...buildAuthorshipHeaders({ reason }, invalidArgumentError),
      ...(authorToken !== undefined && { [AUTHOR_TOKEN_HEADER]: authorToken }),
    };
  }

  /** Connects by `deadline` and authenticates by `callDeadline`. */
  async #acquireEndpoint(deadline: number, options: CallTarget | undefined, callDeadline: number): Promise<Endpoint> {
    checkCallOptions(options);
    this.#assertOpen();
    const pinned = options?.endpoint === undefined ? undefined : this.#endpoints.getOrCreate(options.endpoint);
    for (let until = deadline; ; until = Math.min(callDeadline, Date.now() + this.#dialTimeoutMs)) {
      try {
        return await this.#endpoints.connect(until, options?.signal, pinned, callDeadline);
      } catch (error) {
        const isUnavailable = error instanceof RosterError && error.status === GrpcStatus.UNAVAILABLE;
        const hasTime = this.#options.dialTimeoutMs === undefined && until < callDeadline;
        if (!isUnavailable || !hasTime || !(pinned ?? this.#endpoints).mayBeQueued) throw error;
      }
    }
  }

  #assertOpen(): void {
    if (this.closed.aborted) throw otherError(GrpcStatus.CANCELLED, 'the client is closed');
  }

  /**
   * Also works after `close`, because `await using lock` releases the lock after the block's last statement, which may
   * have closed this client.
   */
  async #revokeKeptLease(id: bigint, options: CallOptions | undefined): Promise<void> {
    const fallback = this.#fallback && { ...this.#fallback, polls: false };
    const client = this.closed.aborted ? new Client(this.#options, fallback) : this;
    try {
      await client.leaseRevoke(id, options);
    } catch (error) {
      if (!(error instanceof RosterError) || error.code !== 'LeaseNotFound') throw error;
    } finally {
      if (client !== this) client.close();
    }
  }
}

const invalidArgumentError = (text: string) => otherError(GrpcStatus.INVALID_ARGUMENT, text);

function isReadOnly(request: Partial<TxnRequest>): boolean {
  const isRead = (op: RequestOp): boolean =>
    op.request_range !== undefined || (op.request_txn !== undefined && isReadOnly(op.request_txn));
  return (request.success ?? []).every(isRead) && (request.failure ?? []).every(isRead);
}

async function sendKeepAlive(
  endpoint: Endpoint,
  id: bigint,
  deadline: number,
  signal: AbortSignal | undefined,
): Promise<LeaseKeepAliveResponse> {
  const stream = endpoint.stream(rpcs.leaseKeepAlive, { deadline });
  const unsubscribe = onAbort(signal, () => stream.cancel());
  try {
    return await new Promise<LeaseKeepAliveResponse>((resolve, reject) => {
      stream.on('data', resolve);
      stream.on('error', (error: Error) =>
        reject(signal?.aborted ? canceledError(signal) : endpoint.toRosterError(error)),
      );
      stream.on('end', () =>
        reject(otherError(GrpcStatus.UNAVAILABLE, `${endpoint.name}: the server closed the stream`)),
      );
      stream.write({ ID: id });
    });
  } finally {
    unsubscribe();
    stream.cancel();
  }
}
