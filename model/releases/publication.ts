/**
 * Transitions between the states in state.ts. Each is a single transaction that fails if the configuration has changed
 * since it was read; only a large rollback takes several. The `prepare` functions throw a ReleaseError for a transition
 * that is not allowed.
 */
import { type ByteText, encodeUtf8 } from '../byte-text.ts';
import { OPERATIONS_MAX, splitIntoChunks } from '../nested-writes.ts';
import { sha256 } from '../sha256.ts';
import type { RevisionCondition, Store, StoreTransaction, Write } from '../store.ts';
import { buildOwnershipWrite } from './applied.ts';
import type { CanarySelection } from './canary.ts';
import { ReleaseError } from './errors.ts';
import { formatCanaryKey, formatConfigurationKey, formatPauseKey, formatReleaseKey } from './key-layout.ts';
import { applyChanges, type PlannedChange } from './plan.ts';
import type { Configuration, StoredState } from './reader.ts';
import { type ConfigurationRecord, type Release, type ReleaseRecord, wasEverStable } from './release.ts';
import { type CanaryState, getNextRelease, getStableRelease, type ReleaseState, type StableState } from './state.ts';
import { decodeValues, encodeReplacedValues, encodeValues } from './values.ts';

/** Number of releases retained per configuration. */
export const RETAINED_RELEASES_MAX = 50;
const RELEASE_BYTES_MAX = 512 * 1024;
/** Limit on changes per release. Each change can also write an ownership record. */
export const CHANGES_MAX = 1_000;
/** Keeps a rollback within the default request limit of 1.5 MiB, with room for the encoding. */
const ROLLBACK_BYTES_MAX = 1_400 * 1024;
/** A batch has a condition for each key, and conditions cannot be nested. */
const CHANGES_PER_BATCH = 60;

export interface Draft {
  readonly changes: readonly PlannedChange[];
  readonly message: string;
  readonly by: string;
  /** The earlier release that this one rolls back to. */
  readonly source?: Release | undefined;
  /** The `--name` of the `rosterctl apply` that publishes the draft. */
  readonly applied?: string;
}

export interface Publication extends StoreTransaction {
  readonly prefix: ByteText;
  readonly release: number;
  /** The writes that a promotion will make. They are validated before the canary starts. */
  readonly deferredWrites?: readonly Write[];
  /** The keys of a large rollback, which are written before its records. */
  readonly batches?: readonly Batch[];
}

/** The `rosterctl apply` whose ownership records are written with the keys. */
interface Owner {
  readonly name: string;
  readonly owns: (change: PlannedChange) => boolean;
}

interface Batch extends StoreTransaction {
  readonly changes: number;
}

/** Rejects if the store would reject the publication, or the promotion of its canary. Writes nothing. */
export async function validatePublication(store: Store, publication: Publication): Promise<void> {
  const { deferredWrites, batches = [], writes } = publication;
  for (const batchWrites of [deferredWrites ?? [], ...batches.map((batch) => batch.writes), writes]) {
    // etcd 3.4 checks neither permissions nor its quota inside nested transactions.
    for (const part of splitIntoChunks(batchWrites, OPERATIONS_MAX)) await store.validate(part);
    if (batchWrites.length > OPERATIONS_MAX) await store.validate(batchWrites);
  }
}

/**
 * Returns false if the configuration has changed since it was read, or throws if some keys had already been written by
 * then.
 */
export async function commit(
  store: Store,
  publication: Publication,
  onProgress?: (written: number, changes: number) => void,
): Promise<boolean> {
  const { prefix, deferredWrites, batches = [], writes } = publication;
  if (deferredWrites !== undefined || batches.length > 0 || writes.length > OPERATIONS_MAX)
    await validatePublication(store, publication);
  const changes = batches.reduce((sum, batch) => sum + batch.changes, 0);
  let written = 0;
  for (const transaction of [...batches, { ...publication, changes: 0 }]) {
    if (!(await store.commit(transaction))) {
      if (written === 0) return false;
      throw new ReleaseError(prefix, { kind: 'interrupted', written, changes });
    }
    written += transaction.changes;
    if (transaction.changes > 0) onProgress?.(written, changes);
  }
  return true;
}

