/**
 * Rolling restart driver, shared by the `exec` commands and the renderer. The application offers new values and reports
 * its health. The driver runs model/rollouts against the clock and the store, and decides when to restart.
 */
import { randomUUID } from 'node:crypto';
import { isTransient } from '../../core/errors.ts';
import { Backoff, sleep, withChildSignal, withTimeout } from '../../lib/async/wait.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { decideStart, toMemberState } from '../../model/rollouts/admission.ts';
import { formatTrack, isSameVersion } from '../../model/rollouts/change.ts';
import { findSharedHalt, selectRecord } from '../../model/rollouts/group-record.ts';
import {
  type ApplicationExit,
  createInstance,
  findNextTickMs,
  type InstanceEvent,
  type InstanceRolloutState,
  transition,
} from '../../model/rollouts/instance.ts';
import type { RolloutPolicy } from '../../model/rollouts/policy.ts';
import { findNewest, formatGroupPrefix, type GroupName, type MemberState } from '../../model/rollouts/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { isDenial } from '../kv/denial.ts';
import { FreshnessTracker } from '../mirror/freshness.ts';
import { RETRY_MAX_MS, RETRY_MIN_MS, waitForChange } from '../mirror/mirror.ts';
import type { CoordinatedInstance } from './coordinated-instance.ts';
import { Coordinator, type WakeCondition } from './coordinator.ts';
import { recordCrash } from './crash-record.ts';
import { isTrialExcused } from './finding-judge.ts';
import { GroupKeys, toSingleKeyRange } from './group-keys.ts';
import { GroupReader, type GroupSnapshot, type RegisteredName, type Visibility } from './group-reader.ts';
import { GroupStore } from './group-store.ts';
import { type Blockage, toMemberStatus } from './member-status.ts';
import { RolloutMembership } from './membership.ts';
import { type Offer, type RolloutValues, readChange, toValues } from './offer.ts';
import { type OutputSource, VersionOutputs } from './outputs.ts';
import { areStampsCurrent } from './stamps.ts';
import { logTransition } from './transition-log.ts';
import { TurnAnalysis } from './turn-analysis.ts';
import { TURN_TTL_SECONDS } from './turn-lease.ts';

/** Maximum time that the store can delay the start of an application whose host has kept values. */
const START_TIMEOUT_MS = 5_000;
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
   * Lets canary analyses and findings halt a rollout. The application must renew this registration in every restart, so
   * that the requests that fail while it is down do not count against it.
   */
  readonly registration?: RegisteredName | undefined;
  /**
   * For an application whose health is not always monitored: whether its last reported health is current. If not, it
   * must check, and then call {@link Rollout.noteHealth}.
   */
  confirmHealth?(): boolean;
  /** Whether a check is running or has just failed. The application is not steady until {@link Rollout.noteHealth} follows. */
  isHealthInDoubt?(): boolean;
  /** Called when the application must be started or restarted with {@link Rollout.target}. */
  onRestart(): void;
  /** Called after every change of {@link Rollout.state}. */
  onChange?(): void;
}

export interface StartOptions<T> extends OutputSource<T> {
  /** The last values on this host. They are used if there is no `stable` to return to. */
  readonly kept?: Offer<T> | undefined;
  /** Whether the application outlives this process, and is running with `kept`. */
  readonly isRunning?: boolean;
}

type State<T> = InstanceRolloutState<RolloutValues<T>>;

