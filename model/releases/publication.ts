/**
 * How a release is published, for `rosterctl` and the console: which records each step writes, and on which conditions. Both
 * send them as one transaction, together with the changed keys and the condition that nobody has changed those meanwhile.
 */
import {
  CANARY_NAME,
  type CanaryRecord,
  CONFIGURATIONS_PREFIX,
  type ConfigurationRecord,
  RELEASES_KEPT,
  RELEASES_PREFIX,
  type ReleaseRecord,
} from './release.ts';

/** A key or a value with one character for each byte. */
export type ByteText = string;

export const configurationKey = (prefix: ByteText): ByteText => CONFIGURATIONS_PREFIX + prefix;
export const canaryKey = (prefix: ByteText): ByteText => configurationKey(prefix) + CANARY_NAME;
export const releaseKey = (prefix: ByteText, release: number): ByteText => `${RELEASES_PREFIX}${prefix}${release}`;

export interface Configuration {
  /** With a slash at its end. */
  readonly prefix: ByteText;
  /** Undefined: nothing was released yet. */
  readonly record: ConfigurationRecord | undefined;
  /** Of the record; 0 if there is none. */
  readonly recordRevision: number;
  /** Set while a release is tried on some programs. */
  readonly canary: CanaryRecord | undefined;
  readonly canaryRevision: number;
  /** The revision at which all of this was read. */
  readonly revision: number;
}

export interface Condition {
  readonly key: ByteText;
  /** Concerns all keys that begin with `key`. */
  readonly isPrefix: boolean;
  /** Compares the revision of the last change; 0 stands for a key that does not exist. */
  readonly must: 'be absent' | 'be of' | 'not be after';
  readonly revision: number;
}

export interface RecordWrite {
  readonly key: ByteText;
  /** Undefined: the key is deleted. */
  readonly text: string | undefined;
  /** Whether the key ends with the program that publishes, if that has a lease. */
  readonly isHeld: boolean;
}

export interface Publication {
  readonly release: number;
  readonly conditions: readonly Condition[];
  readonly writes: readonly RecordWrite[];
}

export const nextNumber = ({ record }: Pick<Configuration, 'record'>): number => (record?.last ?? 0) + 1;

/** A new release for everyone. */
export function newRelease(configuration: Configuration, release: ReleaseRecord): Publication {
  const { prefix, record, canaryRevision } = configuration;
  const number = nextNumber(configuration);
  const next: ConfigurationRecord = { release: number, previous: record?.release ?? 0, last: number };
  return {
    release: number,
    conditions: asRead(configuration),
    writes: [
      write(configurationKey(prefix), next),
      write(releaseKey(prefix, number), release),
      // A valid canary would have prevented this release, so the record is damaged.
      ...(canaryRevision === 0 ? [] : [deletion(canaryKey(prefix))]),
      ...outdated(configuration, next),
    ],
  };
}

/** A new release for some programs; `release.canary` says for how many. Goes with no changed key. */
export function newCanary(configuration: Configuration, release: ReleaseRecord, canary: CanaryRecord): Publication {
  const { prefix, record } = configuration;
  const number = nextNumber(configuration);
  const next: ConfigurationRecord = { ...record!, last: number };
  return {
    release: number,
    conditions: asRead(configuration),
    writes: [
      write(configurationKey(prefix), next),
      write(releaseKey(prefix, number), release),
      { ...write(canaryKey(prefix), canary), isHeld: true },
      ...outdated(configuration, next),
    ],
  };
}

/** Tries the release on other programs than before. */
export function movedCanary(configuration: Configuration, release: ReleaseRecord, canary: CanaryRecord): Publication {
  const { prefix } = configuration;
  return {
    release: canary.release,
    conditions: asRead(configuration),
    writes: [write(releaseKey(prefix, canary.release), release), { ...write(canaryKey(prefix), canary), isHeld: true }],
  };
}

/**
 * Ends the trial: everyone runs the release, or everyone goes on with the one before. A canary whose record is
 * damaged (`release` is undefined) can still be aborted.
 */
export function endedCanary(
  configuration: Configuration,
  release: ReleaseRecord | undefined,
  ended: 'everyone' | 'back',
): Publication {
  const { prefix, record, canary } = configuration;
  const number = canary!.release;
  const next: ConfigurationRecord = { release: number, previous: record!.release, last: record!.last };
  return {
    release: number,
    conditions: asRead(configuration),
    writes: [
      ...(ended === 'back' ? [] : [write(configurationKey(prefix), next)]),
      ...(release === undefined ? [] : [write(releaseKey(prefix, number), { ...release, ended })]),
      deletion(canaryKey(prefix)),
      ...(ended === 'back' ? [] : outdated(configuration, next)),
    ],
  };
}

/** The configuration must be as it was read. A first release must also be neither in nor around another one. */
function asRead({ prefix, record, recordRevision, canaryRevision, revision }: Configuration): Condition[] {
  const key = configurationKey(prefix);
  const same: Condition[] = [
    { key, isPrefix: false, must: 'be of', revision: recordRevision },
    { key: canaryKey(prefix), isPrefix: false, must: 'be of', revision: canaryRevision },
    { key: prefix, isPrefix: true, must: 'not be after', revision },
  ];
  if (record !== undefined) return same;
  const absent = (other: ByteText, isPrefix: boolean): Condition => {
    return { key: other, isPrefix, must: 'be absent', revision: 0 };
  };
  return [...same, absent(key, true), ...around(prefix).map((other) => absent(configurationKey(other), false))];
}

/** The prefixes that include `prefix`, without `/`, which no configuration can have. */
export function around(prefix: ByteText): ByteText[] {
  const parts = prefix.split('/').slice(0, -2);
  return parts.map((_, i) => `${parts.slice(0, i + 1).join('/')}/`).filter((other) => other !== '/');
}

/**
 * Deletes the releases that `next` no longer keeps: the one that is now too old, and older ones that stayed only because everyone
 * ran them, or would have gone back to them.
 */
function outdated({ prefix, record }: Configuration, { release, previous, last }: ConfigurationRecord): RecordWrite[] {
  const oldest = last - RELEASES_KEPT;
  const candidates = new Set([oldest, record?.release ?? 0, record?.previous ?? 0]);
  return [...candidates]
    .filter((number) => number > 0 && number <= oldest && number !== release && number !== previous)
    .map((number) => deletion(releaseKey(prefix, number)));
}

const write = (key: ByteText, record: object): RecordWrite => ({ key, text: JSON.stringify(record), isHeld: false });
const deletion = (key: ByteText): RecordWrite => ({ key, text: undefined, isHeld: false });