/** Changes the keys, and records all values as the new stable release. */
export function prepareRelease(configuration: Configuration, draft: Draft): Publication {
  assertNoCanary(configuration);
  const { prefix, canaryRevision } = configuration;
  const release = getNextRelease(configuration);
  const next = { release, previous: getStableRelease(configuration), last: release };
  const owner = findOwner(prefix, draft);
  const { changes, source } = draft;
  const records = [
    ...buildConfigurationWrites(configuration, next),
    buildPut(formatReleaseKey(prefix, release), buildRecord(configuration, draft, {})),
    // Only a damaged canary record can exist here.
    ...(canaryRevision === 0 ? [] : [buildDelete(formatCanaryKey(prefix))]),
    ...(source !== undefined && wasEverStable(source.record) ? [buildDelete(formatPauseKey(prefix))] : []),
  ];
  const writes = [...buildChangeWrites(prefix, changes, owner), ...records];
  if (source !== undefined && (changes.length > CHANGES_MAX || countBytes(writes) > ROLLBACK_BYTES_MAX)) {
    const batches = splitIntoBatches(configuration, changes, owner);
    return { prefix, release, batches, writes: records, conditions: buildRecordConditions(configuration) };
  }
  assertChangeCount(prefix, changes);
  return { prefix, release, writes, conditions: buildCurrentStateConditions(configuration, changes) };
}

const countBytes = (writes: readonly Write[]): number =>
  writes.reduce((sum, { key, value = '' }) => sum + key.length + value.length, 0);

/** Rerunning an interrupted rollback resumes it, because the keys already written no longer differ from the target. */
function splitIntoBatches(state: StoredState, changes: readonly PlannedChange[], owner: Owner | undefined): Batch[] {
  return splitIntoChunks(changes, CHANGES_PER_BATCH).map((part, index) => {
    const conditions = [
      ...(index === 0 ? buildUnchangedConditions(state) : buildRecordConditions(state)),
      ...part.map(buildKeyCondition),
    ];
    return { conditions, writes: buildChangeWrites(state.prefix, part, owner), changes: part.length };
  });
}

/** Records a release for the selected instances without changing any keys. The canary ends when `lease` expires. */
export function prepareCanary(
  configuration: Configuration,
  draft: Draft,
  { canary, size }: CanarySelection,
  lease = 0n,
): Publication {
  assertCanaryAllowed(configuration);
  const { prefix } = configuration;
  const { release } = canary;
  assertChangeCount(prefix, draft.changes);
  const owner = findOwner(prefix, draft);
  const ownership = owner && { applied: owner.name, hashes: hashChanges(prefix, draft.changes.filter(owner.owns)) };
  const replaces = encodeReplacedValues(
    draft.changes.map(({ key, before }) => [key, before?.value]),
    prefix,
  );
  const record = buildRecord(configuration, draft, { ...ownership, canary: size, replaces });
  const promoted = buildPut(formatReleaseKey(prefix, release), endCanary(record, 'everyone'));
  return {
    prefix,
    release,
    deferredWrites: [...buildChangeWrites(prefix, draft.changes, owner), promoted],
    writes: [
      ...buildConfigurationWrites(configuration, { ...configuration.record, last: release }),
      buildPut(formatReleaseKey(prefix, release), record),
      { ...buildPut(formatCanaryKey(prefix), canary), lease },
    ],
    conditions: buildCurrentStateConditions(configuration, draft.changes),
  };
}

/** Moves the canary to other instances. */
export function prepareRetarget(
  state: StoredState & CanaryState,
  record: ReleaseRecord,
  { canary, size }: CanarySelection,
  lease = 0n,
): Publication {
  const { prefix } = state;
  const { release } = state.canary;
  return {
    prefix,
    release,
    writes: [
      buildPut(formatReleaseKey(prefix, release), { ...record, canary: size }),
      { ...buildPut(formatCanaryKey(prefix), canary), lease },
    ],
    conditions: buildUnchangedConditions(state),
  };
}

