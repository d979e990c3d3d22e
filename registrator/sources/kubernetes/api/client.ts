/** A read-only Kubernetes API client. */
import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import type { Status } from 'kubernetes-types/meta/v1.js';
import { ROSTER_VERSION } from '../../../../core/util/roster-version.ts';
import { onAbort, sleep } from '../../../../lib/async/wait.ts';
import { toErrorMessage } from '../../../../lib/log/log.ts';
import { parseObjectOrEmpty, stringifyScalar } from '../../../../model/json.ts';
import type { KubeCredentials } from './credentials.ts';

export const API_LIMITS = {
  bodyChars: 128 << 20,
  /** The API server limits an object to 3 MiB. */
  eventChars: 8 << 20,
  /** Matches the API server's own request timeout. */
  requestSilenceMs: 60_000,
  connectMs: 5_000,
  /** Watches have no heartbeat, so they are kept short. A clean end of the response proves that no events were lost. */
  watchSeconds: 5,
  watchSilenceMs: 9_000,
  /** As in client-go. */
  throttledRetries: 10,
  retryAfterMs: 60_000,
};

export class ApiError extends Error {
  override name = 'ApiError';
  /** The HTTP status; undefined if there was no valid response. */
  readonly status: number | undefined;
  /** Set if the server is throttling requests. The request can be retried after this delay. */
  readonly retryAfterMs: number | undefined;

  constructor(message: string, status?: number, retryAfterMs?: number) {
    super(message);
    this.status = status;
    this.retryAfterMs = retryAfterMs;
  }
}

export type KubeQuery = Readonly<Record<string, string>>;

export interface KubeWatchEvent {
  readonly type: string;
  readonly object: unknown;
}

/** Both methods fail with an {@link ApiError}. */
export interface KubernetesApi {
  get(path: string, query: KubeQuery, signal: AbortSignal): Promise<unknown>;
  /** Completes after a few seconds, when the server ends the response. Any other termination throws. */
  watch(path: string, resourceVersion: string, signal: AbortSignal): AsyncIterable<KubeWatchEvent>;
}

export class ApiClient implements KubernetesApi {
  readonly #credentials: KubeCredentials;
  readonly #limits: typeof API_LIMITS;
  readonly #transport: typeof http | typeof https;
  readonly #agent: http.Agent;

  constructor(credentials: KubeCredentials, limits = API_LIMITS) {
    this.#credentials = credentials;
    this.#limits = limits;
    this.#transport = credentials.server.startsWith('https:') ? https : http;
    // The timeout also closes idle connections, which may have been dropped silently.
    this.#agent = new this.#transport.Agent({ keepAlive: true, timeout: limits.connectMs });
  }

  async get(path: string, query: KubeQuery, signal: AbortSignal): Promise<unknown> {
    const { requestSilenceMs, throttledRetries } = this.#limits;
    for (let retries = 0; ; retries++) {
      try {
        return JSON.parse(await this.#readBody(await this.#open(path, query, requestSilenceMs, signal)));
      } catch (error) {
        const failure = this.#wrapError(error, path);
        if (failure.retryAfterMs === undefined || retries === throttledRetries) throw failure;
        await sleep(failure.retryAfterMs, signal);
      }
    }
  }

  async *watch(path: string, resourceVersion: string, signal: AbortSignal): AsyncGenerator<KubeWatchEvent> {
    const { watchSeconds, watchSilenceMs, eventChars } = this.#limits;
    const query = { watch: '1', allowWatchBookmarks: 'true', timeoutSeconds: String(watchSeconds), resourceVersion };
    try {
      let line = '';
      for await (const chunk of await this.#open(path, query, watchSilenceMs, signal)) {
        // Events are newline-delimited JSON, and one event can span several chunks.
        for (const part of (chunk as string).split(/(?<=\n)/)) {
          line += part;
          if (line.length > eventChars) throw new Error(`an event exceeds ${eventChars} characters`);
          if (!part.endsWith('\n')) continue;
          if (line.trim() !== '') yield parseEvent(line);
          line = '';
        }
      }
      if (line !== '') throw new Error('the response ended within an event');
    } catch (error) {
      throw this.#wrapError(error, path);
    }
  }

  close(): void {
    this.#credentials.close();
    this.#agent.destroy();
  }

  async #open(path: string, query: KubeQuery, silenceMs: number, signal: AbortSignal): Promise<IncomingMessage> {
    const { token, ...tls } = await this.#credentials.read();
    const url = `${this.#credentials.server}${path}?${new URLSearchParams(query).toString()}`;
    const headers = {
      accept: 'application/json',
      'user-agent': `roster/${ROSTER_VERSION}`,
      ...(token && { authorization: `Bearer ${token}` }),
    };
    signal.throwIfAborted();
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      let body: IncomingMessage | undefined;
      const request = this.#transport.get(url, { ...tls, headers, agent: this.#agent }, (message) => {
        body = message.setEncoding('utf8');
        resolve(body);
      });
      const fail = (reason: string): void => void (body ?? request).destroy(new Error(reason));
      // Node's `signal` option would also destroy the pooled socket after the request has ended.
      const removeAbortListener = onAbort(signal, () => fail('canceled'));
      request.on('error', reject).on('close', removeAbortListener);
      request.on('timeout', () => fail('timed out'));
      // `finish` fires only after the TLS handshake, so the shorter connect timeout applies until then.
      request.on('finish', () => request.setTimeout(silenceMs));
    });
    const { statusCode: status, statusMessage } = response;
    if (status === 200) return response;
    // The credentials may have been rotated. Reload them for the next request.
    if (status === 401) this.#credentials.renew();
    const { message } = parseObjectOrEmpty(await this.#readBody(response));
    throw new ApiError(
      `${status} ${stringifyScalar(message) || statusMessage}`,
      status,
      toRetryDelay(status, response.headers['retry-after']),
    );
  }

  async #readBody(response: IncomingMessage): Promise<string> {
    const { bodyChars } = this.#limits;
    let body = '';
    for await (const chunk of response) {
      body += chunk;
      if (body.length > bodyChars) throw new Error(`the response exceeds ${bodyChars} characters`);
    }
    return body;
  }

  #wrapError(error: unknown, path: string): ApiError {
    const { status, retryAfterMs }: Partial<ApiError> = error instanceof ApiError ? error : {};
    return new ApiError(
      `cannot read ${this.#credentials.server}${path}: ${toErrorMessage(error)}`,
      status,
      retryAfterMs,
    );
  }
}

/** Errors such as 410 Gone also arrive as events in a successful response. */
function parseEvent(line: string): KubeWatchEvent {
  const event = JSON.parse(line) as KubeWatchEvent;
  if (event.type !== 'ERROR') return event;
  const { code, message, details } = event.object as Status;
  throw new ApiError(`${code} ${message}`, code, toRetryDelay(code, details?.retryAfterSeconds));
}

/**
 * Only 429 is retried. Any other status, even with Retry-After, may mean that the server was restored from a backup or
 * is too far behind.
 */
function toRetryDelay(status: number | undefined, seconds: string | number | undefined): number | undefined {
  if (status !== 429) return undefined;
  return Math.min(Math.max(Number(seconds) || 0, 1) * 1_000, API_LIMITS.retryAfterMs);
}
