/** Applies a request to a working copy of a node and its external instances, following Consul's semantics. */

import type { NodeFacts } from '../../../../model/fleet/catalog-node.ts';
import { sortBy } from '../../../../model/fleet/consul-entries.ts';
import type { NodeDetails } from '../../../../model/fleet/node-details.ts';
import { type CheckResult, findWorstStatus } from '../../../../model/services/check-result.ts';
import type { ConsulDetails } from '../../../../model/services/consul-details.ts';
import { resolveConsulAddress } from '../../../../model/services/consul-view.ts';
import { isInstanceAddress } from '../../../../model/services/ip-address.ts';
import { resolveHostname } from '../../../address/resolve-hostname.ts';
import type { ListedInstance } from '../../../catalog/catalog.ts';
import { parseConsulRegistration } from '../../../definitions/consul/form.ts';
import { toStoreId } from '../../../definitions/consul/store-id.ts';
import { HostState } from '../../../health/host-state.ts';
import { RequestError } from '../../../request-error.ts';
import type { AgentService } from '../../../service/service.ts';
import type { Deregistration, ExternalCheck, ExternalRegistration } from './request.ts';

/** Maximum number of checks per external node or instance. Checks accumulate across requests. */
export const EXTERNAL_CHECKS_MAX = 100;
/** Read-only fields, which clients echo when they re-register a service that they have fetched. */
const READ_ONLY_FIELDS = new Set(['createindex', 'modifyindex', 'contenthash', 'datacenter']);

export interface InstanceEdit {
  readonly before: ListedInstance | undefined;
  readonly after: AgentService | undefined;
}

export class NodeDraft {
  readonly name: string;
  /** Undefined if the node should have no record. */
  details: NodeDetails | undefined;
  readonly #facts: NodeFacts;
  readonly #storedInstances: readonly ListedInstance[];
  /**
   * The new state of each instance that the request modifies, excluding node checks. A new instance is stored under the
   * key `undefined`.
   */
  readonly #edits = new Map<ListedInstance | undefined, AgentService | undefined>();
  readonly #isTrusted: boolean;
  #checks: readonly CheckResult[];
  #registered: AgentService | undefined;

  constructor(name: string, facts: NodeFacts, isTrusted: boolean) {
    this.#isTrusted = isTrusted;
    this.name = name;
    this.details = facts.external;
    this.#facts = facts;
    this.#storedInstances = facts.instances.filter((instance) => !facts.isLeased(instance));
    this.#checks = this.#storedInstances.find(({ host }) => host)?.host?.checks ?? facts.external?.checks ?? [];
  }

  /** The instance that the request defines, if any. */
  get registered(): AgentService | undefined {
    return this.#registered;
  }

