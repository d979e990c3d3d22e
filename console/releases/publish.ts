/** The console's release actions. Each applies to the configuration as the user saw it, so none is retried. */

import { extractSchemaPrefix } from '../../lib/formats/schema/rejection.ts';
import { type CanarySelector, selectCanaries } from '../../model/releases/canary.ts';
import {
  applyChanges,
  type Plan,
  type PlannedChange,
  planEdits,
  planPromotion,
  planRollback,
} from '../../model/releases/plan.ts';
import {
  commit,
  type Publication,
  prepareAbort,
  prepareCanary,
  preparePromotion,
  prepareRelease,
} from '../../model/releases/publication.ts';
import type { Configuration } from '../../model/releases/reader.ts';
import { type Release, type ReleaseRecord, wasEverStable } from '../../model/releases/release.ts';
import { type CanaryState, getNextRelease } from '../../model/releases/state.ts';
import { readFailedValues, withFailedCanary, withFailedRelease } from '../../model/rollout-status/failed-release.ts';
import { LAYERS_KEYWORD } from '../../model/schemas/release-check.ts';
import { formatSchemaKey } from '../../model/schemas/schema.ts';
import { haltSource } from '../fleet/halt-source.ts';
import { getClaimedAuthor } from '../store/display-name.ts';
import { ConsoleStore } from '../store/model-store.ts';
import { ResponseError, session } from '../store/session.ts';
import { t } from '../text/text.ts';
import { findSubscribers } from './configurations.ts';
import { preconditionFailed, rethrowForUser } from './errors.ts';
import { formatKeys } from './format.ts';
import { describeSchemaViolation } from './schema-check.ts';
import { readPromotionWarnings } from './warnings.ts';

export interface PublishProgress {
  readonly written: number;
  readonly total: number;
}

/** Publishes the keys as they are. */
export async function publishCurrentValues(configuration: Configuration, message: string): Promise<void> {
  try {
    await publishChanges(configuration, planEdits(configuration, new Map()).changes, message);
  } catch (error) {
    rethrowForUser(error);
  }
}

/** Publishes the current keys with `changes` applied; with a selector, as a canary. */
export function publishChanges(
  configuration: Configuration,
  changes: readonly PlannedChange[],
  message: string,
  selector?: CanarySelector,
): Promise<void> {
  return submitPublication(message, async () => {
    if (message === '') throw preconditionFailed(t('A release requires a reason.'));
    await assertNotFailed(configuration, changes);
    const draft = { changes, message, by: getAuthor() };
    if (selector === undefined) {
      const publication = await recordFailure(configuration, prepareRelease(configuration, draft));
      return validatePublication(configuration, changes, publication);
    }
    const release = getNextRelease(configuration);
    const keys = changes.map(({ key }) => key);
    const selection = selectCanaries(selector, configuration.prefix, release, findSubscribers(configuration), keys);
    return validatePublication(configuration, changes, prepareCanary(configuration, draft, selection));
  });
}

/** `onProgress` is called only if the rollback takes several transactions. */
export function rollBack(
  configuration: Configuration,
  source: Release,
  message: string,
  force: boolean,
  onProgress?: (progress: PublishProgress) => void,
): Promise<void> {
  const prepare = async () => {
    const changes = requireNoConflicts(configuration, planRollback(configuration, source.record, { force }));
    if (!force) await assertNotFailed(configuration, changes);
    const draft = { changes, message, by: getAuthor(), source };
    const publication = await recordFailure(configuration, prepareRelease(configuration, draft));
    if (publication.batches !== undefined) onProgress?.({ written: 0, total: changes.length });
    // A rollback must not be blocked by a newer schema, but republishing an aborted canary is not a rollback.
    return wasEverStable(source.record) ? publication : validatePublication(configuration, changes, publication);
  };
  return submitPublication(message, prepare, (written, total) => onProgress?.({ written, total })).catch(
    rethrowWithSchemaHint,
  );
}

function rethrowWithSchemaHint(error: unknown): never {
  if (!(error instanceof ResponseError)) throw error;
  const prefix = extractSchemaPrefix(error.message);
  if (prefix === undefined) throw error;
  const hint = t('To roll back anyway, save a copy of the schema at {key}, delete that key, and try again.', {
    key: formatSchemaKey(prefix),
  });
  throw new ResponseError(error.status, { error: error.message, hint });
}

