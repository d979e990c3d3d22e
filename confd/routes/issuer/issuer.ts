/**
 * Decides which certificates to order, and when. It has no clock and does no I/O: the driver calls {@link Issuer.decide},
 * performs the actions, and passes each result to {@link Issuer.record}. All times are the CA's.
 *
 * - Only routed hosts within the configured domains are ordered.
 * - Tokens are spent in the store before the CA is called, with compare-and-swap. Two issuers therefore cannot exceed a
 *   limit, and the election only saves work.
 * - At most one order exists whose URL is not saved, so a kill wastes at most one.
 */
import type { AcmeError, RenewalWindow } from '../../../lib/acme/authority.ts';
import { NO_USAGE } from '../../../model/certificates/limit-state.ts';
import { getRecordName, isPathOf, LIMITS_PATH } from '../../../model/certificates/record-keys.ts';
import type { OrderRecord } from '../../../model/certificates/records.ts';
import {
  DAY_MS,
  findDueTime,
  findOverdueTime,
  measureLifetime,
  type Validity,
} from '../../../model/certificates/validity.ts';
import { isInDomains } from '../../../model/routes/policy.ts';
import { isWildcard } from '../../../model/routes/route.ts';
import type { Replica } from '../certificates/replica.ts';
import type { AcmeSettings } from '../certificates/settings.ts';
import type { Action, OrderCall, Progress, Result, Save } from './actions.ts';
import { Budget, type Demand, findRegisteredDomain, isFairShare, type PauseName } from './budget.ts';
import { Connection } from './connection.ts';
import { advanceOrder, describeUnready, listIssuanceLimits, type Step } from './order.ts';
import { CHECK_VALID_MS, chooseRenewalTime, DEFAULT_LIFETIME_MS, SAVE_RETRY_MS, Timing } from './timing.ts';

/** Limits on the actions in progress. Saves do not overlap, because most of them write the same record. */
const SLOTS = { save: 1, check: 16, call: 8 } as const;
export const OPEN_ORDERS_MAX = 50;

export interface RoutedHost {
  readonly service: string;
  /** The certificates for the host that Roster does not renew. */
  readonly external: readonly Validity[];
}

export interface IssuerView {
  readonly nowMs: number;
  readonly hosts: ReadonlyMap<string, RoutedHost>;
  /** Returns the load balancers that are not known to answer the host's challenge. */
  listUnready(host: string): readonly string[];
}

export interface IssuerDeps {
  readonly settings: AcmeSettings;
  readonly replica: Replica;
  /** From 0 to 1, and constant for an account. */
  readonly phase: number;
  /** Returns a random ID and a new private key. */
  createSecrets(): { readonly id: string; readonly key: string };
}

/** Why a host that needs a certificate has none yet. */
export interface Obstacle {
  readonly reason: string;
  readonly retryAtMs?: number | undefined;
}

/** Lost with the issuer, at no cost to the limits. */
interface HostMemory {
  isBusy?: boolean;
  notBeforeMs: number;
  /** Consecutive failed test challenges or calls. */
  failures: number;
  failure?: string | undefined;
  checkedMs?: number | undefined;
  dueSinceMs?: number | undefined;
  advice?: { readonly versionId: string; readonly window: RenewalWindow | undefined; readonly staleAtMs: number };
  order?: { readonly id: string; readonly progress: Progress | undefined } | undefined;
  obstacle?: Obstacle | undefined;
}

interface Candidate extends Demand {
  readonly memory: HostMemory;
  readonly record: OrderRecord;
  /** Undefined for a host that has no certificate. */
  readonly overdueMs: number | undefined;
}

/** The state of one call of `decide`. */
interface Round extends IssuerView {
  readonly budget: Budget;
  readonly actions: Action[];
  /** The open orders, in total, by service, and by the `domain` bucket that they are going to spend from. */
  readonly open: Map<string, number>;
  wakeAtMs: number;
}

export const isOrderable = (host: string, domains: readonly string[]): boolean =>
  !isWildcard(host) && isInDomains(host, domains);

const toSlot = ({ kind }: Action): keyof typeof SLOTS => (kind === 'save' || kind === 'check' ? kind : 'call');