  get edits(): InstanceEdit[] {
    const host = new HostState(this.#checks);
    return [...this.#edits].map(([before, after]) => ({ before, after: after && host.apply(after) }));
  }

  /** @throws RequestError if the request is invalid or conflicts with an agent */
  async register(request: ExternalRegistration): Promise<void> {
    const { agent, instances } = this.#facts;
    const { service, checks, skipnodeupdate: keepsNode } = request;
    const isManaged = agent !== undefined || instances.length > this.#storedInstances.length;
    if (isManaged && !service && !checks.some(({ serviceId }) => serviceId))
      throw agentManagedError(`node ${this.name}`);
    const currentAddress = (agent?.details ?? this.details)?.address;
    const address = (keepsNode && currentAddress) || request.address || undefined;
    if (service) await this.#putService(service, address);
    if (!isManaged && !(keepsNode && this.details) && address !== undefined) {
      const { id, nodemeta, taggedaddresses } = request;
      const identity = { id: id || undefined, address, taggedAddresses: taggedaddresses ?? undefined };
      this.details = { ...identity, meta: nodemeta ?? {}, checks: this.#checks };
      if (!keepsNode) await this.#moveInstances(address);
    }
    if (!this.details && !service && instances.length === 0) throw new RequestError(500, 'Must provide address');
    for (const check of checks) this.#putCheck(check);
  }

  /** Skips agent-managed instances, which Consul agents would re-register anyway. */
  deregister({ serviceid, checkid }: Deregistration): void {
    if (checkid && !serviceid) this.#removeCheck(checkid);
    else {
      for (const instance of this.#storedInstances)
        if (!serviceid || this.#hasId(instance, serviceid)) this.#edits.set(instance, undefined);
      if (!serviceid) this.details = undefined;
    }
  }

  async #putService(
    input: NonNullable<ExternalRegistration['service']>,
    nodeAddress: string | undefined,
  ): Promise<void> {
    const { service: name, ...rest } = input;
    const address = input.address || nodeAddress;
    if (address === undefined) throw new RequestError(500, 'Must provide address');
    const fields = Object.fromEntries(Object.entries(rest).filter(([field]) => !READ_ONLY_FIELDS.has(field)));
    const context = { hostname: this.name, tags: [], ownAddress: () => undefined };
    const { service, checks } = parseConsulRegistration({ ...fields, name, address }, context, false);
    if (checks.length > 0) {
      throw new RequestError(
        400,
        'no agent runs the checks of an external service; report their status in Checks instead',
      );
    }
    const existing = this.#find(service.consul!.id);
    const kept = {
      checks: existing?.consul?.checks ?? [],
      usesNodeAddress: !input.address || undefined,
      isProtected: this.#isTrusted || undefined,
    };
    this.#registered = await withAddress(withDetails({ ...service, ...this.#ownership }, kept), address);
    this.#edits.set(existing, this.#registered);
  }

  async #moveInstances(address: string): Promise<void> {
    const moved = this.#storedInstances.filter(
      (each) => each.consul?.usesNodeAddress && resolveConsulAddress(each) !== address && !this.#edits.has(each),
    );
    const services = await Promise.all(moved.map((each) => withAddress(this.#read(each), address)));
    for (const [at, instance] of moved.entries()) this.#edits.set(instance, services[at]);
  }

  #putCheck({ serviceId, result }: ExternalCheck): void {
    this.#removeCheck(result.id);
    if (serviceId === '') {
      this.#setNodeChecks(addCheck(this.#checks, result));
      return;
    }
    const existing = this.#find(serviceId);
    const service = existing ? this.#read(existing) : this.#edits.get(undefined);
    if (service === undefined || !this.#hasId(service, serviceId)) {
      throw new RequestError(500, `failed inserting check: Missing service registration on node "${this.name}"`);
    }
    const { consul = { id: serviceId, meta: service.attrs, warningWeight: 1, checks: [], isProtected: true } } =
      service;
    this.#edits.set(existing, withDetails({ ...service, consul }, { checks: addCheck(consul.checks, result) }));
  }

  /** Check IDs are unique on a node. */
  #removeCheck(id: string): void {
    const isOther = (check: CheckResult): boolean => check.id !== id;
    if (!this.#checks.every(isOther)) this.#setNodeChecks(this.#checks.filter(isOther));
    for (const before of [undefined, ...this.#storedInstances]) {
      const checks = (this.#edits.get(before) ?? before)?.consul?.checks ?? [];
      if (checks.every(isOther)) continue;
      const service = before ? this.#read(before) : this.#edits.get(undefined)!;
      this.#edits.set(before, withDetails(service, { checks: checks.filter(isOther) }));
    }
  }

  #setNodeChecks(checks: readonly CheckResult[]): void {
    this.#checks = checks;
    this.details &&= { ...this.details, checks };
    for (const instance of this.#storedInstances) this.#edits.set(instance, this.#read(instance));
  }

  #read(stored: ListedInstance): AgentService {
    const { host, ...instance } = stored;
    return this.#edits.get(stored) ?? { ...instance, state: (host ?? instance).state, ...this.#ownership };
  }

  get #ownership(): Pick<AgentService, 'node' | 'origin'> {
    return { node: this.name, origin: formatOrigin(this.name) };
  }

  #find(id: string): ListedInstance | undefined {
    const found = this.#facts.instances.filter((instance) => this.#hasId(instance, id));
    if (found.some(this.#facts.isLeased)) throw agentManagedError(`service ${id} on node ${this.name}`);
    return found[0];
  }

  /** Records written before version 0.3.0, and records in the `address` layout, have only a store ID. */
  #hasId(instance: ListedInstance | AgentService, id: string): boolean {
    return instance.consul?.id === id || instance.id === id || instance.id === toStoreId(this.name, id, instance.port);
  }
}

export const formatOrigin = (node: string): string => `catalog:${node}`;

const agentManagedError = (subject: string): RequestError =>
  new RequestError(409, `${subject} is managed by an agent; change it through that agent`);

function addCheck(checks: readonly CheckResult[], check: CheckResult): readonly CheckResult[] {
  if (checks.length < EXTERNAL_CHECKS_MAX) return sortBy([...checks, check], ({ id }) => id);
  throw new RequestError(400, `an external node or service is limited to ${EXTERNAL_CHECKS_MAX} checks`);
}

function withDetails(service: AgentService, change: Partial<ConsulDetails>): AgentService {
  const consul = { ...service.consul!, ...change };
  const state = findWorstStatus(consul.checks) === 'critical' ? 'failing' : 'up';
  return { ...service, consul, state: consul.isUnresolved ? 'starting' : state };
}

/** No agent owns the instance, so its hostname is resolved only at registration time. */
async function withAddress(service: AgentService, address: string): Promise<AgentService> {
  const hostname = isInstanceAddress(address) ? undefined : address;
  const ip = hostname === undefined ? address : await resolveHostname(hostname, undefined);
  return withDetails({ ...service, ip: ip ?? service.ip }, { hostname, isUnresolved: ip === undefined || undefined });
}
