/** Applies model/rollouts/group-record.ts to the stored record, by compare-and-swap. */
import { randomUUID } from 'node:crypto';
import { formatCanaryKey } from '../../model/releases/key-layout.ts';
import { findPause } from '../../model/rollouts/admission.ts';
import { isSameVersion } from '../../model/rollouts/change.ts';
import { halt, promote, propose, prove, refresh, selectRecord } from '../../model/rollouts/group-record.ts';
import { needsRestart } from '../../model/rollouts/instance.ts';
import { findProbationMs, RECONNECT_GRACE_MS } from '../../model/rollouts/policy.ts';
import {
  ABANDONED_REASON,
  findNewest,
  type RolloutRecord,
  type Halt,
  PAUSED_REASON,
  type StoredHalt,
} from '../../model/rollouts/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { type CoordinatedInstance, createTurn } from './coordinated-instance.ts';
import type { GroupSnapshot } from './group-reader.ts';
import type { GroupStore } from './group-store.ts';
import { areStampsCurrent } from './stamps.ts';

/** Limits the reads of the instances that wait for the others to finish. */
const RECHECK_MS = 15_000;

/** Something that has been observed since a time, and that changes whenever `revision` does. */
interface Observation {
  readonly revision: string;
  readonly sinceMs: number;
}

const observe = (known: Observation | undefined, revision: string): Observation =>
  known?.revision === revision ? known : { revision, sinceMs: performance.now() };

export class RecordKeeper {
  readonly #client: EtcdClient;
  readonly #store: GroupStore;
  readonly #instance: CoordinatedInstance;
  #abandonedTurn: Observation | undefined;
  #quiet: Observation | undefined;
  /** When the passing of time may call for a write. */
  dueMs = Number.POSITIVE_INFINITY;

  constructor(client: EtcdClient, store: GroupStore, instance: CoordinatedInstance) {
    this.#client = client;
    this.#store = store;
    this.#instance = instance;
  }

