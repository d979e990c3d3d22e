/** Tracks which members are reachable, when the others became unreachable, and whether the cluster accepts writes. */
import type { Member } from '../../core/wire/messages.ts';

/** Interval at which connection state is polled. Polling sends no traffic. */
const POLL_INTERVAL_MS = 500;
/** Elections usually finish within this time, during which writes are only delayed. */
const ELECTION_GRACE_MS = 3000;

export interface PresenceOptions {
  readonly ownId: bigint;
  readonly members: () => readonly Member[];
  /** Whether a member is currently reachable. */
  readonly isReachable: (id: bigint) => boolean;
  /** The leader's ID, or 0n if no leader is known. */
  readonly leader: () => bigint;
  readonly stopping?: AbortSignal | undefined;
}

interface Quorum {
  /** Whether this member can accept writes. */
  readonly accepts: boolean;
  /** Number of voters, how many are reachable, and how many are needed for quorum. */
  readonly voters: number;
  readonly answering: number;
  readonly needed: number;
  /** When writes became unavailable, in Unix milliseconds. */
  readonly since: number | null;
}

export class Presence {
  /** Incremented on every change, so that pages know when to refetch. */
  version = 0;
  readonly #options: PresenceOptions;
  /** Members reached since startup. For any other member, an unreachable-since time would be a guess. */
  readonly #seenMembers = new Set<bigint>();
  readonly #unreachableSince = new Map<bigint, number>();
  #leaderlessSince: number | undefined;
  #quorum: Quorum = { accepts: true, voters: 1, answering: 1, needed: 1, since: null };

  constructor(options: PresenceOptions) {
    this.#options = options;
    this.poll();
    const timer = setInterval(() => this.poll(), POLL_INTERVAL_MS);
    timer.unref();
    options.stopping?.addEventListener('abort', () => clearInterval(timer));
  }

  get quorum(): Quorum {
    return this.#quorum;
  }

  isReachable(id: bigint): boolean {
    return id === this.#options.ownId || this.#options.isReachable(id);
  }

  /**
   * When the member became unreachable, in Unix milliseconds. Null if it is reachable or has not been reached since
   * startup.
   */
  getUnreachableSince(id: bigint): number | null {
    return this.#unreachableSince.get(id) ?? null;
  }

  poll(now: number = Date.now()): void {
    const members = this.#options.members();
    const before = this.#computeFingerprint();
    for (const { ID } of members) {
      if (this.isReachable(ID)) {
        this.#seenMembers.add(ID);
        this.#unreachableSince.delete(ID);
      } else if (this.#seenMembers.has(ID) && !this.#unreachableSince.has(ID)) this.#unreachableSince.set(ID, now);
    }
    this.#leaderlessSince = this.#options.leader() === 0n ? (this.#leaderlessSince ?? now) : undefined;
    this.#quorum = this.#computeQuorum(members, now);
    if (this.#computeFingerprint() !== before) this.version++;
  }

  #computeQuorum(members: readonly Member[], now: number): Quorum {
    const voters = members.filter(({ isLearner }) => !isLearner);
    const answering = voters.filter(({ ID }) => this.isReachable(ID)).length;
    const needed = Math.floor(voters.length / 2) + 1;
    const isElecting = this.#leaderlessSince !== undefined && now - this.#leaderlessSince < ELECTION_GRACE_MS;
    const accepts = answering >= needed && (this.#leaderlessSince === undefined || isElecting);
    const since = accepts ? null : (this.#quorum.since ?? this.#leaderlessSince ?? now);
    return { accepts, voters: voters.length, answering, needed, since };
  }

  #computeFingerprint(): string {
    return `${JSON.stringify(this.#quorum)} ${[...this.#unreachableSince.keys()]} ${this.#options.leader()}`;
  }
}
