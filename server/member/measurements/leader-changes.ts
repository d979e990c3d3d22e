import type { Member } from '../../../core/wire/messages.ts';

/** Counts leader changes, for etcd's leader_changes_seen_total. */
export class LeaderChanges {
  #leader = 0n;
  #count = 0;
  #sinceMs = Date.now();

  get count(): number {
    return this.#count;
  }

  /**
   * Wall-clock time at which the current leader was first seen, or the startup time if there has been no leader yet.
   */
  get sinceMs(): number {
    return this.#sinceMs;
  }

  /**
   * Records the current leader, or 0n if there is none. As in etcd, the same leader counts again after a leaderless
   * gap.
   */
  observe(leader: bigint): void {
    if (leader !== 0n && leader !== this.#leader) {
      this.#count++;
      this.#sinceMs = Date.now();
    }
    this.#leader = leader;
  }
}

/** Returns a human-readable description of the role of member `self`. `leader` is 0n if no leader is known. */
export function describeRole(self: bigint, leader: bigint, members: readonly Member[]): string {
  if (leader === 0n) return 'no leader: writes are blocked until the cluster has quorum';
  if (leader !== self)
    return `follower (leader: ${members.find(({ ID }) => ID === leader)?.name || leader.toString(16)})`;
  return members.length === 1 ? 'single-member cluster' : `leader of a ${members.length}-member cluster`;
}
