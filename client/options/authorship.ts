/** Authorship metadata (author, time and reason) that both clients send with writes and return to callers. */

export interface Author {
  /** Taken from the leader's clock. `undefined` if the store did not retain it or the server is etcd. */
  readonly time: Date | undefined;
  /** `undefined` if no name was provided. */
  readonly name: string | undefined;
  /**
   * - `user`: authenticated by login or certificate
   * - `claimed`: a self-reported, unverified name
   * - `lease`: the store deleted the key because its lease expired
   * - `unknown`: no name was provided, or there is no record of the change
   */
  readonly kind: 'user' | 'claimed' | 'lease' | 'unknown';
  /** The reason for the change, if the writer provided one. */
  readonly reason: string | undefined;
  /** The name of the token that the user authenticated with, if any. */
  readonly token?: string;
}

export const UNKNOWN_AUTHOR: Author = { time: undefined, name: undefined, kind: 'unknown', reason: undefined };

/** The metadata that a client attaches to a write. */
interface Authorship {
  readonly author?: string | undefined;
  readonly reason?: string | undefined;
}

/**
 * The store's limits, in UTF-8 bytes. They are also checked here because other servers would not name the offending
 * option.
 */
const AUTHORSHIP_FIELDS = {
  author: { header: 'x-roster-author', bytesMax: 128 },
  reason: { header: 'x-roster-reason', bytesMax: 512 },
} as const;
const CONTROL_CHARACTERS = /[\p{Cc}\p{Surrogate}\u2028\u2029]/u;

/**
 * Builds the authorship headers for a write. Throws the result of `createError` if a value is too long or spans
 * multiple lines.
 */
export function buildAuthorshipHeaders(
  authorship: Authorship,
  createError: (text: string) => Error,
): Record<string, string> {
  const headers: Record<string, string> = {};
  for (const name of ['author', 'reason'] as const) {
    const text: unknown = authorship[name];
    if (text === undefined || text === '') continue;
    if (typeof text !== 'string') throw createError(`${name} must be a string, not ${typeof text}`);
    const { header, bytesMax } = AUTHORSHIP_FIELDS[name];
    if (CONTROL_CHARACTERS.test(text)) throw createError(`${name} must be a single line of text`);
    const { length } = new TextEncoder().encode(text);
    if (length > bytesMax) throw createError(`${name} is too long: ${length} bytes (the limit is ${bytesMax})`);
    headers[header] = encodeURIComponent(text);
  }
  return headers;
}
