/** Checks that a caller may read all prefixes of a configuration. */

import { GrpcStatus, RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { shell } from '../../../core/util/shell-words.ts';
import type { LocalRpcClient } from '../../../lib/grpc/call/local-rpc-client.ts';
import { HttpError } from '../kv/errors.ts';
import type { KvCall } from '../kv/kv-call.ts';
import { buildPrefixRange } from './sources.ts';

/**
 * Runs a count-only read on behalf of the caller, which goes through every read check without loading values. Unless
 * `serializable` is set, it also ensures that this member has applied every write acknowledged before the call.
 */
export async function authorize(
  own: LocalRpcClient,
  call: KvCall,
  prefixes: readonly string[],
  serializable: boolean,
): Promise<void> {
  const count = (prefix: string) => ({ ...buildPrefixRange(prefix), count_only: true, serializable });
  const error = await own.tryCall(rpcs.txn, call, {
    success: prefixes.map((prefix) => ({ request_range: count(prefix) })),
  });
  if (!(error instanceof RosterError)) return;
  // A partial configuration would be worse than none, so the error names the prefix that is denied.
  for (const prefix of isDenied(error) ? prefixes : []) {
    if (!isDenied(await own.tryCall(rpcs.range, call, count(prefix)))) continue;
    throw new HttpError(`${error.message}: ${prefix}`, {
      status: 403,
      code: 'PermissionDenied',
      hint: shell`Ask an administrator for read access: rosterctl role grant-permission ROLE read ${prefix} --prefix.`,
    });
  }
  throw error;
}

const isDenied = (result: object): boolean =>
  result instanceof RosterError && result.status === GrpcStatus.PERMISSION_DENIED;
