/** The values that an application offers to its rollout, and their position in the store's history. */
import { formatCanaryKey } from '../../model/releases/key-layout.ts';
import { formatTrack, type RolloutChange } from '../../model/rollouts/change.ts';
import type { ValueSet } from '../../model/rollouts/instance.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { isHistoryLost, readStamps } from './stamps.ts';

export interface Origin extends Pick<RolloutChange, 'revision' | 'releases' | 'local'> {
  /** The prefixes for which the values come from a canary. */
  readonly canaries: readonly string[];
}

export interface Offer<T> {
  /** See {@link ValueSet.id}. */
  readonly id: string;
  readonly payload: T;
  /** Undefined for values that are not currently in the store, such as those loaded from a snapshot. */
  readonly origin: Origin | undefined;
}

export interface RolloutValues<T> extends ValueSet {
  readonly payload: T;
}

export const toValues = <T>({ id, payload }: Offer<T>, change?: RolloutChange): RolloutValues<T> => ({
  id,
  payload,
  change,
});

/**
 * `ranges` are the ranges that the application reads; see {@link Stamps}. `known` is the change of the last offer, if
 * that had the same values.
 */
export async function readChange(
  client: EtcdClient,
  ranges: readonly string[],
  { canaries, ...origin }: Origin,
  known: RolloutChange | undefined,
  options: CallOptions,
): Promise<RolloutChange> {
  const all = [...ranges, ...canaries.map(formatCanaryKey)];
  const stamps = await readStamps(client, all, origin.revision, options, true).catch(async (error: unknown) => {
    if (!isHistoryLost(error)) throw error;
    // If the current stamps are newer than the values, another offer follows immediately.
    const current = await readStamps(client, all, 0, options, true);
    // Values from before a restore must not pass for the restored ones.
    const isLater = Object.values(current).some(([modRevision]) => modRevision > (known?.revision ?? -1));
    return isLater ? current : (known?.stamps ?? current);
  });
  return { ...origin, track: formatTrack(ranges, canaries.length > 0), stamps };
}
