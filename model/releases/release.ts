/**
 * Stored release records. A configuration is the set of keys under a prefix, and a release is a numbered copy of their
 * values. Anyone may write to these keys, so each parser returns undefined for an invalid record.
 */
import { type ByteText, decodeUtf8 } from '../byte-text.ts';
import { isObject, isOptionalString, isRecordOf, isString, parseObjectOrEmpty } from '../json.ts';

export interface ConfigurationRecord {
  /** The stable release, whose values were written to the keys. */
  readonly release: number;
  /** The previous stable release; 0 for none. */
  readonly previous: number;
  /** The highest release number assigned so far. */
  readonly last: number;
}

/** Exists while a release is in canary. canary.ts interprets it. */
export interface CanaryRecord {
  readonly release: number;
  /** Selects the instances whose hash is less than or equal to this value. */
  readonly upTo?: string;
  /** Alternatively, selects the instances with all of these labels. The `instance` label matches the instance name. */
  readonly labels?: Readonly<Record<string, string>>;
}

/** Prefix for a base64-encoded name, used when a key is not UTF-8 or itself starts with this prefix. */
export const BASE64_NAME_PREFIX = 'base64:';

export type ReleasedValue = string | { readonly base64: string };

export interface ReleaseRecord {
  readonly message: string;
  /** The author, as claimed by the publishing client. */
  readonly by: string;
  /** ISO 8601, according to that client's clock. */
  readonly at: string;
  /** The stable release at the time; 0 for none. */
  readonly on: number;
  /** The earlier release that this one republishes, usually as a rollback. */
  readonly again?: number;
  /** `--name` of the `rosterctl apply` that started the canary; see applied.ts. */
  readonly applied?: string;
  /** SHA-256 hashes of the values that `apply` changed. Older consoles need them to promote the release. */
  readonly hashes?: Readonly<Record<string, ReleasedValue>>;
  /** The size of the canary, such as `2 of 20`. */
  readonly canary?: string;
  /** Whether the canary was promoted (`everyone`) or aborted (`back`). */
  readonly ended?: 'everyone' | 'back';
  /** During a canary: the values that it replaces, with null for the keys that it adds. A stored canary can lack it. */
  readonly replaces?: Readonly<Record<string, ReleasedValue | null>>;
  /** All values of the configuration, by key relative to the prefix. */
  readonly values: Readonly<Record<string, ReleasedValue>>;
}

export interface Release {
  readonly number: number;
  readonly record: ReleaseRecord;
}

const parseFields = (value: ByteText): Readonly<Record<string, unknown>> => parseObjectOrEmpty(decodeUtf8(value) ?? '');

export function parseConfiguration(value: ByteText): ConfigurationRecord | undefined {
  const { release, previous, last } = parseFields(value);
  return isCount(release) && isCount(previous) && isCount(last) ? { release, previous, last } : undefined;
}

export function parseCanary(value: ByteText): CanaryRecord | undefined {
  const { release, upTo, labels } = parseFields(value);
  if (!isCount(release)) return undefined;
  if (typeof upTo === 'string') return { release, upTo };
  return isRecordOf(labels, isString) ? { release, labels: labels as Readonly<Record<string, string>> } : undefined;
}

export function parseRelease(value: ByteText): ReleaseRecord | undefined {
  const { message, by, at, on, again, applied, hashes = {}, canary, ended, replaces, values } = parseFields(value);
  if (![message, by].every(isString) || !isString(at) || Number.isNaN(Date.parse(at))) return undefined;
  if (!isCount(on) || (again !== undefined && !isCount(again))) return undefined;
  if (![applied, canary, ended].every(isOptionalString) || !isValueMap(values) || !isValueMap(hashes)) return undefined;
  if (replaces !== undefined && !isValueMap(replaces, true)) return undefined;
  const ownership = applied === undefined ? {} : { applied, hashes };
  const record = { message, by, at, on, again, ...ownership, canary, ended, replaces, values };
  return Object.fromEntries(
    Object.entries(record).filter(([, field]) => field !== undefined),
  ) as unknown as ReleaseRecord;
}

/** `PREFIX@N` takes up to nine digits. */
const isCount = (value: unknown): value is number =>
  typeof value === 'number' && Number.isInteger(value) && value >= 0 && value < 1e9;

function isValueMap(values: unknown, allowsNull = false): boolean {
  const isValid = (value: unknown): boolean => isValue(value) || (allowsNull && value === null);
  return isObject(values) && Object.entries(values).every(([name, value]) => isName(name) && isValid(value));
}

const isName = (name: string): boolean =>
  !name.startsWith(BASE64_NAME_PREFIX) || isBase64(name.slice(BASE64_NAME_PREFIX.length));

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

/** False for a canary that is running or was aborted. Republishing such a release is not a rollback. */
export function wasEverStable({ canary, ended }: ReleaseRecord): boolean {
  return canary === undefined || ended === 'everyone';
}
