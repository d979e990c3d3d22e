/**
 * The console's only way to change keys. A write applies to what the user has reviewed or not at all, and a key that
 * belongs to a configuration changes through a release unless the user has chosen otherwise. Independent of the page.
 */
import { OPERATIONS_MAX } from '../../model/nested-writes.ts';
import { type CanarySelector, parseSelector } from '../../model/releases/canary.ts';
import { formatConfigurationKey, listAncestors, listPrefixes } from '../../model/releases/key-layout.ts';
import { findDrift, type PlannedChange } from '../../model/releases/plan.ts';
import { CONFIGURATIONS_PREFIX } from '../../model/releases/prefixes.ts';
import { type Configuration, ReleaseReader } from '../../model/releases/reader.ts';
import { getCanaryRelease, type ReleaseState } from '../../model/releases/state.ts';
import {
  listEntries,
  type RevisionCondition,
  readIfPermitted,
  type Store,
  type StoreTransaction,
} from '../../model/store.ts';
import {
  BATCH_BYTES_MAX,
  type BatchItem,
  findBatchEnd,
  type LimitErrors,
  OP_OVERHEAD_BYTES,
  TransactionBatcher,
} from '../../model/transfer/batches.ts';
import type { Bytes } from '../store/bytes.ts';
import { type Audience, flattenEdits, isCanaryAudience, type ReviewedEdit } from '../store/reviewed-edit.ts';

/** A configuration that contains edited keys. */
export interface AffectedConfiguration {
  readonly state: ReleaseState;
  /** Undefined if the user may not publish it. */
  readonly configuration: Configuration | undefined;
}

export interface WriteRequest {
  readonly edits: readonly ReviewedEdit[];
  readonly audience: Audience;
  /** The configurations that the user was shown. */
  readonly reviewed: readonly AffectedConfiguration[];
}

export interface WriteContext {
  /** Lists only the readable part of a prefix. */
  readonly store: Store;
  readonly limitErrors: LimitErrors;
  mayReadKey(key: Bytes): boolean;
  mayPublish(prefix: Bytes): boolean;
  /** Rejects unless the configuration is unchanged. */
  publish(configuration: Configuration, changes: readonly PlannedChange[], selector?: CanarySelector): Promise<void>;
}

/** Why edits cannot be published as a release. */
export type ReleaseObstacle = 'canary' | 'permission' | 'empty' | 'records';

export class WriteRejection extends Error {
  readonly kind: 'key-changed' | 'configuration-changed' | 'no-canary' | ReleaseObstacle;
  readonly state: ReleaseState | undefined;

  constructor(kind: WriteRejection['kind'], state?: ReleaseState) {
    super(`cannot write the keys: ${kind}`);
    this.kind = kind;
    this.state = state;
  }
}

/** Leaves room for conditions on the configuration records. */
const KEYS_PER_BATCH = 100;

export const selectEdits = (edits: readonly ReviewedEdit[], prefix: Bytes): ReviewedEdit[] =>
  flattenEdits(edits).filter(({ key }) => key.startsWith(prefix));

export async function readAffectedConfigurations(
  { store, mayPublish }: Pick<WriteContext, 'store' | 'mayPublish'>,
  edits: readonly ReviewedEdit[],
): Promise<AffectedConfiguration[]> {
  const reader = new ReleaseReader(store);
  const records = await listEntries(store, CONFIGURATIONS_PREFIX, { keysOnly: true });
  const keys = flattenEdits(edits).map(({ key }) => key);
  const prefixes = listPrefixes(records.map(({ key }) => key)).filter((prefix) =>
    keys.some((key) => key.startsWith(prefix)),
  );
  return Promise.all(
    prefixes.map(async (prefix) => {
      const configuration = mayPublish(prefix)
        ? await readIfPermitted(store, reader.readConfiguration(prefix))
        : undefined;
      return { state: configuration ?? (await reader.readState(prefix)), configuration };
    }),
  );
}

