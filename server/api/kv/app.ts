/**
 * The plain HTTP API at `/kv/KEY`, for interactive use and scripts. Handles methods, credentials and error responses.
 * It accesses the store only through the RPCs, so all of their checks apply.
 */

import { type Context, Hono } from 'hono';
import { RosterError } from '../../../core/errors.ts';
import { LocalRpcClient } from '../../../lib/grpc/call/local-rpc-client.ts';
import type { Method } from '../../../lib/grpc/call/service.ts';
import type { HttpEnvironment } from '../http/access-control.ts';
import type { RpcContext } from '../rpc/context.ts';
import { findRevisionAt, listChanges, NO_AUTHORS, toAuthorJson } from './author-json.ts';
import { CallAuthenticator } from './callers.ts';
import { type ChangeRequest, deleteKey, deletePrefix, putKey, readValue } from './change-key.ts';
import { createChildrenMethod } from './children-call.ts';
import { parseConditions } from './conditions.ts';
import { badRequest, HttpError, toErrorResponse } from './errors.ts';
import type { KvCall } from './kv-call.ts';
import { type AuthorFieldProvider, type ListRequest, listChildren, listPrefix } from './list.ts';
import { buildOpenApiDocument, type OpenApiOptions } from './openapi.ts';
import { Parameters } from './parameters.ts';
import { readKey } from './read-key.ts';
import { parseTarget, type RequestTarget, readKeyTarget } from './target.ts';
import { TtlLeases } from './ttl-leases.ts';
import { Watches } from './watch.ts';
import { WATCH_TIMINGS } from './watch-responder.ts';

export interface KvAppOptions extends OpenApiOptions {
  readonly context: RpcContext;
  /** All RPCs, with their guards applied. */
  readonly methods: readonly Method[];
  /** Maximum value size. */
  readonly maxRequestBytes: number;
}

const ALLOWED_METHODS = 'GET, HEAD, PUT, DELETE';

/** Fields that a listener adds to a request's environment. */
interface Connection extends HttpEnvironment {
  readonly webSocket?: true;
  /** Resets an HTTP/2 stream. */
  readonly cut?: () => void;
}

export function createKvApp(options: KvAppOptions): Hono {
  const handler = new KvHandler(options);
  const app = new Hono();
  app.all('/kv/*', (c) => handler.serve(c));
  app.get('/openapi.json', (c) => c.json(buildOpenApiDocument(options)));
  return app;
}

class KvHandler {
  readonly #options: KvAppOptions;
  readonly #rpcs: LocalRpcClient;
  readonly #childrenMethod: ReturnType<typeof createChildrenMethod>;
  readonly #leases: TtlLeases;
  readonly #callers: CallAuthenticator;
  readonly #watches: Watches;

  constructor(options: KvAppOptions) {
    const { context, methods } = options;
    this.#options = options;
    this.#rpcs = new LocalRpcClient(methods);
    this.#callers = new CallAuthenticator(this.#rpcs, () => context.machine.auth.enabled);
    this.#childrenMethod = createChildrenMethod(context);
    this.#leases = new TtlLeases(this.#rpcs, () => context.machine.lessor);
    this.#watches = new Watches(this.#rpcs, WATCH_TIMINGS, () => this.#compactRevision, context.stopping);
  }

