/**
 * Formats v2 responses as JSON, with etcd's field order and Go's escaping. Large trees are written in chunks so that
 * they do not block other requests.
 */
import { asBuffer, byteStringToUtf8 } from '../../../core/util/bytes.ts';
import type { V2Node, V2Result } from '../../../core/v2/node.ts';
import { ROOT_PATH } from '../../../core/v2/paths.ts';
import { V2Action } from '../../../core/wire/stored.ts';
import type { V2Error } from './errors.ts';

const { SET, CREATE, UPDATE, COMPARE_AND_SWAP, DELETE, COMPARE_AND_DELETE, EXPIRE, NONE } = V2Action.values;

const ACTIONS: Readonly<Record<number, string>> = {
  [NONE]: 'get',
  [SET]: 'set',
  [CREATE]: 'create',
  [UPDATE]: 'update',
  [COMPARE_AND_SWAP]: 'compareAndSwap',
  [DELETE]: 'delete',
  [COMPARE_AND_DELETE]: 'compareAndDelete',
  [EXPIRE]: 'expire',
};

/** Number of characters of a tree written per chunk. */
export const JSON_CHUNK_CHARS = 64 * 1024;

/** Time source for computing TTLs. */
export interface Clock {
  /** Wall clock. */
  readonly nowMs: number;
  /**
   * Returns the remaining TTL in seconds of a v3 lease as known to this member, or undefined if the lease no longer
   * exists.
   */
  leaseSeconds(lease: bigint): number | undefined;
}

/** Whether etcd responds with 201 Created. */
export function isCreated({ action, prevNode }: V2Result): boolean {
  return action === CREATE || (action === SET && prevNode === undefined);
}

/** The output ends with a newline, like all v2 API responses. */
export function formatResult(result: V2Result, clock: Clock, withNodes = true): string {
  const { action, node, prevNode, timeMs } = result;
  let text = `{"action":"${ACTIONS[action]}"`;
  if (withNodes) {
    const at = timeMs === 0 ? clock : { ...clock, nowMs: timeMs };
    text += `,"node":${formatNode(node, at)}`;
    if (prevNode !== undefined) text += `,"prevNode":${formatNode(prevNode, at)}`;
  }
  return `${text}}\n`;
}

/** Formats a read response in chunks of about {@link JSON_CHUNK_CHARS} characters. */
export function* formatReadChunks(node: V2Node, clock: Clock): Generator<string, void> {
  let text = '{"action":"get","node":';
  for (const piece of formatTree(node, clock)) {
    text += piece;
    if (text.length < JSON_CHUNK_CHARS) continue;
    yield text;
    text = '';
  }
  yield `${text}}\n`;
}

/** Whether the response fits in one chunk. */
export function fitsInOneChunk({ nodes }: V2Node): boolean {
  return nodes === undefined || nodes.length === 0;
}

function* formatTree(node: V2Node, clock: Clock): Generator<string, void> {
  const { nodes } = node;
  if (nodes === undefined || nodes.length === 0) {
    yield formatNode(node, clock);
    return;
  }
  yield `${formatHead(node, clock)}"nodes":[`;
  let first = true;
  for (const child of nodes) {
    if (!first) yield ',';
    first = false;
    yield* formatTree(child, clock);
  }
  yield `]${formatTail(node, ',')}`;
}

function formatNode(node: V2Node, clock: Clock): string {
  const head = formatHead(node, clock);
  // Only the root has no index.
  return node.modified === 0 ? `${head.slice(0, -1)}}` : head + formatTail(node, '');
}

/** Formats the fields before "nodes", with a trailing comma. */
function formatHead(node: V2Node, clock: Clock): string {
  const { path, value, dir } = node;
  let text = path === ROOT_PATH ? '{' : `{"key":${quoteJson(byteStringToUtf8(path))},`;
  if (value !== undefined) text += `"value":${quoteJson(asBuffer(value).toString('utf8'))},`;
  if (dir) text += '"dir":true,';
  return node.expiresMs === 0 && node.lease === 0n ? text : text + formatExpiration(node, clock);
}

function formatTail({ modified, created }: V2Node, comma: string): string {
  if (modified === 0) return '}';
  return created === 0
    ? `${comma}"modifiedIndex":${modified}}`
    : `${comma}"modifiedIndex":${modified},"createdIndex":${created}}`;
}

function formatExpiration({ expiresMs, lease }: V2Node, clock: Clock): string {
  let atMs = expiresMs;
  if (atMs === 0) {
    const seconds = clock.leaseSeconds(lease);
    if (seconds === undefined) return '';
    atMs = clock.nowMs + seconds * 1000;
  }
  const ttl = Math.max(0, Math.ceil((atMs - clock.nowMs) / 1000));
  const expiration = `"expiration":"${new Date(atMs).toISOString()}",`;
  return ttl === 0 ? expiration : `${expiration}"ttl":${ttl},`;
}

export function formatV2Error({ code, message, cause, index }: V2Error): string {
  return `{"errorCode":${code},"message":"${message}","cause":${quoteJson(cause)},"index":${index}}\n`;
}

const HTML_UNSAFE_PATTERN = /[<>&\u2028\u2029]/;

/** Quotes a string as Go's JSON encoder does, which makes it safe to embed in HTML. */
export function quoteJson(text: string): string {
  const json = JSON.stringify(text);
  if (!HTML_UNSAFE_PATTERN.test(json)) return json;
  return json.replace(/[<>&\u2028\u2029]/g, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
