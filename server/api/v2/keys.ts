/** /v2/keys over HTTP: parses requests, passes them to the v2 methods and formats the responses. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Context } from 'hono';
import { RosterError, rosterError } from '../../../core/errors.ts';
import { V2StoreError } from '../../../core/v2/errors.ts';
import type { V2Node } from '../../../core/v2/node.ts';
import { cleanPath } from '../../../core/v2/paths.ts';
import { V2Op } from '../../../core/wire/stored.ts';
import { createBufferedBody } from '../http/buffered-body.ts';
import { BodyTooLarge, readBody } from '../http/request-body.ts';
import type { RpcContext } from '../rpc/context.ts';
import { parseRequestTarget, V2Call } from './call.ts';
import type { CredentialVerifier } from './credentials.ts';
import { fromRpcError, fromStoreError, toV2Error, V2Error } from './errors.ts';
import { type Form, FormError, parseForm, unescapePath } from './form.ts';
import { type Clock, fitsInOneChunk, formatReadChunks, formatResult, formatV2Error, isCreated } from './json.ts';
import { type KeyRead, type KeyWatch, type KeyWrite, parseKeyRequest, type V2KeyRequest } from './key-request.ts';
import type { V2Methods } from './methods.ts';
import { V2WatchResponder } from './watch-responder.ts';

export const KEYS_PREFIX = '/v2/keys';
const METHODS = ['HEAD', 'GET', 'PUT', 'POST', 'DELETE'];
/** A form can be larger than its content, because each byte may be escaped. */
const FORM_OVERHEAD_FACTOR = 3;
const FORM_SLACK_BYTES = 64 * 1024;

export interface KeysOptions {
  readonly context: RpcContext;
  readonly methods: V2Methods;
  readonly credentials: CredentialVerifier;
  /** Open watches. */
  readonly watches: Set<V2WatchResponder>;
}

export class KeysHandler {
  readonly #context: RpcContext;
  readonly #methods: V2Methods;
  readonly #credentials: CredentialVerifier;
  readonly #watches: Set<V2WatchResponder>;
  readonly #bodyBytesMax: number;
  readonly #clusterId: string;

  constructor({ context, methods, credentials, watches }: KeysOptions) {
    this.#context = context;
    this.#methods = methods;
    this.#credentials = credentials;
    this.#watches = watches;
    this.#bodyBytesMax = context.limits.maxRequestBytes * FORM_OVERHEAD_FACTOR + FORM_SLACK_BYTES;
    this.#clusterId = context.identity.clusterId.toString(16);
  }

  async handle(c: Context): Promise<Response> {
    const { method } = c.req.raw;
    if (!METHODS.includes(method)) return methodNotAllowed(METHODS);
    const { path: rawPath, query } = parseRequestTarget(c);
    const path = unescapePath(rawPath);
    if (path instanceof FormError) return new Response('400 Bad Request', { status: 400 });
    const redirect = redirectToCleanPath(method, path, query);
    if (redirect !== undefined) return redirect;
    const form = await this.#readForm(c, query);
    const request = parseKeyRequest(method, path.slice(KEYS_PREFIX.length), form, Date.now());
    if (request instanceof V2Error) return this.#renderError(request);
    const response = await this.#serve(c, request);
    // Hono drops the body of a HEAD response without canceling it, which would leak its read budget reservation.
    if (method === 'HEAD') await response.body?.cancel();
    return response;
  }

  async #serve(c: Context, request: V2KeyRequest): Promise<Response> {
    const call = new V2Call(c);
    const identified = call.identify(this.#context, this.#credentials);
    const authError = identified === undefined ? undefined : await identified;
    if (authError !== undefined) return this.#renderError(fromRpcError(authError));
    if (request.kind === 'read') return this.#read(call, request);
    return request.kind === 'write' ? this.#write(call, request) : this.#watch(call, request);
  }

  async #readForm(c: Context, query: string): Promise<Form | FormError> {
    const { method } = c.req.raw;
    const type = method === 'PUT' || method === 'POST' ? c.req.header('content-type') : undefined;
    if (type === undefined || !/^application\/x-www-form-urlencoded *(?:;|$)/i.test(type)) {
      return parseForm(query, undefined);
    }
    const body = await readBody(c, this.#bodyBytesMax);
    return body instanceof BodyTooLarge
      ? new FormError('http: POST too large')
      : parseForm(query, body.toString('latin1'));
  }

  // ---- reads, writes and watches

