/**
 * Client credentials: either a token, or a username and password that are exchanged for a token initially and
 * whenever the server stops accepting it.
 */
import { type ErrorCode, GrpcStatus, hasCode, otherError, RosterError } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { Backoff, sleep, withTimeout } from '../../lib/async/wait.ts';
import { isSecret, parseApiToken, SECRET_PREFIX } from '../credentials/token-secret.ts';
import { canceledError, type Endpoint } from './endpoint.ts';

/** Backoff bounds for logins after the server reports too many requests. */
const OVERLOAD_BACKOFF_MS_MIN = 200;
const OVERLOAD_BACKOFF_MS_MAX = 10_000;
/**
 * A call waits out the backoff only if that leaves this much time, or half of its remaining time if less, for the login
 * and the call itself.
 */
const RESERVED_MS = 2_500;

export interface Credentials {
  /** Exchanged for a token, together with `password`, before the first call. */
  user?: string;
  /** If this is a function, it is called for each login. */
  password?: string | (() => string);
  /** An API token or a JWT. If this is a function, it is called again whenever the token is rejected. */
  token?: string | (() => string);
  /** @internal Reports a rejected API token as an outage, so that a daemon keeps its data and retries. */
  waitsForToken?: boolean;
  /** @internal Set if `token` is a host's own secret, which the store may not know yet. */
  createEnroller?: () => Enroller;
}

/** @internal Registers a host's secret. Deadlines are in epoch ms, and failures have the status of an outage. */
export interface Enroller {
  /** Resolves once the client has a CA with which to verify the servers. */
  ensureTrust(deadline: number, signal?: AbortSignal): Promise<void>;
  ensureEnrolled(endpoint: Endpoint, deadline: number, signal?: AbortSignal): Promise<void>;
  /** Returns whether enrolling again may resolve `error`. If so, the next call does that first. */
  handleRejection(error: unknown): boolean;
  close(): void;
}

export const resolveSecret = (secret: Credentials['password' | 'token']): string | undefined =>
  typeof secret === 'function' ? secret() : secret;

export class Authenticator {
  readonly enroller: Enroller | undefined;
  readonly #user: string | undefined;
  readonly #password: Credentials['password'];
  readonly #tokenSource: Credentials['token'];
  readonly #waitsForToken: boolean;
  #token: string | undefined;
  #isAuthenticated: boolean;
  #hasSucceeded = false;
  #pendingLogin: Promise<void> | undefined;
  /** Shared by all of the client's calls, because independent retries would multiply the load. */
  readonly #backoff = new Backoff(OVERLOAD_BACKOFF_MS_MIN, OVERLOAD_BACKOFF_MS_MAX);
  #overload: { readonly error: RosterError; readonly untilMs: number } | undefined;

  constructor({ user, password, token, waitsForToken = false, createEnroller }: Credentials) {
    this.enroller = createEnroller?.();
    this.#user = user;
    this.#password = password;
    this.#tokenSource = token;
    this.#waitsForToken = waitsForToken;
    const first = resolveSecret(token);
    this.#token = first?.startsWith(SECRET_PREFIX) ? parseApiToken(first, 'the token') : first;
    this.#isAuthenticated = user === undefined;
  }

  /** The token to send with calls; undefined if auth is off or there are no credentials. */
  get token(): string | undefined {
    return this.#token;
  }

