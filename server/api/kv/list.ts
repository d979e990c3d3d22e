/**
 * `GET ?prefix`, `?count` and `?children`: lists keys, optionally paginated. Each list is read at a single revision.
 */

import { rosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { type ByteString, prefixEnd } from '../../../core/util/bytes.ts';
import { decode, defaults } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import type { MessageType } from '../../../core/wire/schema.ts';
import type { OwnRpcs } from '../../../lib/grpc/call/own-rpcs.ts';
import { isPieced, type PiecedReply } from '../../../lib/grpc/call/pieced-reply.ts';
import type { StreamMethod } from '../../../lib/grpc/call/service.ts';
import { type ChildMessage, type ChildrenCallRequest, type ChildrenPiece, childrenRequest } from './children-call.ts';
import { cursorOf, placeOf } from './cursor.ts';
import { badRequest } from './errors.ts';
import type { KvCall } from './kv-call.ts';
import { ListAnswer } from './list-answer.ts';
import { keyField, pairJson } from './pair-json.ts';
import type { Parameters } from './parameters.ts';
import { pathOf } from './target.ts';

export interface ListRequest {
  readonly call: KvCall;
  readonly key: ByteString;
  readonly parameters: Parameters;
  readonly authors: AuthorField;
  /** Whether to send one line per entry (NDJSON). */
  readonly lines: boolean;
}

/** Returns the key range that covers `prefix`. */
export function prefixRange(prefix: ByteString): { key: ByteString; range_end: ByteString } {
  return { key: prefix === '' ? '\0' : prefix, range_end: prefixEnd(prefix) };
}

export function listPrefix(own: OwnRpcs, { call, key, parameters, authors, lines }: ListRequest): Promise<Response> {
  const { revision, from } = placeOf(parameters, key);
  const range = prefixRange(key);
  const request: m.RangeRequest = {
    ...defaults(m.RangeRequest),
    ...range,
    ...(from === '' ? {} : { key: from }),
    revision,
    limit: parameters.number('limit') ?? 0,
    keys_only: parameters.flag('keys-only'),
    serializable: parameters.flag('serializable'),
    ...sorting(parameters),
  };
  if (parameters.flag('count')) return count(own, call, { ...request, count_only: true });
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
    for (const kv of kvs) yield { ...pairJson(kv, !request.keys_only), ...authors(kv.mod_revision) };
    lastKey = kvs.at(-1)?.key ?? lastKey;
    if (header !== undefined) current = header.revision;
    // The last chunk carries `more` and `count`, but some responses start with the header.
    if (header !== undefined || all > 0) end = { more, count: all };
  };
  const summary = () => {
    const { more, count: all } = end;
    const read = revision > 0 ? revision : current;
    const next = more && byKey ? { next: cursorOf(read, `${lastKey}\0`) } : {};
    return { count: all, more, ...next, revision: read };
  };
  const format = { name: 'kvs', lines };
  if (!byKey) {
    // Sorting needs the whole range.
    call.takesPieces = true;
    return own.call<m.RangeRequest, m.RangeResponse | PiecedReply>(rpcs.range, call, request).then((response) =>
      streamed<m.RangeResponse>({ format, entries, summary }, (answer) => {
        if (isPieced(response)) sendPieces(m.RangeResponse, response, answer);
        else {
          answer.send(response);
          answer.end();
        }
      }),
    );
  }
  return streamed<m.RangeStreamResponse>(
    { format, entries: ({ range_response }) => entries(range_response!), summary },
    (answer) => run(own.stream(rpcs.rangeStream), call, request, answer),
  );
}

