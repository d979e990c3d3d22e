/** Decides whether the stable release has failed, and records that when the release is replaced. */
import { decodeUtf8 } from '../byte-text.ts';
import { type FailedValues, findFailedValues } from '../releases/failed-values.ts';
import { type BadOutcome, buildOutcomeWrite, readOutcomes } from '../releases/outcomes.ts';
import type { Publication } from '../releases/publication.ts';
import { type Configuration, ReleaseReader } from '../releases/reader.ts';
import { getStableRelease } from '../releases/state.ts';
import type { Values } from '../releases/values.ts';
import { hasCauseOutside, isCanaryTrack } from '../rollouts/change.ts';
import { type HaltSource, readRollouts } from '../rollouts/ended-halts.ts';
import { findBlockedMember, type GroupProgress, type ReportedHalt } from '../rollouts/progress.ts';
import { readIfPermitted, type Store } from '../store.ts';
import { hasUnreleasedValues } from './rows.ts';

/** Returns undefined unless a rollout of the stable release has stopped, and no group has completed it. */
export function judgeStableRelease(
  configuration: Configuration,
  groups: readonly GroupProgress[],
): BadOutcome | undefined {
  const [prefix, release] = [decodeUtf8(configuration.prefix) ?? '', getStableRelease(configuration)];
  const isComplete = ({ records }: GroupProgress): boolean =>
    records.length > 0 &&
    records.every(
      ({ state, runs, release: read }) =>
        state !== 'restarting' && (runs ?? (state === 'current' ? read : 0) ?? 0) >= release,
    );
  const isStop = ({ record }: ReportedHalt): boolean => {
    if (record === undefined) return true;
    const previous = record.previous?.releases[prefix];
    const isNew = previous === undefined ? !hasUnreleasedValues(configuration) : previous !== release;
    return isNew && !isCanaryTrack(record.change.track);
  };
  const isFailure = ({ record, pause, hasOtherCause }: ReportedHalt): boolean =>
    pause === undefined && (record === undefined ? hasOtherCause === false : !hasCauseOutside(record, prefix));
  if (release === 0 || groups.some(isComplete)) return undefined;
  const halts = groups.flatMap((group) => group.halts.filter(isStop));
  if (halts.some(isFailure)) return 'failed';
  return halts.length > 0 || groups.some(findBlockedMember) ? 'incomplete' : undefined;
}

async function readStableOutcome(
  store: Store,
  source: HaltSource,
  configuration: Configuration,
): Promise<BadOutcome | undefined> {
  const groups = await readIfPermitted(store, readRollouts(store, source, configuration.prefix));
  return judgeStableRelease(configuration, groups ?? []);
}

/** Returns the failed release that `values` would repeat, which can be the stable release. */
export async function readFailedValues(
  store: Store,
  source: HaltSource,
  configuration: Configuration,
  values: Values,
): Promise<FailedValues | undefined> {
  if (configuration.kind === 'unreleased') return undefined;
  const { prefix, record } = configuration;
  const outcomes = new Map(await readOutcomes(store, prefix));
  const stable = await readStableOutcome(store, source, configuration);
  if (stable !== undefined) outcomes.set(record.release, stable);
  if (![...outcomes.values()].includes('failed')) return undefined;
  return findFailedValues(prefix, values, await new ReleaseReader(store).readHistory(prefix), outcomes);
}

/** A halt ends with the next change, so the publication that replaces the release must record its outcome. */
export async function withFailedRelease(
  store: Store,
  source: HaltSource,
  configuration: Configuration,
  publication: Publication,
): Promise<Publication> {
  const { prefix } = configuration;
  if (configuration.kind === 'unreleased') return publication;
  const outcome = await readStableOutcome(store, source, configuration);
  if (outcome === undefined) return publication;
  const write = buildOutcomeWrite(prefix, await readOutcomes(store, prefix), configuration.record.release, outcome);
  return { ...publication, writes: [...publication.writes, write] };
}
