/**
 * Tells an accident from a change. A release that removes every key is recorded as empty, so a prefix without keys
 * whose stable release has values was deleted outside a release.
 */
import type { ReleaseRecord } from './release.ts';

export interface Deletion {
  /** Includes a trailing slash. */
  readonly prefix: string;
  /** The stable release. */
  readonly release: number;
}

/** Both arguments must come from the same revision. `stable` is undefined if it is missing or unreadable. */
export const isDeleted = (keyCount: number, stable: ReleaseRecord | undefined): boolean =>
  keyCount === 0 && Object.keys(stable?.values ?? {}).length > 0;

export const describeDeletion = ({ prefix, release }: Deletion): string =>
  `all keys under ${prefix} were deleted; restore them with "rosterctl config publish ${prefix}@${release} --force", or publish the prefix with --allow-empty`;

/** Whether an instance gives {@link describeDeletion} as its reason for rejecting a release. */
export const isDeletionReason = (why: string): boolean => /^all keys under .* were deleted; /s.test(why);
