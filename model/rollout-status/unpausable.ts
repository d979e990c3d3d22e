/** Finds the instances that a pause does not hold back. */
import { type GroupProgress, listUnpausableNames, type MemberRecord } from '../rollouts/progress.ts';

/**
 * An instance that reads only a part of `prefix` finds the pause through the release. If it reports no release, it may
 * not read the release, and so cannot know that it is missing anything.
 */
export function listPauseIgnorers(groups: readonly GroupProgress[], prefix: string): string[] {
  const isUnaware = ({ stamps, release }: MemberRecord): boolean => {
    const ranges = Object.keys(stamps);
    return !release && ranges.length > 0 && ranges.every((range) => range !== prefix && range.startsWith(prefix));
  };
  const unaware = groups.flatMap(({ records }) => records.filter(isUnaware).map(({ instance }) => instance));
  return [...new Set([...listUnpausableNames(groups), ...unaware])];
}
