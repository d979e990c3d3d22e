/** The RPC descriptor shared by clients, handlers and middleware. */
import type { MessageType } from '../wire/schema.ts';
import type { Access } from './access.ts';

/**
 * The streaming mode:
 * - `none`: one request, one response
 * - `responses`: one request, any number of responses
 * - `both`: any number of requests and responses
 */
export type StreamingMode = 'none' | 'responses' | 'both';

export interface Rpc<Req extends object = object, Res extends object = object> {
  /** `/package.Service/Method` */
  readonly path: string;
  readonly request: MessageType<Req>;
  readonly response: MessageType<Res>;
  readonly streaming: StreamingMode;
  /** The permissions required while auth is enabled. */
  readonly access: Access<Req, Res>;
  /** Whether the call may change the cluster or a member. */
  readonly writes: boolean;
  /**
   * Whether the call can be retried on another endpoint if its response is lost. False if a second call would have an
   * additional effect.
   */
  readonly repeatable: boolean;
  /** Whether a learner serves the RPC: never, always, or only if the request is `serializable`. */
  readonly learner: 'never' | 'always' | 'serializable';
  /** Whether this stream's requests take priority over all others while a member is overloaded. */
  readonly isUrgent?: boolean;
  /** Estimates how many bytes a request may add to the store. If absent, the cost is 0. */
  cost?(request: Req): number;
  /** The JSON gateway paths, with the current path first. */
  readonly http: readonly string[];
}

/** The subset of an RPC descriptor that a client needs. */
export type ClientRpc<Req extends object = object, Res extends object = object> = Pick<
  Rpc<Req, Res>,
  'path' | 'request' | 'response' | 'repeatable'
> &
  Partial<Pick<Rpc<Req, Res>, 'writes'>>;

/** Defines an RPC. Read-only RPCs are retryable unless `options` overrides that. */
export function rpc<Req extends object, Res extends object>(
  path: string,
  request: MessageType<Req>,
  response: MessageType<Res>,
  options: Pick<Rpc<NoInfer<Req>, NoInfer<Res>>, 'access'> & Partial<Rpc<NoInfer<Req>, NoInfer<Res>>>,
): Rpc<Req, Res> {
  const writes = options.writes ?? false;
  return {
    path,
    request,
    response,
    writes,
    repeatable: !writes,
    streaming: 'none',
    learner: 'never',
    http: [],
    ...options,
  };
}
