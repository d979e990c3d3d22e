/** The values of a release, and how they differ from the keys as they are. Keys and values have one character for each byte. */
import { BASE64_NAME, type ReleasedValue, type ReleaseRecord } from './release.ts';

const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();

/** The form of pairs in the record of a release. */
export function recordedValues(
  pairs: Iterable<readonly [key: string, value: string]>,
  prefix: string,
): ReleaseRecord['values'] {
  return Object.fromEntries(
    Array.from(pairs, ([key, value]) => [nameOf(key.slice(prefix.length)), textOf(value) ?? { base64: btoa(value) }]),
  );
}

/** The values by their keys, in the order of the keys. */
export function valuesByKey({ values }: Pick<ReleaseRecord, 'values'>, prefix: string): Map<string, string> {
  const pairs = Object.entries(values).map(([name, value]) => [prefix + bytesOfName(name), bytesOf(value)] as const);
  return new Map(pairs.sort(([a], [b]) => (a < b ? -1 : 1)));
}

export interface Way {
  /** Keys that have to change, in order. */
  readonly changes: readonly string[];
  /** Keys that would, but have another value than in the release that everyone runs. */
  readonly conflicts: readonly string[];
}

type Values<V> = ReadonlyMap<string, V>;
type IsSame<V> = (a: V | undefined, b: V | undefined) => boolean;

/**
 * The way from `released`, which everyone runs, to another release. It leaves alone what both have. With `force`, it also takes
 * back what was changed without a release.
 */
export function wayTo<V>(
  wanted: Values<V>,
  released: Values<V>,
  present: Values<V>,
  { force, isSame }: { force: boolean; isSame: IsSame<V> },
): Way {
  const keys = new Set([...wanted.keys(), ...released.keys(), ...(force ? present.keys() : [])]);
  const differing = [...keys].sort().filter((key) => {
    return (force || !isSame(wanted.get(key), released.get(key))) && !isSame(wanted.get(key), present.get(key));
  });
  const isFree = (key: string) => force || isSame(present.get(key), released.get(key));
  return { changes: differing.filter(isFree), conflicts: differing.filter((key) => !isFree(key)) };
}

/** Keys that were changed without a release, in order. */
export function drifted<V>(released: Values<V>, present: Values<V>, isSame: IsSame<V>): string[] {
  const keys = new Set([...present.keys(), ...released.keys()]);
  return [...keys].filter((key) => !isSame(present.get(key), released.get(key))).sort();
}

function nameOf(bytes: string): string {
  const text = textOf(bytes);
  return text === undefined || text.startsWith(BASE64_NAME) ? BASE64_NAME + btoa(bytes) : text;
}

const bytesOfName = (name: string): string =>
  name.startsWith(BASE64_NAME) ? atob(name.slice(BASE64_NAME.length)) : bytesOf(name);

export function bytesOf(value: ReleasedValue): string {
  if (typeof value !== 'string') return atob(value.base64);
  if (isAscii(value)) return value;
  let bytes = '';
  for (const byte of encoder.encode(value)) bytes += String.fromCharCode(byte);
  return bytes;
}

/** Undefined if the bytes are not UTF-8. */
function textOf(bytes: string): string | undefined {
  if (isAscii(bytes)) return bytes;
  try {
    return strict.decode(Uint8Array.from(bytes, (character) => character.charCodeAt(0)));
  } catch {
    return undefined;
  }
}

/** Such text is its own UTF-8. */
const isAscii = (text: string): boolean => /^[\0-\x7f]*$/.test(text);
