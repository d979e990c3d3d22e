/** Reads the store at a single revision and compares it with a directory. */
import { fetchAuthors } from '../../../client/history/authors.ts';
import type { KeyValue } from '../../../client/index.ts';
import { ignoreDenial, rethrowWithDeniedRange } from '../../../client/kv/denial.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { toEntry } from '../../../client/kv/model-store.ts';
import { readPages } from '../../../client/kv/pages.ts';
import { get } from '../../../client/kv/txn.ts';
import { type ByteString, fromByteString } from '../../../core/util/bytes.ts';
import { textToByteString } from '../../../lib/text/byte-text.ts';
import { createConflictPredicate } from '../../../model/config/document.ts';
import { KeyOrigins } from '../../../model/releases/key-origins.ts';
import { readOutcomes } from '../../../model/releases/outcomes.ts';
import type { DesiredEntry } from '../../changes/changes.ts';
import type { Context } from '../../context/context.ts';
import { openReader, openStore } from '../releases/releases.ts';
import { type ApplyConflict, type ApplyPlan, computeApplyPlan } from './apply-plan.ts';
import { isLastApplied, settleConflicts } from './conflicts.ts';
import type { ApplyFlags } from './flags.ts';
import { isLossless } from './mapping.ts';
import { OwnershipStore } from './ownership.ts';
import { PrunedKeyList } from './pruned-keys.ts';
import { SourceList, type SourceLocation } from './sources.ts';

/** One prefix, and the keys that it should have. */
export interface ApplyTarget {
  readonly prefix: ByteString;
  readonly desired: readonly DesiredEntry[];
  readonly location: SourceLocation;
  /** With --per-directory: the prefix of the whole directory, which may have been applied as one before. */
  readonly parent?: ByteString;
}

export interface PlannedApply {
  readonly plan: ApplyPlan;
  readonly ownership: OwnershipStore;
  readonly pruned: PrunedKeyList;
  readonly sources: SourceList;
}

export async function planApply(context: Context, target: ApplyTarget, flags: ApplyFlags): Promise<PlannedApply> {
  const { prefix, desired, location, parent } = target;
  const ownership = new OwnershipStore(flags.name, prefix);
  const pruned = await PrunedKeyList.read(context, flags.name, prefix);
  const range = prefixRange(fromByteString(prefix));
  const { header } = await context.client.range({ ...range, count_only: true }, context.call);
  const revision = header?.revision ?? 0;
  const owned = await ownership
    .read(context, revision)
    .catch((error: unknown) => rethrowWithDeniedRange(error, context.client, [get(ownership.range)], context.call));
  const inherited =
    parent !== undefined && owned.size === 0
      ? await new OwnershipStore(flags.name, parent).read(context, revision, prefix).catch(ignoreDenial)
      : undefined;
  const desiredKeys = new Set(desired.map(({ key }) => key));
  const relevantKeys = new Set([...owned.keys(), ...(inherited?.keys() ?? []), ...pruned.keys, ...desiredKeys]);
  const contradicts = isLossless(flags) ? createConflictPredicate(desired, false) : () => false;
  const current = new Map<ByteString, KeyValue>();
  for await (const { kvs } of readPages(context.client, range, { ...context.call, revision })) {
    for (const pair of kvs) if (relevantKeys.has(pair.key) || contradicts(pair)) current.set(pair.key, pair);
  }
  for (const [key, record] of inherited ?? []) if (current.has(key)) owned.set(key, { ...record, pair: undefined });
  const unowned = [...current.values()].filter(({ key }) => !owned.has(key));
  for (const [key, record] of await pruned.findRestored(unowned.map(toEntry), revision)) owned.set(key, record);
  const keys = { location, desired: desiredKeys, owned: new Set(owned.keys()) };
  const sources = await SourceList.read(context, flags.name, prefix, keys);
  const shouldPrune = !flags.prune && isLossless(flags) ? createConflictPredicate(desired) : () => flags.prune === true;
  const state = { wanted: desired, current, owned };
  const unsettled = computeApplyPlan({ ...state, ownership, shouldPrune, contradicts });
  const needsHistory =
    unsettled.conflicts.length > 0 ||
    unsettled.changes.some(({ key, before }) => !isLastApplied(owned.get(key), before?.value));
  const plan = settleConflicts(unsettled, {
    ...state,
    origins: needsHistory ? await readOrigins(context, prefix, revision).catch(ignoreDenial) : undefined,
    foreignKeys: flags.prune ? sources.foreignKeys : new Map(),
    neighborKeys: sources.neighborKeys,
    force: flags.force === true,
    forcedKeys: new Set(flags.forceKey?.map(textToByteString)),
  });
  return { plan: { ...plan, conflicts: await addAuthors(context, plan.conflicts) }, ownership, pruned, sources };
}

async function readOrigins(context: Context, prefix: ByteString, revision: number): Promise<KeyOrigins | undefined> {
  const reader = openReader(context);
  const state = await reader.readState(prefix);
  if (state.kind === 'unreleased') return undefined;
  const outcomes = await readOutcomes(openStore(context), prefix);
  return new KeyOrigins(prefix, state.record.release, await reader.readHistory(prefix, revision), outcomes);
}

/** Names the authors of the edits that no release made. */
async function addAuthors(context: Context, conflicts: readonly ApplyConflict[]): Promise<ApplyConflict[]> {
  const pairs = conflicts.flatMap(
    ({ kind, by, change }) => (kind === 'edit' && by === undefined && change.before) || [],
  );
  const authors = await fetchAuthors(context.client, pairs, context.call).catch(ignoreDenial);
  const names = new Map(pairs.map(({ key }, index) => [key, authors?.[index]?.name]));
  return conflicts.map((conflict) => ({ ...conflict, by: conflict.by ?? names.get(conflict.change.key) }));
}
