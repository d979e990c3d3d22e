/** The console's release actions. Each applies to the configuration as the user saw it, so none is retried. */
import { type CanarySelector, selectCanaries } from '../../model/releases/canary.ts';
import { type Edits, planChanges, planEdits } from '../../model/releases/plan.ts';
import {
  commit,
  type Publication,
  prepareAbort,
  prepareCanary,
  preparePromotion,
  prepareRelease,
} from '../../model/releases/publication.ts';
import type { Configuration } from '../../model/releases/reader.ts';
import type { Release, ReleaseRecord } from '../../model/releases/release.ts';
import { type CanaryState, getNextRelease } from '../../model/releases/state.ts';
import { ConsoleStore } from '../store/model-store.ts';
import { ownName } from '../store/own-name.ts';
import { session } from '../store/session.ts';
import { t } from '../text/text.ts';
import { findSubscribers } from './configurations.ts';
import { preconditionFailed, rethrowForUser } from './errors.ts';

/** Publishes the current keys with `edits` applied; with a selector, as a canary. */
export function publishEdits(
  configuration: Configuration,
  edits: Edits,
  message: string,
  selector?: CanarySelector,
): Promise<void> {
  return submit(message, () => {
    const draft = { changes: planEdits(configuration, edits).changes, message, by: getAuthor() };
    if (selector === undefined) return prepareRelease(configuration, draft);
    const release = getNextRelease(configuration);
    const selection = selectCanaries(selector, configuration.prefix, release, findSubscribers(configuration));
    return prepareCanary(configuration, draft, selection);
  });
}

export function rollBack(
  configuration: Configuration,
  source: Release,
  message: string,
  force: boolean,
): Promise<void> {
  return submit(message, () => {
    const { changes } = planChanges(configuration, source.record, { force });
    return prepareRelease(configuration, { changes, message, by: getAuthor(), source });
  });
}

export function promoteCanary(
  configuration: Configuration,
  { number, record }: Release,
  force: boolean,
): Promise<void> {
  return submit(record.message, () => {
    assertCanary(configuration, number);
    const { changes, conflicts } = planChanges(configuration, record, { force });
    if (conflicts.length > 0) throw concurrentChange();
    return preparePromotion(configuration, record, changes);
  });
}

/** `record` is undefined if the canary's release is damaged. */
export function abortCanary(
  configuration: Configuration,
  number: number,
  record: ReleaseRecord | undefined,
): Promise<void> {
  return submit(record?.message ?? '', () => {
    assertCanary(configuration, number);
    return prepareAbort(configuration, record);
  });
}

async function submit(reason: string, prepare: () => Publication): Promise<void> {
  try {
    if (!(await commit(new ConsoleStore(reason), prepare()))) throw concurrentChange();
  } catch (error) {
    rethrowForUser(error);
  }
}

function assertCanary(
  configuration: Configuration,
  release: number,
): asserts configuration is Configuration & CanaryState {
  if (configuration.kind !== 'canary' || configuration.canary.release !== release) throw concurrentChange();
}

const concurrentChange = (): Error => preconditionFailed(t('The configuration has changed. Review it and try again.'));

const getAuthor = (): string => session.value?.user ?? ownName.value ?? '';
