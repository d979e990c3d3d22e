/**
 * Releases of a configuration, which is all keys below a prefix. `rosterctl config publish` writes these records, and
 * clients and the console read them.
 */
import { isObject, isOptionalString, isRecordOf, isString, objectOf } from '../json.ts';

export { CONFIGURATIONS_PREFIX, RELEASES_PREFIX } from './release-keys.ts';

/** Releases that are kept of each configuration. */
export const RELEASES_KEPT = 50;
/** Limit on the size of a {@link ReleaseRecord}. */
export const RELEASE_BYTES_MAX = 512 * 1024;
/** Limit on the keys that one release changes: a transaction of etcd has at most 128 operations. */
export const RELEASE_CHANGES_MAX = 120;

export interface ConfigurationRecord {
  /** The release that everyone runs. */
  readonly release: number;
  /** The one before it; 0 for none. */
  readonly previous: number;
  /** The highest number that was given. */
  readonly last: number;
}

/** Added to the key of a configuration: a {@link CanaryRecord}, while a release is tried on some programs. */
export const CANARY_NAME = 'canary';

export interface CanaryRecord {
  readonly release: number;
  /** Programs take part whose share (client/config/canary.ts) is at most this. */
  readonly upTo?: string;
  /** Or those with all of these labels, of which `instance` is their name. */
  readonly labels?: Readonly<Record<string, string>>;
}

/** Begins the name of a value whose key is not UTF-8, or begins with this text itself. */
export const BASE64_NAME = 'base64:';

/** Text, or any bytes. */
export type ReleasedValue = string | { readonly base64: string };

export interface ReleaseRecord {
  /** Why it was published. */
  readonly message: string;
  /** Who published it, as that client said. */
  readonly by: string;
  /** When, by the clock of that client. */
  readonly at: string;
  /** The release that everyone ran before; 0 for none. */
  readonly on: number;
  /** The earlier release that this one repeats. */
  readonly again?: number;
  /** `--name` of the `rosterctl apply` that it comes from, which has records of its own. Only if it was tried first. */
  readonly applied?: string;
  /** SHA-256 of the values that `apply` has changed, by the rest of their keys: browsers compute none without TLS. */
  readonly hashes?: Readonly<Record<string, ReleasedValue>>;
  /** On how many programs it was tried first, such as `2 of 20`. */
  readonly canary?: string;
  /** How that ended. */
  readonly ended?: 'everyone' | 'back';
  /** All values of the configuration, by the rest of their keys. */
  readonly values: Readonly<Record<string, ReleasedValue>>;
}

/** Returns undefined if `text` is no such record: anybody may write there. */
export function readConfiguration(text: string): ConfigurationRecord | undefined {
  const { release, previous, last } = objectOf(text);
  return isCount(release) && isCount(previous) && isCount(last) ? { release, previous, last } : undefined;
}

/** Returns undefined if `text` is no such record. */
export function readCanary(text: string): CanaryRecord | undefined {
  const { release, upTo, labels } = objectOf(text);
  if (!isCount(release)) return undefined;
  if (typeof upTo === 'string') return { release, upTo };
  return isRecordOf(labels, isString) ? { release, labels: labels as Readonly<Record<string, string>> } : undefined;
}

/** Returns undefined if `text` is no such record. */
export function readRelease(text: string): ReleaseRecord | undefined {
  const { message, by, at, on, again, applied, hashes = {}, canary, ended, values } = objectOf(text);
  if (![message, by].every(isString) || !isString(at) || Number.isNaN(Date.parse(at))) return undefined;
  if (!isCount(on) || (again !== undefined && !isCount(again))) return undefined;
  if (![applied, canary, ended].every(isOptionalString) || !areValues(values) || !areValues(hashes)) return undefined;
  const own = applied === undefined ? {} : { applied, hashes };
  const record = { message, by, at, on, again, ...own, canary, ended, values };
  return Object.fromEntries(
    Object.entries(record).filter(([, value]) => value !== undefined),
  ) as unknown as ReleaseRecord;
}

/** `PREFIX@N` takes up to nine digits. */
const isCount = (value: unknown): value is number =>
  typeof value === 'number' && Number.isInteger(value) && value >= 0 && value < 1e9;

function areValues(values: unknown): boolean {
  return isObject(values) && Object.entries(values).every(([name, value]) => isName(name) && isValue(value));
}

const isName = (name: string): boolean => !name.startsWith(BASE64_NAME) || isBase64(name.slice(BASE64_NAME.length));

const isValue = (value: unknown): boolean =>
  isString(value) || (isObject(value) && isString(value.base64) && isBase64(value.base64));

function isBase64(text: string): boolean {
  try {
    atob(text);
    return true;
  } catch {
    return false;
  }
}
