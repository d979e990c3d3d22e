/**
 * Paths of the v2 API and their keys. The node `/a/b` is the key `/a/b`. What a pair cannot express is stored in a
 * reserved range, outside of any prefix that clients use.
 */
import { type ByteString, byteStringToUtf8, utf8ToByteString } from '../util/bytes.ts';

/** Prefix of the reserved range. */
export const RESERVED: ByteString = '\0roster/v2/';
const DIR: ByteString = `${RESERVED}dir`;
const FILE: ByteString = `${RESERVED}file`;
/** How the last deleted node was deleted, where the pairs do not show it: see record.ts. */
export const ENDED_KEY: ByteString = `${RESERVED}ended`;

export const ROOT: ByteString = '/';

/** Limit on the components of a path. Deeper keys are not shown as nodes, which limits the recursion. */
export const DEPTH_MAX = 500;

/** The marker of directory `path`. Markers of its subtree follow it, as the keys of the subtree follow `path/`. */
export function markerKey(path: ByteString): ByteString {
  return path === ROOT ? `${DIR}/` : `${DIR}${path}/`;
}

/** The directory that belongs to marker `key`; `undefined` if `key` is not a marker. */
export function markedPath(key: ByteString): ByteString | undefined {
  if (!key.startsWith(`${DIR}/`)) return undefined;
  return key.length === DIR.length + 1 ? ROOT : key.slice(DIR.length, -1);
}

/** The key of the record for file `path`. */
export function fileKey(path: ByteString): ByteString {
  return FILE + path;
}

/** A half-open range. */
export interface Span {
  readonly from: ByteString;
  readonly to: ByteString;
}

/** All keys below directory `path`, without the directory itself. */
export function below(path: ByteString): Span {
  return path === ROOT ? { from: ROOT, to: '0' } : { from: `${path}/`, to: `${path}0` };
}

/** The markers of directory `path` and of all directories below it. */
export function markersAt(path: ByteString): Span {
  const { from, to } = below(path);
  return { from: DIR + from, to: DIR + to };
}

/** The records of all files below directory `path`. */
export function recordsBelow(path: ByteString): Span {
  const { from, to } = below(path);
  return { from: FILE + from, to: FILE + to };
}

/** `path` without empty, `.` and `..` components, like Go's path.Clean, and always with a leading slash. */
export function cleanPath(path: ByteString): ByteString {
  if (isClean(path)) return path;
  const names: string[] = [];
  for (const name of path.split('/')) {
    if (name === '..') names.pop();
    else if (name !== '' && name !== '.') names.push(name);
  }
  return `/${names.join('/')}`;
}

/** Whether `key` is shown as a node. */
export function isNodeKey(key: ByteString): boolean {
  return key !== ROOT && isClean(key) && isUtf8(key) && !isTooDeep(key);
}

export function isTooDeep(path: ByteString): boolean {
  if (path.length <= 2 * DEPTH_MAX) return false;
  let depth = 0;
  for (let at = path.indexOf('/'); at >= 0; at = path.indexOf('/', at + 1)) depth++;
  return depth > DEPTH_MAX;
}

function isClean(path: ByteString): boolean {
  if (path.charCodeAt(0) !== 0x2f) return false;
  if (path === ROOT) return true;
  return !/\/(?:\/|\.{1,2}(?:\/|$)|$)/.test(path);
}

const ASCII = /^[\0-\x7f]*$/;

/** Whether the bytes are valid UTF-8. */
export function isUtf8(bytes: ByteString): boolean {
  return ASCII.test(bytes) || utf8ToByteString(byteStringToUtf8(bytes)) === bytes;
}

/** The parent directory of `path`, which must not be the root. */
export function parentOf(path: ByteString): ByteString {
  const at = path.lastIndexOf('/');
  return at === 0 ? ROOT : path.slice(0, at);
}

/** Whether `path` is below directory `ancestor`, at any depth. */
export function isBelow(path: ByteString, ancestor: ByteString): boolean {
  return ancestor === ROOT ? path !== ROOT : path.startsWith(`${ancestor}/`);
}

/** Whether `path` is hidden when listed from `from`, its ancestor or itself: a component in between begins with `_`. */
export function isHidden(path: ByteString, from: ByteString): boolean {
  return path.includes('/_', from === ROOT ? 0 : from.length);
}

/** Calls `visit` for each directory above `path` except the root, outermost first, until it returns false. */
export function visitAncestors(path: ByteString, visit: (ancestor: ByteString) => boolean): void {
  for (let at = path.indexOf('/', 1); at > 0; at = path.indexOf('/', at + 1)) {
    if (!visit(path.slice(0, at))) return;
  }
}

const IN_ORDER_DIGITS = 20;

/** The path of the file that a POST to directory `dir` creates at `revision`. */
export function inOrderPath(dir: ByteString, revision: number): ByteString {
  return `${dir === ROOT ? '' : dir}/${String(revision).padStart(IN_ORDER_DIGITS, '0')}`;
}
