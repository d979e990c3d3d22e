/**
 * Ownership records for `rosterctl apply`, which track the last value seen for each managed key. A record lives in the
 * same store and is written in the same transaction as its key, so it stays accurate even if a run is interrupted.
 */

import { createHash } from 'node:crypto';
import type { KeyValue, RequestOp } from '../../../client/index.ts';
import { prefixRange, type RequestRange } from '../../../client/kv/key.ts';
import { readPages } from '../../../client/kv/pages.ts';
import { del, put } from '../../../client/kv/txn.ts';
import { type ByteString, fromByteString } from '../../../core/util/bytes.ts';
import { parseObjectOrEmpty, stringifyScalar } from '../../../model/json.ts';
import { formatAppliedPrefix, formatAppliedRecord } from '../../../model/releases/applied.ts';
import type { KeyEdit } from '../../changes/changes.ts';
import type { Context } from '../../context/context.ts';

export interface OwnershipRecord {
  /** SHA-256 of the value. */
  hash: string;
  /** False if the key already had the desired value when it was first seen. Such keys are never deleted. */
  written: boolean;
  /** The stored record, or undefined for a key that a rollback restored, or that was applied with the parent prefix. */
  pair: KeyValue | undefined;
}

export class OwnershipStore {
  readonly #prefix: ByteString;
  readonly #recordPrefix: ByteString;

  /** `name` distinguishes multiple directories applied to the same prefix. */
  constructor(name: string, prefix: ByteString) {
    this.#prefix = prefix;
    this.#recordPrefix = formatAppliedPrefix(name, prefix);
  }

  get range(): RequestRange {
    return prefixRange(fromByteString(this.#recordPrefix));
  }

  /** Returns the ownership records of the keys under `under`, indexed by managed key. */
  async read(context: Context, revision: number, under = this.#prefix): Promise<Map<ByteString, OwnershipRecord>> {
    const owned = new Map<ByteString, OwnershipRecord>();
    const range = prefixRange(fromByteString(this.#toRecordKey(under)));
    for await (const { kvs } of readPages(context.client, range, { ...context.call, revision })) {
      for (const pair of kvs) {
        owned.set(this.#prefix + pair.key.slice(this.#recordPrefix.length), { ...parseRecord(pair.value), pair });
      }
    }
    return owned;
  }

  /** Builds the record update to include in the same transaction as the change. */
  buildRecordOp({ key, after }: KeyEdit): RequestOp {
    const record = this.#toRecordKey(key);
    if (after === undefined) return del({ key: record });
    return put({ key: record }, encodeRecord(hashValue(after.value), true));
  }

  /** Builds a change that affects only the record. An undefined `hash` deletes the record. */
  buildRecordChange(key: ByteString, before: OwnershipRecord | undefined, hash: string | undefined): KeyEdit {
    const record = this.#toRecordKey(key);
    const value = hash === undefined ? undefined : encodeRecord(hash, before?.written ?? false);
    return { key: record, before: before?.pair, after: value && { key: record, value, lease: 0n } };
  }

  #toRecordKey(key: ByteString): ByteString {
    return this.#recordPrefix + key.slice(this.#prefix.length);
  }
}

export const hashValue = (value: Uint8Array): string => createHash('sha256').update(value).digest('hex');

/** A corrupt record matches no value, so its key is treated as externally modified. */
function parseRecord(value: Uint8Array): Omit<OwnershipRecord, 'pair'> {
  const { hash, written } = parseObjectOrEmpty(Buffer.from(value).toString());
  return { hash: stringifyScalar(hash), written: written === true };
}

const encodeRecord = (hash: string, written: boolean): Uint8Array => Buffer.from(formatAppliedRecord(hash, written));
