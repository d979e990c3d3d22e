/**
 * etcdserverpb.Maintenance/Downgrade: validates, enables and cancels a downgrade. The target is either the previous
 * Roster version, which allows members running that version to join, or an etcd API version, which is validated as in
 * etcd. The latter has no other effect, because Roster's data format does not depend on the etcd version.
 */

import { GrpcStatus, otherError, type RosterError, rosterError } from '../../../core/errors.ts';
import { compareRosterVersions, parseRosterVersion } from '../../../core/membership/roster-versions.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import * as m from '../../../core/wire/messages.ts';
import { type Method, type UnaryCallback, unary } from '../../../lib/grpc/call/service.ts';
import { ROSTER_VERSION } from '../../config/version.ts';
import { completeResponse, createResponseHeader, type RpcContext } from './context.ts';

const { VALIDATE, ENABLE, CANCEL } = m.DowngradeAction.values;

/** The oldest version that can run in one cluster with this version. */
const COMPATIBLE_VERSION_MIN = '0.5.0';

export function createDowngradeMethod(context: RpcContext): Method {
  return unary(rpcs.downgrade, (_call, { action, version }, done) => {
    switch (action) {
      case VALIDATE:
        return validateTarget(context, version, done, (target) => done(buildResponse(context, target)));
      case ENABLE:
        return validateTarget(context, version, done, (target) => propose(context, target, done));
      case CANCEL:
        return context.node.linearizableRead((error) => {
          if (error !== undefined) done(error);
          else if (context.machine.membership.downgradeTarget === '') done(buildResponse(context));
          else propose(context, '', done);
        });
      default:
        return done(otherError(GrpcStatus.UNKNOWN, 'etcdserver: unknown method'));
    }
  });
}

/** `onValid` receives the full target version, such as `3.6.0`. */
function validateTarget(
  context: RpcContext,
  requested: string,
  done: UnaryCallback<m.DowngradeResponse>,
  onValid: (target: string) => void,
): void {
  context.node.linearizableRead((error) => {
    const { clusterVersion, downgradeTarget } = context.machine.membership;
    const target = error ?? checkTarget(requested, clusterVersion, downgradeTarget !== '');
    if (typeof target === 'string') onValid(target);
    else done(target);
  });
}

/**
 * Returns the full target version, or an error if the target is not allowed. Runs etcd's checks in the same order
 * (EtcdServer.downgradeValidate).
 */
export function checkTarget(version: string, clusterVersion: string, enabled: boolean): string | RosterError {
  const release = parseRosterVersion(version);
  if (release !== undefined) {
    if (compareRosterVersions(release, ROSTER_VERSION) >= 0) return rosterError('InvalidDowngradeTargetVersion');
    if (compareRosterVersions(release, COMPATIBLE_VERSION_MIN) < 0) {
      return otherError(
        GrpcStatus.INVALID_ARGUMENT,
        `cannot downgrade from ${ROSTER_VERSION} to ${release}; downgrade every member to ${COMPATIBLE_VERSION_MIN} first`,
      );
    }
    return enabled ? rosterError('DowngradeInProcess') : release;
  }
  const requested = /^(\d+)\.(\d+)(?:\.\d+)?$/.exec(version);
  if (requested === null) return rosterError('WrongDowngradeVersionFormat');
  const current = /^(\d+)\.(\d+)\./.exec(clusterVersion);
  if (current === null) return rosterError('ClusterVersionUnavailable');
  const isNext = requested[1] === current[1] && Number(requested[2]) === Number(current[2]) - 1;
  if (!isNext) return rosterError('InvalidDowngradeTargetVersion');
  return enabled ? rosterError('DowngradeInProcess') : `${Number(requested[1])}.${Number(requested[2])}.0`;
}

function propose(context: RpcContext, version: string, done: UnaryCallback<m.DowngradeResponse>): void {
  context.node.propose({ downgrade: { version } }, (result) => {
    const outcome = completeResponse(context, result) as RosterError | m.DowngradeResponse;
    done(outcome instanceof Error ? outcome : buildResponse(context));
  });
}

/**
 * Reports the version that all members support: the agreed Roster version when downgrading Roster, otherwise the etcd
 * cluster version.
 */
function buildResponse(context: RpcContext, target = context.machine.membership.downgradeTarget): m.DowngradeResponse {
  const { membership, agreedVersion, store } = context.machine;
  const version =
    parseRosterVersion(target) === undefined
      ? membership.clusterVersion.replace(/\.\d+$/, '')
      : agreedVersion || COMPATIBLE_VERSION_MIN;
  return { header: createResponseHeader(context, store.revision), version };
}
