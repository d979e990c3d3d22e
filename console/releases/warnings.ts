/** Reads and words the model's warnings before a promotion, a rollback or a resume. */
import type { Configuration } from '../../model/releases/reader.ts';
import { type Release, wasEverStable } from '../../model/releases/release.ts';
import { type CanaryFailure, findCanaryFailure } from '../../model/releases/subscribers.ts';
import { readCurrentOutcomes } from '../../model/rollout-status/failed-release.ts';
import { findCanaryFinding, findCanaryRejection } from '../../model/rollout-status/warnings.ts';
import { readRollouts } from '../../model/rollouts/ended-halts.ts';
import type { GroupProgress } from '../../model/rollouts/progress.ts';
import { readIfPermitted } from '../../model/store.ts';
import { haltSource } from '../fleet/halt-source.ts';
import { type Bytes, escapeInvisible } from '../store/bytes.ts';
import { ConsoleStore } from '../store/model-store.ts';
import { pluralize, t } from '../text/text.ts';
import { reader } from './reader.ts';

export interface PromotionWarnings {
  /** Rules out the promotion. */
  readonly finding?: string | undefined;
  /** The user must accept it explicitly. */
  readonly rejection?: string | undefined;
  readonly warning?: string | undefined;
}

const store = new ConsoleStore();

/** Empty if the user may not read the reports. */
export const readGroups = async (prefix: Bytes): Promise<readonly GroupProgress[]> =>
  (await readIfPermitted(store, readRollouts(store, haltSource, prefix))) ?? [];

export async function readPromotionWarnings(state: Configuration): Promise<PromotionWarnings> {
  if (state.kind !== 'canary') return {};
  const [groups, subscribers = []] = await Promise.all([
    readGroups(state.prefix),
    readIfPermitted(store, reader.readSubscribers(state)),
  ]);
  const halt = findCanaryFinding(groups)?.halt;
  const rejection = findCanaryRejection(state, subscribers, groups);
  const failure = findCanaryFailure(state, subscribers);
  return {
    finding:
      halt &&
      escapeInvisible(
        t('The canary has halted: {name} {why}. Abort it, or resume it before you promote it.', {
          name: halt.instance,
          why: halt.reason,
        }),
      ),
    rejection: rejection && describeFailure(rejection),
    warning: failure && failure.kind !== 'rejected' ? describeFailure(failure) : undefined,
  };
}

function describeFailure(failure: CanaryFailure): string {
  switch (failure.kind) {
    case 'rejected':
      return escapeInvisible(t('{name} rejected this release: {why}', { name: failure.name, why: failure.why }));
    case 'unchanged':
      return t('The canary proves nothing: it changes no canary instance’s output.');
    case 'no-instances':
      return t('No instance reports that it has run this release.');
    case 'pending':
      return pluralize(
        failure.names.length,
        '{n} canary instance has not applied this release.',
        '{n} canary instances have not applied this release.',
      );
  }
}

/** Says why a plain `rosterctl config rollback` would skip the release. */
export async function readRollbackWarning(
  configuration: Configuration,
  { number: n, record }: Release,
): Promise<string | undefined> {
  if (!wasEverStable(record)) return t('Release {n} is an aborted canary, and has never been stable.', { n });
  const outcome = (await readCurrentOutcomes(store, haltSource, configuration)).get(n);
  if (outcome === undefined) return undefined;
  return outcome === 'failed'
    ? t('Release {n} has failed.', { n })
    : t('Release {n} was not rolled out completely.', { n });
}
