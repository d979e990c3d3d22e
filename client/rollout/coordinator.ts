/**
 * Reconciles one instance with its group's records. Each pass reads the group and makes at most one change, so lost
 * responses, restores and partitions need no special handling.
 */
import { hasCode } from '../../core/errors.ts';
import {
  countRequired,
  decideRollCall,
  hasDrainedPeerBehind,
  toAvailability,
} from '../../model/rollouts/availability.ts';
import { matchesStamps, type RolloutChange } from '../../model/rollouts/change.ts';
import {
  decideAction,
  decideBaseline,
  findHalt,
  findYieldDeadline,
  hasFreeTurn,
  isNewlyConfirmed,
} from '../../model/rollouts/decisions.ts';
import { hasTurn, type InstanceRolloutState, type ValueSet } from '../../model/rollouts/instance.ts';
import type { Turn } from '../../model/rollouts/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import type { RequestRange } from '../kv/key.ts';
import { type CoordinatedInstance, createTurn } from './coordinated-instance.ts';
import { FindingJudge } from './finding-judge.ts';
import type { GroupSnapshot } from './group-reader.ts';
import type { GroupStore } from './group-store.ts';
import type { HaltKeeper } from './halt-keeper.ts';
import type { Blockage } from './member-status.ts';
import { RollCall } from './roll-call.ts';
import { readStamps } from './stamps.ts';
import { TurnLease } from './turn-lease.ts';

/** Triggers for the next pass, in addition to the ranges that every instance watches. */
export interface WakeCondition {
  readonly ranges?: readonly RequestRange[];
  readonly untilMs?: number | undefined;
  readonly blockage?: Blockage | undefined;
}

export class Coordinator {
  readonly #client: EtcdClient;
  readonly #store: GroupStore;
  readonly #instance: CoordinatedInstance;
  readonly #halts: HaltKeeper;
  readonly #findings: FindingJudge;
  readonly #lease: TurnLease;
  readonly #rollCall: RollCall;
  #turn: Turn | undefined;
  /** The desired values, if the store is known to have newer ones. */
  #outdatedValues: ValueSet | undefined;

  constructor(client: EtcdClient, store: GroupStore, halts: HaltKeeper, instance: CoordinatedInstance) {
    this.#client = client;
    this.#store = store;
    this.#halts = halts;
    this.#instance = instance;
    this.#findings = new FindingJudge(client, store, instance);
    this.#lease = new TurnLease(client, () => instance.wake());
    this.#rollCall = new RollCall(client, store.keys);
  }

