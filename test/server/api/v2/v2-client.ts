/**
 * A v2 client for differential tests. It sends raw requests and masks response values that differ between equivalent
 * servers.
 */
import { Agent, request as httpRequest, type IncomingMessage } from 'node:http';
import { expect } from 'vitest';

export const RESPONSE_TIMEOUT_MS = 20_000;

export interface V2TestResponse {
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  readonly text: string;
}

export type Json = Record<string, unknown>;

export interface Step {
  readonly method: string;
  /** The part after /v2/keys, including the query. */
  readonly path: string;
  /** A URL-encoded form body. */
  readonly body?: string;
  readonly headers?: Record<string, string>;
}

export class V2TestClient {
  readonly name: string;
  readonly baseUrl: string;
  readonly #agent = new Agent({ keepAlive: true, timeout: 3_000 });

  constructor(name: string, endpoint: string) {
    this.name = name;
    this.baseUrl = `http://${endpoint}`;
  }

  keys(step: Step): Promise<V2TestResponse> {
    return this.sendRequest(step.method, `/v2/keys${step.path}`, step.body, step.headers);
  }

  sendRequest(
    method: string,
    path: string,
    body?: string,
    headers: Record<string, string> = {},
  ): Promise<V2TestResponse> {
    return new Promise((resolve, reject) => {
      const form = {
        'Content-Type': 'application/x-www-form-urlencoded',
        'Content-Length': Buffer.byteLength(body ?? ''),
      };
      const all = body === undefined ? headers : { ...form, ...headers };
      const request = httpRequest(
        `${this.baseUrl}${path}`,
        { method, headers: all, timeout: RESPONSE_TIMEOUT_MS, agent: this.#agent },
        (response) => {
          let text = '';
          response.setEncoding('utf8').on('data', (chunk: string) => {
            text += chunk;
          });
          response.on('end', () => resolve({ status: response.statusCode!, headers: response.headers, text }));
          response.on('error', reject);
        },
      );
      request.on('timeout', () => request.destroy(new Error(`${this.name} did not answer ${method} ${path}`)));
      request.on('error', reject);
      request.end(body);
    });
  }

  async fetchIndex(): Promise<number> {
    const { headers } = await this.keys({ method: 'GET', path: '/' });
    return Number(headers['x-etcd-index']);
  }

  close(): void {
    this.#agent.destroy();
  }

  /** Starts a watch. Resolves once the response headers arrive. */
  wait(path: string): Promise<V2WatchStream> {
    return new Promise((resolve, reject) => {
      const request = httpRequest(`${this.baseUrl}/v2/keys${path}`, { agent: false }, (response) => {
        resolve(new V2WatchStream(response));
      });
      request.on('error', reject);
      request.end();
    });
  }
}

/** An open long poll or event stream. */
export class V2WatchStream {
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  readonly lines: Json[] = [];
  ended = false;
  readonly #response: IncomingMessage;
  #partialLine = '';
  #checkCondition: (() => void) | undefined;

  constructor(response: IncomingMessage) {
    this.#response = response;
    this.status = response.statusCode!;
    this.headers = response.headers;
    response.setEncoding('utf8').on('data', (chunk: string) => {
      const lines = (this.#partialLine + chunk).split('\n');
      this.#partialLine = lines.pop()!;
      for (const line of lines) if (line !== '') this.lines.push(JSON.parse(line) as Json);
      this.#checkCondition?.();
    });
    const end = () => {
      this.ended = true;
      this.#checkCondition?.();
    };
    response.on('end', end).on('error', end).on('close', end);
  }

  /** Resolves with false if the condition does not become true in time. */
  waitUntil(condition: () => boolean, timeoutMs = RESPONSE_TIMEOUT_MS): Promise<boolean> {
    if (condition()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const settle = (result: boolean) => {
        clearTimeout(timer);
        this.#checkCondition = undefined;
        resolve(result);
      };
      const timer = setTimeout(() => settle(false), timeoutMs);
      this.#checkCondition = () => {
        if (condition()) settle(true);
      };
    });
  }

  /** Stops reading until `resume` is called. */
  pause(): void {
    this.#response.pause();
  }

  resume(): void {
    this.#response.resume();
  }

  close(): void {
    this.#response.destroy();
  }
}

/** The two requests may run a second or more apart. Rounding would still separate TTLs on either side of a boundary. */
class Ttl {
  readonly seconds: number;

  constructor(seconds: number) {
    this.seconds = seconds;
  }
}
expect.addEqualityTesters([
  (a, b) => (a instanceof Ttl && b instanceof Ttl ? Math.abs(a.seconds - b.seconds) < 5 : undefined),
]);

/** Normalizes a response so that all indexes are relative to `base`, the index at the start of the case. */
export function maskResponse({ status, headers, text }: V2TestResponse, base: number): Json {
  const body = maskBody(text, base);
  const index = headers['x-etcd-index'];
  return {
    status,
    contentType: headers['content-type'],
    allow: headers.allow,
    location: headers.location,
    // Errors that etcd detects before reaching the store have no index.
    index: index === undefined || index === '0' ? index : Number(index) - base,
    raft: headers['x-raft-index'] !== undefined && headers['x-raft-term'] !== undefined,
    cluster: headers['x-etcd-cluster-id'] !== undefined,
    body,
  };
}

function maskBody(text: string, base: number): unknown {
  if (!text.startsWith('{')) return text;
  return maskEvent(JSON.parse(text) as Json, base);
}

/** Masks a parsed response body. See {@link maskResponse}. */
export function maskEvent(value: unknown, base: number): unknown {
  if (Array.isArray(value)) return value.map((item) => maskEvent(item, base)).sort(compareByKey);
  if (typeof value === 'string') return maskNumbers(value, base);
  if (typeof value !== 'object' || value === null) return value;
  const fields = Object.entries(value).map(([name, field]) => {
    if (name === 'modifiedIndex' || name === 'createdIndex') return [name, (field as number) - base];
    if (name === 'index') return [name, field === 0 ? 0 : (field as number) - base];
    if (name === 'expiration') return [name, Number.isNaN(Date.parse(field as string)) ? field : 'a time'];
    if (name === 'ttl') return [name, new Ttl(field as number)];
    return [name, maskEvent(field, base)];
  });
  return Object.fromEntries(fields);
}

/** Rewrites in-order key names and the indexes in error causes relative to `base`. */
function maskNumbers(text: string, base: number): string {
  const toRelative = (number: string) => {
    const n = Number(number);
    return n < base || !Number.isSafeInteger(n) ? number : `base + ${n - base}`;
  };
  return text
    .replace(/\b0\d{19}\b/g, (number) => `in order ${Number(number) - base}`)
    .replace(
      /\[(\d+) != (\d+)\]/g,
      (_, given: string, actual: string) => `[${toRelative(given)} != ${toRelative(actual)}]`,
    );
}

function compareByKey(a: unknown, b: unknown): number {
  return (a as { key: string }).key < (b as { key: string }).key ? -1 : 1;
}
