/**
 * roster.History: who changed which keys, when and why. Read permission on a key also grants access to its history.
 * Changes are looked up in the index; their authors are stored alongside the key-value pairs.
 */

import { createHeader } from '../../../core/apply/header.ts';
import { GrpcStatus, otherError, RosterError, rosterError } from '../../../core/errors.ts';
import type { ChangesQuery, KeyChange } from '../../../core/mvcc/newest-changes.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { toExclusiveEnd } from '../../../core/util/bytes.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import * as h from '../../../core/wire/history.ts';
import { EventType } from '../../../core/wire/messages.ts';
import { type CallContext, type Method, type UnaryCallback, unary } from '../../../lib/grpc/call/service.ts';
import { afterReadIndex, checkPermission, completeResponse, type RpcContext } from './context.ts';
import { runInSlices } from './slice-pause.ts';

/** Maximum total key size per response. The first key is returned regardless of its size. */
const KEY_BYTES_MAX = 1024 * 1024;
const CURSOR_PATTERN = /^([1-9]\d{0,15})\.(\d{1,10})$/;

export function createHistoryMethods(context: RpcContext): Method[] {
  return [
    unary(rpcs.changes, (call, request, done) => listChanges(context, call, request, done)),
    unary(rpcs.authors, (call, request, done) => {
      if (request.changes.length > h.CHANGES_MAX) {
        const text = `too many changes (${request.changes.length}): the limit is ${h.CHANGES_MAX} per request`;
        return done(otherError(GrpcStatus.INVALID_ARGUMENT, text));
      }
      afterReadIndex(context, call, request, false, () => lookUpAuthors(context, request), done);
    }),
    unary(rpcs.revisionAt, (call, request, done) =>
      afterReadIndex(context, call, request, false, () => findRevisionAt(context, request), done),
    ),
  ];
}

function listChanges(
  context: RpcContext,
  call: CallContext,
  request: h.ChangesRequest,
  done: UnaryCallback<h.ChangesResponse>,
): void {
  const query = parseQuery(request);
  if (query instanceof RosterError) {
    done(query);
    return;
  }
  const search = () => {
    const newest = context.machine.store.searchNewestChanges(query);
    runInSlices(context, () => {
      if (call.cancelled) done(rosterError('Canceled'));
      else if (!newest.step()) return false;
      else done(completeResponse(context, buildChangesResponse(context, newest.take())));
      return true;
    });
  };
  context.node.linearizableRead((error) => {
    if (error !== undefined) done(error);
    else checkPermission(context, call, request, (denial) => (denial === undefined ? search() : done(denial)));
  });
}

function parseQuery({
  key,
  range_end: end,
  limit,
  min_revision,
  cursor,
}: h.ChangesRequest): ChangesQuery | RosterError {
  if (key === '') return rosterError('EmptyKey');
  const [, main, sub] = CURSOR_PATTERN.exec(cursor) ?? [];
  if (cursor !== '' && main === undefined) {
    return otherError(GrpcStatus.INVALID_ARGUMENT, `invalid cursor "${cursor}": use \`next\` from the previous page`);
  }
  return {
    from: key,
    to: toExclusiveEnd(key, end),
    limit: Math.min(limit > 0 ? limit : h.CHANGES_LIMIT_DEFAULT, h.CHANGES_MAX),
    since: min_revision,
    before: main === undefined ? undefined : { main: Number(main), sub: Number(sub) },
  };
}

function buildChangesResponse(
  { machine }: RpcContext,
  { changes: found, more }: { changes: readonly KeyChange[]; more: boolean },
): h.ChangesResponse {
  const { store } = machine;
  let bytes = 0;
  const cutoff = found.findIndex(({ key }, i) => {
    bytes += key.length;
    return i > 0 && bytes > KEY_BYTES_MAX;
  });
  const page = cutoff < 0 ? found : found.slice(0, cutoff);
  const last = page.at(-1);
  const isComplete = !more && page.length === found.length;
  return {
    header: createHeader(store.revision),
    changes: page.map(({ key, main, created }) => ({
      type: created === 0 ? EventType.values.DELETE : EventType.values.PUT,
      key,
      revision: main,
      create_revision: created,
      author: store.authors.find(main) ?? createDefaultMessage(h.AuthorRecord),
    })),
    next: isComplete || last === undefined ? '' : `${last.main}.${last.sub}`,
  };
}

function lookUpAuthors({ machine }: RpcContext, { changes: asked }: h.AuthorsRequest): h.AuthorsResponse {
  const { store } = machine;
  return {
    header: createHeader(store.revision),
    authors: asked.map(({ key, revision }) => {
      const changed = store.findChangeRevision(key, revision);
      return (changed === undefined ? undefined : store.authors.find(changed)) ?? createDefaultMessage(h.AuthorRecord);
    }),
  };
}

function findRevisionAt({ machine }: RpcContext, { time_ms }: h.RevisionAtRequest): h.RevisionAtResponse {
  const { store } = machine;
  const { authors: known, revision: current } = store;
  const from = Math.max(store.compactRevision, 1);
  const first = known.findFirstKnown(from, current);
  const revision = known.revisionAt(time_ms, from, current) ?? 0;
  return {
    header: createHeader(current),
    revision,
    time_ms: known.find(revision)?.time_ms ?? 0,
    first_time_ms: first === undefined ? 0 : known.find(first)!.time_ms,
  };
}
