/** `?history` and `?authors`: the author, time and reason of key changes, as JSON. */
import { rpcs } from '../../../core/rpc/table.ts';
import { AuthorKind, type AuthorRecord } from '../../../core/wire/history.ts';
import { EventType } from '../../../core/wire/messages.ts';
import type { LocalRpcClient } from '../../../lib/grpc/call/local-rpc-client.ts';
import { badRequest, HttpError } from './errors.ts';
import { encodeKeyField } from './key-value-json.ts';
import type { KvCall } from './kv-call.ts';
import { type AuthorFieldProvider, type ListRequest, prefixRange } from './list.ts';

export const NO_AUTHORS: AuthorFieldProvider = () => ({});

const KINDS: Readonly<Record<number, string>> = Object.fromEntries(
  Object.entries(AuthorKind.values).map(([name, value]) => [value, name.toLowerCase()]),
);

/** Returns null if no author was recorded for the change. */
export function toAuthorJson(author: AuthorRecord | undefined): object | null {
  if (author === undefined || author.time_ms === 0) return null;
  const { time_ms, name, kind, reason, token } = author;
  return {
    time: new Date(time_ms).toISOString(),
    ...(name === '' ? {} : { name }),
    kind: KINDS[kind],
    ...(token === undefined ? {} : { token }),
    ...(reason === '' ? {} : { reason }),
  };
}

/** Lists the changes to a key, or to all keys under a prefix, newest first. */
export async function listChanges(
  localRpcs: LocalRpcClient,
  { call, key, parameters }: ListRequest,
): Promise<Response> {
  const { header, changes, next } = await localRpcs.call(rpcs.changes, call, {
    ...(parameters.flag('prefix') ? prefixRange(key) : { key }),
    limit: parameters.number('limit') ?? 0,
    cursor: parameters.text('cursor') ?? '',
  });
  const entries = changes.map(({ type, key: changed, revision, author }) => ({
    type: type === EventType.values.PUT ? 'put' : 'delete',
    ...encodeKeyField(changed),
    modRevision: revision,
    author: toAuthorJson(author),
  }));
  const list = entries.map((entry) => `\n${JSON.stringify(entry)}`).join();
  const rest = JSON.stringify({ ...(next === '' ? {} : { next }), revision: header!.revision });
  return new Response(`{"changes":[${list}${list === '' ? '' : '\n'}],${rest.slice(1)}\n`, {
    headers: { 'Content-Type': 'application/json' },
  });
}

/** Returns the store revision at `time`, given as Unix milliseconds or an ISO 8601 date. */
export async function findRevisionAt(localRpcs: LocalRpcClient, call: KvCall, time: string): Promise<number> {
  const time_ms = /^\d{1,15}$/.test(time) ? Number(time) : Date.parse(time);
  if (!/^\d{4}-\d\d-\d\d|^\d+$/.test(time) || !(time_ms >= 0)) {
    throw badRequest(
      'BadParameter',
      `parameter "at" has an invalid value: "${time}"`,
      'Use a timestamp such as 2026-12-24T18:00:00Z, or Unix time in milliseconds.',
    );
  }
  const { revision, first_time_ms: first } = await localRpcs.call(rpcs.revisionAt, call, { time_ms });
  if (revision > 0) return revision;
  throw new HttpError(`no history is available for ${new Date(time_ms).toISOString()}`, {
    status: 410,
    code: 'Compacted',
    hint:
      first === 0 || first > time_ms
        ? `History starts ${first === 0 ? 'with the next change' : `at ${new Date(first).toISOString()}`}.`
        : 'The cluster did not record timestamps at that time. Use ?rev instead.',
  });
}
