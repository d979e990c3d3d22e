/**
 * The console's access to the store: `/kv/...` and the JSON gateway, called in-process with the session's login token.
 * Those handlers enforce all permissions. Also classifies requests as reads or writes.
 */

import type { Hono } from 'hono';
import { errorFromText, GrpcStatus, type RosterError } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { AUTHOR_HEADER, REASON_HEADER } from '../../core/wire/history.ts';
import { LocalRpcClient } from '../../lib/grpc/call/local-rpc-client.ts';
import type { Method } from '../../lib/grpc/call/service.ts';
import { mountGateway } from '../api/gateway/gateway.ts';
import { createApp } from '../api/http/app.ts';
import { createKvApp } from '../api/kv/app.ts';
import { readKeyPath } from '../api/kv/target.ts';
import type { RpcContext } from '../api/rpc/context.ts';
import type { ClusterState } from './cluster.ts';
import { mountCredentials } from './credentials.ts';
import type { ConnectionEnvironment } from './guards.ts';
import { mountLive } from './live.ts';
import { formatBearer, type Logins } from './logins.ts';
import { mountSearch } from './search.ts';

export interface StoreApiOptions {
  readonly context: RpcContext;
  /** All RPC methods, wrapped in their guards. */
  readonly methods: readonly Method[];
  readonly maxRequestBytes: number;
  readonly cluster: ClusterState;
  /** Called when a request fails unexpectedly, which is a bug. */
  readonly onBug: (error: Error) => void;
}

type Body = Readonly<Record<string, unknown>>;

/** Read-only JSON gateway paths. All other paths count as writes. */
const READ_ONLY_PATHS: ReadonlySet<string> = new Set(
  [
    rpcs.range,
    rpcs.leaseTimeToLive,
    rpcs.leaseLeases,
    rpcs.changes,
    rpcs.authors,
    rpcs.revisionAt,
    rpcs.memberList,
    rpcs.status,
    rpcs.hashKv,
    rpcs.snapshot,
    rpcs.authStatus,
    rpcs.userGet,
    rpcs.userList,
    rpcs.roleGet,
    rpcs.roleList,
    rpcs.revocationList,
  ].flatMap(({ http }) => http),
);

const FORWARDED_HEADERS = [
  'accept',
  'content-type',
  'if-match',
  'if-none-match',
  'grpc-timeout',
  AUTHOR_HEADER,
  REASON_HEADER,
];

export class StoreApi {
  readonly #app: Hono;
  readonly #context: RpcContext;

  constructor(options: StoreApiOptions, logins: Logins) {
    const { context, maxRequestBytes, cluster, onBug } = options;
    this.#context = context;
    const methods = logins.wrapMethods(options.methods);
    const own = new LocalRpcClient(methods);
    this.#app = createApp({
      features: [
        (app) => mountLive(app, context, own, logins, cluster.presence),
        (app) => mountSearch(app, own),
        (app) => mountCredentials(app, context, own),
        (app) => app.route('/', createKvApp({ context, methods, maxRequestBytes, gateway: true })),
        (app) => mountGateway(app, methods, maxRequestBytes, context.stopping),
      ],
      paths: [readKeyPath],
      onBug,
    });
  }

  static changes(method: string, path: string): boolean {
    return path.startsWith('/v3/')
      ? !READ_ONLY_PATHS.has(path)
      : path !== '/live' && method !== 'GET' && method !== 'HEAD';
  }

  /** Forwards `request` to `target` (a path and query), authenticated with `token`. */
  async forward(
    request: Request,
    target: string,
    token: string | undefined,
    connection: ConnectionEnvironment,
  ): Promise<Response> {
    if (!rpcs.userChangePassword.http.includes(target)) return this.#send(request, target, token, connection);
    const copy = request.clone();
    const response = await this.#send(request, target, token, connection);
    if (!response.ok) return response;
    // Like etcd, the RPC accepts and ignores a password for a user that was added without one.
    const { name } = (await copy.json()) as Body;
    if (this.#context.machine.auth.user(String(name))?.options?.no_password !== true) return response;
    const message = 'this user was added with --no-password and cannot get one; delete the user and add it again';
    return Response.json({ error: message, code: GrpcStatus.FAILED_PRECONDITION, message }, { status: 400 });
  }

  async #send(
    request: Request,
    target: string,
    token: string | undefined,
    connection: ConnectionEnvironment,
  ): Promise<Response> {
    const headers = new Headers();
    for (const name of FORWARDED_HEADERS) {
      const value = request.headers.get(name);
      if (value !== null) headers.set(name, value);
    }
    if (token !== undefined) headers.set('authorization', formatBearer(token));
    const { method, body, signal } = request;
    const init = { method, headers, signal, ...(body === null ? {} : { body, duplex: 'half' }) };
    const { incoming } = connection;
    // `/kv/` parses the raw request target.
    const rawRequest = incoming === undefined ? {} : { incoming: { socket: incoming.socket, url: target } };
    return this.#app.fetch(new Request(new URL(target, 'http://console'), init as RequestInit), {
      ...connection,
      ...rawRequest,
      target,
    });
  }

  /** Calls an RPC through the gateway. Resolves to the parsed response or the RPC's error. */
  async call(
    path: string,
    request: object,
    token: string | undefined,
    connection: ConnectionEnvironment,
  ): Promise<Body | RosterError> {
    const body = JSON.stringify(request);
    const response = await this.forward(
      new Request('http://console', { method: 'POST', body }),
      path,
      token,
      connection,
    );
    const result = (await response.json()) as Body;
    return response.ok ? result : errorFromText(result.code as GrpcStatus, String(result.message));
  }
}
