/** Derives what an instance reports to its group from its state. */
import { toMemberState } from '../../model/rollouts/admission.ts';
import { toAvailability } from '../../model/rollouts/availability.ts';
import { isOnProbation } from '../../model/rollouts/group-record.ts';
import { hasTurn, type InstanceRolloutState, isSteady, type ValueSet } from '../../model/rollouts/instance.ts';
import type { RolloutPolicy } from '../../model/rollouts/policy.ts';
import type { RolloutMember, Shortage, StoredHalt, Turn } from '../../model/rollouts/records.ts';

type Releases = Readonly<Record<string, number>>;

export interface RolloutMemberStatus
  extends Pick<
    RolloutMember,
    'state' | 'stamps' | 'reason' | 'availability' | 'check' | 'shortage' | 'restart' | 'isOnProbation'
  > {
  readonly halt: StoredHalt | undefined;
  /** The releases of the wanted values, and of the values that the application is running with. */
  readonly releases: Releases;
  readonly runningReleases: Releases;
  /** Whether the instance is starting or unhealthy, and has no turn. */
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
  policy: RolloutPolicy,
  blockage: Blockage | undefined,
): RolloutMemberStatus {
  const { wanted, target, failure, health, outlook, restart = '' } = instance;
  const state = toMemberState(instance);
  const halt = state === 'halted' ? outlook?.halt : undefined;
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
    restart,
    isOnProbation: isOnProbation(instance) || undefined,
    blockedTurn: turn,
    isUnhealthy: !isSteady(instance) && !hasTurn(instance),
  };
}
