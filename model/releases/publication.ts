/**
 * The transitions between the states of state.ts. Each is one transaction, which fails if the configuration has changed
 * since it was read; only a large rollback takes several. The `prepare` functions throw a ReleaseError for a transition that is not allowed.
 */
import { type ByteText, encodeUtf8 } from '../byte-text.ts';
import { sha256 } from '../sha256.ts';
import type { Condition, Store, Transaction, Write } from '../store.ts';
import { recordOwnership } from './applied.ts';
import type { CanarySelection } from './canary.ts';
import { ReleaseError } from './errors.ts';
import { canaryKey, configurationKey, releaseKey } from './key-layout.ts';
import { applyChanges, type Change } from './plan.ts';
import type { Configuration, StoredState } from './reader.ts';
import type { ConfigurationRecord, Release, ReleaseRecord } from './release.ts';
import { type CanaryState, getNextRelease, getStableRelease, type ReleaseState, type StableState } from './state.ts';
import { encodeReplaced, encodeValues } from './values.ts';

/** Per configuration. */
export const RELEASES_KEPT = 50;
const RELEASE_BYTES_MAX = 512 * 1024;
/** etcd's default limit on the conditions of a transaction, and on its writes. */
const OPERATIONS_MAX = 128;
/** Leaves room for the records. */
export const KEY_WRITES_MAX = 120;

export interface Draft {
  readonly changes: readonly Change[];
  readonly message: string;
  readonly by: string;
  /** The earlier release that this one rolls back to. */
  readonly source?: Release | undefined;
  /** `--name` of the `rosterctl apply` that publishes it. */
  readonly applied?: string;
}

export interface Publication extends Transaction {
  readonly prefix: ByteText;
  readonly release: number;
  /** The writes that a promotion will make. They are validated before the canary starts. */
  readonly deferred?: readonly Write[];
  /** The keys of a large rollback, which are written before its records. */
  readonly batches?: readonly Batch[];
}

interface Batch extends Transaction {
  readonly changes: number;
}

/** Returns false if the configuration has changed since it was read, and throws if keys were written before that. */
export async function commit(
  store: Store,
  publication: Publication,
  onProgress?: (written: number, changes: number) => void,
): Promise<boolean> {
  const { prefix, deferred, batches = [] } = publication;
  if (deferred !== undefined) await store.validate(deferred);
  for (const { writes } of batches.length === 0 ? [] : [...batches, publication]) await store.validate(writes);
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
  const owner = findOwner(draft);
  const records = [
    ...writeConfiguration(configuration, next),
    put(releaseKey(prefix, release), buildRecord(configuration, draft, {})),
    // Only a damaged canary record can exist here.
    ...(canaryRevision === 0 ? [] : [remove(canaryKey(prefix))]),
  ];
  if (draft.source !== undefined && draft.changes.length > getChangesMax(owner)) {
    const batches = splitIntoBatches(configuration, draft.changes, owner);
    return { prefix, release, batches, writes: records, conditions: requireSameRecords(configuration) };
  }
  const writes = [...writeChanges(prefix, draft.changes, owner), ...records];
  return { prefix, release, writes, conditions: requireUnchanged(configuration, draft.changes) };
}

/** A repeated rollback resumes by itself: the keys that were written no longer differ from its target. */
function splitIntoBatches(state: StoredState, changes: readonly Change[], owner: string | undefined): Batch[] {
  const size = getChangesMax(owner);
  return Array.from({ length: Math.ceil(changes.length / size) }, (_, index) => {
    const part = changes.slice(index * size, (index + 1) * size);
    const conditions =
      index === 0 ? requireUnchanged(state, part) : [...requireSameRecords(state), ...part.map(requireKey)];
    return { conditions, writes: writeChanges(state.prefix, part, owner), changes: part.length };
  });
}

/** Records a release for the selected instances, and changes no key. The canary ends when `lease` expires. */
export function prepareCanary(
  configuration: Configuration,
  draft: Draft,
  { canary, size }: CanarySelection,
  lease = 0n,
): Publication {
  assertCanaryAllowed(configuration);
  const { prefix } = configuration;
  const { release } = canary;
  const applied = findOwner(draft);
  const deferred = writeChanges(prefix, draft.changes, applied);
  const ownership = applied === undefined ? {} : { applied, hashes: hashChanges(prefix, draft.changes) };
  const replaces = encodeReplaced(
    draft.changes.map(({ key, before }) => [key, before?.value]),
    prefix,
  );
  return {
    prefix,
    release,
    deferred,
    writes: [
      ...writeConfiguration(configuration, { ...configuration.record, last: release }),
      put(releaseKey(prefix, release), buildRecord(configuration, draft, { ...ownership, canary: size, replaces })),
      { ...put(canaryKey(prefix), canary), lease },
    ],
    conditions: requireUnchanged(configuration, draft.changes),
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
      put(releaseKey(prefix, release), { ...record, canary: size }),
      { ...put(canaryKey(prefix), canary), lease },
    ],
    conditions: requireUnchanged(state, []),
  };
}

