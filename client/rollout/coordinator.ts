/**
 * Reconciles one instance with its group's records. Each pass reads the group and makes at most one change, so lost
 * responses, restores and partitions need no special handling.
 */
import { randomUUID } from 'node:crypto';
import { hasCode } from '../../core/errors.ts';
import {
  countRequired,
  decideRollCall,
  hasDrainedPeerBehind,
  isIdle,
  toAvailability,
} from '../../model/rollouts/availability.ts';
import { type Change, matchesStamps } from '../../model/rollouts/change.ts';
import {
  type BlockingHalt,
  canQuicken,
  decideAction,
  decideBaseline,
  findHalt,
  findPause,
  findYieldDeadline,
  hasFreeTurn,
  type StoredHalt,
  trackBlockingHalt,
} from '../../model/rollouts/decisions.ts';
import { holdsTurn, type InstanceEvent, type InstanceState, type Values } from '../../model/rollouts/instance.ts';
import { RECONNECT_GRACE_MS, type RolloutPolicy } from '../../model/rollouts/policy.ts';
import { ABANDONED_REASON, PAUSED_REASON, type Turn } from '../../model/rollouts/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import type { KeyRange } from '../kv/key.ts';
import type { GroupSnapshot } from './group-reader.ts';
import type { GroupStore } from './group-store.ts';
import type { Blockage } from './member-status.ts';
import { RollCall } from './roll-call.ts';
import { isSuperseded, readStamps } from './stamps.ts';
import { TurnLease } from './turn-lease.ts';

export interface CoordinatedInstance {
  readonly name: string;
  readonly policy: RolloutPolicy;
  /** See {@link Halt.log}. */
  readonly logName: string | undefined;
  getState(): InstanceState<Values>;
  /** See {@link RolloutOptions.confirmHealth}. */
  confirmHealth(): boolean;
  /** Reads the group without the instance's own records. */
  readGroup(options: CallOptions): Promise<GroupSnapshot>;
  dispatch(event: Exclude<InstanceEvent<Values>, { kind: 'offer' | 'fallback' }>): void;
  /** Requests another pass. */
  wake(): void;
}

/** Triggers for the next pass, in addition to the ranges that every instance watches. */
export interface WakeCondition {
  readonly ranges?: readonly KeyRange[];
  readonly untilMs?: number | undefined;
  readonly blockage?: Blockage | undefined;
}

export class Coordinator {
  readonly #client: EtcdClient;
  readonly #store: GroupStore;
  readonly #instance: CoordinatedInstance;
  readonly #lease: TurnLease;
  readonly #rollCall: RollCall;
  #turn: Turn | undefined;
  /** The desired values, if the store is known to have newer ones. */
  #outdatedValues: Values | undefined;
  /** This instance's local inputs at the time it learned of each halt, by halt ID. */
  #localInputs = new Map<string, string | undefined>();
  /** The last halt cleared by an edit on this host. Hosts that have not received the edit yet will record it again. */
  #locallyClearedHaltId: string | undefined;
  #blockingHalt: BlockingHalt | undefined;
  /** The abandoned turn that the last pass found, identified by its revision, and when it was first seen. */
  #abandoned: { readonly revision: number; readonly sinceMs: number } | undefined;

  constructor(client: EtcdClient, store: GroupStore, instance: CoordinatedInstance) {
    this.#client = client;
    this.#store = store;
    this.#instance = instance;
    this.#lease = new TurnLease(client, () => instance.wake());
    this.#rollCall = new RollCall(client, store.keys);
  }

