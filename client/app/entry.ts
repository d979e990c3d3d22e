/** The application-facing form of a key-value pair: strings, plus the raw bytes of the value. */
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import type { KeyValue } from '../../core/wire/messages.ts';
import { decodeText } from '../kv/key.ts';
import type { Author } from '../options/authorship.ts';

/** A key-value pair and its metadata. */
export interface Entry {
  /** The full key, decoded as UTF-8. In a namespace, it is relative to the namespace's prefix. */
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
  /** The attached lease. The key is deleted when the lease expires or is revoked. */
  readonly lease: bigint | undefined;
  /** The write's author, time and reason. Present only if the `authors` option is set. */
  readonly author?: Author;
}

export function toEntry({ key, value, mod_revision, create_revision, version, lease }: KeyValue): Entry {
  return {
    key: byteStringToUtf8(key),
    value: decodeText(value),
    bytes: value,
    revision: mod_revision,
    createdRevision: create_revision,
    version,
    lease: lease === 0n ? undefined : lease,
  };
}
