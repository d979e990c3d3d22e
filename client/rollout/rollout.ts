/**
 * Rolling restart driver, shared by the `exec` commands and the renderer. The application offers new values and reports
 * its health. The driver runs model/rollouts against the clock and the store, and decides when to restart.
 */
import { randomUUID } from 'node:crypto';
import { isTransient } from '../../core/errors.ts';
import { Backoff, sleep, withChildSignal, withTimeout } from '../../lib/async/wait.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { formatTrack, isSameChange } from '../../model/rollouts/change.ts';
import { findHalt, needsFallback, type StoredHalt, toMemberState } from '../../model/rollouts/decisions.ts';
import {
  type ApplicationExit,
  createInstance,
  findNextTickMs,
  type InstanceEvent,
  type InstanceRolloutState,
  transition,
} from '../../model/rollouts/instance.ts';
import type { RolloutPolicy } from '../../model/rollouts/policy.ts';
import { formatGroupPrefix, type GroupName, type MemberState } from '../../model/rollouts/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { ignoreDenial, isDenial } from '../kv/denial.ts';
import { FreshnessTracker } from '../mirror/freshness.ts';
import { RETRY_MAX_MS, RETRY_MIN_MS, waitForChange } from '../mirror/mirror.ts';
import { loadBaseline } from './baseline.ts';
import type { CoordinatedInstance } from './coordinated-instance.ts';
import { Coordinator, type WakeCondition } from './coordinator.ts';
import { recordCrash } from './crash-record.ts';
import { GroupKeys, toSingleKeyRange } from './group-keys.ts';
import { GroupReader, type GroupSnapshot, type RegisteredName, type Visibility } from './group-reader.ts';
import { GroupStore } from './group-store.ts';
import { HaltKeeper } from './halt-keeper.ts';
import { chooseInitialTarget, type StartOptions } from './initial-target.ts';
import { type Blockage, toMemberStatus } from './member-status.ts';
import { RolloutMembership } from './membership.ts';
import { type Offer, type RolloutValues, readChange, toValues } from './offer.ts';
import { TURN_TTL_SECONDS } from './turn-lease.ts';

/** Maximum time that the store can delay shutdown or crash recovery. */
const CALL_TIMEOUT_MS = 2_000;
/** A turn abandoned just before a change only becomes visible once its lease expires. */
const RECHECK_MS = (TURN_TTL_SECONDS + 5) * 1_000;
/** A pass makes one change, and a whole turn needs only a few. More in a row mean that the changes have no effect. */
const BUSY_PASSES_MAX = 20;

export interface RolloutOptions {
  readonly group: string;
  readonly instance: string;
  /** Prefixes with trailing slashes. The group belongs to the last prefix. */
  readonly prefixes: readonly string[];
  /**
   * The ranges that the application reads, if they differ from `prefixes`. A range without a trailing slash is a single
   * key.
   */
  readonly ranges?: readonly string[];
  readonly policy: RolloutPolicy;
  readonly log: Logger;
  /** Tells operators which log has the application's output, such as `roster exec on host-1`. */
  readonly logName?: string | undefined;
  /** Set if the application calls {@link Rollout.noteDrained}. Otherwise, overrides are matched by name. */
  readonly reportsDrains?: boolean | undefined;
  /**
   * Lets the load balancers' findings halt a rollout. The application must renew this registration in every restart, so
   * that the requests that fail while it is down do not count against it.
   */
  readonly registration?: RegisteredName | undefined;
  /**
   * For an application whose health is not always monitored: whether its last reported health is current. If not, it
   * must check, and then call {@link Rollout.noteHealth}.
   */
  confirmHealth?(): boolean;
  /** Whether a check is running or has just failed. The application is not stable until {@link Rollout.noteHealth} follows. */
  isHealthInDoubt?(): boolean;
  /** Called when the application must be restarted with {@link Rollout.target}. */
  onRestart(): void;
  /** Called after every change of {@link Rollout.state} or {@link Rollout.halt}. */
  onChange?(): void;
}

type State<T> = InstanceRolloutState<RolloutValues<T>>;