export class Issuer {
  readonly #deps: IssuerDeps;
  readonly #connection = new Connection();
  readonly #memories = new Map<string, HostMemory>();
  readonly #running = { save: 0, check: 0, call: 0 };
  /** When each service last started something, so that services take turns. */
  readonly #turns = new Map<string, number>();
  #turn = 0;
  /** The host whose order may exist without a saved URL. */
  #starting: string | undefined;
  #saveNotBeforeMs = 0;
  #timing = new Timing(DEFAULT_LIFETIME_MS);

  constructor(deps: IssuerDeps) {
    this.#deps = deps;
  }

  /** Why no certificate can be ordered at all. */
  get problem(): string | undefined {
    return this.#connection.problem;
  }

  /** Whether another renderer should try, because the CA has been unusable for a while. */
  isStalled(nowMs: number): boolean {
    return this.#connection.measureOutage(nowMs) >= this.#timing.outageMs;
  }

  findObstacle(host: string): Obstacle | undefined {
    return this.#memories.get(host)?.obstacle;
  }

  /** Call this again at `wakeAtMs`, after each result, and whenever the view or the replica changes. */
  decide(view: IssuerView): { readonly actions: readonly Action[]; readonly wakeAtMs: number } {
    const { replica, settings } = this.#deps;
    const budget = new Budget(replica.read(LIMITS_PATH) ?? NO_USAGE, settings, view.nowMs);
    const round: Round = { ...view, budget, actions: [], open: new Map(), wakeAtMs: Number.POSITIVE_INFINITY };
    this.#timing = new Timing(this.#findLatestLifetime());
    this.#take(round, this.#connection.decide(view.nowMs));
    if (!this.#connection.hasClock) return round;
    this.#savePauses(round);
    if (!this.#connection.isUsable || this.#waitsUntil(round, this.#findPauseEnd(round, 'calls'))) return round;
    const hosts = [...view.hosts].filter(([host]) => isOrderable(host, settings.domains));
    this.#forgetOthers(round, new Map(hosts));
    const candidates = hosts.flatMap(([host, routed]) => this.#tend(round, host, routed) ?? []);
    for (const candidate of this.#prioritize(candidates)) this.#take(round, this.#start(round, candidate), candidate);
    this.#removeRecords(round, new Map(hosts));
    return round;
  }

  record(action: Action, result: Result, nowMs: number): void {
    this.#running[toSlot(action)]--;
    if (toSlot(action) === 'call') this.#connection.record(action, result.error, nowMs, this.#timing);
    if (action.kind === 'save' && !result.isCommitted) this.#saveNotBeforeMs = nowMs + SAVE_RETRY_MS;
    const memory = this.#memories.get(action.host ?? '');
    if (memory === undefined || action.kind === 'connect') return;
    memory.isBusy = false;
    if (action.kind === 'save') {
      if (result.isCommitted && action.reserves) memory.order = { id: action.reserves, progress: { kind: 'reserved' } };
    } else if (action.kind === 'check') {
      memory.checkedMs = result.checkFailure === undefined ? nowMs : undefined;
      const failure =
        result.checkFailure && `http://${action.host} does not reach these load balancers: ${result.checkFailure}`;
      this.#noteAttempt(memory, failure, nowMs);
    } else if (action.kind === 'advise') {
      const { versionId } = action;
      const previous = memory.advice?.versionId === versionId ? memory.advice.window : undefined;
      const staleAtMs = nowMs + this.#timing.betweenAdvice((result.window ?? result.error)?.retryAfterMs);
      memory.advice = { versionId, window: result.error ? previous : result.window, staleAtMs };
    } else this.#recordCall(memory, action, result, nowMs);
  }

  #recordCall(memory: HostMemory, { kind, host, orderId }: OrderCall, result: Result, nowMs: number): void {
    const { error, progress, retryAfterMs = 0 } = result;
    const ageMs = nowMs - (this.#readRecord(host).order?.startedMs ?? nowMs);
    // A CA that is down may still complete the order. A new order is never repeated without a new token.
    const isFinal = (failure: AcmeError): boolean =>
      kind === 'create' ||
      failure.kind === 'rejected' ||
      (failure.kind !== 'unavailable' && ageMs > this.#timing.orderMs);
    if (error !== undefined && isFinal(error)) {
      memory.order = {
        id: orderId,
        progress: { kind: 'failed', reason: error.message, retryAfterMs: error.retryAfterMs },
      };
      this.#noteAttempt(memory, undefined, nowMs);
      return;
    }
    const isProcessing = progress?.kind === 'polled' && !['pending', 'ready'].includes(progress.order.status);
    const isWaiting =
      kind === 'validate' || (isProcessing && progress.order.status !== 'invalid' && !progress.order.certificateUrl);
    memory.order = { id: orderId, progress };
    // A successful poll says nothing about the step that has failed.
    if (error !== undefined || kind !== 'poll') this.#noteAttempt(memory, error?.message, nowMs);
    const suggestedMs = Math.min(error?.retryAfterMs ?? retryAfterMs, DAY_MS);
    if (error !== undefined || (isWaiting && kind !== 'create'))
      memory.notBeforeMs = Math.max(
        memory.notBeforeMs,
        nowMs + Math.max(suggestedMs, this.#timing.betweenPolls(ageMs)),
      );
  }

  #noteAttempt(memory: HostMemory, failure: string | undefined, nowMs: number): void {
    memory.failure = failure;
    memory.failures = failure === undefined ? 0 : memory.failures + 1;
    memory.notBeforeMs = failure === undefined ? 0 : nowMs + this.#timing.afterFailedCall(memory.failures);
  }

  /** Advances the host's order if it has one. Returns a candidate if it needs one. */
  #tend(round: Round, host: string, { service, external }: RoutedHost): Candidate | undefined {
    const { replica } = this.#deps;
    const memory = this.#memories.get(host) ?? { notBeforeMs: 0, failures: 0 };
    this.#memories.set(host, memory);
    if ([`acme/${host}` as const, `orders/${host}` as const, LIMITS_PATH].some((path) => replica.isUnreadable(path))) {
      memory.obstacle = { reason: 'the issuer cannot read one of its records' };
      if (this.#starting === host) this.#starting = undefined;
      return undefined;
    }
    const record = this.#readRecord(host);
    const isUnsaved = record.order !== undefined && !record.order.url && memory.order?.id === record.order.id;
    if (this.#starting === host && !memory.isBusy && !isUnsaved) this.#starting = undefined;
    if (record.order !== undefined) {
      this.#advance(round, { host, service, memory, record });
      return undefined;
    }
    if (!this.#isDue(round, host, memory, external)) {
      memory.dueSinceMs = memory.obstacle = undefined;
      return undefined;
    }
    const existing = [replica.read(`acme/${host}` as const)?.current ?? [], external].flat();
    const overdueMs = existing.length === 0 ? undefined : Math.max(...existing.map(findOverdueTime));
    return memory.isBusy ? undefined : { host, service, memory, record, overdueMs };
  }

  #advance(round: Round, { host, service, memory, record }: Omit<Candidate, 'overdueMs'>): void {
    const { replica, settings } = this.#deps;
    const { directory } = settings;
    const order = record.order!;
    const isCommitment = !order.isCounted && listIssuanceLimits(replica, host, directory).includes('domain');
    for (const key of listOpenKeys({ host, service }).slice(0, isCommitment ? 4 : 2))
      round.open.set(key, (round.open.get(key) ?? 0) + 1);
    const reason = memory.failure ?? record.error;
    memory.obstacle = reason === undefined ? undefined : { reason };
    memory.checkedMs = memory.dueSinceMs = undefined;
    if (memory.isBusy || this.#waitsUntil(round, memory.notBeforeMs)) return;
    const step = advanceOrder({
      ...{ host, service, directory, replica, record, order },
      ...{ nowMs: round.nowMs, budget: round.budget, timing: this.#timing, unready: round.listUnready(host) },
      progress: memory.order?.id === order.id ? memory.order.progress : undefined,
      certificateId: memory.advice?.versionId === order.baseId ? memory.advice.window?.certificateId : undefined,
    });
    this.#take(round, step);
  }

  #isDue(round: Round, host: string, memory: HostMemory, external: readonly Validity[]): boolean {
    const { replica, settings, phase } = this.#deps;
    const started = external.filter(({ validFromMs }) => validFromMs <= round.nowMs);
    if (this.#waitsUntil(round, Math.max(0, ...started.map(findDueTime)))) return false;
    const current = replica.read(`acme/${host}` as const)?.current;
    if (current?.directory !== settings.directory || current.validToMs < round.nowMs) return true;
    const advice = memory.advice?.versionId === current.id ? memory.advice : undefined;
    if (!memory.isBusy && !this.#waitsUntil(round, advice?.staleAtMs ?? 0))
      this.#take(round, { kind: 'advise', host, versionId: current.id, pem: current.pem });
    return advice !== undefined && !this.#waitsUntil(round, chooseRenewalTime(current, advice.window, phase));
  }

  #prioritize(candidates: readonly Candidate[]): Candidate[] {
    const getTurn = ({ service }: Candidate): number => this.#turns.get(service) ?? 0;
    return candidates.toSorted(
      (a, b) =>
        Number(a.overdueMs === undefined) - Number(b.overdueMs === undefined) ||
        getTurn(a) - getTurn(b) ||
        a.record.failures + a.memory.failures - b.record.failures - b.memory.failures ||
        (a.overdueMs ?? 0) - (b.overdueMs ?? 0),
    );
  }

  /** Returns undefined if the host has to wait for another action. */
  #start(round: Round, candidate: Candidate): Step | undefined {
    const { host, memory, record, overdueMs = Number.POSITIVE_INFINITY } = candidate;
    const { nowMs, budget } = round;
    const { replica, settings } = this.#deps;
    const defer = (retryAtMs: number, reason: string | undefined): number => {
      memory.obstacle = reason === undefined ? undefined : { reason, retryAtMs };
      return retryAtMs;
    };
    if (nowMs < record.retryAtMs) return defer(record.retryAtMs, record.error);
    const [open = 0, ownOpen = 0, total = 0, ofService = 0] = listOpenKeys(candidate).map((key) => round.open.get(key));
    const limits = ['orders', 'failures', ...listIssuanceLimits(replica, host, settings.directory)] as const;
    const shortage = budget.findShortage(limits, candidate, { total, ofService });
    if (shortage !== undefined) return defer(shortage.untilMs, `waiting for the rate limit "${shortage.limit}"`);
    const unready = round.listUnready(host);
    memory.dueSinceMs ??= nowMs;
    const readyMs = memory.dueSinceMs + this.#timing.readinessMs;
    if (unready.length > 0 && nowMs < readyMs) return readyMs;
    const isChecked = nowMs < (memory.checkedMs ?? Number.NEGATIVE_INFINITY) + CHECK_VALID_MS;
    if (!isChecked && !settings.skipsCheck && nowMs < overdueMs) {
      if (nowMs >= memory.notBeforeMs) return { kind: 'check', host };
      return defer(memory.notBeforeMs, `${memory.failure}${describeUnready(unready)}`);
    }
    memory.obstacle = record.error === undefined ? undefined : { reason: record.error };
    if (this.#starting !== undefined || !isFairShare(ownOpen, OPEN_ORDERS_MAX - open)) return undefined;
    if (this.#waitsUntil(round, this.#findPauseEnd(round, 'orders')) || !this.#hasSlot(round, 'save')) return undefined;
    return this.#reserve(round, candidate, unready);
  }

  #reserve({ nowMs, budget }: Round, candidate: Candidate, unready: readonly string[]): Save {
    const { host, memory, record } = candidate;
    const { replica } = this.#deps;
    const baseId = replica.read(`acme/${host}` as const)?.current?.id ?? '';
    const order = { ...this.#deps.createSecrets(), baseId, startedMs: nowMs };
    // Every order counts as a failure, since a kill may hide its outcome.
    const spent = budget.spend(['orders', 'failures'], candidate);
    const changes = [
      replica.prepare(`orders/${host}` as const, { ...record, order }),
      replica.prepare(LIMITS_PATH, spent),
    ];
    const event = { isFailure: false, message: `ordering a certificate${describeUnready(unready)}`, fields: { host } };
    this.#starting = host;
    this.#noteAttempt(memory, undefined, nowMs);
    return { kind: 'save', host, changes, reserves: order.id, event };
  }

  /** Starts the action if it has a slot. Otherwise, the result of another one leads to the next round. */
  #take(round: Round, step: Step | undefined, demand?: Demand): void {
    if (typeof step === 'number') this.#waitsUntil(round, step);
    if (typeof step !== 'object' || !this.#hasSlot(round, toSlot(step))) return;
    const memory = this.#memories.get(step.host ?? '');
    if (memory !== undefined) memory.isBusy = true;
    if (step.kind === 'connect') this.#connection.begin();
    if (demand !== undefined) this.#turns.set(demand.service, ++this.#turn);
    this.#running[toSlot(step)]++;
    round.actions.push(step);
  }

  #hasSlot(round: Round, slot: keyof typeof SLOTS): boolean {
    return this.#running[slot] < SLOTS[slot] && !(slot === 'save' && this.#waitsUntil(round, this.#saveNotBeforeMs));
  }

  /** Returns whether `atMs` is in the future, and if so, schedules a round for then. */
  #waitsUntil(round: Round, atMs: number): boolean {
    if (atMs <= round.nowMs) return false;
    round.wakeAtMs = Math.min(round.wakeAtMs, atMs);
    return true;
  }

  /** The progress with another CA does not count. */
  #readRecord(host: string): OrderRecord {
    const { replica, settings } = this.#deps;
    const record = replica.read(`orders/${host}` as const);
    return record?.directory === settings.directory
      ? record
      : { directory: settings.directory, failures: 0, retryAtMs: 0 };
  }

  #findLatestLifetime(): number {
    const { replica, settings } = this.#deps;
    let latest: Validity | undefined;
    for (const certificate of replica.listCertificates().values())
      if (certificate.directory === settings.directory && certificate.validFromMs > (latest?.validFromMs ?? 0))
        latest = certificate;
    return latest === undefined ? DEFAULT_LIFETIME_MS : measureLifetime(latest);
  }

  #findPauseEnd({ budget }: Round, name: PauseName): number {
    return Math.max(budget.findPauseEnd(name), this.#connection.pauses[name]);
  }

  /** Lets a successor honor the CA's Retry-After. */
  #savePauses(round: Round): void {
    const { replica } = this.#deps;
    for (const name of ['calls', 'orders'] as const) {
      const untilMs = this.#connection.pauses[name];
      if (untilMs <= Math.max(round.nowMs, round.budget.findPauseEnd(name)) || replica.isUnreadable(LIMITS_PATH))
        continue;
      const changes = [replica.prepare(LIMITS_PATH, round.budget.pause(name, untilMs))];
      this.#take(round, { kind: 'save', host: undefined, changes });
    }
  }

  #forgetOthers(round: Round, hosts: ReadonlyMap<string, RoutedHost>): void {
    for (const [host, { isBusy }] of this.#memories) if (!isBusy && !hosts.has(host)) this.#memories.delete(host);
    if (!this.#memories.has(this.#starting ?? '')) this.#starting = undefined;
    if (this.#turns.size <= round.hosts.size) return;
    const services = new Set([...hosts.values()].map(({ service }) => service));
    for (const service of this.#turns.keys()) if (!services.has(service)) this.#turns.delete(service);
  }

  /** A host keeps its backoff and its order for a day without a route, so that a redeploy resets neither. */
  #removeRecords(round: Round, hosts: ReadonlyMap<string, RoutedHost>): void {
    const { replica } = this.#deps;
    for (const path of replica.stored.keys()) {
      if (!isPathOf(path, 'orders') || hosts.has(getRecordName(path))) continue;
      const record = replica.read(path);
      if (record && !this.#waitsUntil(round, Math.max(record.retryAtMs, record.order?.startedMs ?? 0) + DAY_MS))
        this.#take(round, { kind: 'save', host: undefined, changes: [replica.prepare(path, undefined)] });
    }
  }
}

/** The keys in {@link Round.open}. */
function listOpenKeys({ host, service }: Demand): string[] {
  const domain = findRegisteredDomain(host);
  return ['', ` ${service}`, domain, `${domain} ${service}`];
}
