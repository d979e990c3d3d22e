/** One pass of the issuer over its hosts: what it reads, the actions that it starts, and when the next pass is due. */
import { NO_USAGE } from '../../../model/certificates/limit-state.ts';
import { LIMITS_PATH, type RecordPath } from '../../../model/certificates/record-keys.ts';
import type { OrderRecord } from '../../../model/certificates/records.ts';
import type { CertificateReplica } from '../certificates/replica.ts';
import type { AcmeSettings } from '../certificates/settings.ts';
import type { Action, IssuerStep } from './actions.ts';
import { IssuanceBudget } from './budget.ts';
import type { IssuerTiming } from './timing.ts';
import { type IssuerView, usesDns } from './view.ts';

/**
 * Limits on the actions in progress. Saves do not overlap, because most of them write the same record. Advice has slots of
 * its own, because a new issuer asks about every certificate, and the orders must not wait for that.
 */
const SLOTS = { connect: 1, save: 1, check: 16, advise: 4, order: 8, hook: 1, lookup: 8 } as const;
type Slot = keyof typeof SLOTS;

function toSlot(action: Action): Slot {
  if ('orderId' in action) return 'order';
  return action.kind === 'present' || action.kind === 'cleanup' ? 'hook' : action.kind;
}

const toSubject = (action: Action): string | undefined => ('challengeId' in action ? action.challengeId : action.host);

export interface RoundSources {
  readonly settings: AcmeSettings;
  readonly replica: CertificateReplica;
  readonly timing: IssuerTiming;
  readonly running: Iterable<Action>;
}

export class Round {
  readonly view: IssuerView;
  readonly nowMs: number;
  readonly settings: AcmeSettings;
  readonly replica: CertificateReplica;
  readonly timing: IssuerTiming;
  readonly budget: IssuanceBudget;
  readonly actions: Action[] = [];
  wakeAtMs = Number.POSITIVE_INFINITY;
  readonly #free: Record<Slot, number> = { ...SLOTS };
  /** A host or a TXT record has at most one action in progress. */
  readonly #running = new Map<string, Action>();

  constructor(view: IssuerView, { settings, replica, timing, running }: RoundSources) {
    this.view = view;
    this.nowMs = view.nowMs;
    this.settings = settings;
    this.replica = replica;
    this.timing = timing;
    this.budget = new IssuanceBudget(replica.read(LIMITS_PATH) ?? NO_USAGE, settings, view.nowMs);
    for (const action of running) this.#occupy(action);
  }

  /** Starts the action if its subject is idle and a slot is free. Otherwise, another action's result leads to a new round. */
  take(step: IssuerStep | undefined): void {
    if (typeof step === 'number') this.waitsUntil(step);
    if (typeof step !== 'object' || !this.hasSlot(toSlot(step))) return;
    if (this.#running.has(toSubject(step) ?? '')) return;
    this.#occupy(step);
    this.actions.push(step);
  }

  /** Returns whether `atMs` is in the future, and if so, schedules a round for then. */
  waitsUntil(atMs: number): boolean {
    if (atMs <= this.nowMs) return false;
    this.wakeAtMs = Math.min(this.wakeAtMs, atMs);
    return true;
  }

  hasSlot(slot: Slot): boolean {
    return this.#free[slot] > 0;
  }

  /** Starts no more actions of these kinds. */
  block(...slots: Slot[]): void {
    for (const slot of slots) this.#free[slot] = 0;
  }

  findRunning(subject: string): Action | undefined {
    return this.#running.get(subject);
  }

  /** The load balancers take no part in a DNS challenge. */
  listUnready(host: string): readonly string[] {
    return usesDns(host, this.settings) ? [] : this.view.listUnready(host);
  }

  /** The progress with another CA does not count. */
  readRecord(path: RecordPath<'orders'>): OrderRecord {
    const { directory } = this.settings;
    const record = this.replica.read(path);
    return record?.directory === directory ? record : { directory, failures: 0, retryAtMs: 0 };
  }

  #occupy(action: Action): void {
    this.#free[toSlot(action)]--;
    const subject = toSubject(action);
    if (subject !== undefined) this.#running.set(subject, action);
  }
}
