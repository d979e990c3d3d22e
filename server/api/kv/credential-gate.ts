/**
 * With --client-cert-optional, rejects HTTP requests that have neither a certificate nor a valid credential. It denies
 * by default, so it also covers routes that check no permissions, such as /metrics, and routes that are added later.
 */
import type { MiddlewareHandler } from 'hono';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { LocalRpcClient } from '../../../lib/grpc/call/local-rpc-client.ts';
import type { Method } from '../../../lib/grpc/call/service.ts';
import { type HttpEnvironment, lacksClientCertificate } from '../http/access-control.ts';
import type { RpcContext } from '../rpc/context.ts';
import { CallAuthenticator } from './callers.ts';
import { toErrorResponse } from './errors.ts';
import { readConfigCredentials } from './kv-call.ts';

const PROBE_PATH = /^\/(?:health|(?:livez|readyz)(?:\/\w+)?)$/;
/** The JSON gateway only calls RPCs, whose guard does the same check and knows which of them are logins. */
const GATEWAY_PREFIX = '/v3/';

export function createCredentialGate({ machine }: RpcContext, methods: readonly Method[]): MiddlewareHandler {
  const own = new LocalRpcClient(methods);
  const callers = new CallAuthenticator(own, () => machine.auth.enabled);
  return async (c, next) => {
    const { path } = c.req;
    const isExempt =
      !lacksClientCertificate(c.env as HttpEnvironment | undefined) ||
      PROBE_PATH.test(path) ||
      path.startsWith(GATEWAY_PREFIX);
    try {
      if (!isExempt) await callers.run(c, (call) => own.call(rpcs.identity, call, {}), readConfigCredentials(c));
    } catch (error) {
      if (error instanceof RosterError) return toErrorResponse(error, 0);
      throw error;
    }
    return next();
  };
}
