/**
 * Derives a container's services from its inspection data, port by port, with a reason for each skipped port. The agent
 * registers the result, and `explain` prints it.
 */

import type { CheckContext } from '../../../health-checks/definition.ts';
import type { ContainerInspect } from '../../../lib/docker/engine.ts';
import { formatEndpoint, type ServiceState } from '../../../model/services/instance.ts';
import { findReadKeyError, READS_MAX } from '../../../model/services/reads.ts';
import type { HostAddress } from '../../address/host.ts';
import { explainMissingAddress, filterNamedRules } from '../../address/rule-diagnostics.ts';
import {
  type AddressRule,
  formatAddressRule,
  type PortBindings,
  parseAddressRules,
  RuleError,
  type SocketAddress,
  selectAddresses,
} from '../../address/rules.ts';
import { parseTaggedRules, selectTaggedAddresses, type TaggedRules } from '../../address/tagged.ts';
import { buildChecksFromSettings, type ScriptProbe } from '../../definitions/labels/checks.ts';
import {
  findSkipReason,
  type NamingContext,
  resolveServiceNaming,
  SettingError,
  type SuffixPolicy,
} from '../../definitions/labels/naming.ts';
import { assignRoutes, type IgnoredRoute, type PortRoutes } from '../../definitions/labels/routes.ts';
import {
  isTruthy,
  type LabelSetting,
  type LabelSettings,
  listRouteSettings,
  readPortSettings,
  splitList,
} from '../../definitions/labels/settings.ts';
import { screenVariables } from '../../definitions/labels/variables.ts';
import { withDefaultCheck } from '../../health/default-check.ts';
import { type AgentService, parseImageName } from '../../service/service.ts';
import { ISOLATED_AGENT_MESSAGE, runsOnlyAgent } from './agent-container.ts';
import { type ContainerFilter, findExclusionReason } from './filter.ts';
import { type ContainerPort, listContainerPorts } from './ports.ts';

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
  /** The attributes that environment variables may set, besides those that Roster interprets. */
  variableAttributes: readonly string[];
}

/** The input of {@link evaluateContainer}. */
export interface ContainerInput {
  readonly container: ContainerInspect;
  readonly state: ServiceState;
  /** The container whose network this one shares. */
  readonly peer: ContainerInspect | undefined;
  /**
   * True if the agent runs in a container network, in which case `hostAddresses` does not return the host's addresses.
   */
  readonly isAgentIsolated?: boolean;
  /** Replaces the name that is derived from the image. */
  readonly defaultName?: string | undefined;
  readonly checks: CheckContext;
  readonly script: ScriptProbe;
}

/** The result for one port of a container. */
export interface PortReport {
  /** Port and protocol, such as `80/tcp`. */
  readonly port: string;
  readonly settings: LabelSettings;
  readonly services: readonly AgentService[];
  /** The address rule that was applied. */
  readonly rule?: string;
  /** The label or environment variable that declares the port's routes. */
  readonly routeSource?: string | undefined;
  /** Why the port has no services. */
  readonly reason?: string;
  /** Whether the reason is a configuration error. The agent logs it at error level. */
  readonly mistake?: boolean;
  /** Whether the address rules refer to a network, interface, range or label that the container lacks. Also logged. */
  readonly unplaced?: boolean;
}

export interface ContainerReport {
  /** Why the entire container is skipped. */
  readonly reason?: string;
  readonly ports: readonly PortReport[];
  /** The names of the `SERVICE_*` variables that are not published. Omitted if nothing is registered. */
  readonly droppedVariables?: readonly string[];
  readonly routeProblems?: readonly IgnoredRoute[];
  /** With `routeProblems`: the service names that the container would have with a single registered port. */
  readonly intendedNames?: readonly string[];
}

interface ReachablePort extends ContainerPort {
  readonly settings: LabelSettings;
  readonly places: readonly SocketAddress[];
  readonly addresses: Readonly<Record<string, string>>;
  readonly rule: string;
  readonly routing?: PortRoutes | undefined;
}

/**
 * Returns the state of a container, or undefined if it is not running. `starting` and `failing` come from its
 * HEALTHCHECK. Only Podman reports that a container is stopping.
 */
export function deriveContainerState(container: ContainerInspect): ServiceState | undefined {
  const { State: state } = container;
  if (state.Running === false && (state.Status === 'stopping' || state.Status === 'running')) return 'draining';
  if (!state.Running || state.Restarting) return undefined;
  if (state.Paused) return 'maintenance';
  const health = state.Health?.Status ?? '';
  if (health === 'starting') return 'starting';
  return health === '' || health === 'none' || health === 'healthy' ? 'up' : 'failing';
}

