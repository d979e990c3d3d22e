/**
 * Tracks when each member was last heard from. The leader combines this with Raft's replication progress to validate
 * membership changes and choose a successor.
 */

import type { ClusterView } from '../machine/machine.ts';
import type { Raft } from '../raft/raft.ts';
import { NO_INCARNATION } from '../raft/refill.ts';
import type { NodeConfig } from './deps.ts';

export class MemberActivity implements ClusterView {
  readonly #id: bigint;
  readonly #raft: Raft;
  readonly #activeTicks: number;
  /** The tick of each member's last message. */
  readonly #lastContactTick = new Map<bigint, number>();
  #tick = 0;

  constructor({ id, electionMs, tickMs }: NodeConfig, raft: Raft) {
    this.#id = id;
    this.#raft = raft;
    this.#activeTicks = Math.ceil(electionMs / tickMs);
  }

  recordContact(from: bigint): void {
    this.#lastContactTick.set(from, this.#tick);
  }

  tick(): void {
    this.#tick++;
  }

  get lastIndex(): number {
    return this.#raft.log.lastIndex;
  }

  /** A member that is refilling its log counts as inactive, because its log cannot be relied on yet. */
  isActive(id: bigint): boolean {
    if (this.#isRefilling(id)) return false;
    const lastContactTick = this.#lastContactTick.get(id) ?? Number.NEGATIVE_INFINITY;
    return id === this.#id || this.#tick - lastContactTick <= this.#activeTicks;
  }

  /** Returns 0 if this node is not the leader. */
  match(id: bigint): number {
    return this.#isRefilling(id) ? 0 : (this.#raft.progress(id)?.match ?? 0);
  }

  #isRefilling(id: bigint): boolean {
    return (this.#raft.progress(id)?.refilling ?? NO_INCARNATION) !== NO_INCARNATION;
  }

  /** The voter that can take over soonest: the active voter with the longest log. */
  get successor(): bigint | undefined {
    let successor: bigint | undefined;
    for (const id of this.#raft.confState.voters)
      if (id !== this.#id && this.isActive(id) && (successor === undefined || this.match(id) > this.match(successor)))
        successor = id;
    return successor;
  }
}
