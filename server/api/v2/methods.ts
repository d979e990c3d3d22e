/**
 * The operations of the v2 API as methods that pass the same guard, quota and access table as the RPCs. Independent of
 * HTTP; not available over gRPC.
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

/** Never encoded: only this folder calls these RPCs. */
const inner = <T extends object>() => message('roster.Inner', {}) as MessageType<T>;

/** Memory of the nodes and their text, compared with that of the nodes alone. */
const TEXT_FACTOR = 2;

/** The handlers name the node that is read when they ask for the permission. */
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
  /** No permission required, only a known user. */
  readonly member: UnaryMethod<object, object>;
  /** Requires permission to manage users and roles. */
  readonly admin: UnaryMethod<object, object>;
}

export interface V2Read {
  readonly node: V2Node | V2Refusal;
  readonly index: number;
  /** Memory of a large response, to be released when it has been written. */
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
 * Reads after checking the caller's permission. Listing a directory reveals what is in it, so the permission depends on
 * what the path is: `subtree` asks for everything below it, `itself` for the key of that name. Checks again if the path
 * turns out to be something else.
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
      // In large steps, because most of the time nothing changes.
      if (!share.grow(Math.ceil(bytes / SMALL_READ_BYTES) * SMALL_READ_BYTES)) error ??= tooManyReads();
    }
    // Even a cancelled call must be answered once.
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

/** Removes the previous value, and a value kept by a refresh, if the caller may write but not read. */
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
