/** Proxies roster.History, applying the namespace. */
import { rosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { type Method, unary } from '../../../lib/grpc/call/service.ts';
import { completeCall } from './caller.ts';
import { forwardCall, forwardUnary } from './forward.ts';
import type { KvProxyDeps } from './kv.ts';

export function createHistoryProxyMethods({
  upstream,
  namespace,
}: Pick<KvProxyDeps, 'upstream' | 'namespace'>): Method[] {
  return [
    unary(rpcs.changes, (call, request, done) => {
      // Check here, because the store would not see an empty key once the namespace is prepended.
      if (request.key === '') return done(rosterError('EmptyKey'));
      const work = forwardCall(upstream, rpcs.changes, call, namespace.changes(request));
      completeCall(
        work.then((response) => namespace.stripChangesResponse(response)),
        done,
      );
    }),
    unary(rpcs.authors, (call, request, done) =>
      completeCall(forwardCall(upstream, rpcs.authors, call, namespace.authors(request)), done),
    ),
    forwardUnary(upstream, rpcs.revisionAt),
  ];
}
