/** The values that a program offers to its rollout, and their place in the store's history. */
import { canaryKey } from '../../model/releases/key-layout.ts';
import { type Change, formatTrack } from '../../model/rollouts/change.ts';
import type { Values } from '../../model/rollouts/instance.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { isHistoryLost, readStamps } from './stamps.ts';

export interface Origin extends Pick<Change, 'revision' | 'releases' | 'local'> {
  /** The prefixes whose canary the values include. */
  readonly canaries: readonly string[];
}

export interface Offer<T> {
  /** See {@link Values.id}. */
  readonly id: string;
  readonly payload: T;
  /** Undefined for values that the store does not have at present, such as those of a snapshot. */
  readonly origin: Origin | undefined;
}

export interface PacedValues<T> extends Values {
  readonly payload: T;
}

export const toValues = <T>({ id, payload }: Offer<T>, change?: Change): PacedValues<T> => ({ id, payload, change });

/** `ranges` are those that the program reads; see {@link Stamps}. */
export async function readChange(
  client: EtcdClient,
  ranges: readonly string[],
  { canaries, ...origin }: Origin,
  options: CallOptions,
): Promise<Change> {
  const all = [...ranges, ...canaries.map(canaryKey)];
  const stamps = await readStamps(client, all, origin.revision, options).catch((error: unknown) => {
    if (!isHistoryLost(error)) throw error;
    // If these are newer than the values, the next offer follows at once.
    return readStamps(client, all, 0, options);
  });
  return { ...origin, track: formatTrack(ranges, canaries.length > 0), stamps };
}