  /** Resolves with undefined if the group must be read again. */
  async reconcile(group: GroupSnapshot, options: CallOptions): Promise<WakeCondition | undefined> {
    try {
      const hasChanged =
        (await this.#halts.reconcile(group, options)) ||
        (await this.#findings.reconcile(group, options)) ||
        (await this.#answerCall(group, options)) ||
        (await this.#recordBaseline(this.#halts.withoutLocallyClearedHalt(group), options)) ||
        (await this.#recordTurn(group, options));
      const wake = hasChanged
        ? undefined
        : await this.#runNextAction(this.#halts.withoutLocallyClearedHalt(group), options);
      const haltMs = this.#halts.dueMs;
      if (wake === undefined || haltMs === undefined) return wake;
      return { ...wake, untilMs: Math.min(wake.untilMs ?? haltMs, haltMs) };
    } catch (error) {
      if (hasCode(error, 'LeaseNotFound')) this.#lease.abandon();
      throw error;
    }
  }

  /**
   * Leaves the group on a graceful shutdown. If a failure cannot be recorded, the turn is abandoned, which also halts
   * the rollout.
   */
  async leave(options: CallOptions): Promise<void> {
    try {
      while (this.#instance.getState().failure?.halt === 'pending') {
        await this.#halts.recordFailure(await this.#instance.readGroup(options), options);
      }
      if (this.#lease.exists || this.#turn !== undefined) await this.#releaseTurn(options);
    } finally {
      this.#lease.abandon();
    }
  }

  async #answerCall({ unansweredCall }: GroupSnapshot, options: CallOptions): Promise<boolean> {
    if (unansweredCall === undefined || toAvailability(this.#instance.getState()) !== 'serving') return false;
    if (!this.#instance.confirmHealth()) return false;
    await this.#rollCall.answer(unansweredCall, options);
    return true;
  }

  async #recordBaseline(group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const state = this.#instance.getState();
    const baseline = decideBaseline(state, group);
    const isWritten =
      baseline === undefined || (await this.#store.putBaseline(baseline.change.track, baseline, group, options));
    if (isWritten && state.hasPassed) this.#instance.dispatch({ kind: 'pass-recorded' });
    return baseline !== undefined;
  }

  /** Syncs the stored turn with whether the instance currently holds one. */
  async #recordTurn(group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const state = this.#instance.getState();
    if (!hasTurn(state)) {
      if (!group.isTurnStored) return false;
      // A pending failure or success must be recorded first, which the next pass does.
      if (state.failure?.halt !== 'pending' && !state.hasPassed) await this.#releaseTurn(options);
      return true;
    }
    const change = state.failure?.values.change ?? state.target.change;
    this.#turn ??= change && createTurn(this.#instance, change);
    if (this.#turn === undefined) return false;
    const lease = await this.#lease.acquire(options);
    if (group.isTurnStored && group.turnLease === lease.id) return false;
    await this.#store.recordActiveTurn(this.#turn, lease.id, options);
    return true;
  }

  async #runNextAction(group: GroupSnapshot, options: CallOptions): Promise<WakeCondition | undefined> {
    const state = this.#instance.getState();
    const { change } = state.wanted;
    const move = decideAction(state, group, performance.now());
    if (isNewlyConfirmed(state, group)) this.#instance.dispatch({ kind: 'confirmed' });
    if (change !== undefined && state.wanted !== this.#outdatedValues) {
      if (move.kind === 'queue') return this.#queueForTurn(change, group, options);
      if (move.kind !== 'stay') return this.#restart(move.kind, state, group, options);
    }
    if (!hasTurn(state) && (group.ticket !== undefined || this.#lease.exists)) await this.#releaseTurn(options);
    return { untilMs: move.kind === 'stay' ? move.untilMs : undefined };
  }

  async #queueForTurn(
    change: RolloutChange,
    group: GroupSnapshot,
    options: CallOptions,
  ): Promise<WakeCondition | undefined> {
    const [state, { policy }, { keys }] = [this.#instance.getState(), this.#instance, this.#store];
    const isHealthCurrent = state.health.kind !== 'healthy' || this.#instance.confirmHealth();
    const queue = state.isDrained || state.health.kind === 'unhealthy' ? 'priorityQueue' : 'queue';
    const lease = await this.#lease.acquire(options);
    if (group.ticket?.lease !== lease.id || !this.#store.isInQueue(group.ticket, queue)) {
      await this.#store.enqueue(createTurn(this.#instance, change), queue, lease.id, options);
      return undefined;
    }
    // Only the head of the queue watches the turns, so a finished turn wakes just one instance.
    const predecessor = await this.#store.findPredecessor(group.ticket, queue, options);
    if (predecessor !== undefined) return { ranges: [{ key: predecessor.key, range_end: '' }] };
    // An application that has failed unnoticed needs no turn, and must not halt the rollout.
    if (!isHealthCurrent) return {};
    const headRanges = [keys.turns, keys.section('unhealthy')];
    if (!hasFreeTurn(state, group, policy)) return { ranges: headRanges };

    const required = countRequired(state, group, policy);
    const list = required > 0 ? await this.#rollCall.listPeers(group.keyName, required, lease.id, options) : undefined;
    const [peers, ranges] = [list?.peers ?? [], [...headRanges, ...(list?.ranges ?? [])]];
    const step = decideRollCall(peers, required, performance.now());
    if (step.kind === 'blocked') {
      // A shortage is ordinary while another instance has a turn.
      const turn = { id: '', instance: this.#instance.name, change };
      return { ranges, blockage: list?.hasTurns === false ? { shortage: step.shortage, turn } : undefined };
    }
    const untilMs = findYieldDeadline(state, group, hasDrainedPeerBehind(peers, change), performance.now());
    if (untilMs !== undefined) return { ranges, untilMs };
    if (step.kind === 'listen') return { ranges, untilMs: step.untilMs };
    if (step.kind === 'confirmed') return this.#restart('queue', state, group, options, step.untilMs);
    await this.#rollCall.call(step.peers, lease.id, options);
    return undefined;
  }

  /** `untilMs` is when the answers that permit the restart expire. */
  async #restart(
    kind: 'queue' | 'continue' | 'cure',
    { wanted, isDrained, health }: InstanceRolloutState<ValueSet>,
    group: GroupSnapshot,
    options: CallOptions,
    untilMs = Number.POSITIVE_INFINITY,
  ): Promise<undefined> {
    const change = wanted.change!;
    // A lagging instance must not run a bad change whose halt was cleared by a newer change.
    if (!matchesStamps(change.stamps, await readStamps(this.#client, Object.keys(change.stamps), 0, options))) {
      this.#outdatedValues = wanted;
      return;
    }
    const turn = createTurn(this.#instance, change);
    const lease = kind === 'cure' ? undefined : await this.#lease.acquire(options);
    if (lease !== undefined && !(await this.#store.takeTurn(turn, lease.id, group, options))) return;
    const state = this.#instance.getState();
    const nowMs = performance.now();
    const isUnchanged =
      state.wanted.id === wanted.id && state.isDrained === isDrained && state.health.kind === health.kind;
    const isValid = isUnchanged && nowMs < untilMs && decideAction(state, group, nowMs).kind === kind;
    if (!isValid || lease?.lost.aborted) return;
    if (lease !== undefined) this.#turn = turn;
    const isHalted = findHalt(group, state.wanted.change) !== undefined;
    const [isAlone, failureRate] = [group.members === 0, group.blame?.failureRate];
    this.#instance.dispatch(kind === 'cure' ? { kind, isHalted } : { kind: 'turn', isAlone, isHalted, failureRate });
  }

  async #releaseTurn(options: CallOptions): Promise<void> {
    await this.#store.leave(options);
    this.#turn = undefined;
    await this.#lease.release(options);
  }
}
