/**
 * What `rosterctl apply` last saw in each key that it manages: keys of the same store, which tell it later what is its own.
 * Programs that publish a release of `apply` for everyone write them with the changed keys.
 */
import type { ByteText, RecordWrite } from './publication.ts';
import type { ReleaseRecord } from './release.ts';
import { bytesOf, valuesByKey } from './released-values.ts';

/** Beginning of all records. The double slash separates the prefix, so that `/a/` does not include `/a/b/`. */
export const appliedStart = (name: string, prefix: ByteText): ByteText => `/roster/apply/${bytesOf(name)}/${prefix}/`;

/** `hash`: SHA-256 of the value. `written`: false if the key had that value before `apply` first saw it. */
export const appliedText = (hash: string, written: boolean): string => JSON.stringify({ hash, written });

/** The records that go with changed keys of the release; undefined stands for a deleted key. Other releases need none. */
export function appliedWrites(
  release: ReleaseRecord,
  prefix: ByteText,
  changes: ReadonlyMap<ByteText, ByteText | undefined>,
): RecordWrite[] {
  const { applied, hashes = {} } = release;
  if (applied === undefined) return [];
  const start = appliedStart(applied, prefix);
  const known = valuesByKey({ values: hashes }, prefix);
  return Array.from(changes).flatMap(([key, value]) => {
    const record = { key: start + key.slice(prefix.length), isHeld: false };
    if (value === undefined) return { ...record, text: undefined };
    const hash = known.get(key);
    return hash === undefined ? [] : { ...record, text: appliedText(hash, true) };
  });
}
