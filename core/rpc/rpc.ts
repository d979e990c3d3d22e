/** What everybody has to know of an RPC: its callers, the handlers, and what stands between them. */
import type { MessageType } from '../wire/schema.ts';
import type { Access } from './access.ts';

/**
 * How many messages travel:
 * - `none`: one request, one response
 * - `responses`: one request, any number of responses
 * - `both`: any number of both
 */
export type Streaming = 'none' | 'responses' | 'both';

export interface Rpc<Req extends object = object, Res extends object = object> {
  /** `/package.Service/Method` */
  readonly path: string;
  readonly request: MessageType<Req>;
  readonly response: MessageType<Res>;
  readonly streaming: Streaming;
  /** What the caller needs while auth is enabled. */
  readonly access: Access<Req, Res>;
  /** Whether the call may change the cluster or a member. */
  readonly writes: boolean;
  /**
   * Whether the call may be repeated on another endpoint when its response was lost. False if a second call would have
   * another effect.
   */
  readonly repeatable: boolean;
  /** Whether a learner answers: never, always, or if the request is `serializable`. */
  readonly learner: 'never' | 'always' | 'serializable';
  /** Whether the requests of this stream overtake all others while a member is overloaded. */
  readonly isUrgent?: boolean;
  /** The bytes that a request may add to the store. Absent: none. */
  cost?(request: Req): number;
  /** The paths of the JSON gateway, the current one first. */
  readonly http: readonly string[];
}

/** What a client needs to know of an RPC. */
export type Callable<Req extends object = object, Res extends object = object> = Pick<
  Rpc<Req, Res>,
  'path' | 'request' | 'response' | 'repeatable'
> &
  Partial<Pick<Rpc<Req, Res>, 'writes'>>;

/** An RPC that only reads may be repeated, unless `more` says otherwise. */
export function rpc<Req extends object, Res extends object>(
  path: string,
  request: MessageType<Req>,
  response: MessageType<Res>,
  more: Pick<Rpc<NoInfer<Req>, NoInfer<Res>>, 'access'> & Partial<Rpc<NoInfer<Req>, NoInfer<Res>>>,
): Rpc<Req, Res> {
  const writes = more.writes ?? false;
  return {
    path,
    request,
    response,
    writes,
    repeatable: !writes,
    streaming: 'none',
    learner: 'never',
    http: [],
    ...more,
  };
}
