/** Reads a configuration with its releases. `NAME@3`, as in `/config/web/@3`, is release 3 of a configuration. */
import type { KeyValue } from '../../client/index.ts';
import { prefixRange } from '../../client/key.ts';
import { type ByteString, fromByteString, toByteString, utf8ToText } from '../../core/util/bytes.ts';
import { defaults } from '../../core/wire/binary.ts';
import { KeyValue as KeyValueType, RangeRequest } from '../../core/wire/messages.ts';
import { type Configuration, canaryKey, configurationKey, releaseKey } from '../../model/releases/publication.ts';
import {
  type ConfigurationRecord,
  RELEASES_PREFIX,
  type ReleaseRecord,
  readCanary,
  readConfiguration,
  readRelease,
} from '../../model/releases/release.ts';
import { recordedValues, valuesByKey } from '../../model/releases/released-values.ts';
import { textToByteString } from '../../lib/text/byte-text.ts';
import { CommandError, type Context, Exit } from '../context.ts';
import { folderOf } from '../keys/children.ts';
import { pagesOf } from '../keys/pages.ts';
import { warnOfInvalidRecord } from '../keys/read-records.ts';
import { humanBytes } from '../output/text.ts';
import { shownKey } from '../state/change-text.ts';
import { refuseMistypedRelease } from './mistyped.ts';

/** Limit on the keys and values read of one configuration. Its releases have a lower one. */
const READ_BYTES_MAX = 64 * 1024 * 1024;
const RELEASE_NAME = /^[1-9]\d{0,8}$/;

export interface Place {
  /** With a slash at its end. */
  readonly prefix: ByteString;
  /** Undefined: the keys as they are. */
  readonly release: number | undefined;
}

/** Adds a missing slash at the end. */
export function placeOf(text: string): Place {
  const [, prefix, release] = /^(.*\/)@([1-9]\d{0,8})$/s.exec(text) ?? [];
  if (prefix !== undefined) return { prefix: textToByteString(prefix), release: Number(release) };
  return { prefix: folderOf({ prefix: text, separator: '/' }), release: undefined };
}

export interface Released {
  readonly prefix: ByteString;
  readonly number: number;
  readonly record: ReleaseRecord;
}

/**
 * The release that `text` names, such as `/config/web/@3`. Undefined if it names none: a prefix without releases may
 * have a folder of that name.
 */
export async function releaseAt(context: Context, text: string): Promise<Released | undefined> {
  await refuseMistypedRelease(context, text);
  const { prefix, release } = placeOf(text);
  if (release === undefined || (await configurationOf(context, prefix)).record === undefined) return undefined;
  return { prefix, number: release, record: await releaseOf(context, prefix, release) };
}

export interface ReadConfiguration extends Configuration {
  /** Whether a record is invalid. The next release rewrites the records. */
  readonly isDamaged: boolean;
}

export async function configurationOf(context: Context, prefix: ByteString): Promise<ReadConfiguration> {
  const keys = [configurationKey(prefix), canaryKey(prefix)];
  const success = keys.map((key) => ({ request_range: { ...defaults(RangeRequest), key } }));
  const { header, responses } = await context.client.txn({ success }, context.call);
  const [main, trial] = responses.map(({ response_range }) => response_range!.kvs[0]);
  const record = main === undefined ? undefined : readConfiguration(textOf(main.value));
  const canary = trial === undefined ? undefined : readCanary(textOf(trial.value));
  const invalid = [record === undefined && main, canary === undefined && trial].flatMap((pair) => pair || []);
  for (const { key } of invalid) warnOfInvalidRecord(context, key);
  return {
    prefix,
    record: record ?? (main && (await rebuildRecord(context, prefix, header!.revision))),
    isDamaged: invalid.length > 0,
    recordRevision: main?.mod_revision ?? 0,
    canary,
    canaryRevision: trial?.mod_revision ?? 0,
    revision: header!.revision,
  };
}

/** Derives the record of a configuration from its stored releases. */
export async function rebuildRecord(
  context: Context,
  prefix: ByteString,
  revision: number,
): Promise<ConfigurationRecord> {
  const releases = await releasesOf(context, prefix, revision);
  const promoted = releases.filter(([, { canary, ended }]) => canary === undefined || ended === 'everyone');
  const [release = 0, previous = 0] = promoted.map(([number]) => number);
  return { release, previous, last: await lastStoredRelease(context, prefix, revision) };
}

