/** All RPCs of this server. The gRPC server and the JSON gateway are built from this table. */

import type { Method } from '../../../lib/grpc/call/service.ts';
import { withAudit } from './audit.ts';
import { createAuthMethods } from './auth.ts';
import { createClusterMethods } from './cluster.ts';
import type { RpcContext } from './context.ts';
import { createCredentialMethods } from './credentials.ts';
import { createElectionMethods } from './election.ts';
import { withGuards } from './guard.ts';
import { createHealthMethods } from './health.ts';
import { createHistoryMethods } from './history.ts';
import { InnerMethods } from './inner-calls.ts';
import { createKvMethods } from './kv.ts';
import { createLeaseMethods } from './lease.ts';
import { createLockMethods } from './lock.ts';
import { createMaintenanceMethods } from './maintenance.ts';
import { withQuota } from './quota.ts';
import { createWatchMethods } from './watch.ts';

export function createAllMethods(context: RpcContext): Method[] {
  const quotaLimited = withQuota(context, [...createKvMethods(context), ...createLeaseMethods(context)]);
  const methods = withGuards(context, [
    ...quotaLimited,
    ...createWatchMethods(context),
    ...createHistoryMethods(context),
    ...createClusterMethods(context),
    ...createMaintenanceMethods(context),
    ...createAuthMethods(context),
    ...createCredentialMethods(context),
    ...createHealthMethods(),
  ]);
  // Lock and Election call the other methods through their guards.
  const inner = new InnerMethods(methods, context.stopping);
  return withAudit(context, [
    ...methods,
    ...withGuards(context, [...createLockMethods(inner), ...createElectionMethods(inner)]),
  ]);
}
