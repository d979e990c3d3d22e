/**
 * Decides which of the hosts that need a certificate may order one. Renewals come first, and services take turns. A host
 * whose turn has come claims its tokens while it is being checked, so a faster host cannot take them.
 */
import { LIMITS_PATH } from '../../../model/certificates/record-keys.ts';
import type { OrderRecord } from '../../../model/certificates/records.ts';
import { isFairShare } from './budget.ts';
import type { HostIssuance, OpenHost } from './host-state.ts';
import { listIssuanceLimits } from './order.ts';
import type { Round } from './round.ts';
import { describeUnready, usesDns } from './view.ts';

export const OPEN_ORDERS_MAX = 50;

/** Every order counts as a failure, since a kill may hide its outcome. */
const ORDER_LIMITS = ['orders', 'failures'] as const;

export interface Applicant {
  readonly state: HostIssuance;
  readonly record: OrderRecord;
  /** Undefined for a host that has no certificate. */
  readonly overdueMs: number | undefined;
}

/** Returns a random ID and a new private key. */
export type CreateSecrets = () => { readonly id: string; readonly key: string };

export class OrderAdmission {
  readonly #createSecrets: CreateSecrets;
  /** The service whose turn was longest ago has the lowest number. */
  readonly #turns = new Map<string, number>();
  #turn = 0;

  constructor(createSecrets: CreateSecrets) {
    this.#createSecrets = createSecrets;
  }

  /** Starts test challenges, and reserves tokens for one order if `mayReserve` is set. */
  admit(round: Round, applicants: readonly Applicant[], open: readonly OpenHost[], mayReserve: boolean): void {
    for (const { state, order } of open)
      if (!order.isCounted) round.budget.claim(listIssuanceLimits(round, state), state);
    const hasRoom = ({ service }: HostIssuance): boolean =>
      isFairShare(open.filter(({ state }) => state.service === service).length, OPEN_ORDERS_MAX - open.length);
    for (const applicant of this.#prioritize(applicants)) {
      const { state } = applicant;
      const isReady = prepare(round, applicant) && round.findRunning(state.host) === undefined;
      if (isReady && mayReserve && round.hasSlot('save') && hasRoom(state)) this.#reserve(round, applicant);
    }
    this.#forgetOtherServices(round);
  }

  /** A turn ends with an order or with a failed test challenge. */
  endTurn(service: string): void {
    this.#turns.set(service, ++this.#turn);
  }

  #prioritize(applicants: readonly Applicant[]): Applicant[] {
    const ranked = applicants.map((applicant) => {
      const { state, record, overdueMs } = applicant;
      const failures = record.failures + state.check.failures;
      // A renewal that has failed loses its precedence, or enough of them would keep all new hosts waiting.
      const tier = overdueMs !== undefined && failures === 0 ? 0 : 1;
      return { applicant, tier, turn: this.#turns.get(state.service) ?? 0, failures, overdueMs: overdueMs ?? 0 };
    });
    ranked.sort((a, b) => a.tier - b.tier || a.turn - b.turn || a.failures - b.failures || a.overdueMs - b.overdueMs);
    return ranked.map(({ applicant }) => applicant);
  }

  #reserve(round: Round, { state, record }: Applicant): void {
    const { replica, budget } = round;
    const { host } = state;
    const baseId = round.replica.read(state.registerPath)?.current?.id ?? '';
    const order = { ...this.#createSecrets(), baseId, startedMs: round.nowMs };
    const changes = [
      replica.prepare(state.recordPath, { ...record, order }),
      replica.prepare(LIMITS_PATH, budget.spend(ORDER_LIMITS, state)),
    ];
    const message = `ordering a certificate${describeUnready(round.listUnready(host))}`;
    round.take({ kind: 'save', host, changes, event: { isFailure: false, message, fields: { host } } });
    state.expect(order.id);
    this.endTurn(state.service);
  }

  #forgetOtherServices({ view }: Round): void {
    if (this.#turns.size <= view.hosts.size) return;
    const services = new Set([...view.hosts.values()].map(({ service }) => service));
    for (const service of this.#turns.keys()) if (!services.has(service)) this.#turns.delete(service);
  }
}

/** Takes the host through its backoff, the limits and the test challenge. Returns whether it has passed them all. */
function prepare(round: Round, { state, record, overdueMs = Number.POSITIVE_INFINITY }: Applicant): boolean {
  const { nowMs, budget, settings, timing } = round;
  const { host, check } = state;
  const defer = (retryAtMs: number, reason: string | undefined): false => {
    state.obstacle = reason === undefined ? undefined : { reason, retryAtMs };
    round.waitsUntil(retryAtMs);
    return false;
  };
  if (nowMs < record.retryAtMs) return defer(record.retryAtMs, record.error);
  const needsCheck = !settings.skipsCheck && !usesDns(host, settings) && round.waitsUntil(overdueMs);
  const isCheckFresh = nowMs < check.staleAtMs;
  const failure = needsCheck ? check.failure : undefined;
  if (failure !== undefined && isCheckFresh)
    return defer(check.staleAtMs, failure + describeUnready(round.listUnready(host)));
  const limits = [...listIssuanceLimits(round, state), ...ORDER_LIMITS];
  const shortage = budget.findShortage(limits, state);
  if (shortage !== undefined)
    return defer(shortage.untilMs, failure ?? `waiting for the rate limit "${shortage.limit}"`);
  budget.claim(limits, state);
  if (failure === undefined) state.obstacle = record.error === undefined ? undefined : { reason: record.error };
  state.waitingSinceMs ??= nowMs;
  if (round.listUnready(host).length > 0 && round.waitsUntil(state.waitingSinceMs + timing.readinessMs)) return false;
  if (!needsCheck || isCheckFresh) return true;
  round.take({ kind: 'check', host });
  return false;
}