export class Rollout<T> {
  readonly #client: EtcdClient;
  readonly #options: RolloutOptions;
  readonly #name: GroupName;
  readonly #ranges: readonly string[];
  readonly #reader: GroupReader;
  readonly #store: GroupStore;
  readonly #haltKeeper: HaltKeeper;
  readonly #coordinator: Coordinator;
  readonly #membership: RolloutMembership;
  readonly #tracker = new FreshnessTracker();
  readonly #stop = new AbortController();
  #wakeController = new AbortController();
  #state: State<T> | undefined;
  #halts: readonly StoredHalt[] = [];
  #visibility: Visibility = { unpausable: [], readsFindings: false };
  /** The latest offer, until its stamps are read. */
  #unstampedOffer: Offer<T> | undefined;
  #offeredMs = Number.NEGATIVE_INFINITY;
  #loadFallback: StartOptions<T>['loadFallback'] | undefined;
  /** The last canary for which a fallback was sought. A fallback that fails is not retried. */
  #endedCanary: Pick<State<T>, 'target' | 'wanted'> | undefined;
  #timer: NodeJS.Timeout | undefined;
  /** The passes since this instance last waited, or the number of turns last changed. */
  #busyPasses = 0;
  #turnCount = 0;
  /** Whether a pass is waiting for the result of a health check. */
  #awaitsHealth = false;
  #blockage: Blockage | undefined;
  #lastWarning: string | undefined;
  #runLoop: Promise<void> | undefined;
  #closed: Promise<void> | undefined;

