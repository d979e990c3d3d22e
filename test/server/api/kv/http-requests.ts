/**
 * Helpers for HTTP requests to a member's `/kv/...` routes. They use Node's HTTP client because it sends the path
 * verbatim, whereas fetch normalizes it.
 */
import { type ClientRequest, type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http';

export interface HttpResult {
  status: number;
  headers: IncomingHttpHeaders;
  text: string;
  /** The parsed body, if it is JSON. */
  json: Record<string, unknown>;
}

export interface SendOptions {
  method?: string;
  headers?: Record<string, string>;
  body?: string | Uint8Array;
}

export function send(url: string, path: string, options: SendOptions = {}): Promise<HttpResult> {
  return new Promise((resolve, reject) => {
    const outgoing = open(url, path, options, (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => chunks.push(chunk));
      response.on('error', reject);
      response.on('end', () => {
        const text = Buffer.concat(chunks).toString('latin1');
        const isJson = response.headers['content-type'] === 'application/json' && text !== '';
        const json = isJson ? (JSON.parse(Buffer.concat(chunks).toString('utf8')) as Record<string, unknown>) : {};
        resolve({ status: response.statusCode!, headers: response.headers, text, json });
      });
    });
    outgoing.on('error', reject);
  });
}

/** Sends a request and passes the response to `onResponse`. */
export function open(
  url: string,
  path: string,
  { method = 'GET', headers = {}, body }: SendOptions,
  onResponse: (response: IncomingMessage) => void,
): ClientRequest {
  const { hostname, port } = new URL(url);
  const outgoing = request({ hostname, port, path, method, headers, agent: false }, onResponse);
  // Node would encode the headers as UTF-8 if the body were a string.
  outgoing.end(typeof body === 'string' ? Buffer.from(body) : body);
  return outgoing;
}

/** Collects the lines of a response body as they arrive. */
export class LineStream {
  readonly lines: string[] = [];
  status: number | undefined;
  type: string | undefined;
  ended = false;
  readonly response: Promise<IncomingMessage>;
  readonly #request: ClientRequest;

  constructor(url: string, path: string, headers: Record<string, string> = {}) {
    let resolveResponse!: (response: IncomingMessage) => void;
    this.response = new Promise((resolve) => {
      resolveResponse = resolve;
    });
    let rest = '';
    this.#request = open(url, path, { headers }, (response) => {
      this.status = response.statusCode!;
      this.type = response.headers['content-type'];
      resolveResponse(response);
      response.setEncoding('utf8');
      response.on('data', (text: string) => {
        const lines = (rest + text).split('\n');
        rest = lines.pop()!;
        this.lines.push(...lines);
      });
      response.on('close', () => {
        this.ended = true;
      });
      response.on('error', () => {});
    });
    this.#request.on('error', () => {
      this.ended = true;
    });
  }

  /** The lines parsed as NDJSON. */
  get messages(): Record<string, unknown>[] {
    return this.lines.filter((line) => line !== '').map((line) => JSON.parse(line) as Record<string, unknown>);
  }

  disconnect(): void {
    this.#request.destroy();
  }
}
