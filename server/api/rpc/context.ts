/**
 * Shared context for RPC handlers: the Raft node, the state machine and this member's identity. Also fills in response
 * headers.
 */

import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { RosterError, rosterError } from '../../../core/errors.ts';
import type { ProposedRequest, ResultOf } from '../../../core/machine/machine.ts';
import type { Node } from '../../../core/node/node.ts';
import type { Member, ResponseHeader } from '../../../core/wire/messages.ts';
import { RequestQueue } from '../../../lib/grpc/call/request-queue.ts';
import type { CallContext, CheckCallback, UnaryCallback } from '../../../lib/grpc/call/service.ts';
import type { AuditSink } from '../../config/audit-log.ts';
import type { Identity } from '../../config/identity.ts';
import type { SpaceQuota } from '../../member/maintenance/quota.ts';
import { SchemaValidator } from '../schemas/schemas.ts';
import { Security } from '../security/security.ts';
import { parseAttribution } from './attribution.ts';
import { ReadBudget } from './read-budget.ts';

export interface RpcContext {
  readonly identity: Identity;
  readonly node: Node;
  readonly machine: StateMachine;
  readonly security: Security;
  readonly schemas: SchemaValidator;
  /** Members of the cluster as known to this member, sorted by ID. */
  members(): Member[];
  /** Whether this member is a learner, which serves only a few RPCs (see guard.ts). */
  isLearner(): boolean;
  readonly limits: RpcLimits;
  /** Aborted on server shutdown to cancel waits that might otherwise never finish. */
  readonly stopping?: AbortSignal;
  /** Memory budget shared by all in-flight reads. */
  readonly reads: ReadBudget;
  /** Reads whose ReadIndex has been confirmed. */
  readonly confirmedReads: RequestQueue;
  /** Number of responses since startup. Large responses pause while this count is increasing (slice-pause.ts). */
  readonly answers: { count: number };
  /** When a client last received a full snapshot, in Unix milliseconds, or 0 if none has since startup. */
  readonly snapshots: { sentAtMs: number };
  /** If unset, the store size is unlimited. */
  readonly quota?: SpaceQuota;
  /** See --audit-log. */
  readonly audit?: AuditSink;
  /** Returns the current contents of --trusted-ca-file. */
  readonly readCaBundle?: () => string;
}

/**
 * gRPC accepts messages this much larger than the request limit, so that the store itself can report the error (etcd:
 * grpcOverheadBytes).
 */
export const GRPC_OVERHEAD_BYTES = 512 * 1024;

export interface RpcLimits {
  maxTxnOps: number;
  maxRequestBytes: number;
  /** Value of --election-timeout. Defaults to etcd's default. */
  electionMs?: number;
}

/** Creates a context whose members come from the state machine. Security defaults to etcd's defaults. */
export function createRpcContext(
  parts: Pick<
    RpcContext,
    'identity' | 'node' | 'machine' | 'limits' | 'quota' | 'audit' | 'stopping' | 'readCaBundle'
  > & {
    security?: Security;
    reads?: ReadBudget;
    confirmedReads?: RequestQueue;
  },
): RpcContext {
  const { membership } = parts.machine;
  return {
    ...parts,
    reads: parts.reads ?? new ReadBudget(),
    confirmedReads: parts.confirmedReads ?? new RequestQueue(),
    answers: { count: 0 },
    snapshots: { sentAtMs: 0 },
    security: parts.security ?? new Security(parts),
    schemas: new SchemaValidator(parts.machine),
    members: () => membership.members,
    isLearner: () => membership.member(parts.identity.memberId)?.isLearner === true,
  };
}

/** A response that may have a header. */
export interface WithHeader {
  header?: ResponseHeader | undefined;
}

/** Creates a response header for this member. `revision` is 0 for calls that do not involve the keyspace. */
export function createResponseHeader(context: RpcContext, revision: number): ResponseHeader {
  const { clusterId, memberId } = context.identity;
  return { cluster_id: clusterId, member_id: memberId, revision, raft_term: context.node.term };
}