export function findObstacle(
  { state, configuration }: AffectedConfiguration,
  edits: readonly ReviewedEdit[],
): ReleaseObstacle | undefined {
  if (configuration === undefined) return 'permission';
  if (state.kind === 'canary') return 'canary';
  if (selectEdits(edits, formatConfigurationKey(state.prefix)).length > 0) return 'records';
  // Instances keep their values if a prefix is deleted, but would apply an empty release.
  const own = selectEdits(edits, state.prefix);
  const isEmptied = own.length >= configuration.entries.size && own.every(({ value }) => value === undefined);
  return isEmptied ? 'empty' : undefined;
}

/** The drifted keys that a release of `edits` would record as well. */
export function listIncludedDrift(configuration: Configuration, edits: readonly ReviewedEdit[]): Bytes[] {
  const edited = new Set(flattenEdits(edits).map(({ key }) => key));
  return findDrift(configuration).filter((key) => !edited.has(key));
}

/** Stops at the first transaction that is rejected. `onProgress` receives the number of keys changed so far. */
export async function writeEdits(
  context: WriteContext,
  request: WriteRequest,
  onProgress: (written: number) => void = () => {},
): Promise<void> {
  const { edits, audience } = request;
  const affected = await readAffectedConfigurations(context, edits);
  for (const each of affected) assertReviewed(each, request);
  const released = audience === 'keys' ? [] : affected;
  const direct = listDirectEdits(edits, released);
  const selector = isCanaryAudience(audience) ? parseSelector(audience) : undefined;
  if (isCanaryAudience(audience) && (selector === undefined || released.length !== 1 || direct.length > 0))
    throw new WriteRejection('no-canary');
  const releases = released.map((each) => planRelease(each, edits));

  let written = 0;
  const exempt = new Set([
    ...affected.map(({ state }) => formatConfigurationKey(state.prefix)),
    ...selectEdits(edits, CONFIGURATIONS_PREFIX).map(({ key }) => key),
  ]);
  const writeDirectly = async (part: readonly ReviewedEdit[]): Promise<void> => {
    const send = async (batch: readonly EditItem[]): Promise<void> => {
      const { conditions, writes } = buildTransaction(batch);
      const guards = listGuards(conditions).filter(({ key }) => !exempt.has(key) && context.mayReadKey(key));
      if (!(await context.store.commit({ conditions: [...conditions, ...guards].slice(0, OPERATIONS_MAX), writes })))
        throw new WriteRejection('key-changed');
      written += writes.length;
      onProgress(written);
    };
    const batcher = new TransactionBatcher(getBatchSize(part), 1, send, context.limitErrors);
    await batcher.add(part.map(toItem));
    await batcher.flush();
  };
  // Deletions come last, so that an interrupted rename loses no value.
  const isDeletion = ({ value }: { readonly value: Bytes | undefined }): boolean => value === undefined;
  const rank = ({ changes }: PlannedRelease): number =>
    Number(changes.some(isDeletion)) + Number(changes.every(isDeletion));
  await writeDirectly(direct.filter((edit) => !isDeletion(edit)));
  for (const { configuration, changes } of releases.toSorted((a, b) => rank(a) - rank(b))) {
    await context.publish(configuration, changes, selector);
    written += changes.length;
    onProgress(written);
  }
  await writeDirectly(direct.filter(isDeletion));
}

/** A concurrent release of other keys is harmless, but an unseen canary or drift changes what the write does. */
function assertReviewed(
  { state, configuration }: AffectedConfiguration,
  { edits, audience, reviewed }: WriteRequest,
): void {
  const seen = reviewed.find((each) => each.state.prefix === state.prefix);
  const canary = getCanaryRelease(state);
  if (canary !== undefined && audience !== 'keys') throw new WriteRejection('canary', state);
  if (seen === undefined || (canary !== undefined && canary !== getCanaryRelease(seen.state)))
    throw new WriteRejection('configuration-changed');
  if (audience === 'keys' || configuration === undefined) return;
  const shown = new Set(seen.configuration && findDrift(seen.configuration));
  const isShown = (key: Bytes): boolean =>
    shown.has(key) && seen.configuration?.entries.get(key)?.value === configuration.entries.get(key)?.value;
  if (!listIncludedDrift(configuration, edits).every(isShown)) throw new WriteRejection('configuration-changed');
}

