/**
 * Parses the request target byte by byte into the key after `/kv/` and the query parameters. Uses the raw target,
 * because URL parsing resolves `.` and `..` and would select a different key.
 */
import { type ByteString, utf8ToByteString } from '../../../core/util/bytes.ts';
import { badRequest } from './errors.ts';

/** Prefix of every key path. */
export const KEY_PATH_PREFIX = '/kv/';

export interface RequestTarget {
  /** '' for `/kv/`. */
  readonly key: ByteString;
  /** In request order. Parameters without a value have ''. */
  readonly query: readonly (readonly [name: string, value: ByteString])[];
}

/** Holds the raw target: on the HTTP/1.1 request, or set by the listener for an HTTP/2 stream. */
interface Environment {
  readonly incoming?: { readonly url?: string };
  readonly target?: string;
}

/** Returns the path and query, in raw form if possible, or undefined if the request is not for a key. */
export function readKeyTarget(request: Request, environment: unknown): string | undefined {
  const { incoming, target } = (environment ?? {}) as Environment;
  const sent = incoming?.url ?? target;
  if (sent !== undefined && isKeyTarget(sent)) return sent;
  // The target was absolute, or reaches /kv/ only after `..` is resolved.
  const resolved = request.url.replace(/^[^:]+:\/\/[^/?#]*/, '');
  return isKeyTarget(resolved) ? resolved : undefined;
}

function isKeyTarget(target: string): boolean {
  return target === '/kv' || target.startsWith('/kv?') || target.startsWith(KEY_PATH_PREFIX);
}

/** Returns only the path of the target, for the router. */
export function readKeyPath(request: Request, environment: unknown): string | undefined {
  return readKeyTarget(request, environment)?.split('?', 1)[0];
}

/** Throws a RosterError if the percent-encoding is invalid. */
export function parseTarget(target: string): RequestTarget {
  const at = target.indexOf('?');
  const path = at < 0 ? target : target.slice(0, at);
  const query = (at < 0 ? '' : target.slice(at + 1))
    .split('&')
    .filter((part) => part !== '')
    .map((part) => {
      const equals = part.indexOf('=');
      const name = equals < 0 ? part : part.slice(0, equals);
      return [
        percentDecode(name),
        equals < 0 ? '' : percentDecode(part.slice(equals + 1).replaceAll('+', ' ')),
      ] as const;
    });
  return { key: percentDecode(path.slice(KEY_PATH_PREFIX.length)), query };
}

/** Returns the URL path for `key`. Only the keys `.` and `..` have no path that survives URL parsing. */
export function encodeKeyPath(key: ByteString): string {
  // URL parsing would remove dot segments, so encode the dots and slashes of keys that contain any.
  const dots = /(^|\/)\.{1,2}(?=\/|$)/.test(key);
  const text = key.replace(dots ? /[^A-Za-z0-9_~-]/g : /[^A-Za-z0-9_.~/-]/g, (unit) => {
    return `%${unit.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`;
  });
  return `${KEY_PATH_PREFIX}${text}`;
}

function percentDecode(text: string): ByteString {
  let isInvalid = false;
  const bytes = text.replace(/%(.{0,2})/gs, (_whole, digits: string) => {
    if (/^[0-9a-fA-F]{2}$/.test(digits)) return String.fromCharCode(Number.parseInt(digits, 16));
    isInvalid = true;
    return '';
  });
  if (isInvalid) {
    throw badRequest('BadEncoding', `invalid percent-encoding in "${text}"`, 'Encode a literal percent sign as %25.');
  }
  // A target from the network has one character per byte, but in-process callers may pass any string.
  return /^[\0-\xff]*$/.test(bytes) ? bytes : utf8ToByteString(bytes);
}
