/**
 * The ownership records of `rosterctl apply`: the hash of what it last saw in each key that it manages. Whoever publishes
 * a release that came from `apply` updates them with the keys.
 */
import { type ByteText, encodeUtf8 } from '../byte-text.ts';
import { sha256 } from '../sha256.ts';
import type { Write } from '../store.ts';

/** The double slash ends the prefix, so that the records of `/a/` do not include those of `/a/b/`. */
export const appliedStart = (name: string, prefix: ByteText): ByteText =>
  `/roster/apply/${encodeUtf8(name)}/${prefix}/`;

/** `hash`: SHA-256 of the value. `written`: false if the key had that value before `apply` first saw it. */
export const appliedText = (hash: string, written: boolean): string => JSON.stringify({ hash, written });

export function recordOwnership(name: string, prefix: ByteText, { key, value }: Write): Write {
  return {
    key: appliedStart(name, prefix) + key.slice(prefix.length),
    value: value === undefined ? undefined : appliedText(sha256(value), true),
  };
}
