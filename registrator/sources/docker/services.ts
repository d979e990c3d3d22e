/**
 * Derives a container's services from its inspection data, port by port, with a reason for each skipped port. The agent
 * registers the result, and `explain` prints it.
 */

import type { CheckContext } from '../../../health-checks/definition.ts';
import type { ContainerInspect } from '../../../lib/host/docker/engine.ts';
import { formatEndpoint, type ServiceState } from '../../../model/services/instance.ts';
import { READS_MAX, readKeyFault } from '../../../model/services/reads.ts';
import type { HostAddress } from '../../address/host.ts';
import { namedRules, noPlaceReason } from '../../address/no-place.ts';
import {
  type AddressRule,
  choosePlaces,
  type Place,
  parseAddressRules,
  type Reach,
  RuleError,
  ruleText,
} from '../../address/rules.ts';
import { parseTaggedRules, type TaggedRules, taggedPlaces } from '../../address/tagged.ts';
import { type ScriptProbe, settingChecks } from '../../definitions/labels/checks.ts';
import { nameService, SettingError, type SuffixPolicy, unwantedReason } from '../../definitions/labels/naming.ts';
import { portSettings, type Setting, type Settings, splitList } from '../../definitions/labels/settings.ts';
import { imageName, type Service } from '../../service/service.ts';
import { ISOLATED_AGENT, runsOnlyAgent } from './agent-container.ts';
import { type ContainerFilter, filteredReason } from './filter.ts';
import { type ContainerPort, containerPorts } from './reach.ts';

export interface ContainerOptions {
  hostname: string;
  /** Rules that select the registered address. A container's own setting takes precedence. */
  address: readonly AddressRule[];
  hostAddresses: () => readonly HostAddress[];
  allowLoopback: boolean;
  /** Register every address of a port instead of only the best match. */
  allAddresses: boolean;
  /** Rules for additional addresses. A container can override or extend them. */
  taggedAddresses: TaggedRules;
  explicit: boolean;
  suffix: SuffixPolicy;
  tags: readonly string[];
  include: readonly ContainerFilter[];
  exclude: readonly ContainerFilter[];
}

/** The input of {@link describeContainer}. */
export interface ContainerFacts {
  readonly container: ContainerInspect;
  readonly state: ServiceState;
  /** The container whose network this one shares. */
  readonly peer: ContainerInspect | undefined;
  /**
   * True if the agent runs in a container network, in which case `hostAddresses` does not return the host's addresses.
   */
  readonly isAgentIsolated?: boolean;
  readonly checks: CheckContext;
  readonly script: ScriptProbe;
}

/** The result for one port of a container. */
export interface PortAccount {
  /** Port and protocol, such as `80/tcp`. */
  readonly port: string;
  readonly settings: Settings;
  readonly services: readonly Service[];
  /** The address rule that was applied. */
  readonly rule?: string;
  /** Why the port has no services. */
  readonly reason?: string;
  /** Whether the reason is a configuration error. The agent logs it at error level. */
  readonly mistake?: boolean;
  /** Whether the address rules refer to a network, interface, range or label that the container lacks. Also logged. */
  readonly unplaced?: boolean;
}

export interface ContainerAccount {
  /** Why the entire container is skipped. */
  readonly reason?: string;
  readonly ports: readonly PortAccount[];
}

interface ReachablePort extends ContainerPort {
  readonly settings: Settings;
  readonly places: readonly Place[];
  readonly addresses: Readonly<Record<string, string>>;
  readonly rule: string;
}

/**
 * Returns the state of a container, or undefined if it is not running. `starting` and `failing` come from its
 * HEALTHCHECK. Only Podman reports that a container is stopping.
 */
export function containerState(container: ContainerInspect): ServiceState | undefined {
  const { State: state } = container;
  if (state.Running === false && (state.Status === 'stopping' || state.Status === 'running')) return 'draining';
  if (!state.Running || state.Restarting) return undefined;
  if (state.Paused) return 'maintenance';
  const health = state.Health?.Status ?? '';
  if (health === 'starting') return 'starting';
  return health === '' || health === 'none' || health === 'healthy' ? 'up' : 'failing';
}

/** Returns the latest HEALTHCHECK output if the container is unhealthy. */
function healthFailures(container: ContainerInspect, state: ServiceState): Pick<Service, 'failures'> {
  if (state !== 'failing') return {};
  const { End = '', Output: output = '' } = container.State.Health?.Log?.at(-1) ?? {};
  return { failures: [{ check: 'HEALTHCHECK', sinceMs: Date.parse(End) || Date.now(), output }] };
}

