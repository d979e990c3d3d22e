/**
 * Converts a Service into instances. The result depends only on Kubernetes objects and flags, so all replicas agree on
 * it.
 */
import { parseBoolean } from '../../../lib/flags/boolean.ts';
import { isOneOf } from '../../../model/json.ts';
import { formatDefaultId, parseWeightAttribute } from '../../../model/services/instance.ts';
import {
  findSkipReason,
  resolveServiceNaming,
  SettingError,
  type SuffixPolicy,
} from '../../definitions/labels/naming.ts';
import { assignRoutes, type PortRoutes } from '../../definitions/labels/routes.ts';
import {
  type LabelSettings,
  listConfiguredPorts,
  listRouteSettings,
  readPortSettings,
} from '../../definitions/labels/settings.ts';
import type { AgentService } from '../../service/service.ts';
import { ADDRESS_MODES, type AddressMode } from './address-modes.ts';
import type { KubePort, KubeService } from './api/resources.ts';
import { findTargets, type ServiceObjects } from './targets.ts';

export const REGISTER_ANNOTATION = 'roster.register';
/** Limits on a port's names, tags and attributes, which are duplicated for every endpoint. */
const NAMES_MAX = 16;
const METADATA_BYTES_MAX = 4_096;

export const isContainerSetting = (key: string): boolean => /^(?:id|addresses|check_.*)$/.test(key);

export interface InstanceOptions {
  readonly cluster: string;
  readonly address: AddressMode;
  readonly suffix: SuffixPolicy;
  readonly tags: readonly string[];
}

/** Why a Service or port has no instances. */
export interface Omission {
  readonly reason: string;
  /** True if the Service is misconfigured, as opposed to opted out or temporarily without endpoints. */
  readonly isError?: boolean;
}

export interface PortOutcome {
  /** For example, `80/tcp`. */
  readonly port: string;
  readonly settings: LabelSettings;
  readonly instances: readonly AgentService[];
  readonly routing?: PortRoutes | undefined;
  readonly omission?: Omission;
}

export interface ServiceOutcome {
  readonly ports: readonly PortOutcome[];
  readonly omission?: Omission;
  /** Warnings about annotations that have no effect. */
  readonly warnings: readonly string[];
  /** Explains each route annotation that applies to no port. */
  readonly routeProblems?: readonly string[];
}

export function evaluateService(objects: ServiceObjects, options: InstanceOptions): ServiceOutcome {
  const { service } = objects;
  const omission = findOmission(service);
  if (omission !== undefined) return { ports: [], omission, warnings: [] };
  const { [REGISTER_ANNOTATION]: _, ...annotations } = service.annotations;
  const all = service.ports.map((port) => {
    const settings = readPortSettings([], annotations, port.port, port.protocol, 'annotation');
    return { port, settings, ignored: findSkipReason(settings, false) };
  });
  // Ignored ports must not cause a port suffix to be added to the remaining service names.
  const registered = all.filter(({ ignored }) => ignored === undefined).map(({ port }) => port);
  const severalPorts = registered.length > 1;
  const { byPort, problems } = assignRoutes(listRouteSettings([], annotations, 'annotation'), registered);
  const ports = all.map(({ port, settings, ignored }): PortOutcome => {
    const routing = byPort.get(port);
    const outcome = { port: `${port.port}/${port.protocol}`, settings, routing, instances: [] };
    try {
      const found = ignored ?? listInstances(objects, port, settings, { ...options, severalPorts, routing });
      return typeof found === 'string' ? { ...outcome, omission: { reason: found } } : { ...outcome, instances: found };
    } catch (error) {
      if (!(error instanceof SettingError)) throw error;
      return { ...outcome, omission: { reason: error.message, isError: true } };
    }
  });
  return { ports, warnings: listWarnings(service, ports), routeProblems: problems.map(({ reason }) => reason) };
}

/** Whether a configuration error drops any of the Service's instances or resets their weight. */
export function isInvalid({ omission, ports }: ServiceOutcome): boolean {
  return omission?.isError ?? ports.some((port) => port.omission?.isError ?? hasInvalidWeight(port));
}

function hasInvalidWeight({ instances }: Pick<PortOutcome, 'instances'>): boolean {
  const attrs = instances[0]?.attrs;
  return attrs?.weight !== undefined && parseWeightAttribute(attrs) !== Number(attrs.weight);
}

