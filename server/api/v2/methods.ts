/**
 * The v2 API operations, as methods that go through the same guard, quota and access table as the RPCs. They are
 * independent of HTTP and are not exposed over gRPC.
 */

import { authorizeV2Read } from '../../../core/auth/authorization.ts';
import { RosterError, rosterError } from '../../../core/errors.ts';
import { type Access, AUTHENTICATED_ACCESS, authorizeV2Request, ROOT_ACCESS } from '../../../core/rpc/access.ts';
import { estimateV2Cost } from '../../../core/rpc/cost.ts';
import { rpc } from '../../../core/rpc/rpc.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { V2StoreError } from '../../../core/v2/errors.ts';
import type { V2Node, V2Result } from '../../../core/v2/node.ts';
import { isDir, isFile } from '../../../core/v2/tree.ts';
import { type MessageType, message } from '../../../core/wire/schema.ts';
import type { V2Request } from '../../../core/wire/stored.ts';
import {
  type CallContext,
  type Method,
  type StreamMethod,
  stream,
  type UnaryCallback,
  type UnaryMethod,
  unary,
} from '../../../lib/grpc/call/service.ts';
import { withAudit } from '../rpc/audit.ts';
import { checkPermission, proposeRequest, type RpcContext } from '../rpc/context.ts';
import { withGuards } from '../rpc/guard.ts';
import { withQuota } from '../rpc/quota.ts';
import { type Reservation, SMALL_READ_BYTES, tooManyReadsError } from '../rpc/read-budget.ts';
import { runInSlices } from '../rpc/slice-pause.ts';
import type { KeyRead, KeyWatch } from './key-request.ts';
import { V2WatchCall, type V2WatchMessage } from './watch.ts';

/** Placeholder message type. It is never encoded, because these RPCs are only called from this directory. */
const internalMessage = <T extends object>() => message('roster.Inner', {}) as MessageType<T>;

/** Ratio of total memory (nodes plus their JSON) to the memory of the nodes alone. */
const JSON_MEMORY_FACTOR = 2;

/** Handlers pass the node being read when they check permissions. */
const READ_ACCESS: Access = { when: 'handler', checkRequest: authorizeV2Read };

const v2Rpcs = {
  read: rpc('/roster.V2/Read', internalMessage<KeyRead>(), internalMessage<V2Read>(), { access: READ_ACCESS }),
  write: rpc('/roster.V2/Write', internalMessage<V2Request>(), internalMessage<V2WriteResult>(), {
    writes: true,
    access: { when: 'handler', checkRequest: authorizeV2Request },
    cost: estimateV2Cost,
  }),
  watch: rpc('/roster.V2/Watch', internalMessage<KeyWatch>(), internalMessage<V2WatchMessage>(), {
    streaming: 'responses',
    access: READ_ACCESS,
  }),
  /** Statistics and member addresses. */
  member: rpc('/roster.V2/Member', internalMessage<object>(), internalMessage<object>(), {
    access: AUTHENTICATED_ACCESS.local,
  }),
  /** Users and roles. */
  admin: rpc('/roster.V2/Admin', internalMessage<object>(), internalMessage<object>(), {
    access: ROOT_ACCESS.confirmed,
  }),
};

export interface V2Methods {
  readonly read: UnaryMethod<KeyRead, V2Read>;
  readonly write: UnaryMethod<V2Request, V2WriteResult>;
  readonly watch: StreamMethod<KeyWatch, V2WatchMessage>;
  /** Requires an authenticated user but no specific permission. */
  readonly member: UnaryMethod<object, object>;
  /** Requires permission to manage users and roles. */
  readonly admin: UnaryMethod<object, object>;
}

export interface V2Read {
  readonly node: V2Node | V2StoreError;
  readonly index: number;
  /** Memory reserved for a large response. Must be released once the response has been written. */
  readonly share: Reservation | undefined;
}

export interface V2WriteResult {
  readonly result: V2Result | V2StoreError;
}

export function createV2Methods(context: RpcContext): V2Methods {
  const done: UnaryMethod['handle'] = (_call, _request, respond) => respond({});
  const guard = <M extends Method>(method: M) =>
    withAudit(context, withGuards(context, withQuota(context, [method])))[0] as M;
  return {
    read: guard(unary(v2Rpcs.read, createReadHandler(context))),
    write: guard(unary(v2Rpcs.write, createWriteHandler(context))),
    watch: guard(stream(v2Rpcs.watch, (call, responder) => new V2WatchCall(context, call, responder))),
    member: guard(unary(v2Rpcs.member, done)),
    admin: guard(unary(v2Rpcs.admin, done)),
  };
}

// ---- reads

function createReadHandler(context: RpcContext): UnaryMethod<KeyRead, V2Read>['handle'] {
  return (call, query, done) => {
    const read = (error?: RosterError) => {
      if (error !== undefined) done(error);
      else if (call.admission === undefined && !context.machine.auth.enabled) readNow(context, call, query, done);
      else authorizeAndRead(context, call, query, done);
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
function authorizeAndRead(context: RpcContext, call: CallContext, query: KeyRead, done: UnaryCallback<V2Read>): void {
  const { path, recursive, asDirectory } = query;
  const authorize = (subtree: boolean, itself: boolean): void =>
    checkPermission(context, call, { path, subtree, itself }, (denial) => {
      if (denial !== undefined) return done(denial);
      const { store } = context.machine;
      const file = isFile(store, path);
      if (!subtree && !file && isDir(store, path)) authorize(true, itself);
      else if (!itself && file) authorize(subtree, true);
      else readNow(context, call, query, done);
    });
  authorize(recursive || asDirectory, !asDirectory);
}

function readNow(context: RpcContext, call: CallContext, query: KeyRead, done: UnaryCallback<V2Read>): void {
  const { machine } = context;
  const reader = machine.openV2Reader(query);
  let share: Reservation | undefined;
  runInSlices(context, () => {
    let error = reader.step();
    const bytes = JSON_MEMORY_FACTOR * reader.bytes;
    if (bytes > SMALL_READ_BYTES) {
      share ??= context.reads.share();
      // Grow in large increments so that most slices need no new reservation.
      if (!share.grow(Math.ceil(bytes / SMALL_READ_BYTES) * SMALL_READ_BYTES)) error ??= tooManyReadsError();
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
    machine.v2Counts.recordRead(!(node instanceof V2StoreError));
    done({ node, index, share });
    return true;
  });
}

// ---- writes

function createWriteHandler(context: RpcContext): UnaryMethod<V2Request, V2WriteResult>['handle'] {
  return (call, request, done) =>
    proposeRequest(context, call, { v2: request }, (result) => {
      if (result instanceof RosterError) done(result);
      else if (result instanceof V2StoreError || call.admission === undefined) done({ result });
      else redactUnreadableValues(context, call, request.path, result, (redacted) => done({ result: redacted }));
    });
}

/** Redacts the previous value, and the value retained by a refresh, if the caller has write but not read permission. */
function redactUnreadableValues(
  context: RpcContext,
  call: CallContext,
  path: ByteString,
  answer: V2Result,
  done: (answer: V2Result) => void,
): void {
  checkPermission(context, call, { path, subtree: false }, (denial) => {
    if (denial === undefined) done(answer);
    else {
      const node = answer.refresh ? { ...answer.node, value: undefined } : answer.node;
      done({ ...answer, node, prevNode: undefined });
    }
  });
}
