/**
 * Shared by the v2 APIs for members, statistics, users and roles: identifies the caller, reads JSON bodies, writes
 * errors as `{"message": ...}` and calls the RPCs.
 */
import type { Context } from 'hono';
import { RosterError } from '../../../core/errors.ts';
import type { Rpc } from '../../../core/rpc/rpc.ts';
import { LocalRpcClient } from '../../../lib/grpc/call/local-rpc-client.ts';
import type { Method } from '../../../lib/grpc/call/service.ts';
import { BodyTooLarge, readBody } from '../http/request-body.ts';
import type { RpcContext } from '../rpc/context.ts';
import { V2Call } from './call.ts';
import type { CredentialVerifier } from './credentials.ts';
import { isUnauthorized } from './errors.ts';
import { quoteJson } from './json.ts';
import { methodNotAllowed } from './keys.ts';
import type { V2Methods } from './methods.ts';

/** An HTTP error response. */
export class AdminError {
  readonly status: number;
  readonly message: string;
  /**
   * Whether the response includes the cluster ID. etcd clients use it to determine which server layer rejected the
   * request.
   */
  readonly includesClusterId: boolean;

  constructor(status: number, message: string, includesClusterId = true) {
    this.status = status;
    this.message = message;
    this.includesClusterId = includesClusterId;
  }
}

export interface AdminOptions {
  readonly context: RpcContext;
  readonly methods: readonly Method[];
  readonly v2: V2Methods;
  readonly credentials: CredentialVerifier;
}

export const UNAUTHORIZED = new AdminError(401, 'Insufficient credentials', false);

export class Admin {
  readonly context: RpcContext;
  readonly v2: V2Methods;
  readonly clusterId: Readonly<Record<string, string>>;
  readonly localRpcs: LocalRpcClient;
  readonly #credentials: CredentialVerifier;

  constructor({ context, methods, v2, credentials }: AdminOptions) {
    this.context = context;
    this.v2 = v2;
    this.clusterId = { 'X-Etcd-Cluster-Id': context.identity.clusterId.toString(16) };
    this.localRpcs = new LocalRpcClient([...methods, ...Object.values(v2)]);
    this.#credentials = credentials;
  }

  /** Calls `work` on behalf of the caller if the request method is in `allowed`. */
  async run(
    c: Context,
    allowed: readonly string[],
    work: (request: AdminRequest) => Promise<Response | AdminError | RosterError>,
  ): Promise<Response> {
    if (!allowed.includes(c.req.raw.method)) return methodNotAllowed(allowed);
    const call = new V2Call(c);
    const authError = await call.identify(this.context, this.#credentials);
    const result = authError ?? (await work(new AdminRequest(c, call, this)));
    call.finish();
    if (result instanceof Response) return result;
    return this.renderError(result instanceof RosterError ? toAdminError(result) : result);
  }

  renderError({ status, message, includesClusterId }: AdminError): Response {
    const headers = { 'Content-Type': 'application/json', ...(includesClusterId ? this.clusterId : {}) };
    return new Response(`{"message":${quoteJson(message)}}`, { status, headers });
  }
}

/** A single request to an {@link Admin}. */
export class AdminRequest {
  readonly method: string;
  readonly call: V2Call;
  readonly #httpContext: Context;
  readonly #admin: Admin;

  constructor(c: Context, call: V2Call, admin: Admin) {
    this.method = c.req.raw.method;
    this.call = call;
    this.#httpContext = c;
    this.#admin = admin;
  }

  rpc<Req extends object, Res extends object>(
    rpc: Rpc<Req, Res>,
    request: Partial<Req> = {},
  ): Promise<Res | RosterError> {
    return this.#admin.localRpcs.tryCall(rpc, this.call, request);
  }

  /** Returns the body if it is a JSON object of at most --max-request-bytes, otherwise undefined. */
  async body(): Promise<Record<string, unknown> | undefined> {
    const bytes = await readBody(this.#httpContext, this.#admin.context.limits.maxRequestBytes);
    if (bytes instanceof BodyTooLarge) return undefined;
    try {
      const value: unknown = JSON.parse(bytes.toString('utf8'));
      return typeof value === 'object' && value !== null && !Array.isArray(value)
        ? (value as Record<string, unknown>)
        : undefined;
    } catch {
      return undefined;
    }
  }

  get contentType(): string {
    return this.#httpContext.req.header('content-type') ?? '';
  }

  json(value: unknown, status = 200): Response {
    return new Response(`${toGoJson(value)}\n`, {
      status,
      headers: { 'Content-Type': 'application/json', ...this.#admin.clusterId },
    });
  }

  /** Like {@link json}, but omits the cluster ID, because the response describes only this member. */
  localJson(value: unknown): Response {
    return new Response(`${toGoJson(value)}\n`, { headers: { 'Content-Type': 'application/json' } });
  }

  /** Creates the empty response for a successful change. */
  emptySuccess(): Response {
    return new Response('', { headers: { 'Content-Type': 'application/json', ...this.#admin.clusterId } });
  }

  empty(status: number): Response {
    return new Response(null, { status, headers: this.#admin.clusterId });
  }
}

/** Converts an RPC error for v2 clients. */
function toAdminError(error: RosterError): AdminError {
  return isUnauthorized(error) ? UNAUTHORIZED : new AdminError(500, error.message);
}

/** Serializes to JSON with Go's escaping. */
function toGoJson(value: unknown): string {
  return JSON.stringify(value).replace(
    /[<>&\u2028\u2029]/g,
    (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

export function notFound(): Response {
  return new Response('404 page not found\n', {
    status: 404,
    headers: { 'Content-Type': 'text/plain; charset=utf-8', 'X-Content-Type-Options': 'nosniff' },
  });
}
