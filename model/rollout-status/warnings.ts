/** What an operator must know before a promotion or a resume. rosterctl and the console word these themselves. */
import type { CanaryState } from '../releases/state.ts';
import { type CanaryFailure, findCanaryFailure, type Subscriber } from '../releases/subscribers.ts';
import { isCanaryTrack } from '../rollouts/change.ts';
import type { GroupProgress, ReportedHalt } from '../rollouts/progress.ts';

/**
 * Returns the halt that rules out a promotion, even a forced one: the instances that follow may fail too late for their
 * own turns to halt it.
 */
export function findCanaryFinding(
  groups: readonly GroupProgress[],
): { readonly group: GroupProgress; readonly halt: ReportedHalt } | undefined {
  for (const group of groups) {
    const halt = group.halts.find(({ isFinding, record }) => isFinding && record && isCanaryTrack(record.change.track));
    if (halt !== undefined) return { group, halt };
  }
  return undefined;
}

/** Returns the rejection that only a forced promotion overrides. */
export function findCanaryRejection(
  state: CanaryState,
  subscribers: readonly Subscriber[],
  groups: readonly GroupProgress[],
): Extract<CanaryFailure, { readonly kind: 'rejected' }> | undefined {
  // An instance's report can lag behind the `config resume` that has ended its halt.
  const resumed = groups.flatMap(({ halts, members }) =>
    halts.length === 0 ? members.map(({ instance }) => instance) : [],
  );
  const failure = findCanaryFailure(
    state,
    subscribers.filter(({ name }) => !resumed.includes(name)),
  );
  return failure?.kind === 'rejected' ? failure : undefined;
}

/** Whether resuming the halt also stops failing requests from halting its change again. */
export const isAcceptedByResume = ({ isFinding }: ReportedHalt): boolean => isFinding === true;
