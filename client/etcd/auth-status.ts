/** Detects whether a store has authentication enabled. */
import { GrpcStatus, isPermanent } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import type { CallOptions } from '../kv/api.ts';
import type { Client } from './client.ts';

export interface AuthStatus {
  readonly enabled: boolean;
  /** Changes with every user and role. Undefined if the store does not tell this caller. */
  readonly authRevision?: number;
}

/** Works with every etcd version and requires no permissions. Rejects if the store is unreachable or overloaded. */
export async function readAuthStatus(client: Client, options?: CallOptions): Promise<AuthStatus> {
  try {
    return await client.call(rpcs.authStatus, {}, options);
  } catch (error) {
    if (!isPermanent(error)) throw error;
    // etcd restricts AuthStatus to administrators, but never rejects a caller while authentication is disabled.
    if (error.status !== GrpcStatus.UNIMPLEMENTED) return { enabled: true };
  }
  // etcd before 3.5 has no AuthStatus, so try to authenticate with a name that no user can have.
  return client.call(rpcs.authenticate, { name: '', password: '' }, options).then(
    () => ({ enabled: true }),
    (error: unknown) => {
      if (!isPermanent(error)) throw error;
      return { enabled: error.code !== 'AuthNotEnabled' };
    },
  );
}
