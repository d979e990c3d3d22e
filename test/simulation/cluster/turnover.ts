/**
 * The operator's most demanding scenario: some members stay offline for a long time while every voter they know is
 * replaced, so they return to a leader they have never seen. This module decides which members leave and which change
 * comes next; the operator requests the changes.
 */
import type { Prng } from '../../../core/util/prng.ts';
import type { Host } from './host.ts';
import type { Member } from './member.ts';

/** Maximum time that members stay offline, whether or not the others have been replaced. */
const OFFLINE_MS_MAX = 12_000;
const POLL_INTERVAL_MS = 200;

export type TurnoverStep = 'add' | { remove: bigint } | undefined;

export class Turnover {
  readonly #host: Host;
  readonly #prng: Prng;
  #offlineMembers: Member[] = [];
  /** The voters at the time the members went offline. */
  #knownVoters: readonly bigint[] = [];
  #votersMax = 0;
  #returnMs = 0;
  #isStopped = false;

  constructor(host: Host, prng: Prng) {
    this.#host = host;
    this.#prng = prng;
  }

  start(): void {
    this.#host.time.schedule(POLL_INTERVAL_MS, () => {
      if (this.#isStopped) return;
      if (this.#offlineMembers.length === 0) this.#takeOffline();
      else if (this.#host.time.nowMs >= this.#returnMs || this.#hasUnknownLeader) this.#bringOnline();
      this.start();
    });
  }

  /** Brings all offline members back. */
  end(): void {
    this.#isStopped = true;
    this.#bringOnline();
  }

  /**
   * Returns the next change toward replacing the voters known to the offline members, while preserving quorum among the
   * rest.
   */
  next(voters: readonly bigint[]): TurnoverStep {
    const offlineIds = this.#offlineMembers.map(({ id }) => id);
    const old = voters.filter((id) => this.#knownVoters.includes(id) && !offlineIds.includes(id));
    if (offlineIds.length === 0 || old.length === 0) return undefined;
    if (voters.length <= this.#votersMax) return 'add';
    return { remove: old[this.#prng.int(old.length)]! };
  }

  #takeOffline(): void {
    const { members, state } = this.#host;
    const voters = state.conf?.voters ?? this.#host.founders;
    const leaving: Member[] = [];
    const targetCount = 1 + this.#prng.int(Math.max(1, Math.floor((voters.length - 1) / 2)));
    for (let tries = 0; leaving.length < targetCount && tries < members.length; tries++) {
      const member = members[this.#prng.int(members.length)]!;
      const isEligible = member.alive && !leaving.includes(member) && !member.disks.isCorrupt && !member.refilling;
      if (isEligible && this.#host.hasQuorumWithout(new Set([...leaving, member]))) leaving.push(member);
    }
    if (leaving.length === 0) return;
    this.#knownVoters = voters;
    this.#votersMax = voters.length;
    this.#returnMs = this.#host.time.nowMs + (0.3 + 0.7 * this.#prng.float()) * OFFLINE_MS_MAX;
    this.#offlineMembers = leaving;
    for (const member of leaving) {
      member.offline = true;
      member.crash(this.#prng.int(2) === 0);
    }
    this.#host.tally.add('left', leaving.length);
  }

  get #hasUnknownLeader(): boolean {
    const leader = this.#host.members.find((member) => member.isLeader);
    const voters = this.#host.state.conf?.voters ?? [];
    const hasKnownVoter = voters.some(
      (id) => this.#knownVoters.includes(id) && !this.#offlineMembers.some((member) => member.id === id),
    );
    return leader !== undefined && !this.#knownVoters.includes(leader.id) && !hasKnownVoter;
  }

  #bringOnline(): void {
    if (this.#hasUnknownLeader) this.#host.tally.add('returnedToStrangers', this.#offlineMembers.length);
    for (const member of this.#offlineMembers.splice(0)) {
      member.offline = false;
      member.start();
    }
  }
}
