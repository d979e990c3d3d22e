/** Key-value pairs in the plain HTTP API's wire format and in their application-facing form. */

import { type Author, UNKNOWN_AUTHOR } from '../options/authorship.ts';

/** A key-value pair and its metadata. */
export interface Entry {
  /** The full key, decoded as UTF-8. */
  readonly key: string;
  /** The value as a string. Invalid UTF-8 is replaced with U+FFFD, so use `bytes` for binary data. */
  readonly value: string;
  /** The value exactly as stored. */
  readonly bytes: Uint8Array;
  /** The store revision at which the value was written. */
  readonly revision: number;
  /** The revision at which the key was created. */
  readonly createdRevision: number;
  /** The number of writes to the key since it was created. */
  readonly version: number;
  /** The write's author, time and reason. Present only if the `authors` option is set. */
  readonly author?: Author;
}

export interface WireKeyValue {
  readonly key: string;
  readonly keyEncoding?: string;
  readonly value?: string;
  readonly valueEncoding?: string;
  readonly createRevision?: number;
  readonly modRevision: number;
  readonly version?: number;
  readonly author?: WireAuthor | null;
}

interface WireAuthor {
  readonly time: string;
  readonly name?: string;
  readonly kind: Author['kind'];
  readonly reason?: string;
  readonly token?: string;
}

export function toEntry(pair: WireKeyValue): Entry {
  const { value = '', valueEncoding, createRevision = 0, modRevision, version = 0 } = pair;
  const bytes = valueEncoding === 'base64' ? fromBase64(value) : new TextEncoder().encode(value);
  return {
    key: decodeKey(pair),
    value: valueEncoding === 'base64' ? new TextDecoder().decode(bytes) : value,
    bytes,
    revision: modRevision,
    createdRevision: createRevision,
    version,
    ...parseAuthorField(pair),
  };
}

/** The store returns null if the author is unknown, and omits the field if authors were not requested. */
export function parseAuthorField({ author }: Pick<WireKeyValue, 'author'>): { author?: Author } {
  if (author === undefined) return {};
  if (author === null) return { author: UNKNOWN_AUTHOR };
  const { time, name, kind, reason, token } = author;
  return { author: { time: new Date(time), name, kind, reason, ...(token && { token }) } };
}

export function decodeKey({ key, keyEncoding }: Pick<WireKeyValue, 'key' | 'keyEncoding'>): string {
  return keyEncoding === 'base64' ? new TextDecoder().decode(fromBase64(key)) : key;
}

function fromBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
}