interface PlannedRelease {
  readonly configuration: Configuration;
  readonly changes: readonly PlannedChange[];
}

function planRelease(affected: AffectedConfiguration, edits: readonly ReviewedEdit[]): PlannedRelease {
  const obstacle = findObstacle(affected, edits);
  if (obstacle !== undefined) throw new WriteRejection(obstacle, affected.state);
  const configuration = affected.configuration!;
  const changes = selectEdits(edits, configuration.prefix).map(({ key, modRevision, value, lease }) => {
    const before = configuration.entries.get(key);
    if ((before?.modRevision ?? 0) !== modRevision) throw new WriteRejection('key-changed');
    return { key, before, value, lease: lease === undefined ? undefined : BigInt(lease) };
  });
  return { configuration, changes };
}

/** The edits outside `released`. A rename stays in one piece if both of its keys are outside. */
export function listDirectEdits(
  edits: readonly ReviewedEdit[],
  released: readonly AffectedConfiguration[],
): ReviewedEdit[] {
  const isDirect = ({ key }: ReviewedEdit): boolean => !released.some(({ state }) => key.startsWith(state.prefix));
  return edits.flatMap((whole) => {
    const { original, ...edit } = whole;
    if (original === undefined) return isDirect(edit) ? [edit] : [];
    return isDirect(edit) && isDirect(original) ? [whole] : [edit, original].filter(isDirect);
  });
}

type EditItem = BatchItem & { readonly edit: ReviewedEdit };

const getBatchSize = (edits: readonly ReviewedEdit[]): number =>
  edits.some(({ original }) => original !== undefined) ? KEYS_PER_BATCH / 2 : KEYS_PER_BATCH;

function toItem(edit: ReviewedEdit): EditItem {
  const measure = ({ key, value = '' }: ReviewedEdit): number => 2 * (key.length + OP_OVERHEAD_BYTES) + value.length;
  return { key: edit.key, edit, bytes: measure(edit) + (edit.original ? measure(edit.original) : 0) };
}

function buildTransaction(batch: readonly EditItem[]): StoreTransaction {
  const edits = flattenEdits(batch.map(({ edit }) => edit));
  return {
    conditions: edits.map(({ key, modRevision }) => ({ key, operator: 'equals', modRevision })),
    writes: edits.map(({ key, value, modRevision, lease }) => {
      return { key, value, lease: lease !== undefined ? BigInt(lease) : modRevision > 0 ? 'keep' : 0n };
    }),
  };
}

/** Conditions that fail if one of the keys has become part of a configuration while the request was under way. */
function listGuards(keys: readonly { readonly key: Bytes }[]): RevisionCondition[] {
  const ancestors = new Set(keys.flatMap(({ key }) => listAncestors(`${key}/`)));
  return Array.from(ancestors, (prefix) => ({
    key: formatConfigurationKey(prefix),
    operator: 'equals',
    modRevision: 0,
  }));
}

/** The transactions that write `edits` without a release, under the default limits. */
export function listTransactions(edits: readonly ReviewedEdit[]): StoreTransaction[] {
  const [items, size] = [edits.map(toItem), getBatchSize(edits)];
  const transactions: StoreTransaction[] = [];
  for (let at = 0, end = 0; at < items.length; at = end) {
    end = findBatchEnd(items, at, size, BATCH_BYTES_MAX);
    transactions.push(buildTransaction(items.slice(at, end)));
  }
  return transactions;
}
