/** `PUT` and `DELETE /kv/...`: accepts raw bodies and responds with JSON. Conditional requests run as transactions. */
import type { Context } from 'hono';
import { rpcs } from '../../../core/rpc/table.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import type { LocalRpcClient } from '../../../lib/grpc/call/local-rpc-client.ts';
import { BodyTooLarge, readBody } from '../http/request-body.ts';
import { buildCompares, type Conditions, formatEtag } from './conditions.ts';
import { badRequest, HttpError } from './errors.ts';
import { encodeKeyField, formatLeaseId, toKeyValueJson } from './key-value-json.ts';
import type { KvCall } from './kv-call.ts';
import { prefixRange } from './list.ts';
import type { Parameters } from './parameters.ts';
import { conditionFailedError } from './read-key.ts';
import type { TtlLeases } from './ttl-leases.ts';

/** A request to modify one key, or all keys under a prefix. */
export interface ChangeRequest {
  readonly call: KvCall;
  readonly key: ByteString;
  readonly parameters: Parameters;
  readonly conditions: Conditions;
}

/** Reads the value of a PUT. Throws a RosterError if it is larger than `bytesMax` (413) or incomplete (400). */
export async function readValue(c: Context, bytesMax: number): Promise<Uint8Array> {
  // Any failure here is a connection error.
  const body = await readBody(c, bytesMax).catch((cause: unknown) => {
    throw new HttpError(
      'the request body is incomplete',
      { status: 400, code: 'BadBody', hint: 'Retry the request.' },
      { cause },
    );
  });
  if (!(body instanceof BodyTooLarge)) return body;
  throw new HttpError(`the value exceeds the limit of ${bytesMax} bytes`, {
    status: 413,
    code: 'RequestTooLarge',
    hint: 'Store a smaller value, or raise --max-request-bytes.',
  });
}

export function putKey(
  localRpcs: LocalRpcClient,
  leases: TtlLeases,
  request: ChangeRequest,
  value: Uint8Array,
): Promise<Response> {
  const { call, key, parameters } = request;
  const ttlSeconds = parameters.number('ttl');
  const leaseParameter = parameters.text('lease');
  if (ttlSeconds !== undefined && leaseParameter !== undefined) {
    throw badRequest(
      'BadParameter',
      'parameters "ttl" and "lease" cannot be combined',
      'Use ?ttl to create a new lease, or ?lease to attach the key to an existing lease.',
    );
  }
  const put = {
    ...createDefaultMessage(m.PutRequest),
    key,
    value,
    lease: leaseParameter === undefined ? 0n : parseLeaseId(leaseParameter),
  };
  return leases.withLeaseCleanup(call, key, () => {
    if (ttlSeconds === undefined) return putOnce(localRpcs, request, put);
    return leases.withLease(call, ttlSeconds, (lease, ttl) => putOnce(localRpcs, request, { ...put, lease }, ttl));
  });
}

async function putOnce(
  localRpcs: LocalRpcClient,
  request: ChangeRequest,
  put: m.PutRequest,
  ttlSeconds?: number,
): Promise<Response> {
  const prev_kv = request.parameters.flag('prev');
  const { header, prev_kv: prev } = await applyConditionally(localRpcs, request, {
    applyUnconditionally: () => localRpcs.call(rpcs.put, request.call, { ...put, prev_kv }),
    op: { request_put: { ...put, prev_kv } },
    answer: ({ response_put }) => response_put!,
  });
  const { revision } = header!;
  const body = {
    ...encodeKeyField(put.key),
    revision,
    ...(put.lease === 0n ? {} : { lease: formatLeaseId(put.lease) }),
    ...(ttlSeconds === undefined ? {} : { ttl: ttlSeconds }),
    ...(prev_kv ? { prev: prev === undefined ? null : toKeyValueJson(prev) } : {}),
  };
  return toJsonResponse(body, { ETag: formatEtag(revision), 'X-Roster-Revision': `${revision}` });
}

export function deleteKey(localRpcs: LocalRpcClient, leases: TtlLeases, request: ChangeRequest): Promise<Response> {
  const { call, key, parameters } = request;
  const prev_kv = parameters.flag('prev');
  const deletion = { ...createDefaultMessage(m.DeleteRangeRequest), key, prev_kv };
  return leases.withLeaseCleanup(call, key, async () => {
    const { header, deleted, prev_kvs } = await applyConditionally(localRpcs, request, {
      applyUnconditionally: () => localRpcs.call(rpcs.deleteRange, call, deletion),
      op: { request_delete_range: deletion },
      answer: ({ response_delete_range }) => response_delete_range!,
    });
    const prev = prev_kvs[0];
    const body = {
      deleted,
      revision: header!.revision,
      ...(prev_kv ? { prev: prev === undefined ? null : toKeyValueJson(prev) } : {}),
    };
    return toJsonResponse(body, { 'X-Roster-Revision': `${header!.revision}` });
  });
}

export async function deletePrefix(
  localRpcs: LocalRpcClient,
  { call, key, parameters, conditions }: ChangeRequest,
): Promise<Response> {
  if (conditions.match !== undefined || conditions.noneMatch !== undefined) {
    throw badRequest(
      'BadHeader',
      'If-Match and If-None-Match require a single key',
      'Remove either the prefix parameter or the header.',
    );
  }
  if (key === '' && !parameters.flag('all')) {
    throw badRequest('BadParameter', 'this request would delete every key in the store', 'Add &all to confirm.');
  }
  const request = { ...createDefaultMessage(m.DeleteRangeRequest), ...prefixRange(key) };
  const { header, deleted } = await localRpcs.call(rpcs.deleteRange, call, request);
  return toJsonResponse({ deleted, revision: header!.revision }, { 'X-Roster-Revision': `${header!.revision}` });
}

interface Change<Res> {
  applyUnconditionally(): Promise<Res>;
  op: m.RequestOp;
  answer(response: m.ResponseOp): Res;
}

/** Applies the change, in a transaction if there are conditions. Rejects with 412 if they are not met. */
async function applyConditionally<Res extends { header?: m.ResponseHeader | undefined }>(
  localRpcs: LocalRpcClient,
  { call, key, conditions }: ChangeRequest,
  { applyUnconditionally, op, answer }: Change<Res>,
): Promise<Res> {
  const compare = buildCompares(key, conditions);
  if (compare.length === 0) return applyUnconditionally();
  const readBack = { ...createDefaultMessage(m.RangeRequest), key, keys_only: true };
  const result = await localRpcs.call(rpcs.txn, call, {
    compare,
    success: [op],
    failure: [{ request_range: readBack }],
  });
  if (result.succeeded) return { ...answer(result.responses[0]!), header: result.header };
  const [kv] = result.responses[0]!.response_range!.kvs;
  throw conditionFailedError(kv?.mod_revision, result.header!.revision);
}

function parseLeaseId(text: string): bigint {
  const id = /^(?:0x)?([0-9a-f]{1,16})$/i.exec(text)?.[1];
  const lease = id === undefined ? 0n : BigInt.asIntN(64, BigInt(`0x${id}`));
  if (lease !== 0n) return lease;
  throw badRequest(
    'BadParameter',
    `parameter "lease" has an invalid value: "${text}"`,
    'Use the hexadecimal lease ID, as printed by rosterctl lease grant.',
  );
}

function toJsonResponse(body: object, headers: Record<string, string>): Response {
  return new Response(`${JSON.stringify(body)}\n`, { headers: { ...headers, 'Content-Type': 'application/json' } });
}
