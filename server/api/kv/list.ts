/**
 * `GET ?prefix`, `?count` and `?children`: lists keys, optionally paginated. Each list is read at a single revision.
 */

import { rosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { type ByteString, prefixEnd } from '../../../core/util/bytes.ts';
import { createDefaultMessage, decode } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import type { MessageType } from '../../../core/wire/schema.ts';
import { type ChunkedReply, isChunkedReply } from '../../../lib/grpc/call/chunked-reply.ts';
import type { LocalRpcClient } from '../../../lib/grpc/call/local-rpc-client.ts';
import type { StreamMethod } from '../../../lib/grpc/call/service.ts';
import {
  buildChildrenRequest,
  type ChildMessage,
  type ChildrenCallRequest,
  type ChildrenPiece,
} from './children-call.ts';
import { encodeCursor, parsePageStart } from './cursor.ts';
import { badRequest } from './errors.ts';
import { encodeKeyField, toKeyValueJson } from './key-value-json.ts';
import type { KvCall } from './kv-call.ts';
import { ListResponder } from './list-responder.ts';
import type { Parameters } from './parameters.ts';
import { encodeKeyPath } from './target.ts';

export interface ListRequest {
  readonly call: KvCall;
  readonly key: ByteString;
  readonly parameters: Parameters;
  readonly authors: AuthorFieldProvider;
  /** Whether to send one line per entry (NDJSON). */
  readonly lines: boolean;
}

/** Returns the key range that covers `prefix`. */
export function prefixRange(prefix: ByteString): { key: ByteString; range_end: ByteString } {
  return { key: prefix === '' ? '\0' : prefix, range_end: prefixEnd(prefix) };
}

export function listPrefix(
  localRpcs: LocalRpcClient,
  { call, key, parameters, authors, lines }: ListRequest,
): Promise<Response> {
  const { revision, from } = parsePageStart(parameters, key);
  const range = prefixRange(key);
  const request: m.RangeRequest = {
    ...createDefaultMessage(m.RangeRequest),
    ...range,
    ...(from === '' ? {} : { key: from }),
    revision,
    limit: parameters.number('limit') ?? 0,
    keys_only: parameters.flag('keys-only'),
    serializable: parameters.flag('serializable'),
    ...parseSortOptions(parameters),
  };
  if (parameters.flag('count')) return countKeys(localRpcs, call, { ...request, count_only: true });
  const byKey = request.sort_target === m.SortTarget.values.KEY && request.sort_order !== m.SortOrder.values.DESCEND;
  if (!byKey && from !== '') {
    throw badRequest(
      'BadParameter',
      'cursors require the list to be sorted by key in ascending order',
      'Remove ?sort and ?order, or remove ?cursor.',
    );
  }
  let end = { more: false, count: 0 };
  let current = 0;
  let lastKey = '';
  const entries = function* ({ kvs, header, more, count: all }: m.RangeResponse) {
    for (const kv of kvs) yield { ...toKeyValueJson(kv, !request.keys_only), ...authors(kv.mod_revision) };
    lastKey = kvs.at(-1)?.key ?? lastKey;
    if (header !== undefined) current = header.revision;
    // The last chunk carries `more` and `count`, but some responses start with the header.
    if (header !== undefined || all > 0) end = { more, count: all };
  };
  const summary = () => {
    const { more, count: all } = end;
    const read = revision > 0 ? revision : current;
    const next = more && byKey ? { next: encodeCursor(read, `${lastKey}\0`) } : {};
    return { count: all, more, ...next, revision: read };
  };
  const format = { name: 'kvs', lines };
  if (!byKey) {
    // Sorting needs the whole range.
    call.takesPieces = true;
    return localRpcs.call<m.RangeRequest, m.RangeResponse | ChunkedReply>(rpcs.range, call, request).then((response) =>
      streamList<m.RangeResponse>({ format, entries, summary }, (responder) => {
        if (isChunkedReply(response)) sendChunks(m.RangeResponse, response, responder);
        else {
          responder.send(response);
          responder.end();
        }
      }),
    );
  }
  return streamList<m.RangeStreamResponse>(
    { format, entries: ({ range_response }) => entries(range_response!), summary },
    (responder) => runListCall(localRpcs.stream(rpcs.rangeStream), call, request, responder),
  );
}

/** Lists the direct children of the key in the path. */
export function listChildren(
  method: StreamMethod<ChildrenCallRequest, ChildrenPiece>,
  { call, key, parameters, lines }: ListRequest,
): Promise<Response> {
  const delimiter = parameters.text('delimiter') ?? '/';
  const prefix = key === '' || key.endsWith(delimiter) ? key : `${key}${delimiter}`;
  const { revision, from } = parsePageStart(parameters, prefix);
  const limit = parameters.number('limit') ?? 0;
  // Request one extra child to find out whether there is another page and where it starts.
  const request = buildChildrenRequest({
    prefix,
    delimiter,
    from,
    revision,
    limit: limit === 0 || limit === Number.MAX_SAFE_INTEGER ? 0 : limit + 1,
    serializable: parameters.flag('serializable'),
  });
  let emitted = 0;
  let next: ByteString | undefined;
  let readRevision = 0;
  const entries = function* (piece: ChildrenPiece) {
    for (const child of piece.children) {
      if (limit > 0 && emitted === limit) next = child.name;
      else {
        emitted++;
        yield toChildJson(child, prefix);
      }
    }
    readRevision = piece.revision;
  };
  const summary = () => ({
    more: next !== undefined,
    ...(next === undefined ? {} : { next: encodeCursor(readRevision, next) }),
    revision: readRevision,
  });
  const format = { name: 'children', lines };
  return streamList<ChildrenPiece>({ format, entries, summary }, (responder) =>
    runListCall(method, call, request, responder),
  );
}

function toChildJson({ name, group, mod_revision, keys }: ChildMessage, prefix: ByteString): object {
  return {
    ...encodeKeyField(name.slice(prefix.length), 'name'),
    ...encodeKeyField(name, group ? 'prefix' : 'key'),
    path: encodeKeyPath(name),
    ...(group ? {} : { modRevision: mod_revision }),
    ...(group && keys >= 0 ? { keys } : {}),
  };
}

async function countKeys(localRpcs: LocalRpcClient, call: KvCall, request: m.RangeRequest): Promise<Response> {
  const { header, count: all } = await localRpcs.call(rpcs.range, call, request);
  const revision = request.revision > 0 ? request.revision : header!.revision;
  const headers = { 'Content-Type': 'application/json' };
  return new Response(`${JSON.stringify({ count: all, revision })}\n`, { headers });
}

function parseSortOptions(parameters: Parameters): Pick<m.RangeRequest, 'sort_order' | 'sort_target'> {
  const { NONE, ASCEND, DESCEND } = m.SortOrder.values;
  const target = (parameters.text('sort') ?? 'key').toUpperCase() as keyof typeof m.SortTarget.values;
  const order = parameters.text('order');
  const sort_order = order === 'desc' ? DESCEND : order === 'asc' || target !== 'KEY' ? ASCEND : NONE;
  return { sort_target: m.SortTarget.values[target], sort_order };
}

function streamList<Res extends object>(
  {
    format,
    entries,
    summary,
  }: { format: { name: string; lines: boolean }; entries: (response: Res) => Iterable<object>; summary: () => object },
  begin: (answer: ListResponder<Res>) => void,
): Promise<Response> {
  return new Promise((resolve, reject) => {
    begin(new ListResponder(format, { entries, summary }, { resolve, reject }));
  });
}

function runListCall<Req extends object, Res extends object>(
  method: StreamMethod<Req, Res>,
  call: KvCall,
  request: Req,
  responder: ListResponder<Res>,
): void {
  const handler = method.open(call, responder);
  const cancel = () => {
    if (responder.isFinished) return;
    handler.cancel();
    responder.end(rosterError('Canceled'));
  };
  responder.onDisconnect = cancel;
  call.onCancel(cancel);
  handler.message(request);
  handler.halfClose();
}

/** Sends each chunk as a separate message. */
function sendChunks<Res extends object>(
  type: MessageType<Res>,
  reply: ChunkedReply,
  responder: ListResponder<Res>,
): void {
  responder.onDrain = () => reply.drained();
  responder.onDisconnect = () => reply.cancel();
  reply.begin({
    write: (piece) => responder.send(decode(type, piece)),
    end: () => responder.end(),
    fail: (error) => responder.end(error),
  });
}

/** Returns the `author` field for the change at a revision, or an empty object if authors were not requested. */
export type AuthorFieldProvider = (revision: number) => { author?: object | null };
