/**
 * Authorizes requests to the agent. If authentication is enabled, the store determines each token's permissions.
 * Otherwise, tokens cannot be verified and every request is anonymous.
 */
import type { Context } from 'hono';
import { type AuthStatus, readAuthStatus } from '../../../../client/etcd/auth-status.ts';
import type { Client } from '../../../../client/etcd/client.ts';
import { retryTransient } from '../../../../client/kv/retry-transient.ts';
import type { Credentials } from '../../../../client/transport/login.ts';
import { isTransient, RosterError } from '../../../../core/errors.ts';
import { ScheduledTask } from '../../../../lib/async/scheduled-task.ts';
import { RequestError } from '../../../request-error.ts';
import { isTrusted, markVerified } from '../../http/trust.ts';
import { Caller, type KeyAccess } from './caller.ts';
import { Grants } from './grants.ts';
import { deriveIdentity, extractToken, isApiToken, parseCredentials } from './token.ts';

/** Maximum number of callers with open store connections. */
export const CALLERS_MAX = 100;
/** How often an agent with cached grants asks whether users or roles have changed. */
const AUTH_POLL_INTERVAL_MS = 3_000;
/** How long to wait for the store when a cached decision is available as a fallback. */
const RECHECK_TIMEOUT_MS = 1_000;
const CONSUL_TOKEN = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

export interface CallerCacheOptions {
  /** Connects to the store with a caller's credentials. */
  readonly connect: (credentials: Credentials) => Client;
  /** Whether anonymous requests are denied. */
  readonly requireToken: boolean;
  /** Whether the agent has credentials of its own. Without any, it has no permissions that a caller could borrow. */
  readonly hasCredentials: boolean;
}

type AccessLister = () => Promise<readonly KeyAccess[]> | readonly KeyAccess[];

interface CachedCaller {
  readonly caller: Caller;
  readonly grants: Grants;
}

export class CallerCache {
  readonly #agentClient: Client | undefined;
  readonly #options: CallerCacheOptions;
  readonly #stop = new AbortController();
  /** Keyed by token, in LRU order (most recently used last). */
  readonly #cache = new Map<string, CachedCaller>();
  /** The blocking queries in progress, keyed by token. */
  readonly #waiters = new Map<string, Set<(rejection: RequestError) => void>>();
  /** The last known authentication status, or undefined before the first response. */
  #hasAuth: boolean | undefined;
  #authRevision: AuthStatus['authRevision'];
  /** The auth revision at which all cached grants were last confirmed. */
  #prunedRevision: AuthStatus['authRevision'];
  readonly #pruneTask = new ScheduledTask(() => this.#pruneGrants(), { unref: true });
  #pendingRefresh: Promise<void> | undefined;

  /** `agentClient` is undefined for Redis. */
  constructor(agentClient: Client | undefined, options: CallerCacheOptions) {
    this.#agentClient = agentClient;
    this.#options = options;
  }