/** Writes the canary's values to the keys, and makes it the stable release. */
export function preparePromotion(
  state: StoredState & CanaryState,
  record: ReleaseRecord,
  changes: readonly Change[],
): Publication {
  const { prefix } = state;
  const { release } = state.canary;
  const records = [
    ...writeConfiguration(state, { release, previous: state.record.release, last: state.record.last }),
    put(releaseKey(prefix, release), endCanary(record, 'everyone')),
    remove(canaryKey(prefix)),
  ];
  const writes = [...writeChanges(prefix, changes, record.applied), ...records];
  return { prefix, release, writes, conditions: requireUnchanged(state, changes) };
}

function endCanary(record: ReleaseRecord, ended: 'everyone' | 'back'): ReleaseRecord {
  const { replaces: _, ...lasting } = record;
  return { ...lasting, ended };
}

/** Returns the canary instances to the keys. `record` is undefined if the canary's release is damaged. */
export function prepareAbort(state: StoredState & CanaryState, record: ReleaseRecord | undefined): Publication {
  const { prefix } = state;
  const { release } = state.canary;
  const ended = record === undefined ? [] : [put(releaseKey(prefix, release), endCanary(record, 'back'))];
  return { prefix, release, writes: [...ended, remove(canaryKey(prefix))], conditions: requireSameRecords(state) };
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
function findOwner({ applied, source }: Draft): string | undefined {
  return applied ?? (source?.record.ended === 'back' ? source.record.applied : undefined);
}

function hashChanges(prefix: ByteText, changes: readonly Change[]): ReleaseRecord['values'] {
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
  const { replaces = {}, ...lasting } = record;
  // A rollback must succeed although its message is longer than that of its source.
  for (const part of source === undefined ? [lasting, replaces] : [replaces]) {
    const bytes = new TextEncoder().encode(JSON.stringify(part)).length;
    if (bytes > RELEASE_BYTES_MAX) throw new ReleaseError(prefix, { kind: 'too-large', bytes, max: RELEASE_BYTES_MAX });
  }
  return record;
}

const getChangesMax = (owner: string | undefined): number =>
  owner === undefined ? KEY_WRITES_MAX : KEY_WRITES_MAX / 2;

function writeChanges(prefix: ByteText, changes: readonly Change[], owner: string | undefined): Write[] {
  assertChangeCount(prefix, changes, getChangesMax(owner));
  return changes.flatMap(({ key, before, value, lease }) => {
    const write: Write = { key, value, lease: lease ?? (before === undefined ? 0n : 'keep') };
    return owner === undefined ? [write] : [write, recordOwnership(owner, prefix, write)];
  });
}

/** Also deletes expired releases: the one that is now too old, and older ones that were kept as stable or previous. */
function writeConfiguration(state: ReleaseState, next: ConfigurationRecord): Write[] {
  const oldest = next.last - RELEASES_KEPT;
  const pinned = state.kind === 'unreleased' ? [] : [state.record.release, state.record.previous];
  const expired = [...new Set([oldest, ...pinned])].filter((release) => {
    return release > 0 && release <= oldest && release !== next.release && release !== next.previous;
  });
  return [
    put(configurationKey(state.prefix), next),
    ...expired.map((release) => remove(releaseKey(state.prefix, release))),
  ];
}

function requireSameRecords({ prefix, recordRevision, canaryRevision }: StoredState): Condition[] {
  return [
    requireRevision(configurationKey(prefix), recordRevision),
    requireRevision(canaryKey(prefix), canaryRevision),
  ];
}

function requireUnchanged(state: StoredState, changes: readonly Change[]): Condition[] {
  const { prefix, ancestors = [] } = state;
  const conditions: Condition[] = [
    ...requireSameRecords(state),
    { key: prefix, isPrefix: true, operator: 'less', modRevision: state.revision + 1 },
  ];
  if (state.kind === 'unreleased') {
    // Configurations cannot be nested.
    conditions.push(
      { ...requireRevision(configurationKey(prefix), 0), isPrefix: true },
      ...ancestors.map((ancestor) => requireRevision(configurationKey(ancestor), 0)),
    );
  }
  assertChangeCount(prefix, changes, OPERATIONS_MAX - conditions.length);
  // The condition on the prefix does not detect deletions.
  return [...conditions, ...changes.map(requireKey)];
}

function assertChangeCount(prefix: ByteText, { length }: readonly Change[], max: number): void {
  if (length > max) throw new ReleaseError(prefix, { kind: 'too-many-changes', changes: length, max });
}

const requireRevision = (key: ByteText, modRevision: number): Condition => ({ key, operator: 'equals', modRevision });
const requireKey = ({ key, before }: Change): Condition => requireRevision(key, before?.modRevision ?? 0);
const put = (key: ByteText, record: object): Write => ({ key, value: encodeUtf8(JSON.stringify(record)) });
const remove = (key: ByteText): Write => ({ key, value: undefined });
