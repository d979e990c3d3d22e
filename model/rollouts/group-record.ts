/**
 * Decides how an instance changes its group's record: rules 1 (Propose) and 6 (Promote), and the halts. Each function
 * returns the next record, or undefined if there is nothing to write.
 */
import { isCanaryTrack, isSameVersion, isStoppedBy, matchesStamps, type RolloutChange, toBaseTrack } from './change.ts';
import { type InstanceRolloutState, isBehind, isSteady, type ValueSet } from './instance.ts';
import { findNewest, type GroupRecord, type Halt, type StoredHalt, type StoredVersions } from './records.ts';

type State = InstanceRolloutState<ValueSet>;

/** A group's stored records, by track. */
export interface Tracks {
  readonly versions: ReadonlyMap<string, StoredVersions>;
  readonly halts: readonly StoredHalt[];
}

/** A canary has a candidate and a halt of its own, but its instances return to the others' `stable`. */
export function selectRecord(
  { versions, halts }: Tracks,
  track: string,
): GroupRecord & { halt: StoredHalt | undefined } {
  const { stable } = versions.get(toBaseTrack(track)) ?? {};
  const { candidate, isProven = false } = versions.get(track) ?? {};
  const halt = halts.find(({ change }) => change.track === track);
  // A halt also identifies its candidate, in case the versions were written without one.
  const halted = halt !== undefined && !isSameVersion(halt.change, stable) ? halt.change : undefined;
  return { stable, candidate: candidate ?? halted, isProven: isProven && halt === undefined, halt };
}

/** Another track's halt holds an instance back while the keys that they share are unchanged. A canary halts only canaries. */
export function findSharedHalt({ halts }: Tracks, wanted: RolloutChange): StoredHalt | undefined {
  return halts.find(
    ({ change }) =>
      (isCanaryTrack(wanted.track) || !isCanaryTrack(change.track)) &&
      matchesStamps(change.stamps, wanted.stamps) &&
      isStoppedBy(wanted, change),
  );
}

/** Rule 1. `restart` identifies the last restart that an operator has asked for, which does not end a halt. */
export function propose(
  { wanted, target, health, outlook }: State,
  record: GroupRecord,
  restart: string | undefined,
  id: string,
): GroupRecord | undefined {
  const { candidate, halt } = record;
  const known = findNewest(record)?.restart;
  const isDue = wanted.id !== outlook!.newestId || (halt === undefined && (restart ?? known) !== known);
  if (!isDue || wanted.change === undefined) return undefined;
  // The first version needs no proof, because there is nothing better to return to.
  const isFirst = !record.stable && !halt && health.kind === 'healthy' && target.id === outlook!.newestId;
  const stable = (record.isProven || isFirst) && !isCanaryTrack(wanted.change.track) ? candidate : record.stable;
  return { stable, candidate: { ...wanted.change, id, restart: restart ?? known }, isProven: false, halt: undefined };
}

/** A failure replaces the halt of a pause. A version that has been replaced halts nothing. */
export function halt(record: GroupRecord, cause: Halt): GroupRecord | undefined {
  const isHalted = record.halt !== undefined && (record.halt.pause === undefined || cause.pause !== undefined);
  if (isHalted || !isSameVersion(findNewest(record), cause.change)) return undefined;
  return { ...record, isProven: false, halt: cause };
}

/** Those who cannot compute an output take a halt for ended once its keys have changed, unless it follows them. */
export function restampHalt({ wanted: { change } }: State, record: GroupRecord): GroupRecord | undefined {
  const { halt: current } = record;
  if (current === undefined || change === undefined || matchesStamps(current.change.stamps, change.stamps))
    return undefined;
  const { revision, stamps } = change;
  return { ...record, halt: { ...current, change: { ...current.change, revision, stamps } } };
}

const runsCandidate = (state: State, { candidate, halt: current }: GroupRecord): boolean =>
  candidate !== undefined &&
  current === undefined &&
  isSteady(state) &&
  !isBehind(state) &&
  state.wanted.id === state.outlook!.newestId;

/** A drained instance gets no requests, so it proves nothing. */
export function prove(state: State, record: GroupRecord): GroupRecord | undefined {
  const { candidate, stable, isProven } = record;
  if (isProven || !runsCandidate(state, record) || state.isDrained) return undefined;
  const isAffected = state.outlook!.isAffected || candidate!.restart !== stable?.restart;
  return isAffected && candidate!.local === state.wanted.change?.local ? { ...record, isProven: true } : undefined;
}

/** Rule 6, once the group has been without turns and queues for the probation. A canary never becomes `stable`. */
export function promote(state: State, record: GroupRecord): GroupRecord | undefined {
  const { candidate, isProven } = record;
  if (!isProven || !runsCandidate(state, record) || isCanaryTrack(candidate!.track)) return undefined;
  return { stable: candidate, candidate: undefined, isProven: false, halt: undefined };
}