/** Returns the container's name without the leading slash that the engine adds. */
export function containerName(container: Pick<ContainerInspect, 'Name'>): string {
  return container.Name.replace(/^\//, '');
}

/** Returns whether this is the infra container that holds the network namespace of a Podman or Kubernetes pod. */
function isInfra({ Name, Config: { Image = '', Labels } }: ContainerInspect): boolean {
  const ofPodman = /^\/?[0-9a-f]{12}-infra$/.test(Name) || /(?:^|\/)podman-pause(?::|$)/.test(Image);
  return ofPodman || Labels?.['io.kubernetes.docker.type'] === 'podsandbox';
}

export function describeContainer(facts: ContainerFacts, options: ContainerOptions): ContainerAccount {
  const { container, peer } = facts;
  const reason = isInfra(container)
    ? "it is a pod's infra container; the pod's other containers are registered individually"
    : filteredReason(container, options);
  if (reason !== undefined) return { reason, ports: [] };
  const ports = containerPorts(container, peer).map((port) => judgePort(port, facts, options));
  // Skipped ports must not cause a port suffix to be added to the remaining service names.
  const severalPorts = ports.filter((port) => 'places' in port).length > 1;
  return {
    ports: ports.map((port) => {
      if (!('places' in port)) return port;
      return accountOf(port, () => portServices(port, severalPorts, facts, options));
    }),
  };
}

/** Decides whether to register a port and selects its addresses. */
function judgePort(
  port: ContainerPort,
  { container, isAgentIsolated }: ContainerFacts,
  options: ContainerOptions,
): ReachablePort | PortAccount {
  const labels = container.Config.Labels ?? {};
  const settings = portSettings(container.Config.Env ?? [], labels, port.port, port.protocol);
  const reason = unwantedReason(settings, options.explicit) ?? agentReason(container, settings);
  if (reason !== undefined) return { port: portName(port), settings, services: [], reason };
  try {
    const { allowLoopback } = options;
    const visible = options.hostAddresses();
    const hosts = isAgentIsolated ? visible.filter(({ ip }) => listensAt(port.reach, ip)) : visible;
    const context = { hosts, labels, allowLoopback };
    const rules = addressRules(settings, options);
    const chosen = choosePlaces(port.reach, rules, context);
    if (chosen !== undefined) {
      const places = options.allAddresses ? chosen.places : chosen.places.slice(0, 1);
      const addresses = taggedPlaces(port.reach, taggedRules(settings, options), context);
      return { ...port, settings, places, addresses, rule: ruleText(chosen.rule) };
    }
    // A published port that other hosts cannot reach is probably misconfigured, so it is logged as an error.
    const mistake = port.reach.published.length > 0;
    const unplaced = !mistake && namedRules(rules).length > 0;
    const lacksHost = choosePlaces(port.reach, rules, { ...context, hosts: visible }) !== undefined;
    const reason = lacksHost ? ISOLATED_AGENT : noPlaceReason(port.reach, rules, hosts);
    return { port: portName(port), settings, services: [], reason, mistake, unplaced };
  } catch (error) {
    return mistakeOf(port, settings, error);
  }
}

/** Skips Roster agent containers. The image exposes the server's ports, which an agent does not listen on. */
function agentReason(container: ContainerInspect, settings: Settings): string | undefined {
  if (settings.get('name')?.value || !runsOnlyAgent(container)) return undefined;
  return 'it belongs to a Roster agent and does not set SERVICE_NAME';
}

/** Returns whether the container shares the agent's network and publishes the port under the same number. */
function listensAt({ own, published, port }: Reach, ip: string): boolean {
  return own.some((address) => address.ip === ip) && published.every((place) => place.port === port);
}

function addressRules(settings: Settings, options: ContainerOptions): readonly AddressRule[] {
  const own = settings.get('address');
  return own === undefined || own.value === '' ? options.address : ownRules(own, parseAddressRules);
}

function taggedRules(settings: Settings, { taggedAddresses }: ContainerOptions): TaggedRules {
  const own = settings.get('addresses');
  if (own === undefined || own.value === '') return taggedAddresses;
  const rules = ownRules(own, (text) => text.split(';').map(parseTaggedRules));
  return { ...taggedAddresses, ...Object.fromEntries(rules) };
}

function ownRules<T>({ value, source }: Setting, parse: (text: string) => T): T {
  try {
    return parse(value);
  } catch (error) {
    throw error instanceof RuleError ? new SettingError(`${source}: ${error.message}`) : error;
  }
}

function accountOf(port: ReachablePort, make: () => Service[]): PortAccount {
  try {
    return { port: portName(port), settings: port.settings, services: make(), rule: port.rule };
  } catch (error) {
    return mistakeOf(port, port.settings, error);
  }
}

function mistakeOf(port: ContainerPort, settings: Settings, error: unknown): PortAccount {
  if (!(error instanceof SettingError)) throw error;
  return { port: portName(port), settings, services: [], reason: error.message, mistake: true };
}

function portName({ port, protocol }: ContainerPort): string {
  return `${port}/${protocol}`;
}

/**
 * The `reads` setting is also kept as an attribute, as in version 0.1.0. That version allowed any value, so invalid
 * keys are ignored.
 */
function readsOf({ reads = '' }: Service['attrs']): Pick<Service, 'reads'> {
  const keys = splitList(reads).filter((key) => readKeyFault(key) === undefined);
  return keys.length === 0 ? {} : { reads: keys.slice(0, READS_MAX) };
}

/** Returns one service for each name and address of a port. */
function portServices(
  { port, protocol, settings, places, addresses }: ReachablePort,
  severalPorts: boolean,
  { container, state, checks: context, script }: ContainerFacts,
  { hostname, suffix, tags: extraTags }: ContainerOptions,
): Service[] {
  const unit = containerName(container);
  const defaultName = imageName(container.Config.Image ?? '', container.Image) || unit;
  const naming = { hostname, unit, defaultName, suffix, severalPorts, extraTags, data: container };
  const { names, id: firstId, tags, attrs } = nameService(settings, port, protocol, naming);
  const more = { ...healthFailures(container, state), ...readsOf(attrs) };
  const origin = `docker:${unit}`;
  return names.flatMap((name) =>
    places.map((place, at) => {
      const id = at === 0 ? firstId : `${firstId}@${formatEndpoint(place)}`;
      const tagged = Object.keys(addresses).length === 0 ? {} : { addresses };
      const service = { id, name, ...place, protocol, state, tags, attrs, ...tagged, ...more, origin };
      const checks = settingChecks(settings, service, context, script);
      return checks.length === 0 ? service : { ...service, checks };
    }),
  );
}
