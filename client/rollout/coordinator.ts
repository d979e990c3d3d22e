/**
 * Reconciles one instance with its group's records. Each pass reads the group and makes at most one change, so lost
 * responses, restores and partitions need no special handling.
 */
import { hasCode } from '../../core/errors.ts';
import { type MoveDecision, decideMove, findYieldDeadline, hasFreeTurn } from '../../model/rollouts/admission.ts';
import { countRequired, decideRollCall, toAvailability, withVanished } from '../../model/rollouts/availability.ts';
import { hasTurn, isSteady, type MoveEvent, transition } from '../../model/rollouts/instance.ts';
import type { Turn } from '../../model/rollouts/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import type { RequestRange } from '../kv/key.ts';
import { type CoordinatedInstance, createTurn } from './coordinated-instance.ts';
import { FindingJudge } from './finding-judge.ts';
import type { GroupSnapshot } from './group-reader.ts';
import type { GroupStore, TurnLeases } from './group-store.ts';
import type { Blockage } from './member-status.ts';
import { RecordKeeper } from './record-keeper.ts';
import { RollCall } from './roll-call.ts';
import { Seats } from './seats.ts';
import { TURN_TTL_SECONDS, TurnLease } from './turn-lease.ts';

/** Triggers for the next pass, in addition to the ranges that every instance watches. */
export interface WakeCondition {
  readonly ranges?: readonly RequestRange[];
  readonly untilMs?: number | undefined;
  readonly blockage?: Blockage | undefined;
}

type Move = Exclude<MoveDecision, { kind: 'stay' }>;

export class Coordinator {
  readonly #store: GroupStore;
  readonly #instance: CoordinatedInstance;
  readonly #record: RecordKeeper;
  readonly #findings: FindingJudge;
  readonly #lease: TurnLease;
  /** Lasts for a whole turn, even if its holder is cut off from the start. */
  readonly #deadlineLease: TurnLease;
  readonly #rollCall: RollCall;
  readonly #seats: Seats;
  #turn: Turn | undefined;

  constructor(client: EtcdClient, store: GroupStore, instance: CoordinatedInstance) {
    const { healthyDeadlineMs, minHealthyMs } = instance.policy;
    const turnSeconds = Math.ceil((healthyDeadlineMs + minHealthyMs) / 1_000) + TURN_TTL_SECONDS;
    this.#store = store;
    this.#instance = instance;
    this.#record = new RecordKeeper(client, store, instance);
    this.#findings = new FindingJudge(client, instance);
    this.#lease = new TurnLease(client, TURN_TTL_SECONDS, () => instance.wake());
    this.#deadlineLease = new TurnLease(client, turnSeconds, () => instance.wake());
    this.#rollCall = new RollCall(client, store.keys);
    this.#seats = new Seats(client, store.keys, instance.name);
  }