/** Writes the canary's values to the keys, and makes it the stable release. */
export function preparePromotion(
  state: StoredState & CanaryState,
  record: ReleaseRecord,
  changes: readonly PlannedChange[],
): Publication {
  const { prefix } = state;
  const { release } = state.canary;
  const records = [
    ...buildConfigurationWrites(state, { release, previous: state.record.release, last: state.record.last }),
    buildPut(formatReleaseKey(prefix, release), endCanary(record, 'everyone')),
    buildDelete(formatCanaryKey(prefix)),
  ];
  assertChangeCount(prefix, changes);
  const writes = [...buildChangeWrites(prefix, changes, findCanaryOwner(prefix, record)), ...records];
  return { prefix, release, writes, conditions: buildUnchangedConditions(state) };
}

function endCanary(record: ReleaseRecord, ended: 'everyone' | 'back'): ReleaseRecord {
  const { replaces: _, ...permanent } = record;
  return { ...permanent, ended };
}

/** Reverts the canary instances to the values in the keys. `record` is undefined if the canary's release is damaged. */
export function prepareAbort(state: StoredState & CanaryState, record: ReleaseRecord | undefined): Publication {
  const { prefix } = state;
  const { release } = state.canary;
  const ended = record === undefined ? [] : [buildPut(formatReleaseKey(prefix, release), endCanary(record, 'back'))];
  return {
    prefix,
    release,
    writes: [...ended, buildDelete(formatCanaryKey(prefix))],
    conditions: buildRecordConditions(state),
  };
}

export function assertNoCanary(state: ReleaseState): void {
  if (state.kind !== 'canary') return;
  const { prefix, canary, record } = state;
  throw new ReleaseError(prefix, { kind: 'canary-in-progress', canary: canary.release, stable: record.release });
}

/** The other instances need a stable release to stay on. */
export function assertCanaryAllowed(state: ReleaseState): asserts state is StableState {
  assertNoCanary(state);
  if (getStableRelease(state) === 0) throw new ReleaseError(state.prefix, { kind: 'no-stable-release' });
}

/** An aborted canary never reached the keys, so its values still belong to the `apply` that started it. */
function findOwner(prefix: ByteText, { applied, source }: Draft): Owner | undefined {
  if (applied !== undefined) return { name: applied, owns: () => true };
  return source?.record.ended === 'back' ? findCanaryOwner(prefix, source.record) : undefined;
}

/** Publishing a canary's values can also reset keys that `apply` never wrote. */
function findCanaryOwner(prefix: ByteText, record: ReleaseRecord): Owner | undefined {
  if (record.applied === undefined) return undefined;
  const written = decodeValues({ ...record, values: record.hashes ?? {} }, prefix);
  return { name: record.applied, owns: ({ key, value }) => value === undefined || written.has(key) };
}

function hashChanges(prefix: ByteText, changes: readonly PlannedChange[]): ReleaseRecord['values'] {
  const hashes = changes.flatMap(({ key, value }) => (value === undefined ? [] : [[key, sha256(value)] as const]));
  return encodeValues(new Map(hashes), prefix);
}

function buildRecord(
  configuration: Configuration,
  { changes, message, by, source }: Draft,
  canaryFields: Pick<ReleaseRecord, 'applied' | 'hashes' | 'canary' | 'replaces'>,
): ReleaseRecord {
  const { prefix } = configuration;
  const record: ReleaseRecord = {
    message,
    by,
    at: new Date().toISOString(),
    on: getStableRelease(configuration),
    ...(source !== undefined && { again: source.number }),
    ...canaryFields,
    values: encodeValues(applyChanges(configuration, changes), prefix),
  };
  const { replaces = {}, ...permanent } = record;
  // A rollback must succeed even if its message is longer than the source release's.
  for (const part of source === undefined ? [permanent, replaces] : [replaces]) {
    const bytes = new TextEncoder().encode(JSON.stringify(part)).length;
    if (bytes > RELEASE_BYTES_MAX) throw new ReleaseError(prefix, { kind: 'too-large', bytes, max: RELEASE_BYTES_MAX });
  }
  return record;
}

