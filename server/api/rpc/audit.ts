/**
 * Records calls in the audit log (--audit-log): every change, every write with an unknown outcome, and every
 * authentication or permission failure. Never logs values or passwords. Wraps the client-facing methods of every
 * transport, but only if an audit log is configured.
 */
import { type ErrorCode, GrpcStatus, RosterError } from '../../../core/errors.ts';
import type { CallContext, Method, StreamMethod, UnaryMethod } from '../../../lib/grpc/call/service.ts';
import { describeChange, extractKeys, extractLoggedFields } from './audited-change.ts';
import type { RpcContext } from './context.ts';

const AUTH_ERROR_CODES: ReadonlySet<ErrorCode | 'Other'> = new Set<ErrorCode>([
  'PermissionDenied',
  'InvalidAuthToken',
  'UserEmpty',
  'TokenUnknown',
  'TokenExpired',
  'TokenRevoked',
  'PoolHasRootRole',
  'HostRevoked',
  'CertificateRequired',
]);
/** With these statuses, the entry may have been applied even though the client received an error. */
const UNKNOWN_OUTCOME_STATUSES: ReadonlySet<GrpcStatus> = new Set([
  GrpcStatus.CANCELLED,
  GrpcStatus.DEADLINE_EXCEEDED,
  GrpcStatus.UNAVAILABLE,
]);

export function withAudit(context: RpcContext, methods: readonly Method[]): Method[] {
  if (context.audit === undefined) return [...methods];
  return methods.map((method) => (method.kind === 'unary' ? wrapUnary(context, method) : wrapStream(context, method)));
}

/** Logs a rejected call if the error is an authentication or permission failure. */
export function auditDenial(
  { audit }: RpcContext,
  { path, request: type }: Pick<Method, 'path' | 'request'>,
  call: CallContext,
  request: object,
  error: RosterError,
): void {
  if (audit === undefined || !AUTH_ERROR_CODES.has(error.code)) return;
  const target = { ...extractKeys(request, undefined), ...extractLoggedFields(type, request) };
  audit.add({ ...describeCaller(call), rpc: path.slice(1), ...target, error: error.message });
}

function wrapUnary(context: RpcContext, method: UnaryMethod): UnaryMethod {
  const { path, writes, request: type } = method;
  return {
    ...method,
    handle(call, request, done) {
      method.handle(call, request, (result) => {
        if (!(result instanceof RosterError)) {
          const change = writes ? describeChange(request, result) : undefined;
          if (change !== undefined) {
            const settings = extractLoggedFields(type, request, result);
            context.audit!.add({ ...describeCaller(call), rpc: path.slice(1), ...change, ...settings });
          }
        } else if (writes && UNKNOWN_OUTCOME_STATUSES.has(result.status)) {
          const target = { ...extractKeys(request, undefined), ...extractLoggedFields(type, request) };
          context.audit!.add({ ...describeCaller(call), rpc: path.slice(1), ...target, error: result.message });
        } else auditDenial(context, method, call, request, result);
        done(result);
      });
    },
  };
}

/** Streams never write, so only denials are logged. */
function wrapStream(context: RpcContext, method: StreamMethod): StreamMethod {
  return {
    ...method,
    open(call, responder) {
      let last: object = {};
      const { end } = responder;
      responder.end = (error) => {
        if (error !== undefined) auditDenial(context, method, call, last, error);
        end.call(responder, error);
      };
      const handler = method.open(call, responder);
      const { message } = handler;
      handler.message = (request) => {
        last = request;
        message.call(handler, request);
      };
      return handler;
    },
  };
}

/** While auth is disabled, the user is the common name of the client certificate, if any. */
function describeCaller({ admission, commonName, remote }: CallContext): object {
  const user = admission?.user ?? commonName;
  if (user === undefined || user === '') return { remote };
  const [author, token] = [admission?.author, admission?.credential?.name];
  if (author === undefined) return { user, ...(token && { token }), remote };
  const authorToken = author.token && { token: author.token };
  return { user: author.user, ...authorToken, via: user, ...(token && { via_token: token }), remote };
}
