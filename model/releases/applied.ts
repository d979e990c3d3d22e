/**
 * Ownership records for `rosterctl apply`: the hash of the value it last saw in each key that it manages. Any client
 * that publishes a release created by `apply` updates these records together with the keys.
 */
import { type ByteText, encodeUtf8 } from '../byte-text.ts';
import { sha256 } from '../sha256.ts';
import { listEntries, readIfPermitted, type Store, type StoreEntry, type Write } from '../store.ts';

const RECORDS_PREFIX = '/roster/apply/';
/** Records for `apply` without --name. Followed by the prefix. */
export const DEFAULT_APPLIED_PREFIX = `${RECORDS_PREFIX}default/`;

/** The double slash ends the prefix, so that the records of `/a/` do not include those of `/a/b/`. */
export const formatAppliedPrefix = (name: string, prefix: ByteText): ByteText =>
  `${RECORDS_PREFIX}${encodeUtf8(name)}/${prefix}/`;

/** This key lists the deleted keys that `apply` once wrote. It is outside the range of the per-key records. */
export const formatPrunedKey = (name: string, prefix: ByteText): ByteText =>
  formatAppliedPrefix(name, prefix).slice(0, -1);

/** `hash` is the value's SHA-256. `written` is false if the key already had that value when `apply` first saw it. */
export const formatAppliedRecord = (hash: string, written: boolean): string => JSON.stringify({ hash, written });

export function buildOwnershipWrite(name: string, prefix: ByteText, { key, value }: Write): Write {
  return {
    key: formatAppliedPrefix(name, prefix) + key.slice(prefix.length),
    value: value === undefined ? undefined : formatAppliedRecord(sha256(value), true),
  };
}

/**
 * Resolves with a predicate for whether a key is unchanged since any `apply` left it, under any name and prefix. A
 * team's publisher can read only the records for `prefix` under the default name.
 */
export async function loadManagedPredicate(store: Store, prefix: ByteText): Promise<(entry: StoreEntry) => boolean> {
  // A record's key has an extra slash wherever the prefix ended.
  const identify = (key: ByteText, record: string): string => record + key.split('/').filter(Boolean).join('/');
  const records =
    (await readIfPermitted(store, listEntries(store, RECORDS_PREFIX))) ??
    (await listEntries(store, DEFAULT_APPLIED_PREFIX + prefix));
  const known = new Set(
    records.map(({ key, value }) => identify(key.slice(key.indexOf('/', RECORDS_PREFIX.length)), value)),
  );
  return ({ key, value }) =>
    [true, false].some((written) => known.has(identify(key, formatAppliedRecord(sha256(value), written))));
}
