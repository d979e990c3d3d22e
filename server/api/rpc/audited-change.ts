/** Extracts the audit log fields of a request: the affected keys and settings, never values or passwords. */
import { type ByteString, fromByteString, prefixEnd, toBase64, utf8ToText } from '../../../core/util/bytes.ts';
import { V2StoreError } from '../../../core/v2/errors.ts';
import {
  type Permission,
  PermissionType,
  type RequestOp,
  type ResponseHeader,
  type ResponseOp,
} from '../../../core/wire/messages.ts';
import type { EnumType, MessageType } from '../../../core/wire/schema.ts';

/** Maximum number of keys per log line. Any additional keys are only counted. */
const KEYS_MAX = 128;
/** Maximum logged key length, in characters. */
const KEY_LENGTH_MAX = 1024;

type KeySpec = string | { prefix: string } | { from: string; to?: string };

export interface AuditedKeys {
  keys?: KeySpec[];
  /** Number of keys omitted from the list. */
  more?: number;
}

/** Fields that may appear in a request or response. The message types share no base type. */
interface AnyRequest {
  key?: ByteString;
  range_end?: ByteString;
  /** Set for transactions. */
  success?: readonly RequestOp[];
  failure?: readonly RequestOp[];
  /** Set for v2 API requests. */
  path?: ByteString;
  create_request?: AnyRequest | undefined;
  perm?: AnyRequest | undefined;
  /** Set for election requests. */
  leader?: AnyRequest | undefined;
  /** For alarms and downgrades, action 0 is read-only. */
  action?: number;
}

interface AnyResponse {
  header?: ResponseHeader | undefined;
  key?: ByteString;
  leader?: AnyRequest | undefined;
  deleted?: number;
  succeeded?: boolean;
  responses?: readonly ResponseOp[];
  result?: { index: number } | V2StoreError;
}

/** Returns the keys and revision of a successful write, or undefined if it changed nothing. */
export function describeChange(request: object, response: object): (AuditedKeys & { revision?: number }) | undefined {
  const { header, deleted, responses, result } = response as AnyResponse;
  if (deleted === 0 || (request as AnyRequest).action === 0 || result instanceof V2StoreError) return undefined;
  if (responses !== undefined && !responses.some(hasWritten)) return undefined;
  const revision = result?.index ?? header?.revision ?? 0;
  return { ...extractKeys(request, response), ...(revision > 0 && { revision }) };
}

function hasWritten({ response_put, response_delete_range, response_txn }: ResponseOp): boolean {
  if (response_txn !== undefined) return response_txn.responses.some(hasWritten);
  return response_put !== undefined || (response_delete_range?.deleted ?? 0) > 0;
}

/** Lists the keys of a request. `response` determines which transaction branch ran and supplies the key of a lock. */
export function extractKeys(request: object, response: object | undefined): AuditedKeys {
  const specs = collectKeySpecs(request as AnyRequest, response as AnyResponse | undefined);
  if (specs.length === 0) return {};
  const more = specs.length - KEYS_MAX;
  return more > 0 ? { keys: specs.slice(0, KEYS_MAX), more } : { keys: specs };
}

function collectKeySpecs(request: AnyRequest, response: AnyResponse | undefined): KeySpec[] {
  const { key, range_end = '', success, failure, path, create_request, perm, leader } = request;
  if (success !== undefined && failure !== undefined) {
    const taken = response === undefined ? [...success, ...failure] : response.succeeded ? success : failure;
    return taken.flatMap((op, i) => collectOpKeySpecs(op, response?.responses?.[i]));
  }
  const inner = create_request ?? perm ?? leader ?? response?.leader;
  if (inner !== undefined) return collectKeySpecs(inner, undefined);
  const name = key ?? path ?? response?.key;
  return name === undefined ? [] : [toKeySpec(name, range_end)];
}

/** Lists only writes, unless the whole transaction was rejected. */
function collectOpKeySpecs(op: RequestOp, response: ResponseOp | undefined): KeySpec[] {
  if (op.request_txn !== undefined) return collectKeySpecs(op.request_txn, response?.response_txn);
  if (op.request_range !== undefined && response !== undefined) return [];
  if (response?.response_delete_range?.deleted === 0) return [];
  const request = op.request_put ?? op.request_delete_range ?? op.request_range;
  return request === undefined ? [] : collectKeySpecs(request, undefined);
}

function toKeySpec(key: ByteString, end: ByteString): KeySpec {
  if (end === '') return formatKey(key);
  if (key === '\0' && end === '\0') return { prefix: '' };
  if (end === prefixEnd(key) && end !== '\0') return { prefix: formatKey(key) };
  return end === '\0' ? { from: formatKey(key) } : { from: formatKey(key), to: formatKey(end) };
}

function formatKey(key: ByteString): string {
  const bytes = fromByteString(key);
  const text = utf8ToText(bytes) ?? `base64:${toBase64(bytes)}`;
  return text.length > KEY_LENGTH_MAX ? `${text.slice(0, KEY_LENGTH_MAX)}...` : text;
}

/** Fields of lease, member, user and role requests that are safe to log. */
const LOGGED_FIELDS: ReadonlySet<string> = new Set(
  'name user pool role ID TTL peerURLs isLearner targetID memberID alarm version revision physical perm force kind ttl_seconds hosts_max reopen issued_before'.split(
    ' ',
  ),
);

/** IDs are logged in hexadecimal, as in rosterctl. A server-assigned lease ID is taken from the response. */
export function extractLoggedFields(
  type: MessageType<object>,
  request: object,
  response: { ID?: bigint } = {},
): { request?: Record<string, unknown> } {
  const settings: Record<string, unknown> = {};
  for (const [name, { kind, enumType }] of Object.entries(type.fields)) {
    const value = (request as Record<string, unknown>)[name] || (name === 'ID' && response.ID);
    if (!LOGGED_FIELDS.has(name) || !value || (Array.isArray(value) && value.length === 0)) continue;
    if (kind === 'key') settings[name] = formatKey(value as ByteString);
    else if (kind === 'message') settings[name] = findEnumName(PermissionType, (value as Permission).permType);
    else if (name === 'TTL') settings[name] = Number(value);
    else if (typeof value === 'bigint') settings[name] = BigInt.asUintN(64, value).toString(16);
    else if (enumType === undefined) settings[name] = value;
    else settings[name] = findEnumName(enumType, value as number);
  }
  return Object.keys(settings).length === 0 ? {} : { request: settings };
}

const findEnumName = ({ values }: EnumType, value: number): string | undefined =>
  Object.entries(values).find(([, number]) => number === value)?.[0];
