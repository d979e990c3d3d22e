/**
 * The ownership records of `rosterctl apply`: the hash of what it last saw in each key that it manages. Whoever publishes
 * a release that came from `apply` updates them with the keys.
 */
import { type ByteText, encodeUtf8 } from '../byte-text.ts';
import { sha256 } from '../sha256.ts';
import { type Entry, listEntries, readIfPermitted, type Store, type Write } from '../store.ts';

const RECORDS_PREFIX = '/roster/apply/';
/** The records of `apply` without --name. Followed by the prefix. */
export const DEFAULT_APPLIED_PREFIX = `${RECORDS_PREFIX}default/`;

/** The double slash ends the prefix, so that the records of `/a/` do not include those of `/a/b/`. */
export const appliedStart = (name: string, prefix: ByteText): ByteText =>
  `${RECORDS_PREFIX}${encodeUtf8(name)}/${prefix}/`;

/** Lists the deleted keys that `apply` once wrote. It is outside the range of records that earlier versions read. */
export const prunedKey = (name: string, prefix: ByteText): ByteText => appliedStart(name, prefix).slice(0, -1);

/** `hash`: SHA-256 of the value. `written`: false if the key had that value before `apply` first saw it. */
export const appliedText = (hash: string, written: boolean): string => JSON.stringify({ hash, written });

export function recordOwnership(name: string, prefix: ByteText, { key, value }: Write): Write {
  return {
    key: appliedStart(name, prefix) + key.slice(prefix.length),
    value: value === undefined ? undefined : appliedText(sha256(value), true),
  };
}

/**
 * Resolves with a test of whether a key is as some `apply` left it, under any name and prefix. A team's publisher can read
 * only the records for `prefix` under the default name.
 */
export async function readManagedTest(store: Store, prefix: ByteText): Promise<(entry: Entry) => boolean> {
  // A record's key has an extra slash wherever the prefix ended.
  const identify = (key: ByteText, record: string): string => record + key.split('/').filter(Boolean).join('/');
  const records =
    (await readIfPermitted(store, listEntries(store, RECORDS_PREFIX))) ??
    (await listEntries(store, DEFAULT_APPLIED_PREFIX + prefix));
  const known = new Set(
    records.map(({ key, value }) => identify(key.slice(key.indexOf('/', RECORDS_PREFIX.length)), value)),
  );
  return ({ key, value }) =>
    [true, false].some((written) => known.has(identify(key, appliedText(sha256(value), written))));
}