  /** Fetches the authentication status up front, so that it is available during a later outage. */
  start(): void {
    const { signal } = this.#stop;
    retryTransient(signal, () => this.#readAuthStatus()).catch((error: unknown) => {
      if (!signal.aborted && !(error instanceof RosterError)) throw error;
    });
  }

  close(): void {
    this.#stop.abort();
    void this.#pruneTask.close();
    this.#clearCallers();
  }

  /**
   * Returns undefined for an anonymous request.
   * @throws RequestError if the request is not authorized
   */
  async check(context: Context, accesses: readonly KeyAccess[]): Promise<Caller | undefined> {
    const token = extractToken(context);
    if (token === undefined || !(await this.#readAuthStatus())) {
      this.#checkAnonymous(token);
      return undefined;
    }
    const { caller } = this.#getOrConnect(token);
    await caller.check(accesses);
    return caller;
  }

  /**
   * Like {@link check}, for requests that are served from memory and must work during an outage. While the store is
   * unreachable or overloaded, its last decision is reused, as with Consul's `extend-cache` down policy. A grant newer
   * than `maxAgeMs` is reused, unless it was for an API token that is no longer valid.
   */
  async checkLocal(context: Context, listAccesses: AccessLister, maxAgeMs = 0): Promise<void> {
    const token = extractToken(context);
    if (token !== undefined) await this.#refreshAuthStatus();
    // A leftover Consul token cannot identify a store user, so it does not need to wait for verification.
    const isUnverified = token !== undefined && this.#hasAuth === undefined;
    if (isUnverified && (this.#options.requireToken || !CONSUL_TOKEN.test(token))) {
      throw new RequestError(
        500,
        'No cluster leader: cannot verify the token until the agent has connected to the cluster',
      );
    }
    if (token === undefined || !this.#hasAuth) return this.#checkAnonymous(token);
    await this.#authorize(token, await listAccesses(), maxAgeMs);
    markVerified(context);
  }

  /** Whether the caller would act with the agent's permissions, without having shown any of its own. */
  isAnonymous(context: Context): boolean {
    return this.#options.hasCredentials && !isTrusted(context);
  }

  /**
   * Refuses an anonymous request, unless authentication is disabled. During an outage, the last known status applies.
   * @throws RequestError
   */
  async refuseAnonymous(action: string): Promise<void> {
    await this.#refreshAuthStatus();
    if (this.#hasAuth === undefined) {
      throw new RequestError(
        500,
        `No cluster leader: a request without a token cannot ${action} until the agent has connected to the cluster`,
      );
    }
    if (this.#hasAuth) throw new RequestError(403, `Permission denied: a request without a token cannot ${action}`);
  }

  async #authorize(token: string, accesses: readonly KeyAccess[], maxAgeMs: number): Promise<void> {
    const { caller, grants } = this.#getOrConnect(token);
    const ageMs = grants.readAgeMs(accesses);
    if (ageMs !== undefined && ageMs < maxAgeMs && !caller.isRejected) return this.#recheckApiToken(token);
    if (!caller.knowsExpiry) await this.#recheckApiToken(token);
    try {
      await caller.check(accesses, ageMs === undefined ? {} : { timeoutMs: RECHECK_TIMEOUT_MS });
    } catch (error) {
      if (isTransient(error)) caller.checkLastAnswer();
      if (ageMs !== undefined && isTransient(error)) return;
      if (error instanceof RequestError) grants.delete(accesses);
      throw error;
    }
    grants.add(accesses);
    this.#pruneTask.runIn(AUTH_POLL_INTERVAL_MS);
  }

  /** Runs a blocking query. Rejects with a {@link RequestError} as soon as its token is revoked or expires. */
  async runBlocking(context: Context, query: () => Promise<void>): Promise<void> {
    const token = extractToken(context);
    if (token === undefined) return query();
    const waiters = this.#waiters.get(token) ?? new Set();
    this.#waiters.set(token, waiters);
    await new Promise<void>((resolve, reject) => {
      waiters.add(reject);
      void query()
        .then(resolve, reject)
        .finally(() => waiters.delete(reject) && waiters.size === 0 && this.#waiters.delete(token));
    });
    // The caller may have left the cache during the wait, and its stream with it.
    await this.#recheckApiToken(token);
  }

  /** Runs a query that has passed {@link checkLocal}. Rejects if the caller has lost that access by the end. */
  async recheckAfter(context: Context, listAccesses: AccessLister, query: () => Promise<void>): Promise<void> {
    const revision = this.#authRevision;
    await query();
    if (extractToken(context) === undefined || !this.#hasAuth) return;
    // Queries that wake together share this call, and need no other unless a user or role has changed.
    await this.#refreshAuthStatus();
    if (revision !== undefined && revision === this.#authRevision) return;
    await this.checkLocal(context, listAccesses).catch((error: unknown) => {
      if (!isTransient(error)) throw error;
    });
  }

  async #recheckApiToken(token: string): Promise<void> {
    if (!this.#hasAuth || !isApiToken(token)) return;
    await this.#getOrConnect(token).caller.verifyApiToken({ timeoutMs: RECHECK_TIMEOUT_MS });
  }

  /** Without this, an outage would revive the grants of a caller that has been idle since it lost them. */
  async #pruneGrants(): Promise<void> {
    await this.#refreshAuthStatus();
    const revision = this.#authRevision;
    const callers = [...this.#cache].filter(([, { grants }]) => !grants.isEmpty);
    if (callers.length === 0 || revision === undefined) return;
    this.#pruneTask.runIn(AUTH_POLL_INTERVAL_MS);
    if (revision === this.#prunedRevision) return;
    let isComplete = true;
    for (const [token, { caller, grants }] of callers) {
      try {
        await grants.prune((accesses) => caller.isAllowed(accesses));
      } catch (error) {
        if (error instanceof RequestError) {
          grants.clear();
          this.#endQueries(token, error);
        } else if (error instanceof RosterError) isComplete = false;
        else throw error;
      }
    }
    if (isComplete) this.#prunedRevision = revision;
  }

  #endQueries(token: string, rejection: RequestError): void {
    for (const reject of this.#waiters.get(token) ?? []) reject(rejection);
  }

  #checkAnonymous(token: string | undefined): void {
    if (!this.#options.requireToken) return;
    const reason = token === undefined ? 'the request has no token' : 'authentication is disabled on the cluster';
    throw new RequestError(403, `Permission denied: the agent is running with --api-require-token, but ${reason}`);
  }

  async #readAuthStatus(timeoutMs?: number): Promise<boolean> {
    const status =
      this.#agentClient && (await readAuthStatus(this.#agentClient, timeoutMs === undefined ? {} : { timeoutMs }));
    this.#hasAuth = status?.enabled ?? false;
    this.#authRevision = status?.authRevision;
    // A client that authenticates now would get no token, and would later be identified by the agent's certificate.
    if (!this.#hasAuth) this.#clearCallers();
    return this.#hasAuth;
  }

  #clearCallers(): void {
    for (const { caller } of this.#cache.values()) caller.close();
    this.#cache.clear();
  }

  /** Concurrent requests share one call. On failure, the last known status is kept. */
  #refreshAuthStatus(): Promise<void> {
    const refresh = async (): Promise<void> => {
      try {
        await this.#readAuthStatus(this.#hasAuth === undefined ? undefined : RECHECK_TIMEOUT_MS);
      } catch (error) {
        if (!(error instanceof RosterError)) throw error;
      } finally {
        this.#pendingRefresh = undefined;
      }
    };
    this.#pendingRefresh ??= refresh();
    return this.#pendingRefresh;
  }

  #getOrConnect(token: string): CachedCaller {
    const cached = this.#cache.get(token) ?? { caller: this.#connect(token), grants: new Grants() };
    this.#cache.delete(token);
    this.#cache.set(token, cached);
    const [oldest] = this.#cache;
    if (this.#cache.size > CALLERS_MAX && oldest !== undefined) {
      this.#cache.delete(oldest[0]);
      oldest[1].caller.close();
    }
    return cached;
  }

  #connect(token: string): Caller {
    const credentials = parseCredentials(token);
    const endQueries = (rejection: RequestError): void => this.#endQueries(token, rejection);
    // A login token or JWT may have been obtained with an API token.
    const isRevocable = credentials.token !== undefined || isApiToken(token);
    return new Caller(deriveIdentity(token), this.#options.connect(credentials), isRevocable ? endQueries : undefined);
  }
}
