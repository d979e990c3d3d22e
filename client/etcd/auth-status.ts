/** Whether a store checks who its callers are. */
import { GrpcStatus, isPermanent } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import type { CallOptions } from '../kv/api.ts';
import type { Client } from './client.ts';

/** Works with every release of etcd, and without any permission. Rejects if the store is unreachable or overloaded. */
export async function isAuthEnabled(client: Client, options?: CallOptions): Promise<boolean> {
  try {
    return (await client.call(rpcs.authStatus, {}, options)).enabled;
  } catch (error) {
    if (!isPermanent(error)) throw error;
    // etcd tells only administrators, but it refuses nobody while authentication is off.
    if (error.status !== GrpcStatus.UNIMPLEMENTED) return true;
  }
  // etcd before 3.5. No user has this name.
  return client.call(rpcs.authenticate, { name: '', password: '' }, options).then(
    () => true,
    (error: unknown) => {
      if (!isPermanent(error)) throw error;
      return error.code !== 'AuthNotEnabled';
    },
  );
}
