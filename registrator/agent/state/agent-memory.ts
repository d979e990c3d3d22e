/**
 * Persists check state and maintenance mode across agent restarts. Decides when to save and which saved state is still
 * valid.
 */

import type { CheckState } from '../../../health-checks/check.ts';
import { ScheduledTask } from '../../../lib/async/scheduled-task.ts';
import { monotonicMs } from '../../../lib/host/boot.ts';
import type { CheckStateStore } from '../../health/monitor.ts';
import type { WithdrawalGuard } from '../../health/withdrawal-guard.ts';
import type { DesiredState } from '../desired/desired.ts';
import { type AgentState, EMPTY_STATE, type StateFile } from './state-file.ts';

/** Changes within this window are batched into one write. */
const CHANGE_DELAY_MS = 50;
/** Throttles writes caused by heartbeats. A crash loses only the heartbeats in this window. */
const HEARTBEAT_DELAY_MS = 1_000;
const RETRY_DELAY_MS = 10_000;

type CheckStateProvider = () => Iterable<readonly [string, CheckState]>;

export interface PersistedComponents {
  readonly state: Pick<DesiredState, 'maintenance' | 'restoreMaintenance'>;
  readonly guard?: WithdrawalGuard | undefined;
}

export class AgentStatePersister implements CheckStateStore {
  readonly #file: Pick<StateFile, 'load' | 'save'>;
  readonly #components: PersistedComponents;
  readonly #stateProviders: CheckStateProvider[] = [];
  /** Saved checks that no source has reported yet. */
  readonly #unclaimedChecks: Map<string, CheckState>;
  /** After this time, the previous process's registrations may have expired, and its services may be long dead. */
  readonly #trustedUntilMs: number;
  readonly #saveTask = new ScheduledTask(() => this.#save());

  /** Loads the file and restores the state of `components`. `ttlMs` is the agent's registration TTL. */
  constructor(file: Pick<StateFile, 'load' | 'save'>, ttlMs: number, components: PersistedComponents) {
    const { maintenance, checks, guard, savedAtMs } = file.load();
    this.#file = file;
    this.#components = components;
    this.#unclaimedChecks = new Map(Object.entries(checks));
    this.#trustedUntilMs = savedAtMs + ttlMs;
    components.state.restoreMaintenance(Object.entries(maintenance));
    components.guard?.restore(guard, () => this.#isTrusted);
  }

  get #isTrusted(): boolean {
    return monotonicMs() <= this.#trustedUntilMs;
  }

  track(states: CheckStateProvider): void {
    this.#stateProviders.push(states);
  }

  take(id: string): CheckState | undefined {
    const saved = this.#unclaimedChecks.get(id);
    this.#unclaimedChecks.delete(id);
    return saved === undefined || this.#isTrusted ? saved : markUnconfirmed(saved);
  }

  /** Called when every source has reported. A check that appears later belongs to a new instance. */
  dropUnclaimed(): void {
    this.#unclaimedChecks.clear();
    this.noteChange();
  }

  noteChange(): void {
    this.#saveTask.runIn(CHANGE_DELAY_MS);
  }

  noteHeartbeat(): void {
    this.#saveTask.runIn(HEARTBEAT_DELAY_MS);
  }

  /** Performs the final save. Unless the services stay registered, saves only the maintenance entries. */
  async close(staysRegistered: boolean): Promise<void> {
    if (this.#saveTask.isClosed) return;
    const state = this.#collectState();
    const last = staysRegistered ? state : { ...EMPTY_STATE, maintenance: state.maintenance };
    await this.#saveTask.close();
    // The next process uses this write's timestamp to determine whether the check state is current.
    await this.#file.save(last, Object.keys(last.checks).length > 0);
  }

  async #save(): Promise<void> {
    if (!(await this.#file.save(this.#collectState()))) this.#saveTask.runIn(RETRY_DELAY_MS);
  }

  #collectState(): AgentState {
    const { state, guard } = this.#components;
    const unclaimed = [...this.#unclaimedChecks].map(([id, saved]) => [id, markUnconfirmed(saved)] as const);
    return {
      maintenance: Object.fromEntries(state.maintenance),
      checks: Object.fromEntries([...unclaimed, ...this.#stateProviders.flatMap((states) => [...states()])]),
      guard: guard?.save() ?? {},
    };
  }
}

function markUnconfirmed(saved: CheckState): CheckState {
  return saved.health === 'up' ? { ...saved, health: 'unconfirmed' } : saved;
}
