/**
 * Decides which certificates to order, and when. It has no clock and does no I/O: the driver calls {@link Issuer.decide},
 * performs the actions, and passes each result to {@link Issuer.record}. Once it has connected, all times are the CA's.
 *
 * - Only routed hosts within the configured domains are ordered.
 * - Tokens are spent in the store before the CA is called, with compare-and-swap. Two issuers therefore cannot exceed a
 *   limit, and the election only saves work.
 * - At most one order exists whose URL is not saved, so a kill wastes at most one.
 */
import { LIMITS_PATH } from '../../../model/certificates/record-keys.ts';
import { findOverdueTime, measureLifetime, type Validity } from '../../../model/certificates/validity.ts';
import type { CertificateReplica } from '../certificates/replica.ts';
import type { AcmeSettings } from '../certificates/settings.ts';
import type { Action, ActionResult } from './actions.ts';
import { type Applicant, type CreateSecrets, OrderAdmission } from './admission.ts';
import { AuthorityConnection } from './connection.ts';
import { DnsChallenges } from './dns-challenges.ts';
import { HostIssuance, type OpenHost } from './host-state.ts';
import { advanceOrders, isStarting } from './order.ts';
import { isCovered } from './renewal.ts';
import { Round } from './round.ts';
import { DEFAULT_LIFETIME_MS, IssuerTiming } from './timing.ts';
import { confirmExpiry, removeStaleRecords, savePauses } from './upkeep.ts';
import { type IssuerView, isOrderable, type Obstacle } from './view.ts';
import { isCoveredByWildcard } from './wildcard.ts';

export interface IssuerDeps {
  readonly settings: AcmeSettings;
  readonly replica: CertificateReplica;
  /** From 0 to 1, and constant for an account. */
  readonly phase: number;
  readonly createSecrets: CreateSecrets;
}

export class Issuer {
  readonly #deps: IssuerDeps;
  readonly #connection = new AuthorityConnection();
  readonly #dns = new DnsChallenges();
  readonly #admission: OrderAdmission;
  readonly #hosts = new Map<string, HostIssuance>();
  readonly #running = new Set<Action>();
  #saveBackoff = { failures: 0, untilMs: 0 };
  #timing = new IssuerTiming(DEFAULT_LIFETIME_MS);

  constructor(deps: IssuerDeps) {
    this.#deps = deps;
    this.#admission = new OrderAdmission(deps.createSecrets);
  }

  /** Why no certificate can be ordered at all. */
  get problem(): string | undefined {
    return this.#connection.problem;
  }

  /** One sentence for each TXT record that the hook has failed to remove. */
  get leftovers(): string[] {
    return this.#dns.leftovers;
  }

  /** What delays every host that needs a certificate. */
  get outage(): Obstacle | undefined {
    return this.#connection.obstacle;
  }

  /** Whether another renderer should try, because the CA has been unusable for a while. */
  isStalled(nowMs: number): boolean {
    return this.#connection.measureOutage(nowMs) >= this.#timing.outageMs;
  }

  findObstacle(host: string): Obstacle | undefined {
    return this.#hosts.get(host)?.obstacle;
  }

  /** Call this again at `wakeAtMs`, after each result, and whenever the view or the replica changes. */
  decide(view: IssuerView): { readonly actions: readonly Action[]; readonly wakeAtMs: number } {
    this.#timing = new IssuerTiming(findLatestLifetime(this.#deps));
    const round = new Round(view, { ...this.#deps, timing: this.#timing, running: this.#running });
    if (round.waitsUntil(this.#saveBackoff.untilMs)) round.block('save');
    this.#connection.maintain(round);
    if (this.#connection.hasClock) {
      savePauses(round, this.#connection.pauses);
      const { open, applicants } = this.#survey(round);
      const mayOrder = this.#connection.acceptsOrders(round);
      if (round.settings.dnsDomains.length > 0) this.#dns.survey(round, open);
      advanceOrders(round, open, this.#dns, mayOrder);
      this.#dns.advance(round);
      const wanted = open.filter(({ isWanted }) => isWanted);
      this.#admission.admit(round, applicants, wanted, mayOrder && !open.some(isStarting));
      confirmExpiry(round);
      removeStaleRecords(round, (host) => view.hosts.has(host) && this.#hosts.has(host));
    }
    for (const action of round.actions) this.#running.add(action);
    return round;
  }

  record(action: Action, result: ActionResult, nowMs: number): void {
    this.#running.delete(action);
    this.#connection.record(action, result.error, nowMs, this.#timing);
    if (action.kind === 'save') {
      const failures = result.isCommitted ? 0 : this.#saveBackoff.failures + 1;
      this.#saveBackoff = { failures, untilMs: failures === 0 ? 0 : nowMs + this.#timing.afterFailedSave(failures) };
    }
    if ('challengeId' in action) this.#dns.record(action, result.dnsFailure, nowMs, this.#timing);
    const state = this.#hosts.get(action.host ?? '');
    state?.record(action, result, nowMs, this.#timing);
    if (state !== undefined && result.checkFailure !== undefined) this.#admission.endTurn(state.service);
  }

  /** Finds the hosts that have an order, and those that need one. */
  #survey(round: Round): { open: OpenHost[]; applicants: Applicant[] } {
    const { replica, phase } = this.#deps;
    this.#trackRoutes(round);
    const open: OpenHost[] = [];
    const applicants: Applicant[] = [];
    for (const [host, state] of this.#hosts) {
      if ([state.registerPath, state.recordPath, LIMITS_PATH].some((path) => replica.isUnreadable(path))) {
        state.obstacle = { reason: 'the issuer cannot read one of its records' };
        continue;
      }
      const record = round.readRecord(state.recordPath);
      const { order } = record;
      const external = round.view.hosts.get(host)?.external;
      const current = replica.read(state.registerPath)?.current;
      const isWanted =
        external !== undefined && !isCovered(round, external) && !isCoveredByWildcard(round, state, this.#hosts);
      if (order === undefined && isWanted && state.renewal.isDue(round, host, current, phase)) {
        const existing = external.concat(current ?? []);
        const overdueMs = existing.length === 0 ? undefined : Math.max(...existing.map(findOverdueTime));
        applicants.push({ state, record, overdueMs });
        continue;
      }
      state.stopWaiting();
      if (order !== undefined) open.push({ state, record, order, attempt: state.follow(order.id), isWanted });
    }
    return { open, applicants };
  }

  /** A host without a route is remembered while it has an order, so that a redeploy wastes none. */
  #trackRoutes(round: Round): void {
    const { hosts } = round.view;
    for (const [host, { service }] of hosts) {
      if (!this.#hosts.has(host) && isOrderable(host, round.settings)) this.#hosts.set(host, new HostIssuance(host));
      const state = this.#hosts.get(host);
      if (state !== undefined) state.service = service;
    }
    for (const [host, state] of this.#hosts)
      if (!hosts.has(host) && !round.findRunning(host) && !round.readRecord(state.recordPath).order)
        this.#hosts.delete(host);
  }
}

function findLatestLifetime({ replica, settings }: IssuerDeps): number {
  let latest: Validity | undefined;
  for (const certificate of replica.listCertificates().values())
    if (certificate.directory === settings.directory && certificate.validFromMs > (latest?.validFromMs ?? 0))
      latest = certificate;
  return latest === undefined ? DEFAULT_LIFETIME_MS : measureLifetime(latest);
}
