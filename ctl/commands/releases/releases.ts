/** Connects rosterctl to model/releases and resolves references such as `/config/web/@3`. */
import type { KeyValue } from '../../../client/index.ts';
import { ClientStore } from '../../../client/kv/model-store.ts';
import { type ByteString, fromByteString } from '../../../core/util/bytes.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { KeyValue as KeyValueType } from '../../../core/wire/messages.ts';
import { textToByteString } from '../../../lib/text/byte-text.ts';
import { type Configuration, ReleaseReader } from '../../../model/releases/reader.ts';
import { type Release, type ReleaseRecord, wasEverStable } from '../../../model/releases/release.ts';
import { getCanaryRelease, getStableRelease } from '../../../model/releases/state.ts';
import { decodeValues } from '../../../model/releases/values.ts';
import type { Store } from '../../../model/store.ts';
import { formatDisplayKey, shellQuoteKey } from '../../changes/change-format.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { ensureTrailingSeparator } from '../../queries/children.ts';
import { warnInvalidRecord } from '../../queries/read-records.ts';
import { rethrowForUser } from './errors.ts';
import { rejectMistypedRelease } from './prefix-typos.ts';

export const openStore = ({ client, call }: Context): Store => new ClientStore(client, call);

export const openReader = (context: Context, store: Store = openStore(context)): ReleaseReader =>
  new ReleaseReader(store, (key) => warnInvalidRecord(context, key));

export interface ConfigRef {
  /** Includes a trailing slash. */
  readonly prefix: ByteString;
  /** Undefined refers to the current keys rather than a release. */
  readonly release: number | undefined;
}

/** Parses `PREFIX` or `PREFIX/@N`, adding a trailing slash to the prefix if needed. */
export function parseConfigRef(text: string): ConfigRef {
  const [, prefix, release] = /^(.*\/)@([1-9]\d{0,8})$/s.exec(text) ?? [];
  if (prefix !== undefined) return { prefix: textToByteString(prefix), release: Number(release) };
  return { prefix: ensureTrailingSeparator({ prefix: text, separator: '/' }), release: undefined };
}

export interface ResolvedRelease extends Release {
  readonly prefix: ByteString;
}

/**
 * Returns undefined if `text` does not refer to a release. A prefix with no releases may contain a directory named
 * `@3`.
 */
export async function resolveRelease(context: Context, text: string): Promise<ResolvedRelease | undefined> {
  await rejectMistypedRelease(context, text);
  const { prefix, release } = parseConfigRef(text);
  if (release === undefined || !(await hasReleases(context, prefix))) return undefined;
  return { prefix, ...(await requireRelease(context, prefix, release)) };
}

export async function hasReleases(context: Context, prefix: ByteString): Promise<boolean> {
  return (await openReader(context).readStatus(prefix)).kind !== 'unreleased';
}

/** Prints a warning if the release records are corrupt. */
export async function loadConfiguration(context: Context, prefix: ByteString): Promise<Configuration> {
  const configuration = await openReader(context).readConfiguration(prefix).catch(rethrowForUser);
  if (configuration.isDamaged) {
    const name = formatDisplayKey(prefix);
    context.warnOnce(`Warning: the release records of ${name} are damaged, so the reported state may be incorrect`);
    context.warnOnce(
      configuration.kind === 'canary'
        ? `hint: abort the canary first: rosterctl config abort ${shellQuoteKey(prefix)}`
        : `hint: publish a new release to repair them: rosterctl config publish ${shellQuoteKey(prefix)} -m MESSAGE`,
    );
  }
  return configuration;
}

/** Rejects with a CommandError if the release is missing or corrupt. */
export async function requireRelease(context: Context, prefix: ByteString, number: number): Promise<Release> {
  const reader = openReader(context);
  const record = await reader.readRelease(prefix, number);
  if (record !== undefined) return { number, record };
  const name = formatDisplayKey(prefix);
  const state = await reader.readState(prefix);
  if (number === getCanaryRelease(state) || number === getStableRelease(state)) {
    throw new CommandError(`release ${number} of ${name} is missing or damaged`, Exit.INVALID_INPUT);
  }
  const available = (await reader.readHistory(prefix)).map((release) => release.number);
  if (available.length === 0) throw new CommandError(`${name} has no releases yet`, Exit.INVALID_INPUT);
  const range =
    available.length === 1
      ? `only release ${available[0]} is available`
      : `releases ${available.at(-1)} to ${available[0]} are available`;
  throw new CommandError(`${name} has no release ${number}: ${range}`, Exit.INVALID_INPUT);
}

/** Converts a release's values to key-value pairs, sorted by key. */
export function releaseToPairs(release: ReleaseRecord, prefix: ByteString): KeyValue[] {
  return Array.from(decodeValues(release, prefix), ([key, value]) => toPair(key, value));
}

export function toPair(key: ByteString, value: ByteString): KeyValue {
  return { ...createDefaultMessage(KeyValueType), key, value: fromByteString(value) };
}

/** Labels a release that republishes release `number`. It counts as a rollback only if that release was once stable. */
export function describeSource(number: number, record: ReleaseRecord | undefined): string {
  const wasStable = record !== undefined && wasEverStable(record);
  return wasStable ? `(rollback to release ${number})` : `(copy of release ${number})`;
}