function findOmission({ annotations, labels, type, ports }: KubeService): Omission | undefined {
  const invalid = (reason: string): Omission => ({ reason, isError: true });
  const value = annotations[REGISTER_ANNOTATION];
  if (value === undefined) {
    if (REGISTER_ANNOTATION in labels) return invalid(`${REGISTER_ANNOTATION} must be an annotation, not a label`);
    return { reason: `it lacks the annotation ${REGISTER_ANNOTATION}: "true"` };
  }
  const isEnabled = parseBoolean(value);
  if (isEnabled === undefined) return invalid(`annotation ${REGISTER_ANNOTATION} must be "true" or "false"`);
  if (!isEnabled) return { reason: `annotation ${REGISTER_ANNOTATION} is ${JSON.stringify(value)}` };
  if (type === 'ExternalName') return invalid('an ExternalName Service has no endpoints');
  return ports.length === 0 ? invalid('it has no ports') : undefined;
}

type PortOptions = InstanceOptions & Pick<PortOutcome, 'routing'> & { readonly severalPorts: boolean };

/** Returns the port's instances, or the reason that it has none. */
function listInstances(
  objects: ServiceObjects,
  servicePort: KubePort,
  settings: LabelSettings,
  { cluster, address, suffix, tags: extraTags, severalPorts, routing }: PortOptions,
): AgentService[] | string {
  const { namespace, name: serviceName, labels } = objects.service;
  const { protocol } = servicePort;
  const mode = settings.get('address')?.value || address;
  if (!isOneOf(mode, ADDRESS_MODES)) {
    throw new SettingError(`${settings.get('address')?.source} must be one of ${ADDRESS_MODES.join(', ')}`);
  }
  const { names, tags, attrs } = resolveServiceNaming(settings, servicePort.port, protocol, {
    hostname: cluster,
    unit: serviceName,
    defaultName: serviceName,
    suffix,
    severalPorts,
    extraTags,
    data: { metadata: { namespace, name: serviceName, labels } },
  });
  if (names.length > NAMES_MAX) throw new SettingError(`it has more than ${NAMES_MAX} names`);
  // Routes have their own limits, which never prevent registration.
  if (Buffer.byteLength(JSON.stringify([names, tags, { ...attrs, route: undefined }])) > METADATA_BYTES_MAX) {
    throw new SettingError(`its names, tags and attributes exceed ${METADATA_BYTES_MAX} bytes`);
  }
  const targets = findTargets(objects, servicePort, mode);
  if (typeof targets === 'string') return targets;
  const origin = `kubernetes:${cluster}/${namespace}/${serviceName}`;
  return names.flatMap((name) =>
    targets.map(({ unit, ip, port, state, node = cluster, zone }) => ({
      name,
      id: formatDefaultId(cluster, `${namespace}.${serviceName}.${unit}`, servicePort.port, protocol),
      node,
      ip,
      port,
      protocol,
      state,
      tags,
      attrs: { ...(zone && { zone }), ...attrs, cluster, namespace },
      ...(routing && name === names[0] && { routes: routing.routes }),
      origin,
    })),
  );
}

function listWarnings(service: KubeService, ports: readonly PortOutcome[]): string[] {
  const warnings = new Set<string>();
  for (const named of listConfiguredPorts([], service.annotations).map((port) => Number.parseInt(port, 10))) {
    if (service.ports.some(({ port }) => port === named)) continue;
    warnings.add(`annotations for port ${named} are ignored: the Service has no such port`);
  }
  for (const annotation of Object.keys(service.annotations)) {
    const [, portName, key] = /^roster\.([^.]+)\.(name|tags|weight|ignore|address|route)$/.exec(annotation) ?? [];
    const port = service.ports.find(({ name }) => name === portName)?.port;
    if (port !== undefined) warnings.add(`annotation ${annotation} does not select a port; use roster.${port}.${key}`);
  }
  for (const { settings, instances } of ports) {
    for (const [key, { source }] of settings) {
      if (isContainerSetting(key)) warnings.add(`${source} is ignored: it applies only to containers`);
    }
    if (hasInvalidWeight({ instances })) {
      warnings.add(`${settings.get('weight')?.source} is ignored: it must be a non-negative integer`);
    }
  }
  return [...warnings];
}