/** Adds the cluster ID, member ID and term to the response header. The state machine sets only the revision. */
export function completeResponse<T extends object>(context: RpcContext, result: T | RosterError): T | RosterError {
  context.answers.count++;
  if (result instanceof RosterError) return result;
  const { header: begun } = result as WithHeader;
  if (begun !== undefined) {
    begun.cluster_id = context.identity.clusterId;
    begun.member_id = context.identity.memberId;
    begun.raft_term = context.node.term;
  }
  return result;
}

/**
 * Proposes `request` on behalf of the caller and responds with the result of applying it. The node takes ownership of
 * `request`. Values must conform to the schemas of their prefixes.
 */
export function proposeRequest<R extends ProposedRequest>(
  context: RpcContext,
  call: CallContext,
  request: R,
  done: (result: ResultOf<R>) => void,
): void {
  const pairs = context.schemas.findPairsToCheck(request);
  if (pairs.length === 0) {
    proposeNow(context, call, request, done);
    return;
  }
  const check: CheckCallback = (denied) => {
    if (denied !== undefined) return done(denied);
    context.schemas.check(pairs, (violation) => {
      if (violation !== undefined) done(violation);
      else if (call.cancelled) done(rosterError('Canceled'));
      else proposeNow(context, call, request, done);
    });
  };
  // Check permissions first, so that unauthorized callers can neither learn a schema's rules nor consume time on the
  // validation thread.
  if (call.admission === undefined) check(undefined);
  else call.admission.checkConfirmed((request.put ?? request.txn ?? request.v2)!, check);
}

function proposeNow<R extends ProposedRequest>(
  context: RpcContext,
  call: CallContext,
  request: R,
  done: (result: ResultOf<R>) => void,
): void {
  const signature = parseAttribution(call);
  if (signature instanceof RosterError) {
    done(signature);
    return;
  }
  if (signature !== undefined && context.machine.keepsAuthors) (request as ProposedRequest).signature = signature;
  const respond = (result: ResultOf<R>) => done(completeResponse(context, result));
  if (call.admission !== undefined) call.admission.propose(request, respond);
  else if (!context.machine.auth.enabled) context.node.propose(request, respond);
  else respond(authJustEnabledError());
}

/**
 * Checks the caller's permission for `request`, then responds with the result of `read`. Unless `serializable` is set,
 * waits for a ReadIndex first so that the read sees every write acknowledged before the call.
 */
export function afterReadIndex<Res extends object>(
  context: RpcContext,
  call: CallContext,
  request: object,
  serializable: boolean,
  read: () => Res | RosterError,
  done: UnaryCallback<Res>,
): void {
  const run = (error?: RosterError) => {
    if (error !== undefined) done(error);
    else if (call.cancelled) done(rosterError('Canceled'));
    // Fast path while auth is disabled; the last branch gives the same result.
    else if (call.admission === undefined && !context.machine.auth.enabled) done(completeResponse(context, read()));
    else checkPermission(context, call, request, (denial) => done(denial ?? completeResponse(context, read())));
  };
  if (serializable) run();
  else queueLinearizableRead(context, call, run);
}

/**
 * One ReadIndex can confirm thousands of reads. Running them all in one event loop turn would delay lease renewals,
 * Raft and probes.
 */
export function queueLinearizableRead(
  { node, confirmedReads }: RpcContext,
  call: CallContext,
  run: (error?: RosterError) => void,
): void {
  node.linearizableRead((error) => {
    if (error !== undefined || confirmedReads.admit()) run(error);
    else confirmedReads.add(run, call.requestBytes);
  });
}

/**
 * Checks the caller's permission for `request` against this member's state. `done` runs before that state can change.
 */
export function checkPermission(context: RpcContext, call: CallContext, request: object, done: CheckCallback): void {
  if (call.admission !== undefined) call.admission.check(request, done);
  else done(context.machine.auth.enabled ? authJustEnabledError() : undefined);
}

/** Auth was enabled during the call, so the caller was never identified. The client must retry. */
function authJustEnabledError(): RosterError {
  return rosterError('AuthOldRevision');
}
