/** `GET /kv/KEY`: returns the raw value with its metadata in headers, or JSON if the client accepts it. */

import { isUtf8 } from 'node:buffer';
import { rpcs } from '../../../core/rpc/table.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import type { KeyValue } from '../../../core/wire/messages.ts';
import type { LocalRpcClient } from '../../../lib/grpc/call/local-rpc-client.ts';
import { type Conditions, formatEtag, matches } from './conditions.ts';
import { HttpError } from './errors.ts';
import { formatLeaseId, toKeyValueJson } from './key-value-json.ts';
import type { KvCall } from './kv-call.ts';
import type { AuthorFieldProvider } from './list.ts';
import type { Parameters } from './parameters.ts';

export interface ReadRequest {
  readonly call: KvCall;
  readonly key: ByteString;
  readonly parameters: Parameters;
  readonly conditions: Conditions;
  readonly json: boolean;
  readonly authors: AuthorFieldProvider;
}

export async function readKey(localRpcs: LocalRpcClient, request: ReadRequest): Promise<Response> {
  const { call, key, parameters, conditions, json, authors } = request;
  const { header, kvs } = await localRpcs.call(rpcs.range, call, {
    key,
    revision: parameters.number('rev') ?? 0,
    serializable: parameters.flag('serializable'),
  });
  const [pair] = kvs;
  const revision = header!.revision;
  const { match, noneMatch } = conditions;
  if (match !== undefined && !matches(match, pair?.mod_revision))
    throw conditionFailedError(pair?.mod_revision, revision);
  if (pair === undefined) {
    throw new HttpError('key not found', {
      status: 404,
      code: 'KeyNotFound',
      hint: 'Create the key with PUT. If the key starts with a slash, use a double slash: /kv//app reads the key /app.',
      details: { revision },
      headers: { 'X-Roster-Revision': `${revision}` },
    });
  }
  const headers = buildKeyHeaders(pair, revision);
  if (noneMatch !== undefined && matches(noneMatch, pair.mod_revision))
    return new Response(null, { status: 304, headers });
  if (json) {
    const body = JSON.stringify({ ...toKeyValueJson(pair), ...authors(pair.mod_revision), revision });
    return new Response(`${body}\n`, { headers: { ...headers, 'Content-Type': 'application/json' } });
  }
  const { value } = pair;
  return new Response(value as Uint8Array<ArrayBuffer>, {
    headers: {
      ...headers,
      'Content-Type': isUtf8(value) ? 'text/plain; charset=utf-8' : 'application/octet-stream',
      'Content-Length': `${value.length}`,
    },
  });
}

/** Builds a 412 error with the key's current revision. `modRevision` is undefined if the key does not exist. */
export function conditionFailedError(modRevision: number | undefined, revision: number): HttpError {
  const text = modRevision === undefined ? 'the key does not exist' : `the key is at revision ${modRevision}`;
  return new HttpError(`condition not met: ${text}`, {
    status: 412,
    code: 'ConditionFailed',
    hint: 'Read the key again to get its current revision, then retry.',
    details: { modRevision: modRevision ?? null, revision },
    headers: {
      'X-Roster-Revision': `${revision}`,
      ...(modRevision === undefined ? {} : { ETag: formatEtag(modRevision) }),
    },
  });
}

function buildKeyHeaders(
  { create_revision, mod_revision, version, lease }: KeyValue,
  revision: number,
): Record<string, string> {
  return {
    ETag: formatEtag(mod_revision),
    'X-Roster-Revision': `${revision}`,
    'X-Roster-Create-Revision': `${create_revision}`,
    'X-Roster-Version': `${version}`,
    ...(lease === 0n ? {} : { 'X-Roster-Lease': formatLeaseId(lease) }),
    // The value can change at any time, and a request with If-None-Match is cheap.
    'Cache-Control': 'no-cache',
    // Stops browsers from rendering a value as a page on this origin.
    'X-Content-Type-Options': 'nosniff',
    Vary: 'Accept',
  };
}
