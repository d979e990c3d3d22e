/** Converts between the keys of a configuration and the `values` of a release record. */
import { type ByteText, decodeUtf8, encodeUtf8 } from '../byte-text.ts';
import { BASE64_NAME_PREFIX, type ReleasedValue, type ReleaseRecord } from './release.ts';

/** Values by full key. */
export type Values = ReadonlyMap<ByteText, ByteText>;

/** Undefined means that the key is missing. */
export interface CanaryChange {
  readonly before: ByteText | undefined;
  readonly value: ByteText | undefined;
}

export function encodeValues(values: Values, prefix: ByteText): ReleaseRecord['values'] {
  return Object.fromEntries(
    Array.from(values, ([key, value]) => [encodeName(key.slice(prefix.length)), encodeValue(value)]),
  );
}

/** Returns the values sorted by key, or an empty map if there is no release. */
export function decodeValues(release: ReleaseRecord | undefined, prefix: ByteText): Values {
  const pairs = Object.entries(release?.values ?? {}).map(([name, value]) => {
    return [prefix + decodeName(name), decodeValue(value)] as const;
  });
  return new Map(pairs.sort(([a], [b]) => (a < b ? -1 : 1)));
}

export function encodeReplacedValues(
  replaced: readonly (readonly [key: ByteText, before: ByteText | undefined])[],
  prefix: ByteText,
): NonNullable<ReleaseRecord['replaces']> {
  return Object.fromEntries(
    replaced.map(([key, before]) => [
      encodeName(key.slice(prefix.length)),
      before === undefined ? null : encodeValue(before),
    ]),
  );
}

/**
 * Lists a canary's changes, sorted by key. A change applies only while its key has the value `before`, so a hotfix
 * takes precedence. `stable` is needed only for records without `replaces`.
 */
export function listCanaryChanges(
  canary: ReleaseRecord,
  stable: ReleaseRecord | undefined,
  prefix: ByteText,
): ReadonlyMap<ByteText, CanaryChange> {
  const values = decodeValues(canary, prefix);
  if (canary.replaces === undefined) {
    const base = decodeValues(stable, prefix);
    return new Map(diffKeys(base, values).map((key) => [key, { before: base.get(key), value: values.get(key) }]));
  }
  const changes = Object.entries(canary.replaces).map(([name, before]) => {
    const key = prefix + decodeName(name);
    return [key, { before: before === null ? undefined : decodeValue(before), value: values.get(key) }] as const;
  });
  return new Map(changes.sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** The keys that were added, changed or deleted, sorted. */
export function diffKeys(before: Values, after: Values): ByteText[] {
  return [...new Set([...before.keys(), ...after.keys()])].filter((key) => before.get(key) !== after.get(key)).sort();
}

const encodeValue = (value: ByteText): ReleasedValue => decodeUtf8(value) ?? { base64: btoa(value) };

const decodeValue = (value: ReleasedValue): ByteText =>
  typeof value === 'string' ? encodeUtf8(value) : atob(value.base64);

function encodeName(bytes: ByteText): string {
  const text = decodeUtf8(bytes);
  return text === undefined || text.startsWith(BASE64_NAME_PREFIX) ? BASE64_NAME_PREFIX + btoa(bytes) : text;
}

const decodeName = (name: string): ByteText =>
  name.startsWith(BASE64_NAME_PREFIX) ? atob(name.slice(BASE64_NAME_PREFIX.length)) : encodeUtf8(name);
