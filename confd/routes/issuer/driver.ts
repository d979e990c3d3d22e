/** Performs the issuer's actions for as long as this renderer is elected. */
import { AcmeError, type Authority, type Order } from '../../../lib/acme/authority.ts';
import type { DnsSolver } from '../../../lib/acme/dns-challenge.ts';
import { ScheduledTask } from '../../../lib/async/scheduled-task.ts';
import type { Certificate } from '../../../lib/certificates/certificate.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import type { ConditionalWrite } from '../certificates/replica.ts';
import type { Action, ActionResult, DnsCall, Save } from './actions.ts';
import type { Issuer } from './issuer.ts';
import type { IssuerView, Obstacle } from './view.ts';

/** Timers stand still while a host is suspended. */
const IDLE_MS_MAX = 600_000;
/** Lets results that arrive together share a round. */
const ROUND_DELAY_MS = 10;

export interface DriverDeps extends Omit<IssuerView, 'nowMs' | 'hosts'> {
  readonly authority: Authority;
  /** Required if the issuer has DNS domains. */
  readonly dns?: DnsSolver | undefined;
  readonly log: Logger;
  readHosts(): IssuerView['hosts'];
  /** Never rejects. Resolves once the replica reflects the outcome. */
  commit(changes: readonly ConditionalWrite[]): Promise<boolean>;
  /** Never rejects. Resolves with the reason if a test challenge fails. */
  check(host: string): Promise<string | undefined>;
  /** `text` is a chain and its key. Throws if they are unusable. */
  parseCertificate(text: string): Certificate;
}

export class IssuerDriver {
  readonly issuer: Issuer;
  readonly #deps: DriverDeps;
  readonly #task = new ScheduledTask(() => this.#runRound(), { unref: true });
  #hasConnected = false;
  /** The Unix time at which the monotonic clock was 0. It is sampled per result, so that reports stay the same in between. */
  #originMs = 0;

  constructor(issuer: Issuer, deps: DriverDeps) {
    this.issuer = issuer;
    this.#deps = deps;
  }

  /** The CA's time. Until that is known, the monotonic clock stands in, because the local one may be wrong or jump. */
  get nowMs(): number {
    return Math.floor(this.#hasConnected ? this.#deps.authority.nowMs() : performance.now());
  }

  get hasConnected(): boolean {
    return this.#hasConnected;
  }

  /** The issuer's outage, with the retry in Unix time even if the CA's time is unknown. */
  get outage(): Obstacle | undefined {
    const { outage } = this.issuer;
    if (this.#hasConnected || outage?.retryAtMs === undefined) return outage;
    return { ...outage, retryAtMs: Math.round(this.#originMs + outage.retryAtMs) };
  }

  /** Call this at the start, and whenever the hosts or the replica change. */
  wake(): void {
    this.#task.runIn(ROUND_DELAY_MS);
  }

  /** Actions in progress have no further effect. */
  close(): Promise<void> {
    return this.#task.close();
  }

  #runRound(): void {
    const { nowMs } = this;
    const listUnready = (host: string): readonly string[] => this.#deps.listUnready(host);
    const { actions, wakeAtMs } = this.issuer.decide({ nowMs, hosts: this.#deps.readHosts(), listUnready });
    for (const action of actions) void this.#run(action);
    this.#task.runIn(Math.min(Math.max(wakeAtMs - nowMs, ROUND_DELAY_MS), IDLE_MS_MAX));
  }

  async #run(action: Action): Promise<void> {
    const result = await this.#perform(action).catch((error: unknown) => ({
      error: error instanceof AcmeError ? error : new AcmeError('rejected', toErrorMessage(error)),
    }));
    this.#originMs = Date.now() - performance.now();
    this.issuer.record(action, result, this.nowMs);
    this.wake();
  }

  async #perform(action: Action): Promise<ActionResult> {
    const { authority } = this.#deps;
    switch (action.kind) {
      case 'save':
        return this.#save(action);
      case 'check':
        return { checkFailure: await this.#deps.check(action.host) };
      case 'connect':
        await authority.connect();
        this.#hasConnected = true;
        return {};
      case 'advise':
        return { window: await authority.readRenewalWindow(action.pem) };
      case 'create':
        return toResult(await authority.createOrder(action.host, action.replaces));
      case 'poll':
        return toResult(await authority.readOrder(action.url));
      case 'locate': {
        const txt = await this.#deps.dns!.locate(action.host, await authority.readDnsToken(action.order));
        return { progress: { kind: 'polled', order: action.order, txt } };
      }
      case 'present':
      case 'lookup':
      case 'cleanup':
        return { dnsFailure: await this.#callDns(action) };
      case 'validate':
        return authority.requestValidation(action.order, action.type);
      case 'finalize':
        return toResult(await authority.finalizeOrder(action.order, action.host, action.key));
      case 'download': {
        const chain = await authority.downloadCertificate(action.url);
        return { progress: { kind: 'issued', certificate: this.#deps.parseCertificate(`${action.key}\n${chain}`) } };
      }
    }
  }

  async #callDns({ kind, txt, isLast }: DnsCall): Promise<string | undefined> {
    const { dns, log } = this.#deps;
    const error = await (kind === 'lookup' ? dns!.lookUp(txt) : dns!.runHook(kind, txt));
    if (kind === 'cleanup' && error !== undefined)
      log.warn(
        { record: txt.name, error },
        `cannot remove a TXT record; ${isLast ? 'giving up, so remove it by hand' : 'retrying later'}`,
      );
    return error;
  }

  async #save({ changes, event }: Save): Promise<ActionResult> {
    const isCommitted = await this.#deps.commit(changes);
    if (isCommitted && event !== undefined)
      this.#deps.log[event.isFailure ? 'warn' : 'info'](event.fields, event.message);
    return { isCommitted };
  }
}

const toResult = (order: Order): ActionResult => ({
  progress: { kind: 'polled', order },
  retryAfterMs: order.retryAfterMs,
});
