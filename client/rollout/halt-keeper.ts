/** Keeps a group's halts in line with failures, pauses, resumes and newer changes. */
import { randomUUID } from 'node:crypto';
import { matchesStamps, type RolloutChange } from '../../model/rollouts/change.ts';
import {
  type BlockingHalt,
  findHalt,
  findPause,
  type StoredHalt,
  trackBlockingHalt,
} from '../../model/rollouts/decisions.ts';
import { RECONNECT_GRACE_MS } from '../../model/rollouts/policy.ts';
import { ABANDONED_REASON, PAUSED_REASON } from '../../model/rollouts/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { type CoordinatedInstance, createTurn } from './coordinated-instance.ts';
import type { GroupSnapshot } from './group-reader.ts';
import type { GroupStore } from './group-store.ts';
import { isSuperseded } from './stamps.ts';

export class HaltKeeper {
  readonly #client: EtcdClient;
  readonly #store: GroupStore;
  readonly #instance: CoordinatedInstance;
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
  }

  /** When an abandoned turn becomes a halt. */
  get dueMs(): number | undefined {
    return this.#abandoned && this.#abandoned.sinceMs + RECONNECT_GRACE_MS;
  }

  /** Makes at most one change. Resolves with false if there is nothing to do. */
  async reconcile(group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    return (
      (await this.#restoreHalt(group, options)) ||
      (await this.sweep(group, this.#instance.getState().wanted.change, RECONNECT_GRACE_MS, options)) ||
      (await this.#restampHalt(group, options)) ||
      (await this.recordFailure(group, options)) ||
      (await this.#recordPause(group, options))
    );
  }

  /**
   * Removes an obsolete halt, or converts a turn into a halt once it has been seen abandoned for `graceMs`. Resolves
   * with false if there is nothing to do.
   */
  async sweep(
    group: GroupSnapshot,
    wanted: RolloutChange | undefined,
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

  async #isHaltObsolete(
    halt: StoredHalt,
    group: GroupSnapshot,
    wanted: RolloutChange | undefined,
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
  withoutLocallyClearedHalt(group: GroupSnapshot): GroupSnapshot {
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
    await this.#store.putHalt({ ...createTurn(this.#instance, change), reason: PAUSED_REASON, pause }, group, options);
    return true;
  }

  /** A failure replaces the halt of a pause. */
  async #needsHalt(change: RolloutChange, group: GroupSnapshot, options: CallOptions): Promise<boolean> {
    if (group.halts.some((halt) => halt.change.track === change.track && halt.pause === undefined)) return false;
    return !(await isSuperseded(this.#client, change, options));
  }

  async recordFailure(group: GroupSnapshot, options: CallOptions): Promise<boolean> {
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
      const { previous, reason, isFinding } = failure;
      const { name: instance, logName: log } = this.#instance;
      const halt = { id: randomUUID(), instance, change, previous: previous.change, reason, log, isFinding };
      if (!(await this.#store.putHalt(halt, group, options))) return true;
    }
    if (this.#instance.getState().failure === failure) this.#instance.dispatch({ kind: 'halt-recorded' });
    return true;
  }
}
