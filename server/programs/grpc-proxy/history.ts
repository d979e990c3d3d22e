/** Proxies roster.History, applying the namespace. */
import { rosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { type Method, unary } from '../../../lib/grpc/call/service.ts';
import { settle } from './caller.ts';
import { callFor, forwarded } from './forward.ts';
import type { KvWorld } from './kv.ts';

export function historyMethods({ upstream, namespace }: Pick<KvWorld, 'upstream' | 'namespace'>): Method[] {
  return [
    unary(rpcs.changes, (call, request, done) => {
      // Check here, because the store would not see an empty key once the namespace is prepended.
      if (request.key === '') return done(rosterError('EmptyKey'));
      const work = callFor(upstream, rpcs.changes, call, namespace.changes(request));
      settle(
        work.then((response) => namespace.changesAnswer(response)),
        done,
      );
    }),
    unary(rpcs.authors, (call, request, done) =>
      settle(callFor(upstream, rpcs.authors, call, namespace.authors(request)), done),
    ),
    forwarded(upstream, rpcs.revisionAt),
  ];
}
