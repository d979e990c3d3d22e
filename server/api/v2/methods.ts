/**
 * The v2 API operations, as methods that go through the same guard, quota and access table as the RPCs. They are
 * independent of HTTP and are not exposed over gRPC.
 */

import { v2ReadNeeds } from '../../../core/auth/needs.ts';
import { RosterError, rosterError } from '../../../core/errors.ts';
import { type Access, ROOT, USER, v2WriteOrReadNeeds } from '../../../core/rpc/access.ts';
import { v2Cost } from '../../../core/rpc/cost.ts';
import { rpc } from '../../../core/rpc/rpc.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { V2Refusal } from '../../../core/v2/errors.ts';
import type { V2Answer, V2Node } from '../../../core/v2/node.ts';
import { isDir, isFile } from '../../../core/v2/tree.ts';
import { type MessageType, message } from '../../../core/wire/schema.ts';
import type { V2Request } from '../../../core/wire/stored.ts';
import {
  type CallContext,
  type Method,
  type StreamMethod,
  stream,
  type UnaryDone,
  type UnaryMethod,
  unary,
} from '../../../lib/grpc/call/service.ts';
import { audited } from '../rpc/audit.ts';
import { permitted, proposed, type RpcContext } from '../rpc/context.ts';
import { guarded } from '../rpc/guard.ts';
import { withinQuota } from '../rpc/quota.ts';
import { type Share, SMALL_READ_BYTES, tooManyReads } from '../rpc/read-budget.ts';
import { inSlices } from '../rpc/slice-pause.ts';
import type { KeyRead, KeyWatch } from './key-request.ts';
import { type V2WatchAnswer, V2WatchCall } from './watch.ts';

/** Placeholder message type. It is never encoded, because these RPCs are only called from this directory. */
const inner = <T extends object>() => message('roster.Inner', {}) as MessageType<T>;

/** Ratio of total memory (nodes plus their JSON) to the memory of the nodes alone. */
const TEXT_FACTOR = 2;

/** Handlers pass the node being read when they check permissions. */
const READS: Access = { when: 'handler', need: v2ReadNeeds };

const v2Rpcs = {
  read: rpc('/roster.V2/Read', inner<KeyRead>(), inner<V2Read>(), { access: READS }),
  write: rpc('/roster.V2/Write', inner<V2Request>(), inner<V2Written>(), {
    writes: true,
    access: { when: 'handler', need: v2WriteOrReadNeeds },
    cost: v2Cost,
  }),
  watch: rpc('/roster.V2/Watch', inner<KeyWatch>(), inner<V2WatchAnswer>(), {
    streaming: 'responses',
    access: READS,
  }),
  /** Statistics and member addresses. */
  member: rpc('/roster.V2/Member', inner<object>(), inner<object>(), { access: USER.local }),
  /** Users and roles. */
  admin: rpc('/roster.V2/Admin', inner<object>(), inner<object>(), { access: ROOT.confirmed }),
};

export interface V2Methods {
  readonly read: UnaryMethod<KeyRead, V2Read>;
  readonly write: UnaryMethod<V2Request, V2Written>;
  readonly watch: StreamMethod<KeyWatch, V2WatchAnswer>;
  /** Requires an authenticated user but no specific permission. */
  readonly member: UnaryMethod<object, object>;
  /** Requires permission to manage users and roles. */
  readonly admin: UnaryMethod<object, object>;
}

export interface V2Read {
  readonly node: V2Node | V2Refusal;
  readonly index: number;
  /** Memory reserved for a large response. Must be released once the response has been written. */
  readonly share: Share | undefined;
}

export interface V2Written {
  readonly result: V2Answer | V2Refusal;
}

export function v2Methods(context: RpcContext): V2Methods {
  const done: UnaryMethod['handle'] = (_call, _request, answer) => answer({});
  const guard = <M extends Method>(method: M) =>
    audited(context, guarded(context, withinQuota(context, [method])))[0] as M;
  return {
    read: guard(unary(v2Rpcs.read, reading(context))),
    write: guard(unary(v2Rpcs.write, writing(context))),
    watch: guard(stream(v2Rpcs.watch, (call, responder) => new V2WatchCall(context, call, responder))),
    member: guard(unary(v2Rpcs.member, done)),
    admin: guard(unary(v2Rpcs.admin, done)),
  };
}

// ---- reads

function reading(context: RpcContext): UnaryMethod<KeyRead, V2Read>['handle'] {
  return (call, query, done) => {
    const read = (error?: RosterError) => {
      if (error !== undefined) done(error);
      else if (call.admission === undefined && !context.machine.auth.enabled) readNow(context, call, query, done);
      else readPermitted(context, call, query, done);
    };
    if (query.quorum) context.node.linearizableRead(read);
    else read();
  };
}

/**
 * Checks the caller's permission, then reads. Listing a directory reveals its contents, so the required permission
 * depends on the node type: `subtree` covers everything under the path, and `itself` covers the key with that exact
 * name. Checks again if the node turns out to be of the other type.
 */
function readPermitted(context: RpcContext, call: CallContext, query: KeyRead, done: UnaryDone<V2Read>): void {
  const { path, recursive, asDirectory } = query;
  const ask = (subtree: boolean, itself: boolean): void =>
    permitted(context, call, { path, subtree, itself }, (refusal) => {
      if (refusal !== undefined) return done(refusal);
      const { store } = context.machine;
      const file = isFile(store, path);
      if (!subtree && !file && isDir(store, path)) ask(true, itself);
      else if (!itself && file) ask(subtree, true);
      else readNow(context, call, query, done);
    });
  ask(recursive || asDirectory, !asDirectory);
}

function readNow(context: RpcContext, call: CallContext, query: KeyRead, done: UnaryDone<V2Read>): void {
  const { machine } = context;
  const reader = machine.v2Reader(query);
  let share: Share | undefined;
  inSlices(context, () => {
    let error = reader.step();
    const bytes = TEXT_FACTOR * reader.bytes;
    if (bytes > SMALL_READ_BYTES) {
      share ??= context.reads.share();
      // Grow in large increments so that most slices need no new reservation.
      if (!share.grow(Math.ceil(bytes / SMALL_READ_BYTES) * SMALL_READ_BYTES)) error ??= tooManyReads();
    }
    // Even a canceled call must get exactly one response.
    if (error !== undefined || (call.cancelled && !reader.done)) {
      reader.close();
      share?.release();
      done(error ?? rosterError('Canceled'));
      return true;
    }
    if (!reader.done) return false;
    const { node, revision: index } = reader;
    machine.v2Counts.read(!(node instanceof V2Refusal));
    done({ node, index, share });
    return true;
  });
}

// ---- writes

function writing(context: RpcContext): UnaryMethod<V2Request, V2Written>['handle'] {
  return (call, request, done) =>
    proposed(context, call, { v2: request }, (result) => {
      if (result instanceof RosterError) done(result);
      else if (result instanceof V2Refusal || call.admission === undefined) done({ result });
      else withoutSecrets(context, call, request.path, result, (shown) => done({ result: shown }));
    });
}

/** Redacts the previous value, and the value retained by a refresh, if the caller has write but not read permission. */
function withoutSecrets(
  context: RpcContext,
  call: CallContext,
  path: ByteString,
  answer: V2Answer,
  done: (answer: V2Answer) => void,
): void {
  permitted(context, call, { path, subtree: false }, (refusal) => {
    if (refusal === undefined) done(answer);
    else {
      const node = answer.refresh ? { ...answer.node, value: undefined } : answer.node;
      done({ ...answer, node, prevNode: undefined });
    }
  });
}
