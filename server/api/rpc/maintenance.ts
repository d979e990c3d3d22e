/**
 * etcdserverpb.Maintenance: Status, Hash, HashKV, MoveLeader and Defragment. The other RPCs have their own files.
 * Status, Hash, HashKV and Defragment apply only to this member.
 */

import { RosterError, rosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type * as m from '../../../core/wire/messages.ts';
import { type Method, unary } from '../../../lib/grpc/call/service.ts';
import { ETCD_VERSION, ROSTER_COMMIT, ROSTER_VERSION, STORAGE_VERSION } from '../../config/version.ts';
import { createAlarmMethod, formatAlarm } from './alarm.ts';
import { createResponseHeader, type RpcContext } from './context.ts';
import { createDowngradeMethod } from './downgrade.ts';
import { createSnapshotMethod } from './snapshot.ts';
import { computeStoreSize } from './store-size.ts';

export function createMaintenanceMethods(context: RpcContext): Method[] {
  return [
    unary(rpcs.status, (_call, _request, done) => done(buildStatusResponse(context))),
    createAlarmMethod(context),
    createHashMethod(context),
    createHashKvMethod(context),
    createMoveLeaderMethod(context),
    createDefragmentMethod(context),
    createDowngradeMethod(context),
    createSnapshotMethod(context),
  ];
}

function buildStatusResponse(context: RpcContext): m.StatusResponse {
  const node = context.node.status();
  const size = computeStoreSize(context);
  const { downgradeTarget } = context.machine.membership;
  return {
    header: createResponseHeader(context, context.machine.store.revision),
    version: ETCD_VERSION,
    dbSize: size.totalBytes,
    leader: node.leader,
    raftIndex: node.commitIndex,
    raftTerm: node.term,
    raftAppliedIndex: node.appliedIndex,
    errors: [
      ...(node.leader === 0n ? [rosterError('NoLeader').message] : []),
      ...context.machine.alarms.list().map(formatAlarm),
    ],
    dbSizeInUse: size.inUseBytes,
    isLearner: context.isLearner(),
    storageVersion: STORAGE_VERSION,
    dbSizeQuota: context.quota?.bytesMax ?? 0,
    downgradeInfo: { enabled: downgradeTarget !== '', targetVersion: downgradeTarget },
    roster: { release: ROSTER_VERSION, commit: ROSTER_COMMIT, clusterRelease: context.machine.agreedVersion },
  };
}

function createHashMethod(context: RpcContext): Method {
  return unary(rpcs.hash, (_call, _request, done) =>
    context.machine.hashBackend((result) => {
      if (result instanceof RosterError) done(result);
      else done({ header: createResponseHeader(context, context.machine.store.revision), hash: result });
    }),
  );
}

function createHashKvMethod(context: RpcContext): Method {
  return unary(rpcs.hashKv, (_call, request, done) =>
    context.machine.hashKeys(request.revision, (result) => {
      if (result instanceof RosterError) return done(result);
      done({
        header: createResponseHeader(context, context.machine.store.revision),
        hash: result.hash,
        compact_revision: result.compactRevision,
        hash_revision: result.revision,
      });
    }),
  );
}

/**
 * There is nothing to defragment: free pages are reused and compaction removes history. The call commits all applied
 * entries to the database, as etcd's defragmentation does.
 */
function createDefragmentMethod(context: RpcContext): Method {
  return unary(rpcs.defragment, (_call, _request, done) =>
    context.machine.commit((error) => done(error === undefined ? {} : rosterError('Stopped'))),
  );
}

/** Only the leader accepts this call, and only a voting member can become leader. */
function createMoveLeaderMethod(context: RpcContext): Method {
  return unary(rpcs.moveLeader, (_call, { targetID }, done) => {
    const { node, machine } = context;
    if (!node.status().isLeader) return done(rosterError('NotLeader'));
    if (machine.membership.member(targetID)?.isLearner !== false) return done(rosterError('BadLeaderTransferee'));
    if (targetID === context.identity.memberId) return done({});
    node.transferLeadership(targetID, (error) => done(error ?? {}));
  });
}