  constructor(client: EtcdClient, options: RolloutOptions) {
    const { group, instance, prefixes, ranges = prefixes, policy, logName, reportsDrains, registration } = options;
    this.#client = client;
    this.#options = options;
    this.#ranges = ranges;
    this.#name = { prefix: prefixes.at(-1)!, group };
    const [keys, id] = [new GroupKeys(this.#name), randomUUID()];
    const overrideName = reportsDrains ? undefined : instance;
    this.#reader = new GroupReader(client, keys, { id, prefixes, overrideName, registration });
    this.#store = new GroupStore(client, keys, id);
    this.#membership = new RolloutMembership(client, this.#name, prefixes, instance);
    const self: CoordinatedInstance = {
      name: instance,
      policy,
      logName,
      getState: () => this.state,
      confirmHealth: () => {
        const isCurrent = options.confirmHealth?.() ?? true;
        this.#awaitsHealth ||= !isCurrent;
        return isCurrent;
      },
      readGroup: (call) => this.#reader.read(undefined, undefined, call),
      dispatch: (event) => this.#dispatch(event),
      wake: () => this.#wakeController.abort(),
    };
    this.#haltKeeper = new HaltKeeper(client, this.#store, self);
    this.#coordinator = new Coordinator(client, this.#store, this.#haltKeeper, self);
  }

  /** Defined once {@link start} has resolved. */
  get state(): State<T> {
    return this.#state!;
  }

  get target(): T {
    return this.state.target.payload;
  }

  get status(): MemberState {
    return toMemberState(this.state, { halts: this.#halts });
  }

  /** The halt that blocks the desired values, if any. */
  get halt(): StoredHalt | undefined {
    return findHalt({ halts: this.#halts }, this.#state?.wanted.change);
  }

  /** Whether the instance is next, but too few others are serving. */
  get isBlocked(): boolean {
    return this.#blockage !== undefined && this.status === 'waiting';
  }

  /** Chooses the first {@link target}. Never waits for a turn, and never rejects. */
  async start(newest: Offer<T>, options: StartOptions<T>): Promise<void> {
    this.#loadFallback = options.loadFallback;
    const context = {
      client: this.#client,
      name: this.#name,
      ranges: this.#ranges,
      reader: this.#reader,
      store: this.#store,
      haltKeeper: this.#haltKeeper,
      log: this.#options.log,
    };
    const chosen = await chooseInitialTarget(context, newest, options, this.#stop.signal);
    const wanted = chosen?.wanted ?? toValues(newest);
    const target = options.running === undefined ? (chosen?.target ?? wanted) : toValues(options.running);
    if (wanted.change === undefined) this.#unstampedOffer ??= newest;
    this.#state = createInstance(wanted, target.id === wanted.id ? wanted : target, performance.now());
    if (this.#stop.signal.aborted) return;
    this.#publish();
    this.#runLoop = this.#run(this.#stop.signal);
  }

  /** Must be called after every configuration read, even if the values are unchanged. */
  offer(offer: Offer<T>): void {
    this.#unstampedOffer = offer;
    this.#offeredMs = performance.now();
    this.#wakeController.abort();
  }

  /** Makes `offer` the target without taking a turn. Use this when the application has already exited. */
  force(offer: Offer<T>): void {
    this.offer(offer);
    this.#dispatch({ kind: 'offer', values: toValues(offer) });
    this.#dispatch({ kind: 'bypass' });
  }

  /** Records that the application has been started with {@link target}. */
  noteStarted(): void {
    this.#dispatch({ kind: 'started' });
  }

  noteDrained(isDrained: boolean): void {
    this.#dispatch({ kind: 'drain', isDrained });
  }

  /** `healthyMs` is the time of the last successful check, if the checks are not continuous. */
  noteHealth(isHealthy: boolean, healthyMs?: number): void {
    const previous = this.state;
    this.#dispatch({ kind: 'health', isHealthy, healthyMs });
    if (this.#awaitsHealth) this.#wakeController.abort();
    if (isHealthy || this.state === previous || previous.phase.kind !== 'probation') return;
    void this.#isRollingOut().then((isRollingOut) => this.#dispatch({ kind: 'degraded', isRollingOut }));
  }

  /** Records that the application's own deadline to become healthy has passed. */
  noteExpired(): void {
    this.#dispatch({ kind: 'expired' });
  }

  /** Records that {@link target} has failed outside a turn, and that the application has recovered with `offer`. */
  noteRestored(offer: Offer<T>, reason: string): void {
    this.#dispatch({ kind: 'restored', values: toValues(offer), reason });
  }

  /** Records that the application exited on its own. Resolves with true if it should be started with {@link target}. */
  async noteExit(exit: Pick<ApplicationExit, 'reason' | 'isClean' | 'isInconclusive'>): Promise<boolean> {
    const exitedId = this.state.target.id;
    const ranMs = performance.now() - (this.state.startedMs ?? performance.now());
    const isRollingOut = await this.#isRollingOut();
    const isHalted = this.halt !== undefined;
    if (this.#unstampedOffer !== undefined && this.#unstampedOffer.id !== this.state.wanted.id)
      this.#dispatch({ kind: 'offer', values: toValues(this.#unstampedOffer) });
    this.#dispatch({ kind: 'exited', ...exit, isRollingOut, isHalted });
    const { startedMs, target, wanted } = this.state;
    if (
      startedMs === undefined &&
      target.id === wanted.id &&
      target.id !== exitedId &&
      this.state.failure === undefined
    )
      this.#options.log.warn(
        { ...this.#name, reason: exit.reason },
        'the previous values have failed; starting again with the newest',
      );
    if (startedMs !== undefined && !exit.isClean && !exit.isInconclusive) await this.#recordCrash(exit.reason, ranMs);
    return this.state.startedMs === undefined;
  }

  /** Leaves the group gracefully, without halting the rollout. */
  close(): Promise<void> {
    this.#closed ??= this.#leave();
    return this.#closed;
  }

  async #run(signal: AbortSignal): Promise<void> {
    const backoff = new Backoff(RETRY_MIN_MS, RETRY_MAX_MS);
    while (!signal.aborted) {
      try {
        await this.#runPass({ signal });
        backoff.reset();
      } catch (error) {
        if (signal.aborted) return;
        const isDenied = isDenial(error);
        this.#warn(error);
        if (isDenied && this.state.wanted.id !== this.state.target.id) this.#dispatch({ kind: 'bypass' });
        // The next offer checks the permission again.
        await sleep(isDenied ? Number.POSITIVE_INFINITY : backoff.next(), this.#wakeController.signal);
      }
    }
  }

  async #runPass(call: CallOptions): Promise<void> {
    const wake = new AbortController();
    this.#wakeController = wake;
    await this.#stampOffer(call);
    const group = await this.#reader.read(this.#membership.keyName, this.state.wanted.change, call);
    if (!this.#options.reportsDrains) this.#dispatch({ kind: 'drain', isDrained: group.isDrainedByName }, false);
    this.#awaitsHealth = false;
    this.#visibility = { unpausable: group.unpausable, readsFindings: group.readsFindings };
    this.#recordHalts(group.halts);
    const wait = await this.#coordinator.reconcile(group, call);
    this.#busyPasses = wait === undefined && group.turnCount === this.#turnCount ? this.#busyPasses + 1 : 0;
    this.#turnCount = group.turnCount;
    if (this.#busyPasses > BUSY_PASSES_MAX)
      throw new Error(`repeated writes under ${formatGroupPrefix(this.#name)} have made no progress`);
    if (wait === undefined) return;
    this.#recordBlockage(wait.blockage);
    await this.#offerFallback(group, call);
    if (!wake.signal.aborted) await withChildSignal(wake.signal, (signal) => this.#waitUntilDue(group, wait, signal));
  }

  async #offerFallback(group: GroupSnapshot, call: CallOptions): Promise<void> {
    const { target, wanted } = this.state;
    const isTried = target === this.#endedCanary?.target && wanted.id === this.#endedCanary.wanted.id;
    if (isTried || !needsFallback(this.state, group)) return;
    const change = group.baselines.get(formatTrack(this.#ranges, false))?.change;
    // Elsewhere, a denial means that the instance cannot coordinate, and restarts it with the halted values.
    const baseline = change && (await loadBaseline(this.#client, change, wanted.change!, call).catch(ignoreDenial));
    const fallback = baseline && (await this.#loadFallback!(baseline));
    if (this.state.target !== target || this.state.wanted.id !== wanted.id) return;
    this.#endedCanary = { target, wanted };
    const isUsable = fallback?.isBaseline && fallback.id !== wanted.id;
    const outcome = isUsable
      ? "returning to the group's previous values"
      : "keeping the canary's values, because no others are available";
    this.#options.log.warn(this.#name, `the canary has ended, but the rollout is halted; ${outcome}`);
    if (isUsable) this.#dispatch({ kind: 'fallback', values: toValues(fallback, change) });
  }

  async #stampOffer(call: CallOptions): Promise<void> {
    const offer = this.#unstampedOffer;
    if (offer === undefined) return;
    const change = offer.origin && (await readChange(this.#client, this.#ranges, offer.origin, call));
    // `force` may have replaced this offer with a newer one.
    if (this.#unstampedOffer !== offer) return this.#stampOffer(call);
    this.#unstampedOffer = undefined;
    const known = this.state.wanted.change;
    // A later revision of the same keys would make an idle instance replace the baseline.
    const isSame = change !== undefined && known !== undefined && isSameChange(known, change);
    const revision = isSame ? Math.min(known.revision, change.revision) : undefined;
    this.#dispatch(
      { kind: 'offer', values: toValues(offer, change && { ...change, revision: revision ?? change.revision }) },
      false,
    );
  }

  async #waitUntilDue(
    { revision, turnCount: turns, controls, keyName }: GroupSnapshot,
    { ranges, untilMs }: WakeCondition,
    signal: AbortSignal,
  ): Promise<void> {
    const nowMs = performance.now();
    const recheckMs = this.#offeredMs + RECHECK_MS;
    const needsRecheck = turns > 0 && ranges === undefined && recheckMs > nowMs;
    const dueMs = untilMs ?? (needsRecheck ? recheckMs : Number.POSITIVE_INFINITY);
    const { keys } = this.#store;
    // These change only a few times per rollout, regardless of group size.
    const sharedRanges = [keys.state, ...controls, toSingleKeyRange(keys.record('calls', keyName))];
    const lists = [...sharedRanges, ...(ranges ?? [])].map((range) => ({ ...range, revision, kvs: [] }));
    await Promise.race([
      waitForChange(this.#client, lists, { signal, tracker: this.#tracker, endsOnReconnect: true }),
      sleep(Math.max(0, Math.ceil(dueMs - nowMs)), signal),
    ]);
  }

  #dispatch(event: InstanceEvent<RolloutValues<T>>, shouldWake = true): void {
    const previous = this.state;
    const { policy, log, onRestart } = this.#options;
    const state = transition(previous, event, policy, performance.now());
    this.#state = state;
    if (state.target.id === state.wanted.id) this.#endedCanary = undefined;
    if (this.#stop.signal.aborted) return;
    this.#scheduleTick();
    if (state === previous) return;
    const { failure } = state;
    if (failure !== undefined && failure.reason !== previous.failure?.reason)
      log.error(this.#name, `this instance ${failure.reason}`);
    if (shouldWake && event.kind !== 'started') this.#wakeController.abort();
    this.#publish();
    if (state.startedMs === undefined && (previous.startedMs !== undefined || previous.target.id !== state.target.id))
      onRestart();
  }

  #scheduleTick(): void {
    clearTimeout(this.#timer);
    const dueMs = findNextTickMs(this.state, this.#options.policy);
    if (dueMs === undefined) return;
    this.#timer = setTimeout(() => this.#tick(), Math.max(0, Math.ceil(dueMs - performance.now())));
  }

  #tick(): void {
    if (this.state.health.kind !== 'healthy' || !this.#options.isHealthInDoubt?.()) this.#dispatch({ kind: 'tick' });
  }

  #recordHalts(halts: readonly StoredHalt[]): void {
    const { log } = this.#options;
    for (const { id, instance, reason, pause } of halts) {
      if (this.#halts.some((known) => known.id === id)) continue;
      if (pause === undefined) log.error({ ...this.#name, instance, reason }, 'the rollout is halted');
      else log.warn({ ...this.#name, paused: pause.prefix, by: pause.by }, 'the rollout is paused');
    }
    const hasEnded = halts.length < this.#halts.length;
    if (hasEnded && halts.length === 0) log.info(this.#name, 'the rollout is no longer halted');
    this.#halts = halts;
    if (hasEnded) this.#dispatch({ kind: 'unhalted' }, false);
    this.#publish();
  }

  #recordBlockage(blockage: Blockage | undefined): void {
    const known = this.#blockage;
    this.#blockage = blockage;
    if (known === undefined && blockage !== undefined) {
      const fields = { ...this.#name, ...blockage.shortage };
      this.#options.log.warn(fields, 'the rollout is blocked, because too few other instances are serving');
    }
    if (known !== blockage) this.#publish();
  }

  /** The report is best effort, and must not delay the application's restart for long. */
  async #recordCrash(reason: string, ranMs: number): Promise<void> {
    const { change } = this.state.target;
    if (change === undefined) return;
    const crash = { instance: this.#options.instance, change, reason, log: this.#options.logName };
    await withChildSignal(this.#stop.signal, (signal) => {
      const written = recordCrash(this.#client, this.#store.keys, crash, ranMs, { signal }).catch(() => {});
      return withTimeout(written, CALL_TIMEOUT_MS, signal);
    });
  }

  #publish(): void {
    const { policy, onChange } = this.#options;
    this.#membership.update(
      toMemberStatus(this.state, { halts: this.#halts }, policy, this.#blockage),
      this.#visibility,
    );
    onChange?.();
  }

  /** Resolves with false if the store does not respond, because a failure long after a rollout must not undo it. */
  async #isRollingOut(): Promise<boolean> {
    const { phase, target } = this.state;
    if (phase.kind !== 'probation' || target.change === undefined) return false;
    const read = this.#store.isRollingOut(target.change, { timeoutMs: CALL_TIMEOUT_MS });
    return read.catch(() => false);
  }

  #warn(error: unknown): void {
    // The configuration reader already reports outages.
    if (isTransient(error)) return;
    const reason = toErrorMessage(error);
    const message = isDenial(error)
      ? `restarting without coordination; the user needs readwrite permission on ${formatGroupPrefix(this.#name)}`
      : 'cannot coordinate restarts; keeping the current values and retrying';
    if (message !== this.#lastWarning) this.#options.log.warn({ reason }, message);
    this.#lastWarning = message;
  }

  async #leave(): Promise<void> {
    this.#stop.abort();
    this.#wakeController.abort();
    clearTimeout(this.#timer);
    this.#tracker.close();
    await this.#runLoop;
    if (this.#runLoop === undefined) return;
    const left = this.#coordinator.leave({ timeoutMs: CALL_TIMEOUT_MS }).catch(() => {
      // The leases will expire on their own.
    });
    await Promise.all([left, this.#membership.close()]);
  }
}