function buildChangeWrites(prefix: ByteText, changes: readonly PlannedChange[], owner: Owner | undefined): Write[] {
  return changes.flatMap((change) => {
    const { key, before, value, lease } = change;
    const keepsLease = before !== undefined && (lease === undefined || lease === before.leaseId);
    const write: Write = { key, value, lease: keepsLease ? 'keep' : (lease ?? 0n) };
    return owner?.owns(change) ? [write, buildOwnershipWrite(owner.name, prefix, write)] : [write];
  });
}

/**
 * Also deletes expired releases: the one that just aged out, and older ones that were retained as stable or previous.
 */
function buildConfigurationWrites(state: ReleaseState, next: ConfigurationRecord): Write[] {
  const oldest = next.last - RETAINED_RELEASES_MAX;
  const pinned = state.kind === 'unreleased' ? [] : [state.record.release, state.record.previous];
  const expired = [...new Set([oldest, ...pinned])].filter((release) => {
    return release > 0 && release <= oldest && release !== next.release && release !== next.previous;
  });
  return [
    buildPut(formatConfigurationKey(state.prefix), next),
    ...expired.map((release) => buildDelete(formatReleaseKey(state.prefix, release))),
  ];
}

function buildRecordConditions({ prefix, recordRevision, canaryRevision }: StoredState): RevisionCondition[] {
  return [
    buildRevisionCondition(formatConfigurationKey(prefix), recordRevision),
    buildRevisionCondition(formatCanaryKey(prefix), canaryRevision),
  ];
}

/** Changes can be planned before the configuration is read. One outdated change is enough to fail the transaction. */
function buildCurrentStateConditions(
  configuration: Configuration,
  changes: readonly PlannedChange[],
): RevisionCondition[] {
  const outdated = changes.find(
    ({ key, before }) => before?.modRevision !== configuration.entries.get(key)?.modRevision,
  );
  return [...buildUnchangedConditions(configuration), ...(outdated === undefined ? [] : [buildKeyCondition(outdated)])];
}

/** The condition on the prefix does not detect deletions, but a write that keeps the lease of a deleted key fails. */
function buildUnchangedConditions(state: StoredState): RevisionCondition[] {
  const { prefix, ancestors = [] } = state;
  const conditions: RevisionCondition[] = [
    ...buildRecordConditions(state),
    { key: prefix, isPrefix: true, operator: 'less', modRevision: state.revision + 1 },
  ];
  if (state.kind === 'unreleased') {
    // Configurations cannot be nested.
    conditions.push(
      { ...buildRevisionCondition(formatConfigurationKey(prefix), 0), isPrefix: true },
      ...ancestors.map((ancestor) => buildRevisionCondition(formatConfigurationKey(ancestor), 0)),
    );
  }
  return conditions;
}

function assertChangeCount(prefix: ByteText, { length }: readonly PlannedChange[]): void {
  if (length > CHANGES_MAX)
    throw new ReleaseError(prefix, { kind: 'too-many-changes', changes: length, max: CHANGES_MAX });
}

const buildRevisionCondition = (key: ByteText, modRevision: number): RevisionCondition => ({
  key,
  operator: 'equals',
  modRevision,
});
const buildKeyCondition = ({ key, before }: PlannedChange): RevisionCondition =>
  buildRevisionCondition(key, before?.modRevision ?? 0);
const buildPut = (key: ByteText, record: object): Write => ({ key, value: encodeUtf8(JSON.stringify(record)) });
const buildDelete = (key: ByteText): Write => ({ key, value: undefined });