  /** Resolves with undefined if the group must be read again. */
  async reconcile(group: GroupSnapshot, options: CallOptions): Promise<WakeCondition | undefined> {
    try {
      const hasChanged =
        (await this.#record.reconcile(group, options)) ||
        (await this.#findings.reconcile(group, options)) ||
        (await this.#answerCall(group, options)) ||
        (await this.#recordTurn(group, options));
      const wake = hasChanged ? undefined : await this.#runNextMove(group, options);
      if (wake === undefined) return undefined;
      await this.#seats.reconcile(group, isSteady(this.#instance.getState()), options);
      return { ...wake, untilMs: Math.min(wake.untilMs ?? Infinity, this.#record.dueMs, this.#seats.dueMs) };
    } catch (error) {
      if (hasCode(error, 'LeaseNotFound')) this.#abandonLeases();
      throw error;
    }
  }

  /**
   * Called when the process ends. If a failure cannot be recorded, the turn is abandoned, which also halts the rollout.
   * Only an instance that `isStopped` on purpose gives up its seat.
   */
  async leave(isStopped: boolean, options: CallOptions): Promise<void> {
    try {
      while (this.#instance.getState().failure?.halt === 'pending') {
        await this.#record.recordFailure(await this.#instance.readGroup(options), options);
      }
      if (this.#lease.exists || this.#turn !== undefined) await this.#releaseTurn(options);
      if (isStopped) await this.#seats.leave(options);
    } finally {
      this.#abandonLeases();
    }
  }

  async #answerCall({ unansweredCall }: GroupSnapshot, options: CallOptions): Promise<boolean> {
    if (unansweredCall === undefined || toAvailability(this.#instance.getState()) !== 'serving') return false;
    if (!this.#instance.confirmHealth()) return false;
    await this.#rollCall.answer(unansweredCall, options);
    return true;
  }

  /** Syncs the stored turn with whether the instance currently holds one. */
  async #recordTurn(group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const state = this.#instance.getState();
    if (!hasTurn(state)) {
      if (!group.isTurnStored) return false;
      // A failure must be recorded first, which the next pass does.
      if (state.failure?.halt !== 'pending') await this.#releaseTurn(options);
      return true;
    }
    const { phase, trial, target } = state;
    const isNewVersion = phase.kind === 'trying' && trial?.version && trial.version.id !== this.#turn!.change.id;
    const turn = isNewVersion ? createTurn(this.#instance, target, trial) : this.#turn!;
    const leases = await this.#acquireLeases(turn, options);
    if (group.isTurnStored && group.turnLease === leases.marker && !isNewVersion) return false;
    await this.#store.recordActiveTurn(turn, leases, options);
    this.#turn = turn;
    return true;
  }

  async #runNextMove(group: GroupSnapshot, options: CallOptions): Promise<WakeCondition | undefined> {
    const state = this.#instance.getState();
    const admission = decideMove(state, group, this.#instance.policy, performance.now());
    const isMove = admission.kind !== 'stay' && (admission.to === 'stable' || !this.#instance.isOutdated());
    if (isMove)
      return admission.kind === 'queue'
        ? this.#queue(admission, group, options)
        : this.#move(admission, group, options);
    if (!hasTurn(state) && (group.ticket !== undefined || this.#lease.exists)) await this.#releaseTurn(options);
    if (admission.kind === 'stay' && admission.awaitsTurns) return { ranges: [this.#store.keys.turns] };
    return { untilMs: admission.kind === 'stay' ? admission.untilMs : undefined };
  }

  async #queue(move: Move, group: GroupSnapshot, options: CallOptions): Promise<WakeCondition | undefined> {
    const [state, { policy }, { keys }] = [this.#instance.getState(), this.#instance, this.#store];
    const isHealthy = state.health.kind === 'healthy';
    const isHealthCurrent = !isHealthy || this.#instance.confirmHealth();
    const queue = isHealthy && !state.isDrained ? 'queue' : 'priorityQueue';
    const lease = await this.#lease.acquire(options);
    const turn = this.#planTurn({ kind: 'move', to: move.to, hasTurn: true });
    if (turn === undefined) return undefined;
    if (group.ticket?.lease !== lease.id || !this.#store.isInQueue(group.ticket, queue)) {
      await this.#store.enqueue(turn, queue, lease.id, options);
      return undefined;
    }
    // Only the head of the queue watches the turns, so a finished turn wakes just one instance.
    const predecessor = await this.#store.findPredecessor(group.ticket, queue, options);
    if (predecessor !== undefined) return { ranges: [{ key: predecessor.key, range_end: '' }] };
    // An application that has failed unnoticed must not halt the rollout.
    if (!isHealthCurrent) return {};
    if (!hasFreeTurn(state, group, policy)) return { ranges: [keys.turns] };
    const untilMs = findYieldDeadline(state, group);
    if (performance.now() < untilMs)
      return { ranges: (['queue', 'blocked', 'unhealthy'] as const).map((each) => keys.section(each)), untilMs };

    const others = group.members || (await this.#seats.listVanished(options)).length;
    const required = countRequired(state, others, policy);
    const list = required > 0 ? await this.#rollCall.listPeers(group.keyName, required, lease.id, options) : undefined;
    const ranges = [keys.turns, ...(list?.ranges ?? [])];
    const step = decideRollCall(list?.peers ?? [], required, performance.now());
    if (step.kind === 'listen') return { ranges, untilMs: step.untilMs };
    if (step.kind === 'confirmed') return this.#move(move, group, options, step.untilMs);
    if (step.kind === 'call') {
      await this.#rollCall.call(step.peers, lease.id, options);
      return undefined;
    }
    // A shortage is ordinary while another instance has a turn.
    if (list?.hasTurns) return { ranges };
    const shortage = withVanished(step.shortage, await this.#seats.listVanished(options));
    return { ranges: [...ranges, keys.section('seats')], blockage: { shortage, turn: { ...turn, id: '' } } };
  }

  /** `untilMs` is when the answers that permit the restart expire. */
  async #move(move: Move, group: GroupSnapshot, options: CallOptions, untilMs = Infinity): Promise<undefined> {
    const { phase, wanted, isDrained, health, outlook } = this.#instance.getState();
    const [isAlone, failureRate] = [group.members === 0, group.blame?.failureRate];
    const event = { kind: 'move', to: move.to, hasTurn: move.kind !== 'free', isAlone, failureRate } as const;
    const isStable = move.to === 'stable' || (phase.kind === 'stopped' && wanted.id === outlook?.stableValues?.id);
    if (!isStable && !(await this.#instance.hasCurrentInputs(options))) return;
    if (move.kind === 'queue' && outlook?.isForced) await this.#seats.forgetVanished(options);
    const turn = event.hasTurn ? this.#planTurn(event) : undefined;
    const leases = turn && (await this.#acquireLeases(turn, options));
    if (event.hasTurn && !(leases && (await this.#store.takeTurn(turn, leases, group, options)))) return;
    const [state, nowMs] = [this.#instance.getState(), performance.now()];
    const isUnchanged =
      state.wanted.id === wanted.id && state.isDrained === isDrained && state.health.kind === health.kind;
    const admission = decideMove(state, group, this.#instance.policy, nowMs);
    const isValid = isUnchanged && nowMs < untilMs && admission.kind === move.kind;
    if (!isValid || (event.hasTurn && !this.#lease.isHeld)) return;
    this.#turn = turn ?? this.#turn;
    this.#instance.dispatch(event);
  }

  /** Returns undefined if the instance has changed since the move was decided. */
  #planTurn(event: MoveEvent): Turn | undefined {
    const { target, trial } = transition(this.#instance.getState(), event, this.#instance.policy, performance.now());
    return trial?.version && createTurn(this.#instance, target, trial);
  }

  async #acquireLeases({ wasUnhealthy }: Turn, options: CallOptions): Promise<TurnLeases> {
    const marker = (await this.#lease.acquire(options)).id;
    return { marker, turn: wasUnhealthy ? (await this.#deadlineLease.acquire(options)).id : 0n };
  }

  #abandonLeases(): void {
    for (const lease of [this.#lease, this.#deadlineLease]) lease.abandon();
  }

  async #releaseTurn(options: CallOptions): Promise<void> {
    await this.#store.leave(options);
    this.#turn = undefined;
    await Promise.all([this.#lease.release(options), this.#deadlineLease.release(options)]);
  }
}
