/** Requests to the store's plain HTTP API (docs/http.md) from a browser. This folder imports nothing of Node.js. */

import { authorshipHeaders } from '../options/authorship.ts';

export interface RequestOptions {
  /** Cancels the request. */
  signal?: AbortSignal;
}

/**
 * What to do about an error: `cancelled` by its signal; `unreachable`: no answer or overload, a write may have been
 * made; `refused`: the request cannot succeed as it is.
 */
export type ErrorKind = 'cancelled' | 'unreachable' | 'refused';

export class StoreError extends Error {
  override readonly name = 'StoreError';
  readonly kind: ErrorKind;
  /** The store's name for the error, such as `ConditionFailed`; empty if it has not answered. */
  readonly code: string;
  /** The HTTP status; 0 if there was no answer. */
  readonly status: number;

  constructor(kind: ErrorKind, message: string, more: { code?: string; status?: number; cause?: unknown } = {}) {
    super(message, more.cause === undefined ? {} : { cause: more.cause });
    this.kind = kind;
    this.code = more.code ?? '';
    this.status = more.status ?? 0;
  }
}

export interface Access {
  /** The address of a member, such as `https://store.example:2379`. */
  readonly url: string;
  /** A token of the store, or a JWT. */
  readonly token?: string | undefined;
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  /** Name given with every write, such as that of the person at the page: kept as claimed, unless there is a login. */
  readonly author?: string | undefined;
}

const NOT_FOUND = 404;
const UNAUTHORIZED = 401;
/** Overload, no leader, a member that stops, or a proxy without a member. */
const TRANSIENT = [429, 502, 503, 504];

const kindOf = ({ status }: Response): ErrorKind => (TRANSIENT.includes(status) ? 'unreachable' : 'refused');

export class Requests {
  readonly #access: Access;
  #login: Promise<string> | undefined;

  constructor(access: Access) {
    this.#access = { ...access, url: access.url.replace(/\/+$/, '') };
  }

  /** The token to send; undefined if there are no credentials. */
  token(): Promise<string | undefined> {
    const { token, user } = this.#access;
    if (user === undefined) return Promise.resolve(token);
    this.#login ??= this.#logIn().catch((error: unknown) => {
      this.#login = undefined;
      throw error;
    });
    return this.#login;
  }

  /** The address of a key, or of a prefix, for the protocol `http` or `ws`. */
  urlOf(key: string, query: string, protocol: 'http' | 'ws' = 'http'): string {
    // Browsers resolve these like the names of folders, however they are encoded.
    if (key === '.' || key === '..') throw new StoreError('refused', `the key "${key}" is not supported in browsers`);
    return `${this.#access.url.replace(/^http/, protocol)}/kv/${encodeURIComponent(key)}${query}`;
  }

  /** The headers of a write. */
  authorship(reason: string | undefined): Record<string, string> {
    return authorshipHeaders({ author: this.#access.author, reason }, (text) => new StoreError('refused', text));
  }

  /** Resolves with the response; undefined if the key does not exist. Gets a new token once, if the old one has expired. */
  async send(url: string, init: RequestInit = {}, isRetry = false): Promise<Response | undefined> {
    const token = await this.token();
    const headers = { accept: 'application/json', ...(token && { authorization: `Bearer ${token}` }), ...init.headers };
    const response = await answered(url, { ...init, headers });
    if (response.ok) return response;
    if (response.status === UNAUTHORIZED && this.#access.user !== undefined && !isRetry) {
      this.#login = undefined;
      return this.send(url, init, true);
    }
    const { error, code } = await problemOf(response);
    if (response.status === NOT_FOUND && code === 'KeyNotFound') return undefined;
    throw new StoreError(kindOf(response), error, { code, status: response.status });
  }

  async #logIn(): Promise<string> {
    const { url, user, password = '' } = this.#access;
    const body = JSON.stringify({ name: user, password });
    const response = await answered(`${url}/v3/auth/authenticate`, { method: 'POST', body });
    if (response.ok) return ((await response.json()) as { token: string }).token;
    const { error, code } = await problemOf(response);
    throw new StoreError(kindOf(response), error, { code, status: response.status });
  }
}

async function answered(url: string, init: RequestInit): Promise<Response> {
  try {
    return await fetch(url, init);
  } catch (cause) {
    if (init.signal?.aborted) throw new StoreError('cancelled', 'the request was canceled', { cause });
    throw new StoreError('unreachable', `no response from ${new URL(url).origin}`, { cause });
  }
}

async function problemOf(response: Response): Promise<{ error: string; code: string }> {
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
