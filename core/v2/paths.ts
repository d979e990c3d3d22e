/**
 * Maps v2 API paths to keys. The node `/a/b` is stored at key `/a/b`. Metadata that a key-value pair cannot express is
 * stored in a reserved range, outside any prefix that clients use.
 */
import { type ByteString, byteStringToUtf8, utf8ToByteString } from '../util/bytes.ts';

/** Prefix of the reserved range. */
export const RESERVED_PREFIX: ByteString = '\0roster/v2/';
const DIR_PREFIX: ByteString = `${RESERVED_PREFIX}dir`;
const FILE_PREFIX: ByteString = `${RESERVED_PREFIX}file`;
/** Records how the most recent node was deleted, when the key-value pairs alone do not show it. See record.ts. */
export const LAST_DELETION_KEY: ByteString = `${RESERVED_PREFIX}ended`;

export const ROOT_PATH: ByteString = '/';

/** Maximum number of path components, which bounds recursion. Deeper keys are not exposed as nodes. */
export const DEPTH_MAX = 500;

/**
 * Returns the marker key for directory `path`. Its subdirectories' markers sort right after it, just as its
 * descendants' keys sort after `path/`.
 */
export function toMarkerKey(path: ByteString): ByteString {
  return path === ROOT_PATH ? `${DIR_PREFIX}/` : `${DIR_PREFIX}${path}/`;
}

/** Returns the directory path for marker `key`, or `undefined` if `key` is not a marker. */
export function parseMarkerKey(key: ByteString): ByteString | undefined {
  if (!key.startsWith(`${DIR_PREFIX}/`)) return undefined;
  return key.length === DIR_PREFIX.length + 1 ? ROOT_PATH : key.slice(DIR_PREFIX.length, -1);
}

/** Returns the record key for file `path`. */
export function toFileRecordKey(path: ByteString): ByteString {
  return FILE_PREFIX + path;
}

/** A half-open range. */
export interface Span {
  readonly from: ByteString;
  readonly to: ByteString;
}

/** The range of all keys under directory `path`, excluding the directory itself. */
export function toSubtreeSpan(path: ByteString): Span {
  return path === ROOT_PATH ? { from: ROOT_PATH, to: '0' } : { from: `${path}/`, to: `${path}0` };
}

/** The range of the markers for directory `path` and all its subdirectories. */
export function toMarkerSpan(path: ByteString): Span {
  const { from, to } = toSubtreeSpan(path);
  return { from: DIR_PREFIX + from, to: DIR_PREFIX + to };
}

/** The range of the records for all files under directory `path`. */
export function toFileRecordSpan(path: ByteString): Span {
  const { from, to } = toSubtreeSpan(path);
  return { from: FILE_PREFIX + from, to: FILE_PREFIX + to };
}

/** Removes empty, `.` and `..` components, like Go's path.Clean. The result always has a leading slash. */
export function cleanPath(path: ByteString): ByteString {
  if (isCleanPath(path)) return path;
  const names: string[] = [];
  for (const name of path.split('/')) {
    if (name === '..') names.pop();
    else if (name !== '' && name !== '.') names.push(name);
  }
  return `/${names.join('/')}`;
}

/** Whether `key` is exposed as a v2 node. */
export function isNodeKey(key: ByteString): boolean {
  return key !== ROOT_PATH && isCleanPath(key) && isUtf8(key) && !isTooDeep(key);
}

export function isTooDeep(path: ByteString): boolean {
  if (path.length <= 2 * DEPTH_MAX) return false;
  let depth = 0;
  for (let at = path.indexOf('/'); at >= 0; at = path.indexOf('/', at + 1)) depth++;
  return depth > DEPTH_MAX;
}

function isCleanPath(path: ByteString): boolean {
  if (path.charCodeAt(0) !== 0x2f) return false;
  if (path === ROOT_PATH) return true;
  return !/\/(?:\/|\.{1,2}(?:\/|$)|$)/.test(path);
}

const ASCII_PATTERN = /^[\0-\x7f]*$/;

/** Whether the bytes are valid UTF-8. */
export function isUtf8(bytes: ByteString): boolean {
  return ASCII_PATTERN.test(bytes) || utf8ToByteString(byteStringToUtf8(bytes)) === bytes;
}

/** The parent directory of `path`, which must not be the root. */
export function getParentPath(path: ByteString): ByteString {
  const at = path.lastIndexOf('/');
  return at === 0 ? ROOT_PATH : path.slice(0, at);
}

/** Whether `path` is under directory `ancestor`, at any depth. */
export function isDescendant(path: ByteString, ancestor: ByteString): boolean {
  return ancestor === ROOT_PATH ? path !== ROOT_PATH : path.startsWith(`${ancestor}/`);
}

/**
 * Whether `path` is hidden in a listing of `from` (an ancestor or `path` itself), because a component after `from`
 * starts with `_`.
 */
export function isHidden(path: ByteString, from: ByteString): boolean {
  return path.includes('/_', from === ROOT_PATH ? 0 : from.length);
}

/** Calls `visit` for each ancestor of `path` except the root, outermost first, until it returns false. */
export function visitAncestors(path: ByteString, visit: (ancestor: ByteString) => boolean): void {
  for (let at = path.indexOf('/', 1); at > 0; at = path.indexOf('/', at + 1)) {
    if (!visit(path.slice(0, at))) return;
  }
}

const IN_ORDER_KEY_DIGITS = 20;

/** The path of the file that a POST to directory `dir` creates at `revision`. */
export function buildInOrderPath(dir: ByteString, revision: number): ByteString {
  return `${dir === ROOT_PATH ? '' : dir}/${String(revision).padStart(IN_ORDER_KEY_DIGITS, '0')}`;
}
