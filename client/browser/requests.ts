/** Browser requests to the store's plain HTTP API (docs/http.md). Nothing in this directory imports Node.js modules. */

import { buildAuthorshipHeaders } from '../options/authorship.ts';

/** Options that every call accepts. */
export interface RequestOptions {
  /** Cancels the request. */
  signal?: AbortSignal;
}

/**
 * Classifies an error for the caller:
 * - `cancelled`: the signal was aborted.
 * - `unreachable`: the store did not respond or is overloaded. A write may still have been applied.
 * - `refused`: the request cannot succeed unless it is changed.
 */
export type ErrorKind = 'cancelled' | 'unreachable' | 'refused';

/** The error that failed calls reject with. */
export class StoreError extends Error {
  /** Distinguishes this class from other errors in logs and stack traces. */
  override readonly name = 'StoreError';
  /** Whether the call was canceled, the store was unreachable, or the request was rejected. */
  readonly kind: ErrorKind;
  /** The store's error code, such as `ConditionFailed`. Empty if there was no response. */
  readonly code: string;
  /** The HTTP status, or 0 if there was no response. */
  readonly status: number;

  /** Creates an error, for example to simulate a failure in a test. */
  constructor(kind: ErrorKind, message: string, details: { code?: string; status?: number; cause?: unknown } = {}) {
    super(message, details.cause === undefined ? {} : { cause: details.cause });
    this.kind = kind;
    this.code = details.code ?? '';
    this.status = details.status ?? 0;
  }
}

/** The address and credentials of a browser client. */
export interface ConnectionOptions {
  /** The address of a member, such as `https://store.example:2379`. */
  readonly url: string;
  /** An API token, a login token or a JWT. */
  readonly token?: string | undefined;
  /** The user to authenticate as, together with `password`. */
  readonly user?: string | undefined;
  /** The password of `user`. */
  readonly password?: string | undefined;
  /**
   * Author name sent with every write, such as the current user's name. Recorded as unverified unless the client is
   * authenticated.
   */
  readonly author?: string | undefined;
}

const NOT_FOUND = 404;
const UNAUTHORIZED = 401;
/** Statuses for overload, no leader, a member that is shutting down, or a proxy with no available member. */
const TRANSIENT_STATUSES = [429, 502, 503, 504];

const classifyResponse = ({ status }: Response): ErrorKind =>
  TRANSIENT_STATUSES.includes(status) ? 'unreachable' : 'refused';

export class HttpTransport {
  readonly #options: ConnectionOptions;
  #login: Promise<string> | undefined;

  constructor(options: ConnectionOptions) {
    this.#options = { ...options, url: options.url.replace(/\/+$/, '') };
  }

  /** Returns the token to send, or undefined if there are no credentials. */
  getToken(): Promise<string | undefined> {
    const { token, user } = this.#options;
    if (user === undefined) return Promise.resolve(token);
    this.#login ??= this.#logIn().catch((error: unknown) => {
      this.#login = undefined;
      throw error;
    });
    return this.#login;
  }

  /** Builds the `http` or `ws` URL for a key or prefix. */
  buildUrl(key: string, query: string, protocol: 'http' | 'ws' = 'http'): string {
    // Browsers treat these as relative path segments, however they are encoded.
    if (key === '.' || key === '..') throw new StoreError('refused', `the key "${key}" is not supported in browsers`);
    return `${this.#options.url.replace(/^http/, protocol)}/kv/${encodeURIComponent(key)}${query}`;
  }

  /** Builds the author and reason headers for a write. */
  buildAuthorHeaders(reason: string | undefined): Record<string, string> {
    return buildAuthorshipHeaders({ author: this.#options.author, reason }, (text) => new StoreError('refused', text));
  }

  /**
   * Resolves to the response, or to undefined if the key does not exist. If the token has expired, refreshes it and
   * retries once.
   */
  async send(url: string, init: RequestInit = {}, isRetry = false): Promise<Response | undefined> {
    const token = await this.getToken();
    const headers = { accept: 'application/json', ...(token && { authorization: `Bearer ${token}` }), ...init.headers };
    const response = await fetchOrThrow(url, { ...init, headers });
    if (response.ok) return response;
    if (response.status === UNAUTHORIZED && this.#options.user !== undefined && !isRetry) {
      this.#login = undefined;
      return this.send(url, init, true);
    }
    const { error, code } = await parseErrorResponse(response);
    if (response.status === NOT_FOUND && code === 'KeyNotFound') return undefined;
    throw new StoreError(classifyResponse(response), error, { code, status: response.status });
  }

  async #logIn(): Promise<string> {
    const { url, user, password = '' } = this.#options;
    const body = JSON.stringify({ name: user, password });
    const response = await fetchOrThrow(`${url}/v3/auth/authenticate`, { method: 'POST', body });
    if (response.ok) return ((await response.json()) as { token: string }).token;
    const { error, code } = await parseErrorResponse(response);
    throw new StoreError(classifyResponse(response), error, { code, status: response.status });
  }
}

async function fetchOrThrow(url: string, init: RequestInit): Promise<Response> {
  try {
    return await fetch(url, init);
  } catch (cause) {
    if (init.signal?.aborted) throw new StoreError('cancelled', 'the request was canceled', { cause });
    throw new StoreError('unreachable', `no response from ${new URL(url).origin}`, { cause });
  }
}

async function parseErrorResponse(response: Response): Promise<{ error: string; code: string }> {
  const body = (await response.json().catch(() => ({}))) as {
    error?: string;
    message?: string;
    code?: string | number;
  };
  return {
    error: body.error ?? body.message ?? `HTTP status ${response.status}`,
    code: String(body.code ?? ''),
  };
}
