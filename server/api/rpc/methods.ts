/** All RPCs of this server. The gRPC server and the JSON gateway are built from this table. */

import type { Method } from '../../../lib/grpc/call/service.ts';
import { audited } from './audit.ts';
import { authMethods } from './auth.ts';
import { clusterMethods } from './cluster.ts';
import type { RpcContext } from './context.ts';
import { electionMethods } from './election.ts';
import { guarded } from './guard.ts';
import { healthMethods } from './health.ts';
import { historyMethods } from './history.ts';
import { InnerMethods } from './inner-calls.ts';
import { kvMethods } from './kv.ts';
import { leaseMethods } from './lease.ts';
import { lockMethods } from './lock.ts';
import { maintenanceMethods } from './maintenance.ts';
import { withinQuota } from './quota.ts';
import { watchMethods } from './watch.ts';

export function allMethods(context: RpcContext): Method[] {
  const stored = withinQuota(context, [...kvMethods(context), ...leaseMethods(context)]);
  const methods = guarded(context, [
    ...stored,
    ...watchMethods(context),
    ...historyMethods(context),
    ...clusterMethods(context),
    ...maintenanceMethods(context),
    ...authMethods(context),
    ...healthMethods(),
  ]);
  // Lock and Election call the other methods through their guards.
  const inner = new InnerMethods(methods, context.stopping);
  return audited(context, [...methods, ...guarded(context, [...lockMethods(inner), ...electionMethods(inner)])]);
}
