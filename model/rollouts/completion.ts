/** Decides for `--wait` whether a change has reached every reporting instance. Has no clock and does no I/O. */
import { isInSync, type Subscriber } from '../releases/subscribers.ts';
import { isCanaryTrack, matchesStamps, type Stamps } from './change.ts';
import { type GroupProgress, listUnpacedSubscribers, type ReportedHalt } from './progress.ts';
import type { Member } from './records.ts';

/** Reports that predate the change count only after this delay, which gives instances time to replace them. */
export const REPORT_DELAY_MS = 5_000;

export interface Observation {
  readonly groups: readonly GroupProgress[];
  readonly subscribers: readonly Subscriber[];
  /** The current stamps of the ranges that the members read. */
  readonly stamps: Stamps;
  /** If the change is a canary, only its instances are awaited. */
  readonly canary: number | undefined;
  /** Whether the keys differ from the release, in which case the release number is inconclusive. */
  readonly hasDrift: boolean;
  /** The store revision after the change. `elapsedMs` is the time since the change. */
  readonly revision: number;
  readonly elapsedMs: number;
}

export type Completion =
  | { readonly kind: 'complete' | 'pending' | 'no-instances' }
  | { readonly kind: 'halted'; readonly group: GroupProgress; readonly halt: ReportedHalt }
  | { readonly kind: 'rejected'; readonly instance: string; readonly why: string }
  /** All other instances are updated. */
  | { readonly kind: 'unhealthy' | 'unconfirmable' };

export interface RolloutTally {
  readonly completion: Completion;
  /** `total` and `updated` count processes. */
  readonly total: number;
  readonly updated: number;
  /** The names of all awaited instances. */
  readonly names: ReadonlySet<string>;
  /** The names of the instances that are not known to run the new values. */
  readonly pending: readonly string[];
  /** The number of instances that do not take turns. */
  readonly unpaced: number;
}

export function tallyRollout(observation: Observation): RolloutTally {
  const { groups, canary, stamps, hasDrift } = observation;
  const subscribers = observation.subscribers.filter(({ due }) => canary === undefined || due === canary);
  const byName = new Map(subscribers.map((subscriber) => [subscriber.name, subscriber]));
  const isAwaited = ({ instance }: Member): boolean => canary === undefined || byName.has(instance);
  const hasRead = ({ instance, stamps: own, release }: Member): boolean => {
    const ranges = Object.keys(own).filter((range) => Object.hasOwn(stamps, range));
    const due = byName.get(instance)?.due;
    return ranges.length > 0 && matchesStamps(own, stamps) && (release === undefined || (due ?? release) === release);
  };
  const behind = groups
    .flatMap(({ records }) => records)
    .filter((record) => isAwaited(record) && !(record.state === 'current' && hasRead(record)));
  const unpaced = listUnpacedSubscribers(subscribers, groups);
  const unconfirmable = hasDrift ? unpaced : [];
  const lagging = subscribers.filter((subscriber) => !isInSync(subscriber));
  const pending = [
    ...new Set([...behind.map(({ instance }) => instance), ...[lagging, unconfirmable].flat().map(({ name }) => name)]),
  ];
  const members = groups.flatMap((group) => group.members.filter(isAwaited));
  const names = new Set([...members.map(({ instance }) => instance), ...byName.keys()]);
  const total = members.length + unpaced.length;
  const [isBehind, isLagging, isPending] = [
    new Set(behind),
    new Set(lagging.map(({ name }) => name)),
    new Set(pending),
  ];
  const outdated = groups.map(({ records }) => {
    const found = records.filter((record) => isBehind.has(record) || isLagging.has(record.instance));
    return new Set(found.map(({ keyName }) => keyName)).size;
  });
  const outstanding = outdated.reduce(
    (sum, count) => sum + count,
    unpaced.filter(({ name }) => isPending.has(name)).length,
  );

  const unhealthy = new Set(
    behind.filter((record) => record.state === 'unhealthy' && hasRead(record)).map(({ instance }) => instance),
  );
  const stuck = new Set([...unhealthy, ...unconfirmable.map(({ name }) => name)]);
  const isSettled = observation.elapsedMs >= REPORT_DELAY_MS;
  const decide = (): Completion => {
    const failure = findFailure({ ...observation, subscribers }, stuck);
    if (failure !== undefined) return failure;
    if (total === 0) return { kind: isSettled ? 'no-instances' : 'pending' };
    if (pending.length === 0) return { kind: groups.some(({ turns }) => turns > 0) ? 'pending' : 'complete' };
    if (!isSettled || !pending.every((name) => stuck.has(name))) return { kind: 'pending' };
    return { kind: unhealthy.size > 0 ? 'unhealthy' : 'unconfirmable' };
  };
  return {
    completion: decide(),
    total,
    updated: Math.max(0, total - outstanding),
    names,
    pending,
    unpaced: unpaced.length,
  };
}

/** A rejection by an instance in `stuck` does not stop the other instances. */
function findFailure(
  { groups, subscribers, canary, revision, elapsedMs }: Observation,
  stuck: ReadonlySet<string>,
): Completion | undefined {
  const isRelevant = (writtenAt: number): boolean => writtenAt > revision || elapsedMs >= REPORT_DELAY_MS;
  for (const group of groups) {
    // A canary can fix a halted release.
    const halts = group.halts.filter(
      ({ record }) => canary === undefined || record === undefined || isCanaryTrack(record.change.track),
    );
    const halt = halts.find((candidate) => candidate.record !== undefined || isRelevant(candidate.revision));
    if (halt !== undefined) return { kind: 'halted', group, halt };
  }
  // For an instance that takes turns, its member record determines whether its failure matters.
  const busy = new Set(
    groups.flatMap(({ members }) => members.filter(({ state }) => state !== 'current').map(({ instance }) => instance)),
  );
  for (const { name, due, rejection, entry } of subscribers) {
    if (rejection?.release === due && isRelevant(entry.modRevision) && !busy.has(name) && !stuck.has(name))
      return { kind: 'rejected', instance: name, why: rejection.why };
  }
  return undefined;
}
