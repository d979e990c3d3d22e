/** Writes overrides, and retries if another writer has changed them in the meantime. */

import { ClientStore } from '../../../client/kv/model-store.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { OPERATIONS_MAX, splitIntoChunks } from '../../../model/nested-writes.ts';
import {
  type Edit,
  listOverrideKeys,
  type OverrideResult,
  planOverrides,
  type TargetInstance,
} from '../../../model/services/override-plan.ts';
import type { RevisionCondition, Store, StoreEntry } from '../../../model/store.ts';
import { CommandError, type Context } from '../../context/context.ts';

/** Each instance has two keys, and nested transactions can hold 4,096 writes. */
const BATCH_INSTANCES_MAX = 2_000;
/** Concurrent commands for one service conflict, and each conflict means that one of them has succeeded. */
const ATTEMPTS_MAX = 50;
const RETRY_STEP_MS = 20;

/**
 * Updates up to {@link BATCH_INSTANCES_MAX} instances in a single transaction. `guard` resolves with additional
 * conditions, most important first, and rejects if the write must not proceed.
 */
export async function writeOverrides(
  context: Context,
  instances: readonly TargetInstance[],
  edit: Edit,
  guard?: () => Promise<readonly RevisionCondition[]>,
): Promise<OverrideResult[]> {
  const store = new ClientStore(context.client, context.call);
  const all: OverrideResult[] = [];
  const addOutcome = (error: unknown): never => {
    if (error instanceof CommandError)
      error.message += all.length === 0 ? '; nothing was changed' : `; only ${all.length} instances were changed`;
    throw error;
  };
  for (const batch of instances.length === 0 ? [[]] : splitIntoChunks(instances, BATCH_INSTANCES_MAX)) {
    let written: readonly OverrideResult[] | undefined;
    for (let attempt = 0; written === undefined; attempt++) {
      if (attempt === ATTEMPTS_MAX) throw new CommandError('the overrides keep changing; run the command again');
      if (attempt > 0) await sleep(Math.random() * attempt * RETRY_STEP_MS, context.io.signal);
      written = await writeBatch(store, batch, edit, (await guard?.().catch(addOutcome)) ?? []);
    }
    all.push(...written);
  }
  return all;
}

async function writeBatch(
  store: Store,
  instances: readonly TargetInstance[],
  edit: Edit,
  guard: readonly RevisionCondition[],
): Promise<readonly OverrideResult[] | undefined> {
  const entries = new Map<string, StoreEntry | undefined>();
  let revision = 0;
  for (const chunk of splitIntoChunks(listOverrideKeys(instances), OPERATIONS_MAX)) {
    const read = await store.get(chunk);
    revision ||= read.revision;
    for (const [at, key] of chunk.entries()) entries.set(key, read.entries[at]);
  }
  const plan = planOverrides(instances, edit, { entries, revision }, guard);
  return plan.writes.length === 0 || (await store.commit(plan)) ? plan.results : undefined;
}
