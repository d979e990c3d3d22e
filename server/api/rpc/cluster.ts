/**
 * etcdserverpb.Cluster: lists and changes the members of the cluster. The leader validates changes
 * (core/membership/rules.ts); other members forward them to it.
 */

import { rosterError } from '../../../core/errors.ts';
import type { ResultOf } from '../../../core/machine/machine.ts';
import { parsePeerUrls } from '../../../core/membership/peer-urls.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { MemberChange } from '../../../core/wire/stored.ts';
import { type Method, unary } from '../../../lib/grpc/call/service.ts';
import { memberId } from '../../config/identity.ts';
import { afterReadIndex, completed, header, proposed, type RpcContext } from './context.ts';

export function clusterMethods(context: RpcContext): Method[] {
  return [add(context), remove(context), update(context), list(context), promote(context)];
}

/**
 * A new member has no name until it starts. Its ID includes the current time, because the same URLs may be added again
 * later.
 */
function add(context: RpcContext): Method {
  return unary(rpcs.memberAdd, (_call, request, done) => {
    const peerURLs = parsePeerUrls(request.peerURLs);
    if (peerURLs === undefined) return done(rosterError('MemberBadURLs'));
    // Like etcd, omit the cluster token from this ID.
    const ID = memberId(peerURLs, '', Math.floor(Date.now() / 1000));
    const { isLearner } = request;
    changed(context, { add: { ID, name: '', peerURLs, clientURLs: [], isLearner } }, done);
  });
}

function remove(context: RpcContext): Method {
  return unary(rpcs.memberRemove, (_call, request, done) => changed(context, { remove: request.ID }, done));
}

function promote(context: RpcContext): Method {
  return unary(rpcs.memberPromote, (_call, request, done) => changed(context, { promote: request.ID }, done));
}

function update(context: RpcContext): Method {
  return unary(rpcs.memberUpdate, (call, request, done) => {
    if (parsePeerUrls(request.peerURLs) === undefined) return done(rosterError('MemberBadURLs'));
    proposed(context, call, { member_update: request }, done);
  });
}

function list(context: RpcContext): Method {
  const read = () => ({ header: header(context, 0), members: context.members() });
  return unary(rpcs.memberList, (call, request, done) =>
    afterReadIndex(context, call, request, !request.linearizable, read, done),
  );
}

function changed<C extends Omit<MemberChange, 'id'>>(
  context: RpcContext,
  change: C,
  done: (result: ResultOf<C>) => void,
): void {
  context.node.changeMembers(change, (result) => done(completed(context, result)));
}