  /** Resolves with undefined if the group must be read again. */
  async reconcile(group: GroupSnapshot, options: CallOptions): Promise<WakeCondition | undefined> {
    try {
      const hasChanged =
        (await this.#restoreHalt(group, options)) ||
        (await this.sweep(group, this.#instance.getState().wanted.change, RECONNECT_GRACE_MS, options)) ||
        (await this.#restampHalt(group, options)) ||
        (await this.#recordFailure(group, options)) ||
        (await this.#recordPause(group, options)) ||
        (await this.#answerCall(group, options)) ||
        (await this.#recordBaseline(this.#withoutLocallyClearedHalt(group), options)) ||
        (await this.#recordTurn(group, options));
      const wake = hasChanged ? undefined : await this.#runNextAction(this.#withoutLocallyClearedHalt(group), options);
      if (wake === undefined || this.#abandoned === undefined) return wake;
      const haltMs = this.#abandoned.sinceMs + RECONNECT_GRACE_MS;
      return { ...wake, untilMs: Math.min(wake.untilMs ?? haltMs, haltMs) };
    } catch (error) {
      if (hasCode(error, 'LeaseNotFound')) this.#lease.abandon();
      throw error;
    }
  }

  /**
   * Removes an obsolete halt, or converts a turn into a halt once it has been seen abandoned for `graceMs`. Resolves
   * with false if there is nothing to do.
   */
  async sweep(
    group: GroupSnapshot,
    wanted: Change | undefined,
    graceMs: number,
    options: CallOptions,
  ): Promise<boolean> {
    const known = this.#localInputs;
    this.#localInputs = new Map(group.halts.map(({ id }) => [id, known.get(id) ?? wanted?.local]));
    for (const halt of group.halts) {
      if (!(await this.#isHaltObsolete(halt, group, wanted, options))) continue;
      await this.#store.deleteHalt(halt, options);
      return true;
    }
    const [abandoned] = group.hasAbandonedTurns ? await this.#store.listAbandonedTurns(options) : [];
    if (abandoned === undefined) {
      this.#abandoned = undefined;
      return false;
    }
    const { turn, stored } = abandoned;
    if (this.#abandoned?.revision !== stored.mod_revision)
      this.#abandoned = { revision: stored.mod_revision, sinceMs: performance.now() };
    const isOverdue = performance.now() >= this.#abandoned.sinceMs + graceMs;
    if (
      turn !== undefined &&
      !group.resumedHaltIds?.includes(turn.id) &&
      (await this.#needsHalt(turn.change, group, options))
    ) {
      if (!isOverdue) return false;
      await this.#store.putHalt({ ...turn, reason: ABANDONED_REASON }, group, options);
    } else await this.#store.dropTurn(abandoned, options);
    return true;
  }

  /**
   * Leaves the group on a graceful shutdown. If a failure cannot be recorded, the turn is abandoned, which also halts
   * the rollout.
   */
  async leave(options: CallOptions): Promise<void> {
    try {
      while (this.#instance.getState().failure?.halt === 'pending') {
        await this.#recordFailure(await this.#instance.readGroup(options), options);
      }
      if (this.#lease.exists || this.#turn !== undefined) await this.#releaseTurn(options);
    } finally {
      this.#lease.abandon();
    }
  }

  async #isHaltObsolete(
    halt: StoredHalt,
    group: GroupSnapshot,
    wanted: Change | undefined,
    options: CallOptions,
  ): Promise<boolean> {
    if (halt.pause !== undefined && group.unpaused.includes(halt.pause.prefix)) return true;
    // Hosts may have different templates, so a template counts as a newer change only if it is known to have changed.
    const previous = halt.instance === this.#instance.name ? halt.change.local : this.#localInputs.get(halt.id);
    if (
      wanted !== undefined &&
      ![halt.change.local, previous].includes(wanted.local) &&
      this.#locallyClearedHaltId !== halt.id
    ) {
      this.#locallyClearedHaltId = halt.id;
      return true;
    }
    return group.resumedHaltIds?.includes(halt.id) || isSuperseded(this.#client, halt.change, options);
  }

  /** A host that has received a template fix need not wait for the other hosts to receive it. */
  #withoutLocallyClearedHalt(group: GroupSnapshot): GroupSnapshot {
    const local = this.#instance.getState().wanted.change?.local;
    return {
      ...group,
      halts: group.halts.filter(({ id, change }) => id !== this.#locallyClearedHaltId || change.local === local),
    };
  }

  /**
   * Re-records a halt that was cleared even though the values are unchanged, for example after a secret is
   * re-encrypted.
   */
  async #restoreHalt(group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const state = this.#instance.getState();
    const { change } = state.wanted;
    this.#blockingHalt = trackBlockingHalt(this.#blockingHalt, state, group, group.resumedHaltIds);
    if (this.#blockingHalt === undefined || change === undefined) return false;
    if (!(await this.#needsHalt(change, group, options))) return false;
    await this.#store.putHalt({ ...this.#blockingHalt.halt, change }, group, options);
    return true;
  }

  /** After the same values are rewritten, only the history shows that a halt still applies, and it can be compacted. */
  async #restampHalt(group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const { change } = this.#instance.getState().wanted;
    const halt = group.halts.find((each) => each.change.track === change?.track && each.change.local === change.local);
    if (change === undefined || halt === undefined || change.revision <= halt.change.revision) return false;
    if (matchesStamps(change.stamps, halt.change.stamps) || (await isSuperseded(this.#client, change, options)))
      return false;
    await this.#store.putHalt({ ...halt, change }, group, options);
    return true;
  }

  /** A pause takes effect as a halt, which keeps starting instances from the change and appears in every view. */
  async #recordPause(group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const state = this.#instance.getState();
    const [pause, { change }] = [findPause(state, group), state.wanted];
    if (pause === undefined || change === undefined || findHalt(group, change)) return false;
    if (!(await this.#needsHalt(change, group, options))) return false;
    await this.#store.putHalt({ ...this.#createTurn(change), reason: PAUSED_REASON, pause }, group, options);
    return true;
  }

  async #answerCall({ unansweredCall }: GroupSnapshot, options: CallOptions): Promise<boolean> {
    if (unansweredCall === undefined || toAvailability(this.#instance.getState()) !== 'serving') return false;
    if (!this.#instance.confirmHealth()) return false;
    await this.#rollCall.answer(unansweredCall, options);
    return true;
  }

  /** A failure replaces the halt of a pause. */
  async #needsHalt(change: Change, group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    if (group.halts.some((halt) => halt.change.track === change.track && halt.pause === undefined)) return false;
    return !(await isSuperseded(this.#client, change, options));
  }

  async #recordFailure(group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const { failure, wanted } = this.#instance.getState();
    if (failure === undefined || failure.halt === 'none') return false;
    const { change } = failure.values;
    if (failure.halt === 'recorded') {
      if (findHalt(group, change) === undefined && this.#blockingHalt === undefined)
        this.#instance.dispatch({ kind: 'halt-lifted' });
      return false;
    }
    if (
      change !== undefined &&
      change.local === (wanted.change ?? change).local &&
      (await this.#needsHalt(change, group, options))
    ) {
      const { previous, reason } = failure;
      const { name: instance, logName: log } = this.#instance;
      const halt = { id: randomUUID(), instance, change, previous: previous.change, reason, log };
      if (!(await this.#store.putHalt(halt, group, options))) return true;
    }
    if (this.#instance.getState().failure === failure) this.#instance.dispatch({ kind: 'halt-recorded' });
    return true;
  }

  async #recordBaseline(group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const state = this.#instance.getState();
    const baseline = decideBaseline(state, group, this.#instance.policy);
    const isWritten =
      baseline === undefined || (await this.#store.putBaseline(baseline.change.track, baseline, group, options));
    if (isWritten && state.hasPassed) this.#instance.dispatch({ kind: 'pass-recorded' });
    return baseline !== undefined;
  }

  /** Syncs the stored turn with whether the instance currently holds one. */
  async #recordTurn(group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const state = this.#instance.getState();
    if (!holdsTurn(state)) {
      if (!group.isTurnStored) return false;
      // A pending failure or success must be recorded first, which the next pass does.
      if (state.failure?.halt !== 'pending' && !state.hasPassed) await this.#releaseTurn(options);
      return true;
    }
    const change = state.failure?.values.change ?? state.target.change;
    this.#turn ??= change && this.#createTurn(change);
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
    if (canQuicken(state, group)) this.#instance.dispatch({ kind: 'quicken' });
    if (change !== undefined && state.wanted !== this.#outdatedValues) {
      if (move.kind === 'queue') return this.#queueForTurn(change, group, options);
      if (move.kind !== 'stay') return this.#restart(move.kind, state, group, options);
    }
    if (!holdsTurn(state) && (group.ticket !== undefined || this.#lease.exists)) await this.#releaseTurn(options);
    return { untilMs: move.kind === 'stay' ? move.untilMs : undefined };
  }

  async #queueForTurn(change: Change, group: GroupSnapshot, options: CallOptions): Promise<WakeCondition | undefined> {
    const [state, { policy }, { keys }] = [this.#instance.getState(), this.#instance, this.#store];
    const isHealthCurrent = state.health.kind !== 'healthy' || this.#instance.confirmHealth();
    const queue = isIdle(state, policy) || state.health.kind === 'unhealthy' ? 'priorityQueue' : 'queue';
    const lease = await this.#lease.acquire(options);
    if (group.ticket?.lease !== lease.id || !this.#store.isInQueue(group.ticket, queue)) {
      await this.#store.enqueue(this.#createTurn(change), queue, lease.id, options);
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
    { wanted, isDrained, health }: InstanceState<Values>,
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
    const turn = this.#createTurn(change);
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
    this.#instance.dispatch(
      kind === 'cure' ? { kind, isHalted } : { kind: 'turn', isAlone: group.members === 0, isHalted },
    );
  }

  #createTurn(change: Change): Turn {
    const { phase, target } = this.#instance.getState();
    const previous = (phase.kind === 'restarting' ? phase.previous : target).change;
    return { id: randomUUID(), instance: this.#instance.name, change, previous };
  }

  async #releaseTurn(options: CallOptions): Promise<void> {
    await this.#store.leave(options);
    this.#turn = undefined;
    await this.#lease.release(options);
  }
}