  /**
   * Obtains a token from `endpoint` if there is none yet. Concurrent calls wait for the pending login, because a
   * password check can take the server seconds. Rejects with a RosterError if the login is rejected.
   */
  async ensureToken(endpoint: Endpoint, deadline: number, signal?: AbortSignal): Promise<void> {
    if (this.enroller !== undefined) return this.enroller.ensureEnrolled(endpoint, deadline, signal);
    const started = Date.now();
    while (!this.#isAuthenticated) {
      if (this.#pendingLogin === undefined) {
        this.#pendingLogin = this.#logIn(endpoint, deadline, signal).finally(() => {
          this.#pendingLogin = undefined;
        });
        return this.#pendingLogin;
      }
      const ended = this.#pendingLogin.catch(ignoreTransient).then(() => true);
      if (!(await withTimeout(ended, Math.max(deadline - Date.now(), 0), signal)))
        throw signal?.aborted ? canceledError(signal) : loginTimeoutError(endpoint, started);
    }
  }

  async #logIn(endpoint: Endpoint, deadline: number, signal?: AbortSignal): Promise<void> {
    const remainingMs = deadline - Date.now();
    const latestMs = performance.now() + remainingMs - Math.min(RESERVED_MS, remainingMs / 2);
    while (!this.#isAuthenticated) {
      if (this.#overload !== undefined) {
        if (this.#overload.untilMs > latestMs) throw this.#overload.error;
        await sleep(Math.max(this.#overload.untilMs - performance.now(), 0), signal);
        this.#overload = undefined;
      }
      await this.#attemptLogin(endpoint, deadline, signal);
    }
  }

  async #attemptLogin(endpoint: Endpoint, deadline: number, signal?: AbortSignal): Promise<void> {
    const started = Date.now();
    try {
      const request = { name: this.#user!, password: resolveSecret(this.#password) ?? '' };
      this.#token = (await endpoint.unary(rpcs.authenticate, request, deadline, signal)).token;
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      if (error.status === GrpcStatus.DEADLINE_EXCEEDED) throw loginTimeoutError(endpoint, started, error);
      if (error.code === 'RequestTooManyRequests') {
        this.#overload = { error, untilMs: performance.now() + this.#backoff.next() };
        return;
      }
      if (error.code !== 'AuthNotEnabled') throw error;
    }
    this.#backoff.reset();
    this.#isAuthenticated = true;
    this.#hasSucceeded = true;
  }

  /**
   * Whether `error` may be temporary because the password has changed in the store but not yet in the password file.
   */
  isRotating(error: RosterError): boolean {
    return error.code === 'AuthFailed' && this.#hasSucceeded && typeof this.#password === 'function';
  }

  /** Returns `error` with the status of an outage if the client waits for a valid token and `error` rejects its own. */
  toOutage(error: RosterError): RosterError | undefined {
    if (!this.#waitsForToken || !isTokenRejection(error) || !isSecret(this.#token ?? '')) return undefined;
    return new RosterError(error.code, GrpcStatus.UNAVAILABLE, error.message, { cause: error });
  }

  /**
   * Returns whether a request that used the token `sent` and failed with `error` may succeed with a new token. If so,
   * discards or rereads the token, unless another request has already discarded or replaced it.
   */
  invalidateRejectedToken(error: unknown, sent: string | undefined): boolean {
    if (this.enroller !== undefined) return this.enroller.handleRejection(error);
    if (this.#user === undefined) {
      if (!isTokenRejection(error)) return false;
      if (sent === this.#token && typeof this.#tokenSource === 'function') this.#token = this.#tokenSource();
      return sent !== this.#token;
    }
    if (!(error instanceof RosterError) || !LOGIN_REQUIRED_CODES.has(error.code)) return false;
    if (sent === this.#token) {
      this.#token = undefined;
      this.#isAuthenticated = false;
    }
    return true;
  }
}

/** Whether `error` has the status of an outage only so that a daemon keeps its data until its credential works. */
export function isMaskedRejection({ status, cause }: RosterError): boolean {
  return status === GrpcStatus.UNAVAILABLE && hasCode(cause, ...MASKED_CODES);
}

const MASKED_CODES: readonly ErrorCode[] = [
  'TokenUnknown',
  'TokenExpired',
  'TokenRevoked',
  'HostRevoked',
  'HostNameInUse',
  'HostLimitReached',
  'PoolHasRootRole',
];

/** `InvalidAuthToken` is the answer to an expired JWT, and to an API token on a member that predates tokens. */
const isTokenRejection = (error: unknown): boolean =>
  hasCode(error, 'TokenUnknown', 'TokenExpired', 'TokenRevoked', 'InvalidAuthToken');

/** `UserEmpty` means that a request had no token, for example because auth was off at the last login. */
const LOGIN_REQUIRED_CODES: ReadonlySet<string | undefined> = new Set([
  'InvalidAuthToken',
  'AuthOldRevision',
  'UserEmpty',
]);

const TRANSIENT_STATUSES: ReadonlySet<number> = new Set([
  GrpcStatus.CANCELLED,
  GrpcStatus.DEADLINE_EXCEEDED,
  GrpcStatus.UNAVAILABLE,
]);

/** A timeout or connection error in the call that performs the login must not fail the calls waiting for it. */
function ignoreTransient(error: unknown): void {
  if (!(error instanceof RosterError && TRANSIENT_STATUSES.has(error.status))) throw error;
}

function loginTimeoutError(endpoint: Endpoint, started: number, cause?: RosterError): RosterError {
  const seconds = ((Date.now() - started) / 1_000).toFixed(1);
  const text = `${endpoint.name}: authentication timed out after ${seconds} s`;
  return otherError(GrpcStatus.DEADLINE_EXCEEDED, text, { cause });
}