/** Returns the latest HEALTHCHECK output if the container is unhealthy. */
function readHealthFailures(container: ContainerInspect, state: ServiceState): Pick<AgentService, 'failures'> {
  if (state !== 'failing') return {};
  const { End = '', Output: output = '' } = container.State.Health?.Log?.at(-1) ?? {};
  return { failures: [{ check: 'HEALTHCHECK', sinceMs: Date.parse(End) || Date.now(), output }] };
}

/** Returns the container's name without the leading slash that the engine adds. */
export function getContainerName(container: Pick<ContainerInspect, 'Name'>): string {
  return container.Name.replace(/^\//, '');
}

/** Returns whether this is the infra container that holds the network namespace of a Podman or Kubernetes pod. */
function isInfraContainer({ Name, Config: { Image = '', Labels } }: ContainerInspect): boolean {
  const isPodmanInfra = /^\/?[0-9a-f]{12}-infra$/.test(Name) || /(?:^|\/)podman-pause(?::|$)/.test(Image);
  return isPodmanInfra || Labels?.['io.kubernetes.docker.type'] === 'podsandbox';
}

export function evaluateContainer(facts: ContainerInput, options: ContainerOptions): ContainerReport {
  const { container, peer } = facts;
  const reason = isInfraContainer(container)
    ? "it is a pod's infra container; the pod's other containers are registered individually"
    : findExclusionReason(container, options);
  if (reason !== undefined) return { reason, ports: [] };
  const candidates = listContainerPorts(container, peer);
  const { kept: env, dropped } = screenVariables(container.Config.Env ?? [], options.variableAttributes);
  const ports = candidates.map((port) => evaluatePort(port, env, facts, options));
  // Skipped ports must not cause a port suffix to be added to the remaining service names.
  const reachable = ports.filter((port) => 'places' in port);
  const severalPorts = reachable.length > 1;
  const { Labels: labels } = container.Config;
  const skipped = ports.flatMap((port, at) => ('places' in port ? [] : { ...candidates[at]!, reason: port.reason! }));
  const { byPort, problems } = assignRoutes(listRouteSettings(env, labels ?? {}), reachable, skipped);
  return {
    ports: ports.map((port) => {
      if (!('places' in port)) return port;
      const routed = { ...port, routing: byPort.get(port) };
      return buildPortReport(routed, () => buildPortServices(routed, severalPorts, facts, options));
    }),
    ...(reachable.length > 0 && dropped.length > 0 && { droppedVariables: dropped }),
    ...(problems.length > 0 && {
      routeProblems: problems,
      intendedNames: listIntendedNames(container, env, skipped[0], options),
    }),
  };
}

function listIntendedNames(
  container: ContainerInspect,
  env: readonly string[],
  skipped: ContainerPort | undefined,
  options: ContainerOptions,
): string[] {
  const { port = 0, protocol = 'tcp' } = skipped ?? {};
  const settings = readPortSettings(env, container.Config.Labels ?? {}, port, protocol);
  try {
    return resolveServiceNaming(settings, port, protocol, createNamingContext(container, false, options)).names;
  } catch (error) {
    if (!(error instanceof SettingError)) throw error;
    return [];
  }
}

export function deriveDefaultName(container: ContainerInspect): string {
  return parseImageName(container.Config.Image ?? '', container.Image) || getContainerName(container);
}

function createNamingContext(
  container: ContainerInspect,
  severalPorts: boolean,
  { hostname, suffix, tags: extraTags }: ContainerOptions,
  defaultName = deriveDefaultName(container),
): NamingContext {
  const unit = getContainerName(container);
  return { hostname, unit, defaultName, suffix, severalPorts, extraTags, data: container };
}

/** Decides whether to register a port and selects its addresses. */
function evaluatePort(
  port: ContainerPort,
  env: readonly string[],
  { container, isAgentIsolated }: ContainerInput,
  options: ContainerOptions,
): ReachablePort | PortReport {
  const labels = container.Config.Labels ?? {};
  const settings = readPortSettings(env, labels, port.port, port.protocol);
  const reason = findSkipReason(settings, options.explicit) ?? findAgentSkipReason(container, settings);
  if (reason !== undefined) return { port: formatPort(port), settings, services: [], reason };
  try {
    const { allowLoopback } = options;
    const visible = options.hostAddresses();
    const hosts = isAgentIsolated ? visible.filter(({ ip }) => listensAt(port.bindings, ip)) : visible;
    const context = { hosts, labels, allowLoopback };
    const rules = resolveAddressRules(settings, options);
    const chosen = selectAddresses(port.bindings, rules, context);
    if (chosen !== undefined) {
      const places = options.allAddresses ? chosen.places : chosen.places.slice(0, 1);
      const addresses = selectTaggedAddresses(port.bindings, resolveTaggedRules(settings, options), context);
      return { ...port, settings, places, addresses, rule: formatAddressRule(chosen.rule) };
    }
    // A published port that other hosts cannot reach is probably misconfigured, so it is logged as an error.
    const mistake = port.bindings.published.length > 0;
    const unplaced = !mistake && filterNamedRules(rules).length > 0;
    const lacksHost = selectAddresses(port.bindings, rules, { ...context, hosts: visible }) !== undefined;
    const reason = lacksHost ? ISOLATED_AGENT_MESSAGE : explainMissingAddress(port.bindings, rules, hosts);
    return { port: formatPort(port), settings, services: [], reason, mistake, unplaced };
  } catch (error) {
    return buildErrorReport(port, settings, error);
  }
}

/** Skips Roster agent containers. The image exposes the server's ports, which an agent does not listen on. */
function findAgentSkipReason(container: ContainerInspect, settings: LabelSettings): string | undefined {
  if (settings.get('name')?.value || !runsOnlyAgent(container)) return undefined;
  return 'it belongs to a Roster agent and does not set SERVICE_NAME';
}

/** Returns whether the container shares the agent's network and publishes the port under the same number. */
function listensAt({ own, published, port }: PortBindings, ip: string): boolean {
  return own.some((address) => address.ip === ip) && published.every((place) => place.port === port);
}

function resolveAddressRules(settings: LabelSettings, options: ContainerOptions): readonly AddressRule[] {
  const own = settings.get('address');
  return own === undefined || own.value === '' ? options.address : parseRuleSetting(own, parseAddressRules);
}

function resolveTaggedRules(settings: LabelSettings, { taggedAddresses }: ContainerOptions): TaggedRules {
  const own = settings.get('addresses');
  if (own === undefined || own.value === '') return taggedAddresses;
  const rules = parseRuleSetting(own, (text) => text.split(';').map(parseTaggedRules));
  return { ...taggedAddresses, ...Object.fromEntries(rules) };
}

function parseRuleSetting<T>({ value, source }: LabelSetting, parse: (text: string) => T): T {
  try {
    return parse(value);
  } catch (error) {
    throw error instanceof RuleError ? new SettingError(`${source}: ${error.message}`) : error;
  }
}

function buildPortReport(port: ReachablePort, make: () => AgentService[]): PortReport {
  try {
    const { settings, rule, routing } = port;
    return { port: formatPort(port), settings, services: make(), rule, routeSource: routing?.source };
  } catch (error) {
    return buildErrorReport(port, port.settings, error);
  }
}

function buildErrorReport(port: ContainerPort, settings: LabelSettings, error: unknown): PortReport {
  if (!(error instanceof SettingError)) throw error;
  return { port: formatPort(port), settings, services: [], reason: error.message, mistake: true };
}

function formatPort({ port, protocol }: ContainerPort): string {
  return `${port}/${protocol}`;
}

/** The `reads` setting is also an attribute, which can have any value, so invalid keys are ignored. */
function parseReads({ reads = '' }: AgentService['attrs']): Pick<AgentService, 'reads'> {
  const keys = splitList(reads).filter((key) => findReadKeyError(key) === undefined);
  return keys.length === 0 ? {} : { reads: keys.slice(0, READS_MAX) };
}

/** Returns one service for each name and address of a port. Only the first name gets the routes, or the names would compete for them. */
function buildPortServices(
  { port, protocol, bindings, settings, places, addresses, routing }: ReachablePort,
  severalPorts: boolean,
  { container, state, checks: context, script, defaultName }: ContainerInput,
  options: ContainerOptions,
): AgentService[] {
  const naming = createNamingContext(container, severalPorts, options, defaultName);
  const { names, id: firstId, tags, attrs } = resolveServiceNaming(settings, port, protocol, naming);
  const extras = { ...readHealthFailures(container, state), ...parseReads(attrs), container: container.Id };
  const origin = `docker:${naming.unit}`;
  const { Pid: pid, StartedAt = '', Health } = container.State;
  const hasHealthCheck = !['', 'none'].includes(Health?.Status ?? '');
  const probed = { addresses: bindings.own.map(({ ip }) => ({ ip, port })), pid, startedMs: Date.parse(StartedAt) };
  return names.flatMap((name) =>
    places.map((place, at) => {
      const id = at === 0 ? firstId : `${firstId}@${formatEndpoint(place)}`;
      const tagged = Object.keys(addresses).length === 0 ? {} : { addresses };
      const routed = routing && name === names[0] ? { routes: routing.routes } : {};
      const service = { id, name, ...place, protocol, state, tags, attrs, ...tagged, ...routed, ...extras, origin };
      const checks = buildChecksFromSettings(settings, service, context, script);
      if (checks.length === 0) return hasHealthCheck ? service : withDefaultCheck(service, context, probed);
      // Docker's userland proxy passes a plain TCP check before the container listens.
      const isTcpOnly = checks.length === 1 && isTruthy(settings.get('check_tcp')?.value);
      const extra = isTcpOnly ? (withDefaultCheck(service, context, probed).checks ?? []) : [];
      return { ...service, checks: [...checks, ...extra] };
    }),
  );
}