export class Rollout<T> {
  readonly #client: EtcdClient;
  readonly #options: RolloutOptions;
  readonly #name: GroupName;
  readonly #ranges: readonly string[];
  readonly #reader: GroupReader;
  readonly #store: GroupStore;
  readonly #coordinator: Coordinator;
  readonly #membership: RolloutMembership;
  readonly #analysis: TurnAnalysis | undefined;
  readonly #tracker = new FreshnessTracker();
  readonly #stop = new AbortController();
  #wakeController = new AbortController();
  #state: State<T> | undefined;
  #outputs: VersionOutputs<T> | undefined;
  #visibility: Visibility = { unpausable: [], readsFindings: false };
  /** The latest offer, until its stamps are read. */
  #unstampedOffer: Offer<T> | undefined;
  #offeredMs = Number.NEGATIVE_INFINITY;
  /** The wanted values, if the store is known to have newer ones. */
  #outdatedValues: RolloutValues<T> | undefined;
  #timer: NodeJS.Timeout | undefined;
  /** Resolves once the instance has nothing left to do for now, or a pass has failed. */
  #settled = Promise.withResolvers<void>();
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
    this.#reader = new GroupReader(client, keys, { id, instance, prefixes, overrideName, registration });
    this.#store = new GroupStore(client, keys, id);
    this.#membership = new RolloutMembership(client, this.#name, prefixes, instance);
    this.#analysis =
      registration &&
      new TurnAnalysis(client, registration, {
        log: options.log,
        onVerdict: (blame) => (blame ? this.#dispatch({ kind: 'blamed', ...blame }) : this.#scheduleTick()),
      });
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
      hasCurrentInputs: (call) => this.#hasCurrentInputs(call),
      isOutdated: () => this.state.wanted === this.#outdatedValues,
      noteProposal: (version, values) => this.#outputs!.noteProposal(version, values as RolloutValues<T>),
      readGroup: (call) => this.#reader.read(undefined, undefined, call),
      dispatch: (event) => this.#dispatch(event),
      wake: () => this.#wakeController.abort(),
    };
    this.#coordinator = new Coordinator(client, this.#store, self);
  }

  /** Defined once {@link start} has been called. */
  get state(): State<T> {
    return this.#state!;
  }

  get target(): T {
    return this.state.target.payload;
  }

  get status(): MemberState {
    return toMemberState(this.state);
  }

  /** Whether the instance is next, but too few others are serving. */
  get isBlocked(): boolean {
    return this.#blockage !== undefined && this.status === 'waiting';
  }

  /**
   * Chooses the first {@link target}, and never rejects. The phase stays `stopped`, until `onRestart` is called, if the
   * only values to be had are halted, or may be.
   */
  async start(newest: Offer<T>, { kept, isRunning = false, ...source }: StartOptions<T>): Promise<void> {
    this.#outputs = new VersionOutputs(this.#client, source);
    this.#unstampedOffer ??= newest;
    this.#state = createInstance(toValues(newest), toValues(kept ?? newest), isRunning, performance.now());
    if (this.#stop.signal.aborted) return;
    this.#runLoop = this.#run(this.#stop.signal);
    if (newest.origin !== undefined || kept?.id !== newest.id) await this.#settle(START_TIMEOUT_MS);
    if (this.state.phase.kind !== 'stopped' || this.#stop.signal.aborted) return this.#publish();
    if (this.state.outlook === undefined && kept !== undefined)
      this.#dispatch({ kind: 'move', to: 'stable', hasTurn: false });
    else this.#startWithoutTurn();
    if (this.state.phase.kind !== 'stopped') return;
    const cause = this.state.outlook
      ? 'the rollout is halted, and the previous values cannot be read'
      : "the rollout's state cannot be read";
    this.#options.log.warn(this.#name, `waiting to start, because ${cause}`);
  }

  /** Must be called after every configuration read, even if the values are unchanged. */
  offer(offer: Offer<T>): void {
    this.#unstampedOffer = offer;
    this.#offeredMs = performance.now();
    this.#wakeController.abort();
  }

  /** Records that the application has been started with {@link target}. */
  noteStarted(): void {
    this.#dispatch({ kind: 'started' });
  }

  noteDrained(isDrained: boolean): void {
    this.#dispatch({ kind: 'drain', isDrained });
  }

  noteHealth(isHealthy: boolean): void {
    this.#dispatch({ kind: 'health', isHealthy });
    if (this.#awaitsHealth) this.#wakeController.abort();
  }

  /**
   * Records that the application has exited on its own, or that its reload has failed. Resolves with true if it should
   * be started with {@link target}.
   */
  async noteExit(exit: ApplicationExit, isCrash = !exit.isClean): Promise<boolean> {
    const ranMs = performance.now() - (this.state.startedMs ?? performance.now());
    this.#dispatch({ kind: 'exited', ...exit });
    // Newer values may be the cure.
    if (this.state.startedMs !== undefined && !exit.isClean) await this.#settle(CALL_TIMEOUT_MS);
    if (this.state.startedMs !== undefined && isCrash) await this.#recordCrash(exit.reason, ranMs);
    return this.state.startedMs === undefined;
  }

  /** Leaves the group without halting the rollout. Unless `isStopped` on purpose, the instance counts as vanished. */
  close(isStopped = true): Promise<void> {
    this.#closed ??= this.#leave(isStopped);
    return this.#closed;
  }

  async #settle(timeoutMs: number): Promise<void> {
    await withTimeout(this.#settled.promise, timeoutMs, this.#stop.signal);
  }

  #noteSettled(): void {
    this.#settled.resolve();
    this.#settled = Promise.withResolvers();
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
        if (isDenied) this.#moveWithoutCoordination();
        else if (!isTransient(error)) this.#startWithoutTurn();
        if (!isTransient(error)) this.#noteSettled();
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
    await this.#followRecord(group, call);
    await this.#startAnalysis(group, call);
    const wait = await this.#coordinator.reconcile(group, call);
    this.#busyPasses = wait === undefined && group.turnCount === this.#turnCount ? this.#busyPasses + 1 : 0;
    this.#turnCount = group.turnCount;
    if (this.#busyPasses > BUSY_PASSES_MAX)
      throw new Error(`repeated writes under ${formatGroupPrefix(this.#name)} have made no progress`);
    if (wait === undefined) return;
    this.#recordBlockage(wait.blockage);
    if (wake.signal.aborted) return;
    this.#noteSettled();
    await withChildSignal(wake.signal, (signal) => this.#waitUntilDue(group, wait, signal));
  }

  async #followRecord(group: GroupSnapshot, call: CallOptions): Promise<void> {
    const { change } = this.state.wanted;
    const record = selectRecord(group, change?.track ?? formatTrack(this.#ranges, false));
    const outputs = await this.#outputs!.read(record, this.state, call);
    const halt = record.halt ?? (change && findSharedHalt(group, change));
    const isForced = group.forced.some((version) => isSameVersion(version, findNewest(record)));
    this.#dispatch({ kind: 'read', outlook: { ...record, ...outputs, halt, isForced } }, false);
  }

  async #startAnalysis({ accepted }: GroupSnapshot, call: CallOptions): Promise<void> {
    if (!this.#analysis?.isDue(this.state)) return;
    const { phase } = this.state;
    const isExcused = await isTrialExcused(this.#client, this.state, accepted, call);
    if (phase === this.state.phase && !call.signal?.aborted) this.#analysis.start(this.state, isExcused);
  }

  async #stampOffer(call: CallOptions): Promise<void> {
    const offer = this.#unstampedOffer;
    if (offer === undefined) return;
    const known = offer.id === this.state.wanted.id ? this.state.wanted.change : undefined;
    const change = offer.origin && (await readChange(this.#client, this.#ranges, offer.origin, known, call));
    if (this.#unstampedOffer === offer) this.#unstampedOffer = undefined;
    this.#dispatch({ kind: 'offer', values: toValues(offer, change) }, false);
  }

  async #hasCurrentInputs(call: CallOptions): Promise<boolean> {
    const { wanted } = this.state;
    const isCurrent =
      wanted !== this.#outdatedValues &&
      wanted.change !== undefined &&
      (await areStampsCurrent(this.#client, wanted.change.stamps, call));
    if (!isCurrent) this.#outdatedValues = wanted;
    return isCurrent;
  }

  /** For a store that has provided the record, but accepts no write. */
  #startWithoutTurn(): void {
    const { phase, outlook } = this.state;
    if (phase.kind !== 'stopped' || outlook === undefined) return;
    const admission = decideStart(this.state, outlook.halt !== undefined, false);
    if (admission.kind !== 'stay') this.#dispatch({ kind: 'move', to: admission.to, hasTurn: false });
  }

  #moveWithoutCoordination(): void {
    this.#dispatch({ kind: 'uncoordinated' }, false);
    const { phase, wanted, target, failure } = this.state;
    if (phase.kind === 'stopped' || (wanted.id !== target.id && wanted.id !== failure?.values.id))
      this.#dispatch({ kind: 'move', to: 'newest', hasTurn: false, isAlone: true });
  }

  async #waitUntilDue(
    { revision, turnCount: turns, controls, keyName }: GroupSnapshot,
    { ranges, untilMs = Number.POSITIVE_INFINITY }: WakeCondition,
    signal: AbortSignal,
  ): Promise<void> {
    const nowMs = performance.now();
    const recheckMs = this.#offeredMs + RECHECK_MS;
    const needsRecheck = turns > 0 && ranges === undefined && recheckMs > nowMs;
    const dueMs = needsRecheck ? Math.min(untilMs, recheckMs) : untilMs;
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
    if (this.#stop.signal.aborted) return;
    this.#analysis?.follow(state);
    this.#scheduleTick();
    if (state === previous) return;
    logTransition(log, this.#name, previous, state);
    if (shouldWake) this.#wakeController.abort();
    this.#publish();
    if (state.startedMs !== undefined || state.phase === previous.phase) return;
    this.#noteSettled();
    onRestart();
  }

  #scheduleTick(): void {
    clearTimeout(this.#timer);
    const dueMs = findNextTickMs(this.state, this.#options.policy);
    if (dueMs === undefined) return;
    this.#timer = setTimeout(() => this.#tick(), Math.max(0, Math.ceil(dueMs - performance.now())));
  }

  #tick(): void {
    const isInDoubt = this.#analysis?.isPending || this.#options.isHealthInDoubt?.();
    if (this.state.health.kind !== 'healthy' || !isInDoubt) this.#dispatch({ kind: 'tick' });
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
    if (this.#stop.signal.aborted) return;
    const { policy, onChange } = this.#options;
    this.#membership.update(toMemberStatus(this.state, policy, this.#blockage), this.#visibility);
    onChange?.();
  }

  #warn(error: unknown): void {
    // The configuration reader already reports outages.
    if (isTransient(error)) return;
    const reason = toErrorMessage(error);
    const message = isDenial(error)
      ? `restarting without coordination; the user needs readwrite permission on ${formatGroupPrefix(this.#name)}, which the application preset grants`
      : 'cannot coordinate restarts; keeping the current values and retrying';
    if (message !== this.#lastWarning) this.#options.log.warn({ reason }, message);
    this.#lastWarning = message;
  }

  async #leave(isStopped: boolean): Promise<void> {
    this.#stop.abort();
    this.#wakeController.abort();
    clearTimeout(this.#timer);
    this.#tracker.close();
    await this.#runLoop;
    if (this.#runLoop === undefined) return;
    const left = this.#coordinator.leave(isStopped, { timeoutMs: CALL_TIMEOUT_MS }).catch(() => {
      // The leases will expire on their own.
    });
    const closed = withTimeout(left, CALL_TIMEOUT_MS / 4).then(() => this.#membership.close());
    await Promise.all([left, closed, this.#analysis?.close()]);
  }
}
