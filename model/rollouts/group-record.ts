/**
 * Decides how an instance changes its group's record: rules 1 (Propose) and 6 (Promote), and the halts. Each function
 * returns the next record, or undefined if there is nothing to write.
 */
import {
  isCanaryTrack,
  isSameVersion,
  isStoppedBy,
  matchesStamps,
  type RolloutChange,
  type RolloutVersion,
  toBaseTrack,
} from './change.ts';
import { type InstanceRolloutState, isBehind, isSteady, runsCanary, type ValueSet } from './instance.ts';
import { findNewest, type RolloutRecord, type Halt, type StoredHalt, type StoredVersions } from './records.ts';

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
): RolloutRecord & { halt: StoredHalt | undefined } {
  const { stable } = versions.get(toBaseTrack(track)) ?? {};
  const { candidate, isProven = false } = versions.get(track) ?? {};
  const halt = halts.find(({ change }) => change.track === track);
  // A halt also identifies its candidate, in case the versions were written without one.
  const halted = halt !== undefined && !isSameVersion(halt.change, stable) ? halt.change : undefined;
  return { stable, candidate: candidate ?? halted, isProven: isProven && halt === undefined, halt };
}

/** Another track's halt holds an instance back while the keys that they share are unchanged. */
export function findSharedHalt({ halts }: Tracks, wanted: RolloutChange): StoredHalt | undefined {
  return halts.find(({ change }) => matchesStamps(change.stamps, wanted.stamps) && isStoppedBy(wanted, change));
}

/** Rule 1. `restart` identifies the last restart that an operator has asked for, which does not end a halt. */
export function propose(
  { wanted, target, health, outlook, withheldId }: State,
  record: RolloutRecord,
  restart: string | undefined,
  id: string,
): RolloutRecord | undefined {
  const { candidate, halt } = record;
  const known = findNewest(record)?.restart;
  const isDue =
    ![outlook?.newestId, withheldId].includes(wanted.id) || (halt === undefined && (restart ?? known) !== known);
  if (!isDue || wanted.change === undefined) return undefined;
  // The first version needs no proof, because there is nothing better to return to.
  const isFirst = !record.stable && !halt && health.kind === 'healthy' && target.id === outlook?.newestId;
  const stable = (record.isProven || isFirst) && !isCanaryTrack(wanted.change.track) ? candidate : record.stable;
  return { stable, candidate: { ...wanted.change, id, restart: restart ?? known }, isProven: false, halt: undefined };
}

/** A failure replaces the halt of a pause. A version that has been replaced halts nothing. */
export function halt(record: RolloutRecord, cause: Halt): RolloutRecord | undefined {
  const isHalted = record.halt !== undefined && (record.halt.pause === undefined || cause.pause !== undefined);
  if (isHalted || !isSameVersion(findNewest(record), cause.change)) return undefined;
  const wasProven = record.isProven && cause.pause === undefined && !cause.isFinding;
  return { ...record, isProven: false, halt: { ...cause, ...(wasProven && { wasProven }) } };
}

/**
 * Keeps the pointers up to date while the output stays the same. A release's number can arrive after its keys, and is the
 * only way to find them once their history is compacted. Those who cannot compute an output would take a halt for ended
 * once its keys have changed.
 */
export function refresh({ wanted: { change } }: State, record: RolloutRecord): RolloutRecord | undefined {
  if (change === undefined) return undefined;
  const { revision, stamps, releases } = change;
  const renumber = (version: RolloutVersion | undefined): RolloutVersion | undefined =>
    version?.track === change.track && matchesStamps(version.stamps, stamps) && hasLaterReleases(change, version)
      ? { ...version, releases }
      : version;
  const [stable, candidate] = [renumber(record.stable), renumber(record.candidate)];
  const halted = renumber(record.halt?.change);
  const followed = halted && !matchesStamps(halted.stamps, stamps) ? { ...halted, revision, stamps } : halted;
  const next =
    record.halt && followed && followed !== record.halt.change ? { ...record.halt, change: followed } : record.halt;
  const isSame = stable === record.stable && candidate === record.candidate && next === record.halt;
  return isSame ? undefined : { ...record, stable, candidate, halt: next };
}

function hasLaterReleases({ releases }: RolloutChange, { releases: stored }: RolloutChange): boolean {
  const gains = Object.keys({ ...releases, ...stored }).map((key) => (releases[key] ?? 0) - (stored[key] ?? 0));
  return gains.some((gain) => gain > 0) && gains.every((gain) => gain >= 0);
}

const runsCandidate = (state: State, { candidate, halt: current }: RolloutRecord): boolean =>
  candidate !== undefined &&
  current === undefined &&
  isSteady(state) &&
  !isBehind(state) &&
  state.wanted.id === state.outlook?.newestId;

/** A drained instance gets no requests, so it proves nothing. */
function canProve({ outlook, wanted, isDrained }: State): boolean {
  const { candidate, stable, isAffected } = outlook ?? {};
  return (
    !isDrained && candidate?.local === wanted.change?.local && (isAffected || candidate?.restart !== stable?.restart)
  );
}

export function prove(state: State, record: RolloutRecord): RolloutRecord | undefined {
  return !record.isProven && runsCandidate(state, record) && canProve(state)
    ? { ...record, isProven: true }
    : undefined;
}

/** Whether the instance has passed, and the promotion is only a matter of time. */
export function isOnProbation(state: State): boolean {
  const { outlook, trial, target } = state;
  if (outlook === undefined || trial === undefined || runsCanary(target)) return false;
  return runsCandidate(state, outlook) && (outlook.isProven || canProve(state));
}

/** Rule 6, once the group has been without turns and queues for the probation. A canary never becomes `stable`. */
export function promote(state: State, record: RolloutRecord): RolloutRecord | undefined {
  const { candidate, isProven } = record;
  if (!isProven || !runsCandidate(state, record) || runsCanary(state.target)) return undefined;
  return { stable: candidate, candidate: undefined, isProven: false, halt: undefined };
}
