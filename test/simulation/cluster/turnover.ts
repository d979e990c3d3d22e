/**
 * The operator's most demanding scenario: some members stay offline for a long time while every voter they know is
 * replaced, so they return to a leader they have never seen. This module decides which members leave and which change
 * comes next; the operator requests the changes.
 */
import type { Prng } from '../../../core/util/prng.ts';
import type { Host } from './host.ts';
import type { Member } from './member.ts';

/** Maximum time that members stay offline, whether or not the others have been replaced. */
const AWAY_MS_MAX = 12_000;
const LOOK_MS = 200;

export type Step = 'add' | { remove: bigint } | undefined;

export class Turnover {
  readonly #host: Host;
  readonly #prng: Prng;
  #away: Member[] = [];
  /** The voters at the time the members went offline. */
  #known: readonly bigint[] = [];
  #votersMax = 0;
  #returnMs = 0;
  #over = false;

  constructor(host: Host, prng: Prng) {
    this.#host = host;
    this.#prng = prng;
  }

  start(): void {
    this.#host.time.after(LOOK_MS, () => {
      if (this.#over) return;
      if (this.#away.length === 0) this.#leave();
      else if (this.#host.time.nowMs >= this.#returnMs || this.#strangersLead) this.#return();
      this.start();
    });
  }

  /** Brings all offline members back. */
  end(): void {
    this.#over = true;
    this.#return();
  }

  /**
   * Returns the next change toward replacing the voters known to the offline members, while preserving quorum among the
   * rest.
   */
  next(voters: readonly bigint[]): Step {
    const away = this.#away.map(({ id }) => id);
    const old = voters.filter((id) => this.#known.includes(id) && !away.includes(id));
    if (away.length === 0 || old.length === 0) return undefined;
    if (voters.length <= this.#votersMax) return 'add';
    return { remove: old[this.#prng.int(old.length)]! };
  }

  #leave(): void {
    const { members, state } = this.#host;
    const voters = state.conf?.voters ?? this.#host.founders;
    const leaving: Member[] = [];
    const wanted = 1 + this.#prng.int(Math.max(1, Math.floor((voters.length - 1) / 2)));
    for (let tries = 0; leaving.length < wanted && tries < members.length; tries++) {
      const member = members[this.#prng.int(members.length)]!;
      const isFree = member.alive && !leaving.includes(member) && !member.disks.rotten && !member.refilling;
      if (isFree && this.#host.canDoWithout(new Set([...leaving, member]))) leaving.push(member);
    }
    if (leaving.length === 0) return;
    this.#known = voters;
    this.#votersMax = voters.length;
    this.#returnMs = this.#host.time.nowMs + (0.3 + 0.7 * this.#prng.float()) * AWAY_MS_MAX;
    this.#away = leaving;
    for (const member of leaving) {
      member.away = true;
      member.crash(this.#prng.int(2) === 0);
    }
    this.#host.tally.add('left', leaving.length);
  }

  get #strangersLead(): boolean {
    const leader = this.#host.members.find((member) => member.isLeader);
    const voters = this.#host.state.conf?.voters ?? [];
    const isLeft = voters.some((id) => this.#known.includes(id) && !this.#away.some((member) => member.id === id));
    return leader !== undefined && !this.#known.includes(leader.id) && !isLeft;
  }

  #return(): void {
    if (this.#strangersLead) this.#host.tally.add('returnedToStrangers', this.#away.length);
    for (const member of this.#away.splice(0)) {
      member.away = false;
      member.start();
    }
  }
}
