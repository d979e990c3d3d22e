/** An HTTP client that mimics the tested applications: it posts JSON and reads JSON or a stream of JSON lines. */
import { request as httpRequest, type IncomingMessage } from 'node:http';

const RESPONSE_TIMEOUT_MS = 20_000;

export type Json = Record<string, unknown>;

export interface HttpResponse {
  readonly status: number;
  readonly body: Json;
  readonly text: string;
}

export const base64 = (text: string) => Buffer.from(text).toString('base64');
export const fromBase64 = (encoded: unknown) => Buffer.from(encoded as string, 'base64').toString();

/** Returns the base64-encoded range end for the prefix `key`. */
export function rangeEnd(key: string): string {
  const bytes = Buffer.from(key);
  bytes[bytes.length - 1]!++;
  return bytes.toString('base64');
}

export class HttpClient {
  readonly baseUrl: string;
  headers: Record<string, string> = {};
  readonly #streams: Stream[] = [];

  constructor(base: string) {
    this.baseUrl = base;
  }

  async get(path: string): Promise<HttpResponse> {
    return readResponse(await fetch(`${this.baseUrl}${path}`, { signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS) }));
  }

  async post(path: string, body?: Json): Promise<HttpResponse> {
    const request = { method: 'POST', headers: this.headers, signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS) };
    return readResponse(
      await fetch(`${this.baseUrl}${path}`, body === undefined ? request : { ...request, body: JSON.stringify(body) }),
    );
  }

  /** Resolves once the response headers arrive. */
  stream(path: string, body: Json): Promise<Stream> {
    return new Promise((resolve, reject) => {
      const request = httpRequest(
        `${this.baseUrl}${path}`,
        { method: 'POST', headers: { ...this.headers, 'Content-Type': 'application/json' } },
        (response) => {
          const stream = new Stream(response);
          this.#streams.push(stream);
          resolve(stream);
        },
      );
      request.once('error', reject);
      request.end(JSON.stringify(body));
    });
  }

  close(): void {
    for (const stream of this.#streams) stream.close();
  }
}

async function readResponse(response: Response): Promise<HttpResponse> {
  const body = await response.text();
  return { status: response.status, body: JSON.parse(body) as Json, text: body };
}

export class Stream {
  readonly status: number;
  readonly lines: Json[] = [];
  readonly #response: IncomingMessage;
  #partialLine = '';

  constructor(response: IncomingMessage) {
    this.#response = response;
    this.status = response.statusCode!;
    response.setEncoding('utf8').on('data', (chunk: string) => {
      const lines = (this.#partialLine + chunk).split('\n');
      this.#partialLine = lines.pop()!;
      for (const line of lines) if (line !== '') this.lines.push(JSON.parse(line) as Json);
    });
    response.on('error', () => {});
  }

  close(): void {
    this.#response.destroy();
  }
}
