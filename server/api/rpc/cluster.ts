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
import { computeMemberId } from '../../config/identity.ts';
import { afterReadIndex, completeResponse, createResponseHeader, proposeRequest, type RpcContext } from './context.ts';

export function createClusterMethods(context: RpcContext): Method[] {
  return [
    createAddMethod(context),
    createRemoveMethod(context),
    createUpdateMethod(context),
    createListMethod(context),
    createPromoteMethod(context),
  ];
}

/**
 * A new member has no name until it starts. Its ID includes the current time, because the same URLs may be added again
 * later.
 */
function createAddMethod(context: RpcContext): Method {
  return unary(rpcs.memberAdd, (_call, request, done) => {
    const peerURLs = parsePeerUrls(request.peerURLs);
    if (peerURLs === undefined) return done(rosterError('MemberBadURLs'));
    // Like etcd, omit the cluster token from this ID.
    const ID = computeMemberId(peerURLs, '', Math.floor(Date.now() / 1000));
    const { isLearner } = request;
    proposeMemberChange(context, { add: { ID, name: '', peerURLs, clientURLs: [], isLearner } }, done);
  });
}

function createRemoveMethod(context: RpcContext): Method {
  return unary(rpcs.memberRemove, (_call, request, done) => proposeMemberChange(context, { remove: request.ID }, done));
}

function createPromoteMethod(context: RpcContext): Method {
  return unary(rpcs.memberPromote, (_call, request, done) =>
    proposeMemberChange(context, { promote: request.ID }, done),
  );
}

function createUpdateMethod(context: RpcContext): Method {
  return unary(rpcs.memberUpdate, (call, request, done) => {
    if (parsePeerUrls(request.peerURLs) === undefined) return done(rosterError('MemberBadURLs'));
    proposeRequest(context, call, { member_update: request }, done);
  });
}

function createListMethod(context: RpcContext): Method {
  const read = () => ({ header: createResponseHeader(context, 0), members: context.members() });
  return unary(rpcs.memberList, (call, request, done) =>
    afterReadIndex(context, call, request, !request.linearizable, read, done),
  );
}

function proposeMemberChange<C extends Omit<MemberChange, 'id'>>(
  context: RpcContext,
  change: C,
  done: (result: ResultOf<C>) => void,
): void {
  context.node.changeMembers(change, (result) => done(completeResponse(context, result)));
}
