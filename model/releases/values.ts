/** Converts between the keys of a configuration and the `values` of a release record. */
import { type ByteText, decodeUtf8, encodeUtf8 } from '../byte-text.ts';
import { BASE64_NAME, type ReleaseRecord } from './release.ts';

/** By full key. */
export type Values = ReadonlyMap<ByteText, ByteText>;

export function encodeValues(values: Values, prefix: ByteText): ReleaseRecord['values'] {
  return Object.fromEntries(
    Array.from(values, ([key, value]) => [
      encodeName(key.slice(prefix.length)),
      decodeUtf8(value) ?? { base64: btoa(value) },
    ]),
  );
}

/** Sorted by key. Empty without a release. */
export function decodeValues(release: ReleaseRecord | undefined, prefix: ByteText): Values {
  const pairs = Object.entries(release?.values ?? {}).map(([name, value]) => {
    return [prefix + decodeName(name), typeof value === 'string' ? encodeUtf8(value) : atob(value.base64)] as const;
  });
  return new Map(pairs.sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** The keys that were added, changed or deleted, sorted. */
export function diffKeys(before: Values, after: Values): ByteText[] {
  return [...new Set([...before.keys(), ...after.keys()])].filter((key) => before.get(key) !== after.get(key)).sort();
}

function encodeName(bytes: ByteText): string {
  const text = decodeUtf8(bytes);
  return text === undefined || text.startsWith(BASE64_NAME) ? BASE64_NAME + btoa(bytes) : text;
}

const decodeName = (name: string): ByteText =>
  name.startsWith(BASE64_NAME) ? atob(name.slice(BASE64_NAME.length)) : encodeUtf8(name);
