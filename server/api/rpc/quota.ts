/**
 * Enforces the space quota on incoming requests (etcd: quotaKVServer, quotaLeaseServer). While the quota is exceeded,
 * requests that would grow the store are rejected and raise the NOSPACE alarm.
 */
import { rosterError } from '../../../core/errors.ts';
import type { Method } from '../../../lib/grpc/call/service.ts';
import type { RpcContext } from './context.ts';

/** Returns the methods with the quota applied, if the context has one. */
export function withQuota({ quota }: RpcContext, methods: readonly Method[]): Method[] {
  if (quota === undefined) return [...methods];
  return methods.map((method) => {
    if (method.cost === undefined || method.kind !== 'unary') return method;
    return {
      ...method,
      handle: (call, request, done) => {
        const cost = method.cost!(request);
        if (cost === 0 || quota.fits(cost)) method.handle(call, request, done);
        else quota.raise(() => done(rosterError('NoSpace')));
      },
    };
  });
}
