/**
 * etcdserverpb.Maintenance/Downgrade: validates, enables and cancels a downgrade. The target is either an earlier
 * Roster version, which allows members running that version to join, or an etcd API version, which is validated as in
 * etcd. The latter has no other effect, because Roster's data format does not depend on the etcd version.
 */

import { GrpcStatus, otherError, type RosterError, rosterError } from '../../../core/errors.ts';
import {
  compareRosterVersions,
  FIRST_ROSTER_VERSION,
  parseRosterVersion,
} from '../../../core/membership/roster-versions.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import * as m from '../../../core/wire/messages.ts';
import type { DowngradeTarget } from '../../../core/wire/stored.ts';
import { type Method, type UnaryCallback, unary } from '../../../lib/grpc/call/service.ts';
import { ROSTER_VERSION } from '../../config/version.ts';
import { completeResponse, createResponseHeader, type RpcContext } from './context.ts';

const { VALIDATE, ENABLE, CANCEL } = m.DowngradeAction.values;

export function createDowngradeMethod(context: RpcContext): Method {
  return unary(rpcs.downgrade, (_call, { action, version, force }, done) => {
    const requested = force === true ? { version, force } : { version };
    switch (action) {
      case VALIDATE:
        return validateTarget(context, requested, done, (target) => done(buildResponse(context, target.version)));
      case ENABLE:
        return validateTarget(context, requested, done, (target) => propose(context, target, done));
      case CANCEL:
        return context.node.linearizableRead((error) => {
          if (error !== undefined) done(error);
          else if (context.machine.membership.downgradeTarget === '') done(buildResponse(context));
          else propose(context, { version: '' }, done);
        });
      default:
        return done(otherError(GrpcStatus.UNKNOWN, 'etcdserver: unknown method'));
    }
  });
}

/** `onValid` receives the full target version, such as `3.6.0`. */
function validateTarget(
  context: RpcContext,
  requested: DowngradeTarget,
  done: UnaryCallback<m.DowngradeResponse>,
  onValid: (target: DowngradeTarget) => void,
): void {
  context.node.linearizableRead((error) => {
    const { clusterVersion, downgradeTarget } = context.machine.membership;
    const version = error ?? checkTarget(requested.version, clusterVersion, downgradeTarget !== '');
    if (typeof version !== 'string') return done(version);
    const target = { ...requested, version };
    const refusal = context.machine.checkDowngrade(target, Date.now());
    if (refusal === undefined) onValid(target);
    else done(refusal);
  });
}

/**
 * Returns the full target version, or an error if the target is not allowed. Runs etcd's checks in the same order
 * (EtcdServer.downgradeValidate).
 */
export function checkTarget(version: string, clusterVersion: string, enabled: boolean): string | RosterError {
  const release = parseRosterVersion(version);
  if (release !== undefined) {
    const isEarlier =
      compareRosterVersions(release, FIRST_ROSTER_VERSION) >= 0 && compareRosterVersions(release, ROSTER_VERSION) < 0;
    if (!isEarlier) return rosterError('InvalidDowngradeTargetVersion');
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

function propose(context: RpcContext, downgrade: DowngradeTarget, done: UnaryCallback<m.DowngradeResponse>): void {
  context.node.propose({ downgrade }, (result) => {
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
      : agreedVersion || FIRST_ROSTER_VERSION;
  return { header: createResponseHeader(context, store.revision), version };
}