  /** Makes at most one change. Resolves with false if there is nothing to do. */
  async reconcile(group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    this.dueMs = Number.POSITIVE_INFINITY;
    return (
      (await this.recordFailure(group, options)) ||
      (await this.#followInputs(group, options)) ||
      (await this.#sweepTurns(group, options)) ||
      (await this.#advance(group, options))
    );
  }

  async recordFailure(group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const { failure, outlook } = this.#instance.getState();
    if (failure?.halt !== 'pending') return false;
    const { values, trial, reason, isFinding } = failure;
    const turn = createTurn(this.#instance, values, { ...trial, previous: trial.previous ?? outlook?.stableValues });
    const cause = { ...turn, reason, log: this.#instance.logName, ...(isFinding && { isFinding }) };
    if ((await this.#halt(cause, group, options)) !== false && this.#instance.getState().failure === failure)
      this.#instance.dispatch({ kind: 'halt-stored' });
    return true;
  }

  /** One transaction can change the keys and end a pause, so an instance that has not read the keys yet writes nothing. */
  async #followInputs(group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const state = this.#instance.getState();
    const { wanted, target, outlook } = state;
    if (wanted.change === undefined) return false;
    const record = selectRecord(group, wanted.change.track);
    const proposal = propose(state, record, group.restart, randomUUID());
    const ended = proposal ? undefined : await this.#findEndedHalt(group, options);
    let next = proposal ?? refresh(state, record);
    const [pause, version] = [findPause(state, group), findNewest(next ?? record)];
    // A pause takes effect as a halt, which reaches the instances that cannot see the pause, and appears in every view.
    if (pause !== undefined && version !== undefined && (proposal || outlook?.halt === undefined)) {
      const previous = state.phase.kind === 'stopped' ? outlook?.stableValues : target;
      const turn = createTurn(this.#instance, wanted, {
        version,
        previous,
        wasHealthy: true,
        isRestart: needsRestart(state),
      });
      next = halt(next ?? record, { ...turn, reason: PAUSED_REASON, pause }) ?? next;
    }
    if ((ended ?? next) === undefined || !(await this.#instance.hasCurrentInputs(options))) return false;
    if (proposal !== undefined) this.#instance.noteProposal(proposal.candidate!, wanted);
    if (ended !== undefined) await this.#store.deleteHalt(ended, options);
    else await this.#store.putRecord(wanted.change.track, record, next!, group, options);
    return true;
  }

  /** An operator ends a halt with a resume, and that of a canary also by ending or changing the canary. */
  async #findEndedHalt(group: GroupSnapshot, options: CallOptions): Promise<StoredHalt | undefined> {
    for (const stored of group.halts) {
      const { id, pause, change } = stored;
      if (group.resumedHaltIds.includes(id) || (pause && group.unpaused.includes(pause.prefix))) return stored;
      const canaryKeys = Object.keys(change.releases).map(formatCanaryKey);
      const stamps = Object.entries(change.stamps).filter(([range]) => canaryKeys.includes(range));
      if (stamps.length > 0 && !(await areStampsCurrent(this.#client, Object.fromEntries(stamps), options)))
        return stored;
    }
    return undefined;
  }

  /** Turns an abandoned turn into a halt, or drops it. */
  async #sweepTurns(group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const [abandoned] = group.hasAbandonedTurns ? await this.#store.listAbandonedTurns(options) : [];
    this.#abandonedTurn = abandoned && observe(this.#abandonedTurn, String(abandoned.stored.mod_revision));
    if (abandoned === undefined) return false;
    const { turn } = abandoned;
    const record = turn && selectRecord(group, turn.change.track);
    const isSettled = record?.halt !== undefined && record.halt.pause === undefined;
    const isOver = !turn || !isSameVersion(findNewest(record), turn.change) || group.resumedHaltIds.includes(turn.id);
    if (isOver || isSettled || (turn.wasUnhealthy && turn.instance === this.#instance.name)) {
      await this.#store.dropTurn(abandoned, options);
      return true;
    }
    // Such a turn expires once its instance, which may merely be cut off, has reached its deadline.
    if (turn.wasUnhealthy) return false;
    // A starting instance grants no grace, because the turn may be its own, from before a crash.
    const graceMs = this.#instance.getState().phase.kind === 'stopped' ? 0 : RECONNECT_GRACE_MS;
    if (!this.#isDue(this.#abandonedTurn!.sinceMs + graceMs)) return false;
    await this.#halt({ ...turn, reason: ABANDONED_REASON }, group, options);
    return true;
  }

  async #advance(group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    const state = this.#instance.getState();
    const track = state.wanted.change?.track;
    if (track === undefined) return false;
    const record = selectRecord(group, track);
    const [proven, promoted] = [prove(state, record), promote(state, record)];
    const isQuiet = promoted !== undefined && !group.isTurnStored && group.turnCount + group.waiting === 0;
    this.#quiet = isQuiet ? observe(this.#quiet, `${record.candidate!.id} ${group.lastTurnRevision}`) : undefined;
    // A turn wakes only the next instance, so the others look again later.
    const dueMs = this.#quiet
      ? this.#quiet.sinceMs + findProbationMs(this.#instance.policy)
      : performance.now() + RECHECK_MS;
    const isOver = promoted !== undefined && this.#isDue(dueMs);
    const next: RolloutRecord | undefined = isOver
      ? promoted
      : proven && this.#instance.confirmHealth()
        ? proven
        : undefined;
    // After a restore, the values that the instance runs may only seem to be the candidate.
    if (next === undefined || !(await this.#instance.hasCurrentInputs(options))) return false;
    await this.#store.putRecord(track, record, next, group, options);
    return true;
  }

  /** Resolves with undefined if no write is needed, and with false if the record has changed meanwhile. */
  async #halt(cause: Halt, group: GroupSnapshot, options: CallOptions): Promise<boolean | undefined> {
    const record = selectRecord(group, cause.change.track);
    const next = halt(record, cause);
    return next && this.#store.putRecord(cause.change.track, record, next, group, options);
  }

  #isDue(dueMs: number): boolean {
    if (performance.now() >= dueMs) return true;
    this.dueMs = Math.min(this.dueMs, dueMs);
    return false;
  }
}