/** The highest number under which a release is stored, readable or not; 0 for none. */
export async function lastStoredRelease(context: Context, prefix: ByteString, revision: number): Promise<number> {
  const start = RELEASES_PREFIX + prefix;
  const range = prefixRange(fromByteString(start));
  let last = 0;
  for await (const { kvs } of pagesOf(context.client, range, revision, context.call, { keys_only: true })) {
    const names = kvs.map(({ key }) => key.slice(start.length));
    last = Math.max(last, ...names.filter((name) => RELEASE_NAME.test(name)).map(Number));
  }
  return last;
}

/** All pairs of the configuration, at the revision at which it was read. */
export async function pairsIn(
  context: Context,
  { prefix, revision }: Configuration,
): Promise<Map<ByteString, KeyValue>> {
  const pairs = new Map<ByteString, KeyValue>();
  const range = prefixRange(fromByteString(prefix));
  let bytes = 0;
  for await (const { kvs } of pagesOf(context.client, range, revision, context.call)) {
    for (const pair of kvs) {
      pairs.set(pair.key, pair);
      bytes += pair.key.length + pair.value.length;
    }
    if (bytes > READ_BYTES_MAX) {
      throw new CommandError(`${shownKey(prefix)} has more than ${humanBytes(READ_BYTES_MAX)} of values: too many`);
    }
  }
  return pairs;
}

/** Undefined if the release is not kept, or its record is damaged. */
export async function findRelease(
  context: Context,
  prefix: ByteString,
  release: number,
): Promise<ReleaseRecord | undefined> {
  const [pair] = (await context.client.range({ key: releaseKey(prefix, release) }, context.call)).kvs;
  return pair && readStoredRelease(context, pair);
}

function readStoredRelease(context: Context, { key, value }: KeyValue): ReleaseRecord | undefined {
  const record = readRelease(textOf(value));
  if (record === undefined) warnOfInvalidRecord(context, key);
  return record;
}

/** Rejects with a CommandError if the release is not kept. */
export async function releaseOf(context: Context, prefix: ByteString, release: number): Promise<ReleaseRecord> {
  const record = await findRelease(context, prefix, release);
  if (record !== undefined) return record;
  const kept = (await releasesOf(context, prefix)).map(([number]) => number);
  const name = shownKey(prefix);
  if (kept.length === 0) throw new CommandError(`${name} has no releases yet`, Exit.INVALID_INPUT);
  const range = kept.length === 1 ? `only ${kept[0]} is kept` : `those from ${kept.at(-1)} to ${kept[0]} are kept`;
  throw new CommandError(`${name} has no release ${release}: ${range}`, Exit.INVALID_INPUT);
}

/** All that are kept, newest first. */
export async function releasesOf(
  context: Context,
  prefix: ByteString,
  revision = 0,
): Promise<[number: number, record: ReleaseRecord, pair: KeyValue][]> {
  const found: [number, ReleaseRecord, KeyValue][] = [];
  const start = RELEASES_PREFIX + prefix;
  const range = prefixRange(fromByteString(start));
  for await (const { kvs } of pagesOf(context.client, range, revision, context.call)) {
    for (const pair of kvs) {
      const name = pair.key.slice(start.length);
      const record = RELEASE_NAME.test(name) ? readStoredRelease(context, pair) : undefined;
      if (record !== undefined) found.push([Number(name), record, pair]);
    }
  }
  return found.sort(([a], [b]) => b - a);
}

/** The pairs of a release as if they were in the store, in the order of their keys. */
export function pairsOf(release: ReleaseRecord, prefix: ByteString): KeyValue[] {
  return Array.from(valuesByKey(release, prefix), ([key, value]) => {
    return { ...defaults(KeyValueType), key, value: fromByteString(value) };
  });
}

/** The form of pairs in the record of a release. */
export function valuesOf(
  pairs: Iterable<Pick<KeyValue, 'key' | 'value'>>,
  prefix: ByteString,
): ReleaseRecord['values'] {
  return recordedValues(
    Array.from(pairs, ({ key, value }) => [key, toByteString(value)] as const),
    prefix,
  );
}

const textOf = (value: Uint8Array): string => utf8ToText(value) ?? '';
