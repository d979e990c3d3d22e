/** Derives what an instance reports to its group from its state. */
import { toAvailability } from '../../model/rollouts/availability.ts';
import { findHalt, type Group, type StoredHalt, toMemberState } from '../../model/rollouts/decisions.ts';
import { hasTurn, type InstanceRolloutState, isStable, type ValueSet } from '../../model/rollouts/instance.ts';
import type { RolloutPolicy } from '../../model/rollouts/policy.ts';
import type { RolloutMember, Shortage, Turn } from '../../model/rollouts/records.ts';

type Releases = Readonly<Record<string, number>>;

export interface RolloutMemberStatus
  extends Pick<RolloutMember, 'state' | 'stamps' | 'reason' | 'availability' | 'check' | 'shortage'> {
  readonly halt: StoredHalt | undefined;
  /** The releases of the wanted values, and of the values that the application is running with. */
  readonly releases: Releases;
  readonly runningReleases: Releases;
  /** Whether healthy instances should yield to this one. */
  readonly isUnhealthy: boolean;
  /** The turn that the shortage prevents. */
  readonly blockedTurn: Turn | undefined;
}

export interface Blockage {
  readonly shortage: Shortage;
  readonly turn: Turn;
}

export function toMemberStatus(
  instance: InstanceRolloutState<ValueSet>,
  group: Pick<Group, 'halts'>,
  policy: RolloutPolicy,
  blockage: Blockage | undefined,
): RolloutMemberStatus {
  const { wanted, target, failure, health } = instance;
  const state = toMemberState(instance, group);
  const halt = state === 'halted' ? findHalt(group, wanted.change) : undefined;
  const { shortage, turn } = (state === 'waiting' && blockage) || {};
  return {
    state,
    stamps: wanted.change?.stamps ?? {},
    releases: wanted.change?.releases ?? {},
    runningReleases: target.change?.releases ?? {},
    reason: state === 'unhealthy' || failure?.halt === 'none' ? failure?.reason : undefined,
    halt,
    availability: toAvailability(instance),
    check: health.kind === 'healthy' ? undefined : policy.healthCheck,
    shortage,
    blockedTurn: turn,
    isUnhealthy: !isStable(instance) && !hasTurn(instance),
  };
}
