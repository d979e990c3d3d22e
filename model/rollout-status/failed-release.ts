/** Decides whether a release has failed, and records that when the release is replaced or its canary is aborted. */
import { decodeUtf8 } from '../byte-text.ts';
import { type FailedValues, findFailedValues } from '../releases/failed-values.ts';
import { formatReleaseKey } from '../releases/key-layout.ts';
import { type BadOutcome, buildOutcomeWrite, type Outcomes, readOutcomes } from '../releases/outcomes.ts';
import type { Publication } from '../releases/publication.ts';
import { type Configuration, ReleaseReader } from '../releases/reader.ts';
import { type CanaryState, getStableRelease } from '../releases/state.ts';
import type { Subscriber } from '../releases/subscribers.ts';
import type { Values } from '../releases/values.ts';
import { hasCauseOutside, isCanaryTrack } from '../rollouts/change.ts';
import { type HaltSource, readRollouts } from '../rollouts/ended-halts.ts';
import { findBlockedMember, type GroupProgress, type ReportedHalt } from '../rollouts/progress.ts';
import { readIfPermitted, type Store } from '../store.ts';
import { hasNewRejecter, listCanaryRejecters, listStableRejecters } from './rejections.ts';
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

interface Evidence {
  readonly groups: readonly GroupProgress[];
  readonly subscribers: readonly Subscriber[];
  /** Includes the stable release. */
  readonly outcomes: Outcomes;
}

async function readEvidence(store: Store, source: HaltSource, configuration: Configuration): Promise<Evidence> {
  if (configuration.kind === 'unreleased') return { groups: [], subscribers: [], outcomes: new Map() };
  const { prefix, record } = configuration;
  const { release } = record;
  const groups = (await readIfPermitted(store, readRollouts(store, source, prefix))) ?? [];
  const subscribers = (await readIfPermitted(store, new ReleaseReader(store).readSubscribers(configuration))) ?? [];
  const outcomes = new Map([...(await readOutcomes(store, prefix))].filter(([each]) => each <= record.last));
  // Instances begin to report with the first release, so their failures may be older than it.
  const names =
    record.previous === 0 ? [] : listStableRejecters(release, subscribers, hasUnreleasedValues(configuration));
  const outcome =
    judgeStableRelease(configuration, groups) ??
    ((await isToBlame(store, configuration, release, names, outcomes)) ? 'failed' : undefined);
  if (outcome !== undefined) outcomes.set(release, outcome);
  return { groups, subscribers, outcomes };
}

/**
 * Whether any of the instances that reject the release was working before it. Assumes so if the earlier reports are
 * unavailable, as after a compaction.
 */
async function isToBlame(
  store: Store,
  configuration: Configuration,
  release: number,
  names: readonly string[],
  outcomes: Outcomes,
): Promise<boolean> {
  if (names.length === 0) return false;
  const [entry] = (await store.get([formatReleaseKey(configuration.prefix, release)])).entries;
  if (entry === undefined) return false;
  const earlier = await new ReleaseReader(store).readSubscribers(configuration, entry.createRevision).catch(() => []);
  return hasNewRejecter(names, earlier, outcomes);
}

/** Returns the recorded outcomes, and that of the stable release. */
export async function readCurrentOutcomes(
  store: Store,
  source: HaltSource,
  configuration: Configuration,
): Promise<Outcomes> {
  return (await readEvidence(store, source, configuration)).outcomes;
}

/** Returns the failed release that `values` would repeat, which can be the stable release. */
export async function readFailedValues(
  store: Store,
  source: HaltSource,
  configuration: Configuration,
  values: Values,
): Promise<FailedValues | undefined> {
  const { prefix } = configuration;
  const outcomes = await readCurrentOutcomes(store, source, configuration);
  if (![...outcomes.values()].includes('failed')) return undefined;
  return findFailedValues(prefix, values, await new ReleaseReader(store).readHistory(prefix), outcomes);
}

/** Halts and rejections end with the next change, so the publication that replaces the release records its outcome. */
export async function withFailedRelease(
  store: Store,
  source: HaltSource,
  configuration: Configuration,
  publication: Publication,
): Promise<Publication> {
  const outcomes = await readCurrentOutcomes(store, source, configuration);
  return outcomes.has(getStableRelease(configuration)) ? withOutcomes(publication, outcomes) : publication;
}

/** Adds the canary's failure to its abort. `hasCrashed` is the caller's own observation, which no report shows. */
export async function withFailedCanary(
  store: Store,
  source: HaltSource,
  configuration: Configuration & CanaryState,
  abort: Publication,
  hasCrashed = false,
): Promise<Publication> {
  const { prefix, canary, record } = configuration;
  const { groups, subscribers, outcomes } = await readEvidence(store, source, configuration);
  const isOwn = ({ record: halt, pause }: ReportedHalt): boolean =>
    pause === undefined && halt?.change.releases[decodeUtf8(prefix) ?? ''] === canary.release;
  const names = [
    ...listCanaryRejecters(canary.release, subscribers),
    ...groups.flatMap(({ halts }) => halts.filter(isOwn).map(({ instance }) => instance)),
  ];
  if (!hasCrashed && !(await isToBlame(store, configuration, canary.release, names, outcomes))) return abort;
  // The stable release can still recover.
  const ended = [...outcomes].filter(([release]) => release !== record.release);
  return withOutcomes(abort, new Map([...ended, [canary.release, 'failed']]));
}

function withOutcomes(publication: Publication, outcomes: Outcomes): Publication {
  return { ...publication, writes: [...publication.writes, buildOutcomeWrite(publication.prefix, outcomes)] };
}
