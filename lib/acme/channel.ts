/** Sends requests to the CA, with signatures and nonces (RFC 8555, section 6). */
import { toErrorMessage } from '../log/log.ts';
import { AcmeError } from './authority.ts';
import { AuthorityClock } from './clock.ts';
import { parseNonce, parseRetryAfter } from './headers.ts';
import { cleanText, isProblem, ProblemError } from './problems.ts';
import { isHttpsUrl } from './responses.ts';
import type { Signer } from './signer.ts';
import type { AcmeTransport, HttpRequest, HttpResponse } from './transport.ts';

export const NONCES_MAX = 32;
/** If a CA rejects half of all nonces, one request in a million fails. */
export const NONCE_ATTEMPTS_MAX = 20;

export interface AcmeReply extends HttpResponse {
  readonly retryAfterMs: number | undefined;
}

interface Sender {
  readonly newNonce: string;
  /** Undefined in the request that finds or creates the account. */
  readonly accountUrl?: string;
}

export interface Post {
  readonly url: string;
  /** Undefined for a POST-as-GET. */
  readonly payload?: object;
  readonly accept?: string;
}

/** Requests reject with a {@link ProblemError} unless the status is 2xx. */
export class AcmeChannel {
  readonly clock = new AuthorityClock();
  readonly #transport: AcmeTransport;
  readonly #signer: Signer;
  readonly #userAgent: string;
  /** Oldest first. Nonces expire, so the newest is used first. */
  readonly #nonces: string[] = [];

  constructor(transport: AcmeTransport, signer: Signer, userAgent: string) {
    this.#transport = transport;
    this.#signer = signer;
    this.#userAgent = userAgent;
  }

  async get(url: string, signal: AbortSignal): Promise<AcmeReply> {
    const reply = await this.#send({ method: 'GET', url, headers: {}, signal });
    if (!isSuccess(reply)) throw new ProblemError(reply, reply.retryAfterMs);
    return reply;
  }

  async post(
    { newNonce, accountUrl }: Sender,
    { url, payload, accept }: Post,
    signal: AbortSignal,
  ): Promise<AcmeReply> {
    const headers = { 'content-type': 'application/jose+json', ...(accept === undefined ? {} : { accept }) };
    const text = payload === undefined ? '' : JSON.stringify(payload);
    let nonce = this.#nonces.pop();
    for (let attempt = 1; ; attempt++) {
      nonce ??= await this.#fetchNonce(newNonce, signal);
      const body = await this.#signer.signRequest({ url, nonce, kid: accountUrl }, text);
      const reply = await this.#send({ method: 'POST', url, headers, body, signal });
      nonce = parseNonce(reply);
      const error = isSuccess(reply) ? undefined : new ProblemError(reply, reply.retryAfterMs);
      if (isProblem(error, 'badNonce') && attempt < NONCE_ATTEMPTS_MAX) continue;
      if (nonce !== undefined && this.#nonces.push(nonce) > NONCES_MAX) this.#nonces.shift();
      if (error !== undefined) throw error;
      return reply;
    }
  }

  async #fetchNonce(url: string, signal: AbortSignal): Promise<string> {
    const reply = await this.#send({ method: 'HEAD', url, headers: {}, signal });
    const nonce = parseNonce(reply);
    if (isSuccess(reply) && nonce !== undefined) return nonce;
    // This says nothing about the request that needs the nonce, so it is never `rejected`.
    const kind = reply.status === 429 ? 'rate-limited' : 'unavailable';
    throw new AcmeError(kind, `the CA responded with status ${reply.status} instead of a nonce`, reply.retryAfterMs);
  }

  async #send(request: HttpRequest): Promise<AcmeReply> {
    const { url, signal } = request;
    if (!isHttpsUrl(url)) throw new AcmeError('rejected', "the CA's URL must be an https URL without credentials");
    signal.throwIfAborted();
    const headers = { ...request.headers, 'user-agent': this.#userAgent, 'accept-language': 'en' };
    const startMs = performance.now();
    let response: HttpResponse;
    try {
      response = await this.#transport({ ...request, headers });
    } catch (error) {
      // If a name has several addresses, Node.js reports an error for each, and no message of its own.
      const cause: unknown = error instanceof AggregateError ? error.errors[0] : error;
      throw new AcmeError('unavailable', cleanText(`no response from ${new URL(url).host}: ${toErrorMessage(cause)}`));
    }
    this.clock.observe(response, performance.now() - startMs);
    return { ...response, retryAfterMs: parseRetryAfter(response, this.clock.nowMs()) };
  }
}

function isSuccess({ status }: HttpResponse): boolean {
  return status >= 200 && status < 300;
}
