/**
 * Delays the instances that join a service's routes while reloads are harmful: while the service flaps, or while the
 * proxy's old workers overload the host. Flapping is tracked per service, because a crashing instance can return with any
 * ID and address. Nothing here delays a removal. The class has no clock and does no I/O.
 */
import type { Claim, RoutedInstance } from '../../model/routes/claims.ts';

/** An instance that stays this long has not flapped. A service's episode ends this long after its last departure. */
export const STABLE_MS = 60_000;
/** How long a new instance must stay up, by the number of its service's recent flaps. */
export const DELAYS_MS: readonly number[] = [0, 0, 0, 2_000, 4_000, 8_000, 16_000, 30_000];
export const DELAY_MS_MAX = DELAYS_MS.at(-1)!;
/**
 * Limit on the time between a flapping service's admissions, unless an older instance outlives the ones that flap. Making every
 * instance prove itself would turn an occasional crash, or a hasty deploy, into a long outage.
 */
export const PACE_MS_MAX = 10_000;

interface Member {
  readonly id: string;
  readonly sinceMs: number;
  isAdmitted: boolean;
}

const toKey = ({ id, ip, port }: RoutedInstance): string => `${ip} ${port} ${id}`;
const isDrained = ({ state }: RoutedInstance): boolean => state === 'draining' || state === 'maintenance';

export class ServiceAdmission {
  /** The usable instances, as of the last update. */
  readonly #members = new Map<string, Member>();
  #flaps = 0;
  /** The time of the first in the current series of departures. */
  #episodeStartMs = 0;
  #lastDepartureMs = Number.NEGATIVE_INFINITY;
  #lastFlapMs = Number.NEGATIVE_INFINITY;
  /** When the last instance that flapped had started. */
  #lastFlapperSinceMs = Number.NEGATIVE_INFINITY;
  #lastAdmissionMs = Number.NEGATIVE_INFINITY;
  #dueMs = Number.POSITIVE_INFINITY;

  /** When {@link update} must next be called, even if nothing changes. */
  get dueMs(): number {
    return this.#dueMs;
  }

  get delayedIds(): string[] {
    return [...this.#members.values()].flatMap(({ id, isAdmitted }) => (isAdmitted ? [] : id));
  }

  /** Whether there is nothing to remember. */
  isIdle(nowMs: number): boolean {
    return this.#members.size === 0 && nowMs - this.#lastDepartureMs >= STABLE_MS;
  }

  /** `claims` are all of the service's. */
  update(claims: readonly Claim[], isOverloaded: boolean, nowMs: number): void {
    if (nowMs - this.#lastDepartureMs >= STABLE_MS) {
      this.#flaps = 0;
      this.#episodeStartMs = nowMs;
    }
    const usable = new Map(claims.flatMap((claim) => claim.usable).map((instance) => [toKey(instance), instance]));
    const left = [...this.#members].filter(([key]) => !usable.has(key));
    for (const [key] of left) this.#members.delete(key);
    for (const [key, { id, held = false }] of usable)
      if (!this.#members.has(key)) this.#members.set(key, { id, sinceMs: nowMs, isAdmitted: held });

    if (left.length > 0) this.#lastDepartureMs = nowMs;
    const isDeploy = left.some(([, member]) => this.#isDeploy(member, claims, nowMs));
    if (isDeploy) this.#flaps = 0;
    else if (left.length > 0) {
      // Replicas that are replaced together count once.
      if (left.some(([, { sinceMs }]) => sinceMs >= this.#lastFlapMs)) {
        this.#flaps++;
        this.#lastFlapMs = nowMs;
      }
      this.#lastFlapperSinceMs = left[0]![1].sinceMs;
    }

    const flapDelayMs = DELAYS_MS[this.#flaps] ?? DELAY_MS_MAX;
    const pacedMs = this.#lastAdmissionMs + Math.min(flapDelayMs, PACE_MS_MAX);
    const servedBeforeMs = isOverloaded ? Number.POSITIVE_INFINITY : this.#lastFlapperSinceMs;
    const needed = new Set(
      claims.flatMap((claim) => (this.#isServed(claim, servedBeforeMs) ? [] : claim.usable.map(toKey))),
    );
    const findDueMs = (key: string, { sinceMs }: Member): number => {
      // The removal costs a reload anyway, and the service needs the capacity.
      if (isDeploy) return nowMs;
      if (needed.has(key)) return isOverloaded ? sinceMs + flapDelayMs : pacedMs;
      return sinceMs + (isOverloaded ? DELAY_MS_MAX : flapDelayMs);
    };
    this.#dueMs = Number.POSITIVE_INFINITY;
    for (const [key, member] of this.#members) {
      if (member.isAdmitted) continue;
      const dueMs = findDueMs(key, member);
      member.isAdmitted = dueMs <= nowMs;
      if (member.isAdmitted) this.#lastAdmissionMs = nowMs;
      else this.#dueMs = Math.min(this.#dueMs, dueMs);
    }
  }

  /** Returns the claims without the delayed instances. */
  filter(claims: readonly Claim[]): readonly Claim[] {
    if (this.#dueMs === Number.POSITIVE_INFINITY) return claims;
    return claims.map((claim) => ({ ...claim, usable: claim.usable.filter((each) => this.#isAdmitted(each)) }));
  }

  /**
   * Whether an instance has left as it does in a deploy: after a long life, in a drain, or as one of those that were there when
   * the departures began. In a crash loop, their replacements leave too.
   */
  #isDeploy({ id, sinceMs, isAdmitted }: Member, claims: readonly Claim[], nowMs: number): boolean {
    if (!isAdmitted) return false;
    if (nowMs - sinceMs >= STABLE_MS || sinceMs < this.#episodeStartMs) return true;
    return claims.some(({ instances }) => instances.some((each) => each.id === id && isDrained(each)));
  }

  /** Whether the route has an instance that started before `beforeMs`. A held instance may be dead. */
  #isServed({ usable }: Claim, beforeMs: number): boolean {
    return usable.some((instance) => {
      const { isAdmitted, sinceMs } = this.#members.get(toKey(instance))!;
      return !instance.held && isAdmitted && sinceMs < beforeMs;
    });
  }

  #isAdmitted(instance: RoutedInstance): boolean {
    return this.#members.get(toKey(instance))?.isAdmitted ?? true;
  }
}
