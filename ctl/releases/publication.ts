/**
 * Publishes releases. Each step is one transaction, which fails if anything was changed since the configuration was
 * read: a release for everyone changes the keys and records all values under a new number; a canary only records them.
 */
import type { Compare, KeyValue, RequestOp } from '../../client/index.ts';
import { prefixRange } from '../../client/key.ts';
import { ownName } from '../../client/own-name.ts';
import { type ByteString, fromByteString } from '../../core/util/bytes.ts';
import { defaults } from '../../core/wire/binary.ts';
import {
  CompareResult,
  CompareTarget,
  Compare as CompareType,
  DeleteRangeRequest,
  PutRequest,
} from '../../core/wire/messages.ts';
import {
  around,
  type Condition,
  type Configuration,
  configurationKey,
  endedCanary,
  movedCanary,
  newCanary,
  newRelease,
  type Publication,
  type RecordWrite,
} from '../../model/releases/publication.ts';
import {
  type CanaryRecord,
  CONFIGURATIONS_PREFIX,
  RELEASE_BYTES_MAX,
  RELEASE_CHANGES_MAX,
  type ReleaseRecord,
} from '../../model/releases/release.ts';
import { CommandError, type Context } from '../context.ts';
import { humanBytes } from '../output/text.ts';
import { operation, unchanged } from '../state/change-operations.ts';
import { shownKey } from '../state/change-text.ts';
import type { Change } from '../state/changes.ts';
import { plural } from '../state/plan.ts';
import { hashOf, Ownership } from '../apply/ownership.ts';
import { valuesOf } from './releases.ts';

/** Limit of etcd's default on the compares of a transaction, and on its writes. */
const OPERATIONS_MAX = 128;

export interface Draft {
  readonly configuration: Configuration;
  /** All pairs of the configuration, as they were read with it. */
  readonly pairs: ReadonlyMap<ByteString, KeyValue>;
  readonly changes: readonly Change[];
  readonly message: string;
  readonly by: string;
  /** The earlier release that this one repeats. */
  readonly again: number | undefined;
  /** `--name` of the `apply` that makes it, which has records of its own. */
  readonly applied?: string;
}

/** On which programs a release is tried. */
export interface Trial {
  readonly canary: CanaryRecord;
  /** Such as `2 of 20`. */
  readonly text: string;
  /** Ends the trial when the program that holds it dies; 0n for none. */
  readonly lease: bigint;
}

/** Who publishes, as far as this program knows. */
export function nameOf({ globals, io }: Context): string {
  return globals.credentials.user ?? globals.author ?? ownName(io.env);
}

/** While a release is tried, it can only be published, or ended by publishing the one of the others. */
export function beingTried({ prefix, record, canary }: Configuration): CommandError {
  const name = shownKey(prefix);
  const failure = new CommandError(`release ${canary!.release} of ${name} is being tried: nothing was changed`);
  failure.hint = `first publish it for everyone (${name}@${canary!.release}), or go back (${name}@${record!.release})`;
  return failure;
}

/** Returns the number of the new release, or undefined if the configuration has changed meanwhile. */
export async function publishRelease(context: Context, draft: Draft): Promise<number | undefined> {
  const { configuration, changes } = draft;
  if (configuration.canary !== undefined) throw beingTried(configuration);
  const publication = newRelease(configuration, recordOf(draft, {}));
  const operations = changesOf(changes, configuration.prefix, draft);
  const done = await commit(context, publication, changes, operations);
  return done ? publication.release : undefined;
}

/** Records a release for some programs. Changes no key of the configuration. Returns the same as publishRelease. */
export async function publishCanary(context: Context, draft: Draft, trial: Trial): Promise<number | undefined> {
  const { configuration, changes } = draft;
  // It will be for everyone. The store checks the values against their schemas in a branch that never runs.
  await context.client.txn({ failure: changesOf(changes, configuration.prefix, draft) }, context.call);
  const publication = newCanary(
    configuration,
    recordOf(draft, { ...appliedFields(draft), canary: trial.text }),
    trial.canary,
  );
  return (await commit(context, publication, changes, [], trial.lease)) ? publication.release : undefined;
}

/** Tries the release on other programs than before. */
export async function moveCanary(
  context: Context,
  configuration: Configuration,
  release: ReleaseRecord,
  { canary, text, lease }: Trial,
): Promise<boolean> {
  return commit(context, movedCanary(configuration, { ...release, canary: text }, canary), [], [], lease);
}

/** Ends the trial of a release: `changes` are for everyone; without them, all run the earlier release again. */
export async function endCanary(
  context: Context,
  configuration: Configuration,
  release: ReleaseRecord | undefined,
  changes: readonly Change[] | undefined,
): Promise<boolean> {
  const publication = endedCanary(configuration, release, changes === undefined ? 'back' : 'everyone');
  return commit(context, publication, changes ?? [], changesOf(changes ?? [], configuration.prefix, release ?? {}));
}

