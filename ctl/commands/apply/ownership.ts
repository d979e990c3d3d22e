/**
 * The records of `rosterctl apply`: what it last saw in each key that it manages. They are keys of the same store,
 * written in the same transaction as the key, so that they are right even after an interrupted run.
 */

import { createHash } from 'node:crypto';
import type { KeyValue, RequestOp } from '../../../client/index.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { readPages } from '../../../client/kv/pages.ts';
import { del, put } from '../../../client/kv/txn.ts';
import { type ByteString, fromByteString } from '../../../core/util/bytes.ts';
import { objectOf, scalarText } from '../../../model/json.ts';
import { appliedStart, appliedText } from '../../../model/releases/applied.ts';
import type { Change } from '../../changes/changes.ts';
import type { Context } from '../../context/context.ts';

export interface Owned {
  /** SHA-256 of the value. */
  hash: string;
  /** False if the key had the right value already when it was first seen. Such a key is never deleted. */
  written: boolean;
  /** The record itself; undefined for a key that a rollback has restored. */
  pair: KeyValue | undefined;
}

export class Ownership {
  readonly #prefix: ByteString;
  readonly #start: ByteString;

  /** `name` distinguishes several folders that are applied to the same prefix. */
  constructor(name: string, prefix: ByteString) {
    this.#prefix = prefix;
    this.#start = appliedStart(name, prefix);
  }

  /** The records by the key that they are about. */
  async read(context: Context, revision: number): Promise<Map<ByteString, Owned>> {
    const owned = new Map<ByteString, Owned>();
    const range = prefixRange(fromByteString(this.#start));
    for await (const { kvs } of readPages(context.client, range, { ...context.call, revision })) {
      for (const pair of kvs) {
        owned.set(this.#prefix + pair.key.slice(this.#start.length), { ...recordOf(pair.value), pair });
      }
    }
    return owned;
  }

  /** The operation that belongs into the transaction of `change`. */
  recorded({ key, after }: Change): RequestOp {
    const record = this.#keyOf(key);
    if (after === undefined) return del({ key: record });
    return put({ key: record }, content(hashOf(after.value), true));
  }

  /** The change of a record alone. Without a hash, the record is deleted. */
  change(key: ByteString, before: Owned | undefined, hash: string | undefined): Change {
    const record = this.#keyOf(key);
    const value = hash === undefined ? undefined : content(hash, before?.written ?? false);
    return { key: record, before: before?.pair, after: value && { key: record, value, lease: 0n } };
  }

  #keyOf(key: ByteString): ByteString {
    return this.#start + key.slice(this.#prefix.length);
  }
}

export const hashOf = (value: Uint8Array): string => createHash('sha256').update(value).digest('hex');

/** A record that somebody has damaged fits no value, so that its key counts as changed by others. */
function recordOf(value: Uint8Array): Omit<Owned, 'pair'> {
  const { hash, written } = objectOf(Buffer.from(value).toString());
  return { hash: scalarText(hash), written: written === true };
}

const content = (hash: string, written: boolean): Uint8Array => Buffer.from(appliedText(hash, written));
