/** Who made a change, when and why: what both clients send with writes, and what they return. */

export interface Author {
  /** By the clock of the store's leader. `undefined` if the store has not kept it, or is etcd. */
  readonly time: Date | undefined;
  /** `undefined` if nobody gave a name. */
  readonly name: string | undefined;
  /**
   * - `user`: has logged in, or has a certificate
   * - `claimed`: the name that the client gave itself
   * - `lease`: the store deleted the key because its lease expired
   * - `unknown`: nobody gave a name, or nothing is known of the change
   */
  readonly kind: 'user' | 'claimed' | 'lease' | 'unknown';
  /** Why, if the writer gave a reason. */
  readonly reason: string | undefined;
}

export const UNKNOWN_AUTHOR: Author = { time: undefined, name: undefined, kind: 'unknown', reason: undefined };

/** What a client says of a write. */
export interface Authorship {
  readonly author?: string | undefined;
  readonly reason?: string | undefined;
}

/** The store's limits in bytes of UTF-8, checked here too because another store would not name the option. */
const FIELDS = {
  author: { header: 'x-roster-author', bytesMax: 128 },
  reason: { header: 'x-roster-reason', bytesMax: 512 },
} as const;
const CONTROL = /[\p{Cc}\p{Surrogate}\u2028\u2029]/u;

/** The metadata of a write. Throws what `refuse` returns if a text is too long or more than one line. */
export function authorshipHeaders(of: Authorship, refuse: (text: string) => Error): Record<string, string> {
  const headers: Record<string, string> = {};
  for (const name of ['author', 'reason'] as const) {
    const text: unknown = of[name];
    if (text === undefined || text === '') continue;
    if (typeof text !== 'string') throw refuse(`${name} must be a string, not ${typeof text}`);
    const { header, bytesMax } = FIELDS[name];
    if (CONTROL.test(text)) throw refuse(`${name} must be a single line of text`);
    const { length } = new TextEncoder().encode(text);
    if (length > bytesMax) throw refuse(`${name} is too long: ${length} bytes (the limit is ${bytesMax})`);
    headers[header] = encodeURIComponent(text);
  }
  return headers;
}