/** Lists the direct children of the key in the path. */
export function listChildren(
  method: StreamMethod<ChildrenCallRequest, ChildrenPiece>,
  { call, key, parameters, lines }: ListRequest,
): Promise<Response> {
  const delimiter = parameters.text('delimiter') ?? '/';
  const prefix = key === '' || key.endsWith(delimiter) ? key : `${key}${delimiter}`;
  const { revision, from } = placeOf(parameters, prefix);
  const limit = parameters.number('limit') ?? 0;
  // Request one extra child to find out whether there is another page and where it starts.
  const request = childrenRequest({
    prefix,
    delimiter,
    from,
    revision,
    limit: limit === 0 || limit === Number.MAX_SAFE_INTEGER ? 0 : limit + 1,
    serializable: parameters.flag('serializable'),
  });
  let given = 0;
  let next: ByteString | undefined;
  let read = 0;
  const entries = function* (piece: ChildrenPiece) {
    for (const child of piece.children) {
      if (limit > 0 && given === limit) next = child.name;
      else {
        given++;
        yield childJson(child, prefix);
      }
    }
    read = piece.revision;
  };
  const summary = () => ({
    more: next !== undefined,
    ...(next === undefined ? {} : { next: cursorOf(read, next) }),
    revision: read,
  });
  const format = { name: 'children', lines };
  return streamed<ChildrenPiece>({ format, entries, summary }, (answer) => run(method, call, request, answer));
}

function childJson({ name, group, mod_revision, keys }: ChildMessage, prefix: ByteString): object {
  return {
    ...keyField(name.slice(prefix.length), 'name'),
    ...keyField(name, group ? 'prefix' : 'key'),
    path: pathOf(name),
    ...(group ? {} : { modRevision: mod_revision }),
    ...(group && keys >= 0 ? { keys } : {}),
  };
}

async function count(own: OwnRpcs, call: KvCall, request: m.RangeRequest): Promise<Response> {
  const { header, count: all } = await own.call(rpcs.range, call, request);
  const revision = request.revision > 0 ? request.revision : header!.revision;
  const headers = { 'Content-Type': 'application/json' };
  return new Response(`${JSON.stringify({ count: all, revision })}\n`, { headers });
}

function sorting(parameters: Parameters): Pick<m.RangeRequest, 'sort_order' | 'sort_target'> {
  const { NONE, ASCEND, DESCEND } = m.SortOrder.values;
  const target = (parameters.text('sort') ?? 'key').toUpperCase() as keyof typeof m.SortTarget.values;
  const order = parameters.text('order');
  const sort_order = order === 'desc' ? DESCEND : order === 'asc' || target !== 'KEY' ? ASCEND : NONE;
  return { sort_target: m.SortTarget.values[target], sort_order };
}

function streamed<Res extends object>(
  {
    format,
    entries,
    summary,
  }: { format: { name: string; lines: boolean }; entries: (response: Res) => Iterable<object>; summary: () => object },
  begin: (answer: ListAnswer<Res>) => void,
): Promise<Response> {
  return new Promise((resolve, reject) => {
    begin(new ListAnswer(format, { entries, summary }, { resolve, reject }));
  });
}

function run<Req extends object, Res extends object>(
  method: StreamMethod<Req, Res>,
  call: KvCall,
  request: Req,
  answer: ListAnswer<Res>,
): void {
  const handler = method.open(call, answer);
  const leave = () => {
    if (answer.over) return;
    handler.cancel();
    answer.end(rosterError('Canceled'));
  };
  answer.onLeave = leave;
  call.onCancel(leave);
  handler.message(request);
  handler.halfClose();
}

/** Sends each chunk as a separate message. */
function sendPieces<Res extends object>(type: MessageType<Res>, reply: PiecedReply, answer: ListAnswer<Res>): void {
  answer.onDrain = () => reply.drained();
  answer.onLeave = () => reply.cancel();
  reply.begin({
    write: (piece) => answer.send(decode(type, piece)),
    end: () => answer.end(),
    fail: (error) => answer.end(error),
  });
}

/** Returns the `author` field for the change at a revision, or an empty object if authors were not requested. */
export type AuthorField = (revision: number) => { author?: object | null };
