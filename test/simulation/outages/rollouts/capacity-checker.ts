/** Checks that turns leave enough instances serving, that the first serving instance goes alone, and that pauses hold. */
import { formatPauseKey } from '../../../../model/releases/key-layout.ts';
import { ANSWER_MS } from '../../../../model/rollouts/availability.ts';
import { QUICK_HEALTHY_MS, type RolloutPolicy } from '../../../../model/rollouts/policy.ts';
import { formatGroupPrefix, parseSeat, SECTIONS } from '../../../../model/rollouts/records.ts';
import { nowMs } from '../platform/scheduler.ts';
import type { Store } from '../system/store.ts';
import { checkLater } from './check-later.ts';
import { GROUP, type Instance, PREFIX } from './instance.ts';
import type { Operator } from './operator.ts';

const GROUP_PREFIX = formatGroupPrefix({ prefix: PREFIX, group: GROUP });
const MEMBERS_PREFIX = GROUP_PREFIX + SECTIONS.members;
/** A decision can be this old when its restart begins. Includes the interval between observations. */
const GRACE_MS = ANSWER_MS + 1_000;
const NEVER = Number.NEGATIVE_INFINITY;

interface History {
  /** When the instance was last serving. Reset by a restart, which no other turn may overlook. */
  servedMs: number;
  drainedMs: number;
  /** When no other instance was last reporting, or remembered. */
  aloneMs: number;
  frozenMs: number;
  /** The value of the turn that the instance may still be in. */
  turnValue: string | undefined;
}

export class CapacityChecker {
  readonly #store: Store;
  readonly #operator: Operator;
  readonly #policy: RolloutPolicy;
  readonly #histories = new Map<Instance, History>();
  /** The values that an instance has served requests with. */
  readonly #provenValues = new Set<string>();
  #unpausedMs = 0;

  constructor(store: Store, operator: Operator, policy: RolloutPolicy) {
    this.#store = store;
    this.#operator = operator;
    this.#policy = policy;
  }

  observe(instances: readonly Instance[]): void {
    const now = nowMs();
    if (this.#store.get(formatPauseKey(PREFIX)) === undefined) this.#unpausedMs = now;
    const members = this.#store.count(MEMBERS_PREFIX);
    for (const instance of instances) {
      const { name, value, servingSinceMs, isFrozen, bootedMs, healthLagMs } = instance;
      const history = this.#getHistory(instance);
      const isDrained = this.#operator.isDrained(name);
      if (isDrained) history.drainedMs = now;
      if (isFrozen) history.frozenMs = now;
      const isOnlyMember = members === Number(this.#store.get(MEMBERS_PREFIX + name) !== undefined);
      const isOnlySeat = instances.every((other) => other === instance || !this.#hasSeat(other));
      if (isOnlyMember && isOnlySeat) history.aloneMs = now;
      if (bootedMs === undefined) history.turnValue = undefined;
      if (servingSinceMs === undefined || value === undefined) continue;
      const servingMs = now - Math.max(servingSinceMs, history.frozenMs);
      if (servingMs > this.#policy.minHealthyMs + healthLagMs) history.turnValue = undefined;
      if (isDrained || isFrozen) continue;
      history.servedMs = now;
      if (now - servingSinceMs >= QUICK_HEALTHY_MS - 1_000) this.#provenValues.add(value);
    }
  }

  /** `others` are the instances that are certainly in a turn. */
  onRestart(instance: Instance, value: string, others: readonly Instance[], isTrial: boolean): void {
    const now = nowMs();
    const history = this.#getHistory(instance);
    const { name, servingSinceMs = now, healthLagMs } = instance;
    const isNewTurn = history.turnValue === undefined && !isTrial;
    const isServing = now - servingSinceMs > healthLagMs + 1_000 && now - history.drainedMs > GRACE_MS;
    Object.assign(history, { turnValue: value, servedMs: NEVER });
    if (!isNewTurn || !isServing) return;

    const isLeavingCanary = this.#operator.canaryValues.has(instance.value!);
    checkLater(now - this.#unpausedMs <= GRACE_MS || isLeavingCanary, 'pause', () => `${name} restarts during a pause`);

    const serving = [...this.#histories].filter(
      ([other, { servedMs }]) => now - servedMs <= GRACE_MS + other.healthLagMs,
    );
    const required = this.#policy.minAvailable ?? (now - history.aloneMs <= GRACE_MS ? 0 : 1);
    checkLater(
      serving.length >= required || this.#operator.waivedValues.has(value),
      'availability',
      () => `${name} restarts while ${serving.length} of ${required} other instances are serving`,
    );

    const rival = others.find((other) => this.#getHistory(other).turnValue === value);
    checkLater(
      rival === undefined || this.#provenValues.has(value),
      'first',
      () => `${name} and ${rival!.name} restart with ${value}, which has served no request`,
    );
  }

  #hasSeat({ name }: Instance): boolean {
    const seat = this.#store.get(GROUP_PREFIX + SECTIONS.seats + name);
    return seat !== undefined && !parseSeat(seat).hasLeft;
  }

  #getHistory(instance: Instance): History {
    if (!this.#histories.has(instance))
      this.#histories.set(instance, {
        servedMs: NEVER,
        drainedMs: NEVER,
        aloneMs: NEVER,
        frozenMs: NEVER,
        turnValue: undefined,
      });
    return this.#histories.get(instance)!;
  }
}
