/** The checks of the host itself, which belong to no service. A critical one takes all services of the host out of use. */
import { createHash } from 'node:crypto';
import type { HostCheck } from '../../../model/services/instance.ts';
import { Refusal } from '../../api/refusal.ts';
import { type Registered, Registrations, type RegistrationsOptions } from '../../api/registrations.ts';
import type { CheckStatus } from '../../api/tracked-check.ts';
import { Heartbeats } from '../../health/heartbeats.ts';
import { MAINTENANCE } from '../../health/host-state.ts';
import { HealthMonitor } from '../../health/monitor.ts';
import { safeText } from '../../reports.ts';
import type { Sink, Source, SourceContext } from '../../source.ts';
import { type ConsulCheck, consulForm, readConsulService } from '../form.ts';

/** Limit on the checks of a host. Every service of the host is written with their results. */
export const HOST_CHECKS_MAX = 20;
/** The check that fails while an operator has taken the host out of use. */
const MAINTENANCE_ID = '_node_maintenance';

export class HostChecks implements Source {
  readonly name = 'host';
  /** Each check is registered like a service with one check, so that it is run, saved and restored like those. */
  readonly #registrations: Registrations;
  #monitor: HealthMonitor | undefined;
  #sink: Sink | undefined;
  #last: readonly HostCheck[] = [];

  constructor(options: Pick<RegistrationsOptions, 'state' | 'allowCommands'>) {
    const forms = { host: consulForm };
    this.#registrations = new Registrations({ ...options, forms, onResult: () => this.#report() });
  }

  start(sink: Sink, context: SourceContext): void {
    const monitor = new HealthMonitor(() => {}, context.log, context.memory);
    this.#monitor = monitor;
    this.#sink = sink;
    const own: Sink = {
      set: (group, services, complete) => {
        // Nothing needs to be run for the maintenance, which fails until an operator ends it.
        if (!group.endsWith(serviceId(MAINTENANCE_ID))) monitor.set(group, services, complete);
        this.#report();
      },
      checkHost() {},
      ready: () => void monitor.decided().then(() => sink.ready()),
    };
    // Checks name their target. The address is there because each service has one.
    const ownAddress = () => '127.0.0.1';
    this.#registrations.start(own, {
      ...context,
      ownAddress,
      checks: { ...context.checks, heartbeats: new Heartbeats() },
    });
  }

  async close(): Promise<void> {
    this.#monitor?.close();
    await this.#registrations.close();
  }

  /** By id. */
  all(): HostCheck[] {
    const before = new Map(this.#last.map((check) => [check.id, check]));
    const checks = this.#registrations.all().map((registered) => viewOf(registered, before));
    return checks.toSorted((a, b) => (a.id < b.id ? -1 : 1));
  }

  has(id: string): boolean {
    return id !== MAINTENANCE_ID && this.#registrations.byCheck(id) !== undefined;
  }

  /** What the check said last. The services have only what it said when its status changed. */
  outputOf(id: string): string {
    return this.#registrations.byCheck(id)?.checks[0]?.output ?? '';
  }

  /** Rejects with a {@link Refusal}. */
  async register(check: ConsulCheck & { id: string }): Promise<void> {
    if (!this.has(check.id) && this.all().length >= HOST_CHECKS_MAX) {
      throw new Refusal(503, `this node has reached the limit of ${HOST_CHECKS_MAX} node-level checks`);
    }
    await this.#register(check);
  }

  async deregister(id: string): Promise<void> {
    await this.#registrations.deregister(`host/${serviceId(id)}`);
  }

  /** Records the status that a caller reports. */
  report(id: string, status: CheckStatus, output: string): void {
    const check = this.#registrations.byCheck(id)?.checks[0];
    if (!this.has(id) || !check?.hasTtl) {
      throw new Refusal(500, `CheckID ${JSON.stringify(id)} does not have associated TTL`);
    }
    this.#registrations.report(`host/${serviceId(id)}`, status, output);
  }

  /** Takes all services of the host out of use, also those that come later, or ends this. */
  async maintain(isOn: boolean, reason: string): Promise<void> {
    if (!isOn) return this.deregister(MAINTENANCE_ID);
    if (this.#registrations.byCheck(MAINTENANCE_ID) !== undefined) return;
    const fields = { id: MAINTENANCE_ID, name: 'Node Maintenance Mode', notes: reason, ttl: '1h' };
    await this.#register({ ...fields, status: 'critical' });
  }

  async #register(check: ConsulCheck & { id: string }): Promise<void> {
    const own = { ...check, checkid: null, deregistercriticalserviceafter: null };
    await this.#registrations.register('host', { name: 'host', id: serviceId(check.id), check: own });
  }

  /** Tells the agent what has changed, except for texts. */
  #report(): void {
    const now = this.all();
    if (JSON.stringify(now) === JSON.stringify(this.#last)) return;
    this.#last = now;
    this.#sink?.checkHost(now);
  }
}

/** Ids of checks can have characters that those of services cannot. */
function serviceId(check: string): string {
  return `host:${createHash('sha256').update(check).digest('hex').slice(0, 16)}:0`;
}

function viewOf({ checks, request }: Registered, before: ReadonlyMap<string, HostCheck>): HostCheck {
  const { id, kind, status, output } = checks[0]!;
  const { check } = readConsulService(request.body);
  const isMaintenance = id === MAINTENANCE_ID;
  const known = before.get(id);
  const isSame = known?.status === status && known.output !== '';
  return {
    id,
    name: check?.name || id,
    status,
    notes: check?.notes ?? '',
    output: isMaintenance ? '' : isSame ? known.output : safeText(output),
    type: isMaintenance ? MAINTENANCE : kind,
  };
}
