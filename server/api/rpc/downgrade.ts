/**
 * etcdserverpb.Maintenance/Downgrade: validates, enables and cancels a downgrade. The target is either an earlier
 * Roster version, which allows members running that version to join, or an etcd API version, which is validated as in
 * etcd. The latter has no other effect, because Roster's data format does not depend on the etcd version.
 */

import { GrpcStatus, otherError, type RosterError, rosterError } from '../../../core/errors.ts';
import { compareReleases, FIRST_RELEASE, parseRelease } from '../../../core/membership/releases.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import * as m from '../../../core/wire/messages.ts';
import { type Method, type UnaryDone, unary } from '../../../lib/grpc/call/service.ts';
import { ROSTER_VERSION } from '../../config/version.ts';
import { completed, header, type RpcContext } from './context.ts';

const { VALIDATE, ENABLE, CANCEL } = m.DowngradeAction.values;

export function downgradeMethod(context: RpcContext): Method {
  return unary(rpcs.downgrade, (_call, { action, version }, done) => {
    switch (action) {
      case VALIDATE:
        return validated(context, version, done, (target) => done(answer(context, target)));
      case ENABLE:
        return validated(context, version, done, (target) => propose(context, target, done));
      case CANCEL:
        return context.node.linearizableRead((error) => {
          if (error !== undefined) done(error);
          else if (context.machine.membership.downgradeTarget === '') done(answer(context));
          else propose(context, '', done);
        });
      default:
        return done(otherError(GrpcStatus.UNKNOWN, 'etcdserver: unknown method'));
    }
  });
}

/** `onValid` receives the full target version, such as `3.6.0`. */
function validated(
  context: RpcContext,
  version: string,
  done: UnaryDone<m.DowngradeResponse>,
  then: (target: string) => void,
): void {
  context.node.linearizableRead((error) => {
    const { clusterVersion, downgradeTarget } = context.machine.membership;
    const target = checkTarget(version, clusterVersion, downgradeTarget !== '');
    if (error !== undefined) done(error);
    else if (typeof target === 'string') then(target);
    else done(target);
  });
}

/**
 * Returns the full target version, or an error if the target is not allowed. Runs etcd's checks in the same order
 * (EtcdServer.downgradeValidate).
 */
export function checkTarget(version: string, clusterVersion: string, enabled: boolean): string | RosterError {
  const release = parseRelease(version);
  if (release !== undefined) {
    const isEarlier = compareReleases(release, FIRST_RELEASE) >= 0 && compareReleases(release, ROSTER_VERSION) < 0;
    if (!isEarlier) return rosterError('InvalidDowngradeTargetVersion');
    return enabled ? rosterError('DowngradeInProcess') : release;
  }
  const wanted = /^(\d+)\.(\d+)(?:\.\d+)?$/.exec(version);
  if (wanted === null) return rosterError('WrongDowngradeVersionFormat');
  const current = /^(\d+)\.(\d+)\./.exec(clusterVersion);
  if (current === null) return rosterError('ClusterVersionUnavailable');
  const isNext = wanted[1] === current[1] && Number(wanted[2]) === Number(current[2]) - 1;
  if (!isNext) return rosterError('InvalidDowngradeTargetVersion');
  return enabled ? rosterError('DowngradeInProcess') : `${Number(wanted[1])}.${Number(wanted[2])}.0`;
}

function propose(context: RpcContext, version: string, done: UnaryDone<m.DowngradeResponse>): void {
  context.node.propose({ downgrade: { version } }, (result) => {
    const refusal = completed(context, result) as RosterError | m.DowngradeResponse;
    done(refusal instanceof Error ? refusal : answer(context));
  });
}

/**
 * Reports the version that all members support: the agreed Roster version when downgrading Roster, otherwise the etcd
 * cluster version.
 */
function answer(context: RpcContext, target = context.machine.membership.downgradeTarget): m.DowngradeResponse {
  const { membership, agreedRelease, store } = context.machine;
  const version =
    parseRelease(target) === undefined
      ? membership.clusterVersion.replace(/\.\d+$/, '')
      : agreedRelease || FIRST_RELEASE;
  return { header: header(context, store.revision), version };
}