/** `force` overwrites drift. */
export function promoteCanary(
  configuration: Configuration,
  { number, record }: Release,
  { force, acceptsRejection }: { readonly force: boolean; readonly acceptsRejection: boolean },
): Promise<void> {
  return submitPublication(record.message, async () => {
    assertCanary(configuration, number);
    const { finding, rejection } = await readPromotionWarnings(configuration);
    const obstacle = finding ?? (acceptsRejection ? undefined : rejection);
    if (obstacle !== undefined) throw preconditionFailed(obstacle);
    const changes = requireNoConflicts(configuration, planPromotion(configuration, record, { force }));
    const publication = await recordFailure(configuration, preparePromotion(configuration, record, changes));
    return validatePublication(configuration, changes, publication);
  });
}

/** `record` is undefined if the canary's release is damaged. */
export function abortCanary(
  configuration: Configuration,
  number: number,
  record: ReleaseRecord | undefined,
): Promise<void> {
  return submitPublication(record?.message ?? '', () => {
    assertCanary(configuration, number);
    return withFailedCanary(new ConsoleStore(), haltSource, configuration, prepareAbort(configuration, record));
  });
}

/** Returns undefined unless the changes would publish values that have already failed. */
export async function describeFailedValues(
  configuration: Configuration,
  changes: readonly PlannedChange[],
): Promise<string | undefined> {
  const values = applyChanges(configuration, changes);
  const failed = await readFailedValues(new ConsoleStore(), haltSource, configuration, values);
  if (failed === undefined) return undefined;
  const keys = formatKeys(failed.keys, configuration.prefix);
  return t('Release {n} failed with the same changes to {keys}.', { n: failed.release, keys });
}

async function assertNotFailed(configuration: Configuration, changes: readonly PlannedChange[]): Promise<void> {
  const error = await describeFailedValues(configuration, changes);
  if (error === undefined) return;
  const hint = t('Correct the values, or publish them with rosterctl config publish --force.');
  throw new ResponseError(412, { error, hint });
}

/** For the publications that replace the stable release. */
const recordFailure = (configuration: Configuration, publication: Publication): Promise<Publication> =>
  withFailedRelease(new ConsoleStore(), haltSource, configuration, publication);

async function submitPublication(
  reason: string,
  prepare: () => Publication | Promise<Publication>,
  onProgress?: (written: number, total: number) => void,
): Promise<void> {
  try {
    if (!(await commit(new ConsoleStore(reason), await prepare(), onProgress))) throw createConflictError();
  } catch (error) {
    rethrowForUser(error);
  }
}

/** Returns `publication` if the release matches its schemas. */
async function validatePublication(
  configuration: Configuration,
  changes: readonly PlannedChange[],
  publication: Publication,
): Promise<Publication> {
  const error = await describeSchemaViolation(configuration, changes);
  if (error === undefined) return publication;
  // If a new value is invalid by itself, the store's error is more precise.
  await new ConsoleStore().validate(publication.deferredWrites ?? publication.writes);
  const hint = t(
    'Correct the values. If another layer provides them, list its prefix in the schema under "{keyword}".',
    {
      keyword: LAYERS_KEYWORD,
    },
  );
  throw new ResponseError(412, { error, hint });
}

function requireNoConflicts({ prefix }: Configuration, { changes, conflicts }: Plan): readonly PlannedChange[] {
  if (conflicts.length === 0) return changes;
  const keys = formatKeys(
    conflicts.map(({ key }) => key),
    prefix,
  );
  throw preconditionFailed(t('This would overwrite drift in {keys}. Nothing was changed.', { keys }));
}

function assertCanary(
  configuration: Configuration,
  release: number,
): asserts configuration is Configuration & CanaryState {
  if (configuration.kind !== 'canary' || configuration.canary.release !== release) throw createConflictError();
}

const createConflictError = (): Error =>
  preconditionFailed(t('The configuration has changed. Review it and try again.'));

export const getAuthor = (): string => session.value?.user ?? getClaimedAuthor();
