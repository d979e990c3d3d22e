import type { Outlook, ValueSet } from '../../../model/rollouts/instance.ts';

const toVersion = ({ id, change }: ValueSet) => ({ track: 't', revision: 1, stamps: {}, releases: {}, ...change, id });

/** A record whose versions have the IDs of their values. */
export function createOutlook(stable: ValueSet, newest: ValueSet, fields: Partial<Outlook<ValueSet>> = {}) {
  const outlook: Outlook<ValueSet> = {
    stable: toVersion(stable),
    candidate: newest.id === stable.id ? undefined : toVersion(newest),
    isProven: false,
    halt: undefined,
    stableValues: stable,
    newestId: newest.id,
    isAffected: true,
    isForced: false,
  };
  return { ...outlook, ...fields };
}
