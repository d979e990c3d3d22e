/** Builds the keys of a rollout group, so that tests can simulate a group without running its processes. */
import type { RolloutVersion } from '../../../model/rollouts/change.ts';
import {
  formatGroupPrefix,
  formatRecord,
  type GroupName,
  type RolloutMember,
  SECTIONS,
} from '../../../model/rollouts/records.ts';
import type { Keys } from '../../model/fleet/keys.ts';

/** Builds the state of a prefix whose only key was written at `revision`. */
export function buildChange({ prefix }: GroupName, revision: number): RolloutVersion {
  return { id: `version-${revision}`, track: 'track', revision, stamps: { [prefix]: [revision, 1] }, releases: {} };
}

export function buildMemberKeys(
  group: GroupName,
  instance: string,
  fields: Pick<RolloutMember, 'state' | 'reason'> & Partial<Pick<RolloutMember, 'stamps'>>,
): Keys {
  const record = formatRecord({ ...group, instance, stamps: {}, availability: 'serving', ...fields });
  return { [formatGroupPrefix(group) + SECTIONS.members + instance]: record };
}

export function buildHaltKeys(
  group: GroupName,
  instance: string,
  change: RolloutVersion,
  reason = 'exited with status 1',
): Keys {
  const record = formatRecord({ id: `halt-${change.revision}`, instance, change, reason });
  return { [formatGroupPrefix(group) + SECTIONS.halts + change.track]: record };
}

export function buildTurnKeys(group: GroupName, instance: string, change: RolloutVersion, isAlive: boolean): Keys {
  const directory = formatGroupPrefix(group);
  return {
    [directory + SECTIONS.turns + instance]: formatRecord({ id: `turn-${change.revision}`, instance, change }),
    ...(isAlive && { [directory + SECTIONS.alive + instance]: formatRecord(undefined) }),
  };
}
