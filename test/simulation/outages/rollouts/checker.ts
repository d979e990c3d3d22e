/**
 * Checks the guarantees in docs/rollouts.md against the applications' actual behavior. Rollout records are read only to
 * determine whether an instance is reporting and whether a halt is stored.
 */
import {
  countAllowedTurns,
  QUICK_HEALTHY_MS,
  type RolloutPolicy,
  SUSTAINED_MS,
} from '../../../../model/rollouts/policy.ts';
import { formatGroupPrefix, parseTurn, SECTIONS } from '../../../../model/rollouts/records.ts';
import { canReach } from '../platform/network.ts';
import { nowMs } from '../platform/scheduler.ts';
import { STORE_HOST, type Store } from '../system/store.ts';
import { CapacityChecker } from './capacity-checker.ts';
import { checkLater } from './check-later.ts';
import { GROUP, type Instance, isGood, type Observer, PREFIX } from './instance.ts';
import { InvariantChecker } from './invariant-checker.ts';
import type { Operator } from './operator.ts';

const GROUP_PREFIX = formatGroupPrefix({ prefix: PREFIX, group: GROUP });
/** Fault-free time after which an instance must have reconnected and repaired its records. */
const RECOVERY_MS = 25_000;
/** Covers the expiry of a predecessor in the queue. */
const ABORT_TIMEOUT_MS = 50_000;

export class Checker implements Observer {
  instances: readonly Instance[] = [];
  isFull = false;
  readonly #store: Store;
  readonly #operator: Operator;
  readonly #policy: RolloutPolicy;
  readonly #capacity: CapacityChecker;
  readonly #invariants: InvariantChecker;
  /** Instances that were serving when their restart began. Entries are removed once the instance is stable again. */
  readonly #turns = new Map<
    Instance,
    { readonly value: string; restoredValue: string | undefined; isProtected: boolean }
  >();
  /** The current values with which an instance has been healthy for a full turn. */
  readonly #confirmedValues = new Set<string>();
  /** For each bad value, how many more serving instances may be restarted with it. */
  readonly #budgets = new Map<string, number>();
  readonly #lastFaultMs = new Map<Instance, number>();
  readonly #cutOffMs = new Map<Instance, number>();
  /** Per instance: the values it has been started with since boot. */
  readonly #triedValues = new Map<Instance, Set<string>>();
  /** When each instance was last healthy for a full turn. */
  readonly #stableMs = new Map<Instance, number>();
  #lastStoreFaultMs = 0;
  #changedMs = 0;
  #lastTurnMs = 0;
  #wasRestored = false;

  constructor(store: Store, operator: Operator, policy: RolloutPolicy, ranges: readonly string[]) {
    this.#store = store;
    this.#operator = operator;
    this.#policy = policy;
    this.#capacity = new CapacityChecker(store, operator, policy);
    this.#invariants = new InvariantChecker(store, operator, policy, ranges);
  }