  get #compactRevision(): number {
    return this.#options.context.machine.store.compactRevision;
  }

  async serve(c: Context): Promise<Response> {
    try {
      return await this.#handle(c);
    } catch (error) {
      if (error instanceof RosterError) return toErrorResponse(error, this.#compactRevision);
      throw error;
    }
  }

  async #handle(c: Context): Promise<Response> {
    const method = this.#resolveMethod(c);
    const target = parseTarget(readKeyTarget(c.req.raw, c.env)!);
    const parameters = Parameters.parse(method, target.query);
    this.#validate(c, target, parameters);
    const body = method === 'PUT' ? await readValue(c, this.#options.maxRequestBytes) : undefined;
    return this.#callers.run(c, (call) => this.#run(c, call, target, parameters, body));
  }

  /** A WebSocket arrives as a POST, but it is always a watch. */
  #resolveMethod(c: Context): string {
    if ((c.env as Connection | undefined)?.webSocket === true) return 'GET';
    const { method } = c.req.raw;
    if (ALLOWED_METHODS.split(', ').includes(method)) return method;
    throw new HttpError(`method ${method} is not supported`, {
      status: 405,
      code: 'BadMethod',
      hint: `Use one of ${ALLOWED_METHODS}.`,
      headers: { Allow: ALLOWED_METHODS },
    });
  }

  #validate(c: Context, { key }: RequestTarget, { use }: Parameters): void {
    const { webSocket } = (c.env ?? {}) as Connection;
    if (key === '' && (use === 'read' || use === 'put' || use === 'delete')) {
      throw badRequest(
        'EmptyKey',
        'missing key in path',
        'Specify a key after /kv/, or add ?prefix to select all keys.',
      );
    }
    if (webSocket === true && use !== 'watch') {
      throw badRequest(
        'BadParameter',
        'WebSocket connections are only supported for watches',
        'Add ?watch, or send the request without the Upgrade header.',
      );
    }
    if (c.req.raw.method === 'HEAD' && use !== 'read') {
      throw badRequest(
        'BadMethod',
        'HEAD requires a single key',
        'Use GET instead. Add ?count to get the number of keys.',
      );
    }
  }

  async #run(
    c: Context,
    call: KvCall,
    { key }: RequestTarget,
    rawParameters: Parameters,
    body: Uint8Array | undefined,
  ): Promise<Response> {
    const { use } = rawParameters;
    const parameters = await this.#resolveTimestamp(call, rawParameters);
    const authors = parameters.flag('authors') ? this.#getAuthorField : NO_AUTHORS;
    const accept = c.req.header('accept') ?? '';
    const conditions = parseConditions((name) => c.req.header(name));
    const change: ChangeRequest = { call, key, parameters, conditions };
    const list: ListRequest = { call, key, parameters, authors, lines: accept.includes('application/x-ndjson') };
    if (use === 'put') return putKey(this.#rpcs, this.#leases, change, body!);
    if (use === 'delete') return deleteKey(this.#rpcs, this.#leases, change);
    if (use === 'delete-prefix') return deletePrefix(this.#rpcs, change);
    if (use === 'list') return listPrefix(this.#rpcs, list);
    if (use === 'children') return listChildren(this.#childrenMethod, list);
    if (use === 'history') return listChanges(this.#rpcs, list);
    if (use === 'read') {
      const json = accept.includes('application/json') || authors !== NO_AUTHORS;
      return readKey(this.#rpcs, { ...change, json, authors });
    }
    const { webSocket, incoming, cut } = (c.env ?? {}) as Connection;
    return this.#watches.watch({
      call,
      key,
      parameters,
      authors,
      serverSentEvents: webSocket !== true && accept.includes('text/event-stream'),
      lastEventId: c.req.header('last-event-id'),
      cut: cut ?? (() => void incoming?.socket.destroy()),
    });
  }

  /** The caller has already read the key or event, so it is allowed to see the author. */
  readonly #getAuthorField: AuthorFieldProvider = (revision) => ({
    author: toAuthorJson(this.#options.context.machine.store.authors.find(revision)),
  });

  async #resolveTimestamp(call: KvCall, parameters: Parameters): Promise<Parameters> {
    const time = parameters.text('at');
    if (time === undefined) return parameters;
    if (parameters.number('rev') !== undefined || parameters.text('cursor') !== undefined) {
      throw badRequest(
        'BadParameter',
        'parameter "at" cannot be combined with "rev" or "cursor"',
        'Remove one of the parameters.',
      );
    }
    return parameters.withRevision(await findRevisionAt(this.#rpcs, call, time));
  }
}