  #read(call: V2Call, request: KeyRead): Promise<Response> {
    return new Promise((resolve, reject) => {
      this.#methods.read.handle(call, request, (result) => {
        call.finish();
        if (result instanceof RosterError) return resolve(this.#renderError(fromRpcError(result)));
        const { node, index, share } = result;
        if (node instanceof V2StoreError || fitsInOneChunk(node)) share?.release();
        if (node instanceof V2StoreError) return resolve(this.#renderError(fromStoreError(node)));
        const headers = this.#buildHeaders(index);
        const clock = this.#createClock(Date.now());
        if (fitsInOneChunk(node)) {
          const [text] = formatReadChunks(node, clock);
          return resolve(new Response(text, { headers }));
        }
        formatLargeResponse(node, clock).then(
          (body) =>
            resolve(
              new Response(share === undefined ? body : createBufferedBody(body, () => share.release()), { headers }),
            ),
          reject,
        );
      });
    });
  }

  #write(call: V2Call, { request, noValueOnSuccess }: KeyWrite): Promise<Response> {
    return new Promise((resolve) => {
      this.#methods.write.handle(call, request, (written) => {
        call.finish();
        const result = written instanceof RosterError ? written : written.result;
        if (result instanceof RosterError || result instanceof V2StoreError) {
          return resolve(this.#renderError(toV2Error(result)));
        }
        const withNodes = !noValueOnSuccess || isDelete(request.op);
        const text = formatResult(result, this.#createClock(request.time_ms), withNodes);
        resolve(
          new Response(text, { status: isCreated(result) ? 201 : 200, headers: this.#buildHeaders(result.index) }),
        );
      });
    });
  }

  #watch(call: V2Call, watch: KeyWatch): Promise<Response> {
    return new Promise((resolve) => {
      const responder = new V2WatchResponder(watch.stream, {
        headers: (index) => this.#buildHeaders(index),
        clock: () => this.#createClock(Date.now()),
        renderError: (error) => this.#renderError(error instanceof RosterError ? fromRpcError(error) : error),
        resolve,
      });
      this.#watches.add(responder);
      responder.onClose = () => {
        this.#watches.delete(responder);
        call.finish();
      };
      call.onCancel(() => responder.onDisconnect());
      const handler = this.#methods.watch.open(call, responder);
      responder.onCancel = () => handler.cancel();
      handler.message(watch);
    });
  }

  // ---- common to all responses

  #buildHeaders(index: number): Record<string, string> {
    const { machine, node } = this.#context;
    return {
      'Content-Type': 'application/json',
      'X-Etcd-Cluster-Id': this.#clusterId,
      'X-Etcd-Index': `${index}`,
      'X-Raft-Index': `${machine.appliedIndex}`,
      'X-Raft-Term': `${node.term}`,
    };
  }

  #renderError(error: V2Error): Response {
    return new Response(formatV2Error(error), {
      status: error.status,
      headers: {
        'Content-Type': 'application/json',
        'X-Etcd-Cluster-Id': this.#clusterId,
        'X-Etcd-Index': `${error.index}`,
      },
    });
  }

  #createClock(nowMs: number): Clock {
    const { lessor } = this.#context.machine;
    return { nowMs, leaseSeconds: (lease) => lessor.timeToLive(lease)?.remainingSeconds };
  }
}

/** Formats a large response, one chunk per event loop turn. */
async function formatLargeResponse(node: V2Node, clock: Clock): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for (const text of formatReadChunks(node, clock)) {
    chunks.push(Buffer.from(text, 'utf8'));
    await nextTurn();
  }
  return Buffer.concat(chunks);
}

/** Deletions always return the deleted node. */
function isDelete(op: number): boolean {
  return op === V2Op.values.DELETE || op === V2Op.values.COMPARE_AND_DELETE;
}

export function methodNotAllowed(methods: readonly string[]): Response {
  return new Response('Method Not Allowed\n', {
    status: 405,
    headers: {
      Allow: methods.join(','),
      'Content-Type': 'text/plain; charset=utf-8',
      'X-Content-Type-Options': 'nosniff',
    },
  });
}

/** Redirects paths with empty components, as Go's server does. */
function redirectToCleanPath(method: string, path: string, query: string): Response | undefined {
  const clean = cleanPath(path);
  const canonical = path.endsWith('/') && clean !== '/' ? `${clean}/` : clean;
  if (canonical === path) return undefined;
  const escaped = encodeURI(Buffer.from(canonical, 'latin1').toString('utf8'))
    .replaceAll('?', '%3F')
    .replaceAll('#', '%23');
  const location = query === '' ? escaped : `${escaped}?${query}`;
  const isRead = method === 'GET' || method === 'HEAD';
  const headers = isRead ? { Location: location, 'Content-Type': 'text/html; charset=utf-8' } : { Location: location };
  const html = location.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('"', '&#34;');
  const body = method === 'GET' ? `<a href="${html}">Moved Permanently</a>.\n\n` : null;
  return new Response(body, { status: 301, headers });
}

/** Called when the server stops. */
export function closeAllWatches(watches: Iterable<V2WatchResponder>): void {
  for (const watch of [...watches]) watch.abort(rosterError('Stopped'));
}