  onRestart(instance: Instance, value: string): void {
    this.observe();
    const others = [...this.#turns].flatMap(([other, turn]) => (other !== instance && turn.isProtected ? other : []));
    const isProtected = nowMs() - (this.#cutOffMs.get(instance) ?? -RECOVERY_MS) >= RECOVERY_MS;
    // An instance can be serving within the turn that it took while it was not, and restart again in that turn.
    const turns = this.#store.list(GROUP_PREFIX + SECTIONS.turns).map(parseTurn);
    const isTrial = turns.some((turn) => turn?.instance === instance.name && turn.wasUnhealthy);
    this.#capacity.onRestart(instance, value, isProtected ? others : [], isTrial);
    const blipMs =
      instance.servingSinceMs === undefined && instance.isBroken
        ? nowMs() - (this.#stableMs.get(instance) ?? 0)
        : SUSTAINED_MS;
    // An ordinary turn can begin before the failure is noticed.
    const isBlip = blipMs > instance.healthLagMs + 600 && blipMs < SUSTAINED_MS - 2_000;
    checkLater(
      !isBlip || this.#turns.has(instance),
      'blip',
      () => `${instance.name} restarts after failing for only ${blipMs} ms`,
    );
    this.#stableMs.delete(instance);
    const isUndo = this.#triedValues.get(instance)!.has(value);
    if (this.#turns.has(instance))
      Object.assign(this.#turns.get(instance)!, { restoredValue: isUndo ? value : undefined });
    if (isTrial || nowMs() - (instance.servingSinceMs ?? Number.POSITIVE_INFINITY) < instance.healthLagMs) return;
    this.#turns.set(instance, { value, restoredValue: isUndo ? value : undefined, isProtected });
    const names = [...this.#turns].filter(([, turn]) => turn.isProtected).map(([{ name }]) => name);
    // A restore brings back records from earlier processes, which count until their leases expire.
    const size = Math.max(
      this.instances.length,
      this.#wasRestored ? this.#store.count(GROUP_PREFIX + SECTIONS.members) : 0,
    );
    const allowed = countAllowedTurns(this.#policy.maxParallel, size);
    checkLater(
      names.length <= allowed,
      'parallelism',
      () => `${names.join(', ')} restart together, but only ${allowed} may`,
    );
    if (isGood(value)) return;
    const budget = this.#budgets.get(value) ?? 0;
    checkLater(budget > 0, 'containment', () => `${value} takes down ${instance.name}, too`);
    this.#budgets.set(value, budget - 1);
  }

  onStart(instance: Instance, isFirst: boolean): void {
    this.observe();
    const value = instance.value!;
    if (isFirst) this.#triedValues.set(instance, new Set());
    this.#triedValues.get(instance)!.add(value);
    this.#invariants.onStart(instance, isFirst, this.#isConnected(instance));
  }

  /** Each newer or resumed change may fail on one instance, even if its value has failed before. */
  noteChange(): void {
    this.#changedMs = nowMs();
    for (const value of this.#operator.values) this.#addRestartBudget(value, 1);
  }

  noteRewrite(): void {
    this.#changedMs = nowMs();
  }

  noteCompaction(): void {
    this.#invariants.noteCompaction(this.#store.revision);
  }

  /** A deliberate stop is not a failure, so the next instance may try the value. */
  noteStop(instance: Instance): void {
    const turn = this.#turns.get(instance);
    if (turn !== undefined)
      for (const value of new Set([turn.value, ...this.#operator.values])) this.#addRestartBudget(value, 1);
    this.#turns.delete(instance);
  }

  /** A restore discards turns and halts. Must be called once the store is running again. */
  noteRestore(revision: number, isCompacted: boolean): void {
    for (const turn of this.#turns.values()) turn.isProtected = false;
    this.#invariants.noteRestore(revision, isCompacted);
    this.#wasRestored = true;
    this.#changedMs = nowMs();
    for (const value of this.#budgets.keys()) this.#addRestartBudget(value, 1);
  }

  /** Must be called periodically, and before and after each fault. */
  observe(): void {
    const now = nowMs();
    if (!this.#store.isServing || this.isFull) this.#lastStoreFaultMs = now;
    this.#capacity.observe(this.instances);
    const { values } = this.#operator;
    for (const value of this.#confirmedValues) if (!values.includes(value)) this.#confirmedValues.delete(value);
    for (const { value, servingSinceMs = now } of this.instances)
      if (value !== undefined && now - servingSinceMs >= this.#policy.minHealthyMs) this.#confirmedValues.add(value);
    for (const instance of this.instances) {
      const { servingSinceMs = now, isFrozen, isBroken, bootedMs } = instance;
      const isCutOff = isFrozen || !canReach(instance.ip, STORE_HOST);
      if (isCutOff) this.#cutOffMs.set(instance, now);
      if (isCutOff || isBroken) this.#lastFaultMs.set(instance, now);
      if (!isFrozen && now - servingSinceMs > this.#policy.minHealthyMs + instance.healthLagMs)
        this.#stableMs.set(instance, now);
      const turn = this.#turns.get(instance);
      // An unreachable instance's turn expires, and a broken instance's turn ends at its deadline.
      if (turn !== undefined && (isCutOff || isBroken)) turn.isProtected = false;
      // A restore brings back the record that its values were confirmed.
      const isQuick =
        turn?.restoredValue &&
        (this.#wasRestored || this.#confirmedValues.has(turn.restoredValue) || !values.includes(turn.restoredValue));
      const isStable =
        now - servingSinceMs >= (isQuick ? QUICK_HEALTHY_MS : this.#policy.minHealthyMs) &&
        instance.value !== undefined;
      if (bootedMs === undefined || (isStable && this.#triedValues.get(instance)?.has(instance.value!)))
        this.#turns.delete(instance);
    }
    this.#invariants.observe(this.instances, (instance) => this.#isConnected(instance));
  }

  /** An instance leaves an aborted canary even during a halt, unless a fault makes the previous values fail. */
  checkAborts(): void {
    if ([SECTIONS.turns, SECTIONS.blocked].some((section) => this.#store.count(GROUP_PREFIX + section) > 0))
      this.#lastTurnMs = nowMs();
    if (nowMs() - Math.max(this.#lastTurnMs, this.#changedMs) < ABORT_TIMEOUT_MS) return;
    for (const instance of this.instances) {
      const { name, value = '' } = instance;
      const abortedMs = this.#operator.abortedMs.get(value);
      if (abortedMs === undefined || !this.#invariants.isStableReadable || this.#operator.values.includes(value))
        continue;
      const isExcused = !this.#isFaultFree(instance, nowMs() - abortedMs + RECOVERY_MS);
      checkLater(isExcused, 'abort', () => `${name} still runs the aborted canary ${value}`);
    }
  }

  /** Called once a healthy group has been on the live value for longer than the probation. */
  checkPromotion(): void {
    const { stableValue } = this.#invariants;
    checkLater(stableValue === this.#operator.values[0], 'promotion', () => `stable is still ${stableValue}`);
  }

  /** Called after `--wait` succeeds. */
  checkWait(startMs: number, isForCanary: boolean): void {
    // The last poll may have preceded another change.
    const changedMs = Math.max(this.#changedMs, this.#lastStoreFaultMs);
    if (changedMs > startMs && nowMs() - changedMs < 1_000) return;
    for (const instance of this.instances) {
      const { name, value, bootedMs = nowMs() } = instance;
      if (nowMs() - bootedMs < 1_000 || !this.#isReporting(instance) || !this.#isFaultFree(instance, 0)) continue;
      const due = this.#operator.findExpectedValue(name);
      const isAwaited = !isForCanary || this.#operator.isCanary(name);
      checkLater(
        !isAwaited || value === undefined || value === due,
        'wait',
        () => `--wait succeeded while ${name} runs ${value}, not ${due}`,
      );
    }
  }

  /** Checks that the commands agree with each other, and with the applications. */
  async checkRows(): Promise<void> {
    const views = await this.#operator.inspect();
    if (views === undefined) return;
    const [status, wait] = [views.status, views.wait].map((rows) => JSON.stringify(rows));
    checkLater(status === wait, 'rows', () => `config status has ${status}, but --wait has ${wait}`);
    // A lost instance's record can still say that it is next.
    const blocked = views.status.filter(({ cause }) => cause === 'blocked');
    const isBlockListed = blocked.length === 0 || blocked.some(({ name }) => views.failing.includes(name));
    checkLater(isBlockListed, 'rows', () => 'the rollout is blocked, but failing omits it');
    for (const { name, state, cause } of views.status) {
      const isListed = state !== 'failed' || cause === 'rejected' || views.failing.includes(name);
      checkLater(isListed, 'rows', () => `${name} is ${cause}, but failing omits it`);
      const instance = this.instances.find((each) => each.name === name)!;
      const { value, bootedMs = nowMs() } = instance;
      if (state !== 'updated' || value === undefined || nowMs() - bootedMs < 1_000 || !this.#isFaultFree(instance))
        continue;
      const due = this.#operator.findExpectedValue(name);
      checkLater(value === due, 'updated', () => `${name} is reported as updated while it runs ${value}, not ${due}`);
    }
  }

  /** Returns the running, unbroken instances that are not yet in their expected state. */
  listLaggingInstances(): Instance[] {
    return this.instances.filter(({ name, value, isEnabled, isBroken, servingSinceMs }) => {
      if (!isEnabled || isBroken) return false;
      const due = this.#operator.findExpectedValue(name);
      return isGood(due)
        ? value !== due || servingSinceMs === undefined
        : servingSinceMs !== undefined && value !== due;
    });
  }

  #isConnected(instance: Instance): boolean {
    return nowMs() - Math.max(this.#lastStoreFaultMs, this.#cutOffMs.get(instance) ?? 0) >= RECOVERY_MS;
  }

  #addRestartBudget(value: string, count: number): void {
    this.#budgets.set(value, (this.#budgets.get(value) ?? 0) + count);
  }

  #isReporting({ name }: Instance): boolean {
    return this.#store.get(GROUP_PREFIX + SECTIONS.members + name) !== undefined;
  }

  #isFaultFree(instance: Instance, forMs = RECOVERY_MS): boolean {
    return nowMs() - Math.max(this.#lastStoreFaultMs, this.#lastFaultMs.get(instance) ?? 0) >= forMs;
  }
}
