/** Decides whether a release has failed, and records that when the release is replaced or its canary is aborted. */
import { decodeUtf8 } from '../byte-text.ts';
import { groupBy } from '../grouping.ts';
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
import { listCanaryRejecters, listSkippedReleases, listStableRejecters, wasFailing } from './rejections.ts';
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
  /** Whether `outcomes` differs from what is stored. */
  readonly isChanged: boolean;
}

async function readEvidence(store: Store, source: HaltSource, configuration: Configuration): Promise<Evidence> {
  if (configuration.kind === 'unreleased')
    return { groups: [], subscribers: [], outcomes: new Map(), isChanged: false };
  const { prefix, record } = configuration;
  const { release } = record;
  const groups = (await readIfPermitted(store, readRollouts(store, source, prefix))) ?? [];
  const subscribers = (await readIfPermitted(store, new ReleaseReader(store).readSubscribers(configuration))) ?? [];
  const stored = new Map([...(await readOutcomes(store, prefix))].filter(([each]) => each <= record.last));
  const [outcomes, hasDrift] = [new Map(stored), hasUnreleasedValues(configuration)];
  // Instances begin to report with the first release, so their failures may be older than it.
  const names = record.previous === 0 ? [] : listStableRejecters(release, subscribers, hasDrift);
  const halted = judgeStableRelease(configuration, groups);
  const skipped = halted ? undefined : await findBlame(store, configuration, release, names, { subscribers, outcomes });
  const hasRecovered =
    !hasDrift && subscribers.length > 0 && subscribers.every(({ runs, rejection }) => runs >= release && !rejection);
  if (hasRecovered) outcomes.delete(release);
  if (halted ?? skipped) outcomes.set(release, halted ?? 'failed');
  for (const each of skipped ?? []) if (!outcomes.has(each)) outcomes.set(each, 'incomplete');
  const isChanged = outcomes.size !== stored.size || outcomes.get(release) !== stored.get(release);
  return { groups, subscribers, outcomes, isChanged };
}

/**
 * Returns undefined unless one of the instances that reject the release was working until then, which is assumed if the
 * earlier reports are unavailable, as after a compaction. Otherwise, returns the releases that it has skipped.
 */
async function findBlame(
  store: Store,
  configuration: Configuration,
  release: number,
  names: readonly string[],
  { subscribers, outcomes }: Pick<Evidence, 'subscribers' | 'outcomes'>,
): Promise<number[] | undefined> {
  if (names.length === 0) return undefined;
  const reader = new ReleaseReader(store);
  const history = await reader.readHistory(configuration.prefix);
  const running = new Map(subscribers.map(({ name, runs }) => [name, runs]));
  for (const [runs, group] of groupBy(names, (name) => running.get(name) ?? 0)) {
    const skipped = listSkippedReleases(runs, release, history);
    const [entry] = (await store.get([formatReleaseKey(configuration.prefix, skipped[0] ?? release)])).entries;
    if (entry === undefined) continue;
    const earlier = await reader.readSubscribers(configuration, entry.createRevision).catch(() => []);
    const reports = new Map(earlier.map((each) => [each.name, each]));
    if (group.some((name) => !wasFailing(reports.get(name), outcomes))) return skipped;
  }
  return undefined;
}

/** Stores the stable release's failure now, because a hotfix or a stopped instance would remove the evidence. */
export async function recordFailedRelease(
  store: Store,
  source: HaltSource,
  configuration: Configuration,
): Promise<void> {
  const { outcomes, isChanged } = await readEvidence(store, source, configuration);
  if (isChanged) await store.commit({ conditions: [], writes: [buildOutcomeWrite(configuration.prefix, outcomes)] });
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
  const { outcomes, isChanged } = await readEvidence(store, source, configuration);
  return isChanged ? withOutcomes(publication, outcomes) : publication;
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
  if (!hasCrashed && !(await findBlame(store, configuration, canary.release, names, { subscribers, outcomes })))
    return abort;
  // The stable release can still recover.
  const ended = [...outcomes].filter(([release]) => release !== record.release);
  return withOutcomes(abort, new Map([...ended, [canary.release, 'failed']]));
}

function withOutcomes(publication: Publication, outcomes: Outcomes): Publication {
  return { ...publication, writes: [...publication.writes, buildOutcomeWrite(publication.prefix, outcomes)] };
}
