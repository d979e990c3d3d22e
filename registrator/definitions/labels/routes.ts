/** Decides which port of a container or Kubernetes Service each route setting applies to. */
import { groupBy } from '../../../model/grouping.ts';
import { declareRoutes } from '../../../model/routes/declaration.ts';
import { splitRoutes } from '../../../model/routes/route.ts';
import type { Instance, Protocol } from '../../../model/services/instance.ts';
import { appliesToPort, type ScopedSetting, selectSettings } from './settings.ts';

interface Port {
  readonly port: number;
  readonly protocol: Protocol;
}

/** A port that is not registered. */
export interface SkippedPort extends Port {
  readonly reason: string;
}

/** A route setting that applies to no port. */
export interface IgnoredRoute {
  /** The setting's value. */
  readonly route: string;
  readonly reason: string;
}

/** The routes of one port. */
export interface PortRoutes {
  /** The label, annotation or environment variable that declares them. */
  readonly source: string;
  readonly routes: NonNullable<Instance['routes']>;
}

export interface RouteAssignment<P> {
  readonly byPort: ReadonlyMap<P, PortRoutes>;
  readonly problems: readonly IgnoredRoute[];
}

/**
 * A setting takes effect only if it selects exactly one TCP port among the `registered` ones, because a guess could
 * expose a port that is meant to be private. `skipped` lists a container's other ports.
 */
export function assignRoutes<P extends Port>(
  declared: readonly ScopedSetting[],
  registered: readonly P[],
  skipped?: readonly SkippedPort[],
): RouteAssignment<P> {
  const tcpPorts = registered.filter(({ protocol }) => protocol === 'tcp');
  const byPort = new Map<P, PortRoutes>();
  const problems: IgnoredRoute[] = [];
  for (const setting of declared) {
    const { source, value } = setting;
    if (splitRoutes(value).length === 0) continue;
    const selected = tcpPorts.filter(({ port }) => appliesToPort(setting, port, 'tcp'));
    const effective = selected.filter(({ port }) => selectSettings(declared, port, 'tcp').get('route') === setting);
    const ignore = (reason: string) => problems.push({ route: value, reason: `${source} is ignored: ${reason}` });
    if (setting.key === 'routes') ignore('the name is singular; use roster.route, with commas between routes');
    else if (selected.length === 0) ignore(explainNoPort(setting, tcpPorts, skipped));
    else if (effective.length === 0) continue;
    else if (selected.length > 1) ignore(explainSeveralPorts(source, selected));
    else byPort.set(selected[0]!, { source, routes: declareRoutes([value]).routes! });
  }
  return { byPort, problems };
}

function explainNoPort(
  setting: ScopedSetting,
  tcpPorts: readonly Port[],
  skipped: readonly SkippedPort[] | undefined,
): string {
  const skippedTcp = skipped?.filter(({ protocol }) => protocol === 'tcp');
  const selected = (skippedTcp ?? []).filter(({ port }) => appliesToPort(setting, port, 'tcp'));
  const causes = [...groupBy(selected, ({ reason }) => reason)]
    .slice(0, LISTED_PORTS_MAX)
    .map(([reason, ports]) => `${ports.length === 1 ? 'port' : 'ports'} ${formatPorts(ports)}: ${reason}`);
  if (tcpPorts.length > 0)
    return [`it names none of the registered TCP ports (${formatPorts(tcpPorts)})`, ...causes].join('; ');
  if (skippedTcp?.length === 0)
    causes.push('the container has no TCP port; publish one with docker run -p PRIVATE_IP::PORT');
  return ['no TCP port is registered', ...causes].join('; ');
}

/** Suggests no port, because nothing tells which of them speaks HTTP. */
function explainSeveralPorts(source: string, ports: readonly Port[]): string {
  const example = source.startsWith('environment') ? 'ROSTER_PORT_ROUTE' : 'roster.PORT.route';
  return `it matches several TCP ports (${formatPorts(ports)}); use ${example}, where PORT is the one to route to`;
}

/** A container can publish a range of thousands of ports. */
const LISTED_PORTS_MAX = 8;

function formatPorts(ports: readonly Port[]): string {
  const listed = ports.slice(0, LISTED_PORTS_MAX).map(({ port }) => port);
  return [...listed, ...(ports.length > listed.length ? ['...'] : [])].join(', ');
}
