import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { readStreamWithLimit } from '../async/limited-stream.ts';
import { buildTrustOptions } from '../tls/trust-anchors.ts';

/** The largest responses are certificate chains, which take a few KiB. */
export const RESPONSE_BYTES_MAX = 256 * 1_024;

export interface HttpRequest {
  readonly method: 'GET' | 'HEAD' | 'POST';
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string | undefined;
  readonly signal: AbortSignal;
}

export interface HttpResponse {
  readonly status: number;
  /** By lowercase name. */
  readonly headers: Readonly<Record<string, string | undefined>>;
  readonly body: string;
}

/** Sends one request, and follows no redirect. Rejects if there is no complete response. */
export type AcmeTransport = (request: HttpRequest) => Promise<HttpResponse>;

/** `ca` replaces the default trust anchors. */
export function createHttpsTransport(ca: string | undefined): AcmeTransport {
  const trust = ca === undefined ? {} : buildTrustOptions(ca);
  return async ({ method, url, headers, body, signal }) => {
    // Connections are not reused: if the CA closed one just then, there would be no telling whether an order was created.
    const options = { method, headers, signal, agent: false, rejectUnauthorized: true, ...trust };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(url, options, resolve).on('error', reject).end(body);
    });
    const bytes = await readStreamWithLimit(response, RESPONSE_BYTES_MAX);
    if (bytes === undefined) throw new Error(`the response exceeds ${RESPONSE_BYTES_MAX / 1_024} KiB`);
    return {
      status: response.statusCode!,
      headers: Object.fromEntries(Object.entries(response.headers).map(([name, value]) => [name, String(value)])),
      body: bytes.toString(),
    };
  };
}
