/**
 * Ownership records for `rosterctl apply`: the hash of the value it last saw in each key that it manages. Any client
 * that publishes a release created by `apply` updates these records together with the keys.
 */
import { type ByteText, decodeUtf8, encodeUtf8 } from '../byte-text.ts';
import { isObject, isOptionalString, isString, tryParseJson } from '../json.ts';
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

/** This key lists which keys were applied together. It is outside the range of the per-key records. */
export const formatSourcesKey = (name: string, prefix: ByteText): ByteText => `${formatPrunedKey(name, prefix)}sources`;

/** Size limit for the list of sources. */
export const SOURCES_BYTES_MAX = 256 * 1024;

/** A directory that was applied to a prefix. */
export interface AppliedSource {
  readonly path?: string | undefined;
  readonly keys: readonly ByteText[];
}

/** Drops the sources that exceed the size limit, the last ones first. Returns undefined if none remains. */
export function formatSources(sources: readonly AppliedSource[], prefix: ByteText): ByteText | undefined {
  let bytes = 0;
  const items = sources
    .map(({ path, keys }) => encodeUtf8(JSON.stringify({ path, keys: keys.map((key) => key.slice(prefix.length)) })))
    .filter((item) => {
      bytes += item.length + 1;
      return bytes < SOURCES_BYTES_MAX;
    });
  return items.length === 0 ? undefined : `[${items.join(',')}]`;
}

/** Skips invalid entries. */
export function parseSources(value: ByteText, prefix: ByteText): AppliedSource[] {
  const list = tryParseJson(decodeUtf8(value) ?? '');
  return (Array.isArray(list) ? list : []).filter(isObject).flatMap(({ path, keys }) => {
    if (!isOptionalString(path) || !Array.isArray(keys)) return [];
    return { path, keys: keys.filter(isString).map((key) => prefix + key) };
  });
}

/** Returns the prefixes directly under `prefix` that have ownership records. */
export async function listAppliedSubdirectories(store: Store, name: string, prefix: ByteText): Promise<ByteText[]> {
  const start = formatPrunedKey(name, prefix);
  const records = await listEntries(store, start, { keysOnly: true });
  const directories = records.flatMap(({ key }) => /^([^/]+\/)\//.exec(key.slice(start.length))?.[1] ?? []);
  return Array.from(new Set(directories), (directory) => prefix + directory);
}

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
