/** Pairs of the store as applications see them: text, with the bytes beside it. */
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import type { KeyValue } from '../../core/wire/messages.ts';
import { textOf } from '../kv/key.ts';
import type { Author } from '../options/authorship.ts';

/** A key with its value. */
export interface Entry {
  readonly key: string;
  /** The value as text. Bytes that are not UTF-8 are shown as U+FFFD: use `bytes` for such data. */
  readonly value: string;
  readonly bytes: Uint8Array;
  /** The revision of the store at which the value was written. */
  readonly revision: number;
  /** The revision at which the key was created. */
  readonly createdRevision: number;
  /** How often the key has been written since it was created. */
  readonly version: number;
  /** The lease with which the key disappears. */
  readonly lease: bigint | undefined;
  /** Who wrote the value, when and why: only with the option `authors`. */
  readonly author?: Author;
}

export function entryOf({ key, value, mod_revision, create_revision, version, lease }: KeyValue): Entry {
  return {
    key: byteStringToUtf8(key),
    value: textOf(value),
    bytes: value,
    revision: mod_revision,
    createdRevision: create_revision,
    version,
    lease: lease === 0n ? undefined : lease,
  };
}
