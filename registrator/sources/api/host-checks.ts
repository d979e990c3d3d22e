/** Node-level checks, which belong to no service. A critical node check makes all of the node's instances unhealthy. */
import { createHash } from 'node:crypto';
import { Heartbeats } from '../../../health-checks/heartbeats.ts';
import type { CheckResult } from '../../../model/services/check-result.ts';
import {
  CONSUL_FILE_FORMAT,
  parseConsulFileRegistration,
  parseConsulRegistration,
  toRequest,
} from '../../definitions/consul/form.ts';
import type { ConsulCheck } from '../../definitions/consul/schema.ts';
import type { SourceContext } from '../../definitions/source-context.ts';
import { MAINTENANCE_CHECK_TYPE } from '../../health/host-state.ts';
import { HealthMonitor } from '../../health/monitor.ts';
import { RequestError } from '../../request-error.ts';
import type { Sink } from '../../service/sink.ts';
import type { Source } from '../source.ts';
import { Registrations, type RegistrationsOptions } from './registrations.ts';
import type { TrackedCheck } from './tracked-check.ts';

/** Maximum number of checks per node. Their results are stored with each of the node's instances. */
export const HOST_CHECKS_MAX = 20;
/** The check that is critical while the node is in maintenance mode. */
const MAINTENANCE_ID = '_node_maintenance';
/** Used as the format, service name and node name of these registrations in the state directory. */
const HOST_REGISTRATION_NAME = 'host';

export class HostChecks implements Source {
  readonly name = 'host';
  /**
   * Each check is registered as a single-check service, so that it is run, saved and restored like any service check.
   */
  readonly registrations: Registrations;
  #monitor: HealthMonitor | undefined;
  #lastReportedJson = '[]';

  constructor(options: Pick<RegistrationsOptions, 'state' | 'allowCommands'>) {
    this.registrations = new Registrations({
      ...options,
      parsers: { [HOST_REGISTRATION_NAME]: parseConsulRegistration, [CONSUL_FILE_FORMAT]: parseConsulFileRegistration },
    });
  }

  start(sink: Sink, context: SourceContext): void {
    const monitor = new HealthMonitor(() => {}, context.log, context.memory);
    this.#monitor = monitor;
    const innerSink: Sink = {
      set: (group, services, complete) => {
        // The maintenance check has nothing to run. It stays critical until an operator disables maintenance mode.
        if (!group.endsWith(deriveServiceId(MAINTENANCE_ID))) monitor.set(group, services, complete);
        const checks = this.all();
        const text = JSON.stringify(checks);
        if (text === this.#lastReportedJson) return;
        this.#lastReportedJson = text;
        sink.setHostChecks(checks);
      },
      setHostChecks() {},
      ready: () => void this.waitForResults().then(() => sink.ready()),
    };
    this.registrations.start(innerSink, {
      ...context,
      hostname: HOST_REGISTRATION_NAME,
      // Placeholder: every service needs an address, but these checks specify their own target.
      ownAddress: () => '127.0.0.1',
      checks: { ...context.checks, heartbeats: new Heartbeats() },
    });
  }

  /** Resolves when every check has a result. */
  async waitForResults(): Promise<void> {
    await this.#monitor?.waitForInitialResults();
  }

  async close(): Promise<void> {
    await this.registrations.close();
    this.#monitor?.close();
  }

  /** Returns the checks sorted by ID. The `result` view includes their latest output. */
  all(view: 'published' | 'result' = 'published'): CheckResult[] {
    return this.registrations
      .all()
      .map(({ checks }) => checks[0]![view])
      .map((check) => (check.id === MAINTENANCE_ID ? { ...check, type: MAINTENANCE_CHECK_TYPE } : check))
      .sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  get(id: string): TrackedCheck | undefined {
    return id === MAINTENANCE_ID ? undefined : this.registrations.findCheck(id);
  }

  /** Rejects with a {@link RequestError}. */
  async register(check: ConsulCheck, file?: string): Promise<void> {
    if (check.id === MAINTENANCE_ID || check.id === 'serfHealth') {
      throw new RequestError(400, `the check ID "${check.id}" is reserved`);
    }
    await this.#register(check, file, () => {
      if (this.get(check.id) !== undefined || this.registrations.all().length < HOST_CHECKS_MAX) return;
      throw new RequestError(503, `this node has reached the limit of ${HOST_CHECKS_MAX} node-level checks`);
    });
  }

  async deregister(id: string): Promise<void> {
    await this.registrations.deregister(`${HOST_REGISTRATION_NAME}/${deriveServiceId(id)}`);
  }

  /** Enables or disables maintenance mode for all services of the node, including future ones. */
  async setMaintenance(isOn: boolean, reason: string): Promise<void> {
    if (!isOn) return this.deregister(MAINTENANCE_ID);
    if (this.registrations.findByCheck(MAINTENANCE_ID) !== undefined) return;
    await this.#register({ id: MAINTENANCE_ID, name: 'Node Maintenance Mode', notes: reason, ttl: '1h' });
  }

  async #register(input: ConsulCheck, file?: string, validate?: () => void): Promise<void> {
    const check = { ...input, name: input.name || input.id, deregistercriticalserviceafter: null };
    const service = { name: HOST_REGISTRATION_NAME, id: deriveServiceId(check.id) };
    const request =
      file === undefined
        ? { form: HOST_REGISTRATION_NAME, body: { ...service, check } }
        : toRequest({ file, definition: { ...service, checks: [check] } });
    await this.registrations.update(() => request, validate);
  }
}

function deriveServiceId(check: string): string {
  return `${HOST_REGISTRATION_NAME}:${createHash('sha256').update(check).digest('hex').slice(0, 16)}:0`;
}