/** `changes` must still be as they were planned; `operations` make them. */
async function commit(
  context: Context,
  { conditions, writes }: Publication,
  changes: readonly Change[],
  operations: readonly RequestOp[],
  lease = 0n,
): Promise<boolean> {
  const max = OPERATIONS_MAX - conditions.length;
  if (changes.length > max) throw tooMany(changes.length, max);
  const compare = [...conditions.map(compareOf), ...changes.map(unchanged)];
  const success = [...operations, ...writes.map((write) => operationOf(write, lease))];
  return (await context.client.txn({ compare, success }, context.call)).succeeded;
}

const COMPARES = {
  'be absent': { target: CompareTarget.values.CREATE, result: CompareResult.values.EQUAL, revision: 'create_revision' },
  'be of': { target: CompareTarget.values.MOD, result: CompareResult.values.EQUAL, revision: 'mod_revision' },
  'not be after': { target: CompareTarget.values.MOD, result: CompareResult.values.LESS, revision: 'mod_revision' },
} as const;

function compareOf({ key, isPrefix, must, revision }: Condition): Compare {
  const { target, result, revision: field } = COMPARES[must];
  const range = isPrefix ? prefixRange(fromByteString(key)) : { key };
  const compared = must === 'not be after' ? revision + 1 : revision;
  return { ...defaults(CompareType), ...range, target, result, [field]: compared };
}

function operationOf({ key, text, isHeld }: RecordWrite, lease: bigint): RequestOp {
  if (text === undefined) return { request_delete_range: { ...defaults(DeleteRangeRequest), key } };
  return { request_put: { ...defaults(PutRequest), key, value: Buffer.from(text), lease: isHeld ? lease : 0n } };
}

/** Throws a CommandError if they are too many for one transaction. */
function changesOf(
  changes: readonly Change[],
  prefix: ByteString,
  { applied }: Pick<ReleaseRecord, 'applied'>,
): RequestOp[] {
  const ownership = applied === undefined ? undefined : new Ownership(applied, prefix);
  const max = ownership === undefined ? RELEASE_CHANGES_MAX : RELEASE_CHANGES_MAX / 2;
  if (changes.length > max) throw tooMany(changes.length, max);
  return changes.flatMap((change) => [
    operation(change),
    ...(ownership === undefined ? [] : [ownership.recorded(change)]),
  ]);
}

function tooMany(changes: number, max: number): CommandError {
  const failure = new CommandError(`${plural(changes, 'change')}: a release makes at most ${max}, all at once`);
  failure.hint = 'make them with rosterctl apply without -m, then record them: rosterctl config publish PREFIX -m WHY';
  return failure;
}

/** Lets the console end the trial, too, and write the records of `apply`. */
function appliedFields({ configuration, changes, applied }: Draft): Pick<ReleaseRecord, 'applied' | 'hashes'> {
  if (applied === undefined) return {};
  const hashes = changes.flatMap(({ key, after }) =>
    after === undefined ? [] : [{ key, value: Buffer.from(hashOf(after.value)) }],
  );
  return { applied, hashes: valuesOf(hashes, configuration.prefix) };
}

function recordOf(
  { configuration, pairs, changes, message, by, again }: Draft,
  more: Pick<ReleaseRecord, 'applied' | 'hashes' | 'canary'>,
): ReleaseRecord {
  const { prefix, record } = configuration;
  const after = new Map<ByteString, Pick<KeyValue, 'key' | 'value'>>(pairs);
  for (const change of changes) {
    if (change.after === undefined) after.delete(change.key);
    else after.set(change.key, change.after);
  }
  const release: ReleaseRecord = {
    message,
    by,
    at: new Date().toISOString(),
    on: record?.release ?? 0,
    ...(again !== undefined && { again }),
    ...more,
    values: valuesOf(after.values(), prefix),
  };
  const bytes = Buffer.byteLength(JSON.stringify(release));
  if (bytes <= RELEASE_BYTES_MAX) return release;
  const failure = new CommandError(
    `${shownKey(prefix)} has ${humanBytes(bytes)} of values: a release has at most ${humanBytes(RELEASE_BYTES_MAX)}`,
  );
  failure.hint = 'publish the prefixes below it, each with releases of its own';
  throw failure;
}

/** Another configuration that includes this one, or is a part of it; undefined if there is none. */
export async function overlapping(context: Context, prefix: ByteString): Promise<ByteString | undefined> {
  const outer = around(prefix).map(async (other) => {
    const { count } = await context.client.range({ key: configurationKey(other), count_only: true }, context.call);
    return count > 0 ? other : undefined;
  });
  const own = configurationKey(prefix);
  const range = prefixRange(fromByteString(own));
  const { kvs } = await context.client.range({ ...range, keys_only: true, limit: 2 }, context.call);
  const inner = kvs.find(({ key }) => key !== own)?.key.slice(CONFIGURATIONS_PREFIX.length);
  return (await Promise.all(outer)).find((other) => other !== undefined) ?? inner;
}
