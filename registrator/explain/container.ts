/** `explain`: shows why a container is or is not registered, and which setting determined each value. */
import { formatEndpoint, type ServiceState } from '../../model/services/instance.ts';
import type { Layout } from '../layouts/layout.ts';
import { LayoutError } from '../layouts/template-layout.ts';
import type { AgentService } from '../service/service.ts';
import type { ProjectClaim } from '../sources/docker/project-names.ts';
import type { ContainerReport, PortReport } from '../sources/docker/services.ts';
import { describeLiveState, type LiveStates } from './live-states.ts';
import { describeSetting, explainRoutes } from './routes.ts';

export interface ContainerExplanation {
  readonly name: string;
  readonly node: string;
  /** Undefined if the container is not running. */
  readonly state: ServiceState | undefined;
  readonly account: ContainerReport;
  /** States reported by the running agent, if it was queried. */
  readonly live?: LiveStates | undefined;
  readonly labels?: Readonly<Record<string, string>>;
  /** The default name in the container's Compose project. `owner` is the project that has the image's name. */
  readonly project?:
    | { readonly claim: ProjectClaim; readonly name: string; readonly owner?: string | undefined }
    | undefined;
}

/** Settings whose source is listed ahead of the attributes, if they are set. */
const LISTED_SETTINGS = ['id', 'tags'] as const;

export function explainContainer(
  { name, node, state, account, live, labels = {}, project }: ContainerExplanation,
  layouts: readonly Layout[],
): string {
  if (state === undefined) return `${name} is not registered: it is not running\n`;
  if (account.reason !== undefined) return `${name} is not registered: ${account.reason}\n`;
  const title =
    account.ports.length === 0
      ? `${name} is not registered: it does not publish or expose any ports`
      : `${name} (${state})`;
  const lines = [
    ...account.ports.flatMap((port) => formatPortLines(port, { name, node, live, project }, layouts)),
    ...(account.droppedVariables ?? []).map(
      (name) => `${name} is not published, because --publish-env does not name it`,
    ),
    ...(account.routeProblems ?? []).map(({ reason }) => `warning: ${reason}`),
    ...explainTraefikLabels(labels, account),
  ];
  return `${title}\n${lines.map((line) => `  ${line}\n`).join('')}`;
}

function formatPortLines(
  port: PortReport,
  { name: container, node, live, project }: Pick<ContainerExplanation, 'name' | 'node' | 'live' | 'project'>,
  layouts: readonly Layout[],
): string[] {
  if (port.reason !== undefined) return [`${port.port} is not registered: ${port.reason}`];
  return port.services.flatMap((service) => [
    `${port.port} is registered as ${service.name} at ${formatEndpoint(service)}`,
    ...formatOriginLines(port, service, describeDefaultName(service, container, project)).map((line) => `  ${line}`),
    ...explainRoutes(service.routes, port.routeSource, layouts).map((line) => `  ${line}`),
    ...(live === undefined ? [] : [`  ${describeLiveState(live, service)}`]),
    ...layouts.map((layout) => `  ${formatKeyLine(layout, { ...service, node })}`),
  ]);
}

function formatKeyLine(layout: Layout, service: AgentService): string {
  try {
    const pair = layout.toKeyValue(service);
    if (pair !== undefined) return `${pair.key} = ${pair.value}`;
    return `no key is written under ${layout.root} while the instance state is ${service.state}`;
  } catch (error) {
    if (error instanceof LayoutError) return `no key is written under ${layout.root}: ${error.message}`;
    throw error;
  }
}

function describeDefaultName(
  service: AgentService,
  container: string,
  project: ContainerExplanation['project'],
): string {
  if (project === undefined || project.name === project.claim.image)
    return service.name.startsWith(container) ? 'the container' : 'the image';
  const owner = project.owner === undefined ? 'another project' : `the project ${project.owner}`;
  return `the Compose project and the image, because ${owner} has the name ${project.claim.image}; set roster.name to choose another`;
}

function explainTraefikLabels(
  labels: Readonly<Record<string, string>>,
  { ports, routeProblems }: ContainerReport,
): string[] {
  const traefik = Object.entries(labels).filter(([key]) => key.startsWith('traefik.'));
  const hasRoutes = routeProblems !== undefined || ports.some(({ routeSource }) => routeSource !== undefined);
  if (traefik.length === 0 || hasRoutes || labels['traefik.enable'] === 'false') return [];
  const host = traefik.map(([, value]) => /\bHost\(`([\w.-]+)`/.exec(value)?.[1]).find(Boolean) ?? 'HOST';
  return [`hint: Roster does not read traefik.* labels; to declare a route, add the label roster.route=${host}`];
}

function formatOriginLines({ settings, rule }: PortReport, service: AgentService, defaultName: string): string[] {
  const name = settings.get('name')?.value ? settings.get('name')!.source : defaultName;
  const address = settings.get('address')?.value ? settings.get('address')!.source : "the agent's flags";
  const set = LISTED_SETTINGS.filter((key) => settings.get(key)?.value).map(
    (key) => `${key} from ${settings.get(key)!.source}`,
  );
  const attributes = Object.keys(service.attrs).flatMap((key) => describeSetting(key, settings.get(key)!));
  const checks = (service.checks ?? []).map(({ probe }) => `health check: ${probe.text}`);
  return [`name from ${name}`, `address selected by rule ${rule} from ${address}`, ...set, ...attributes, ...checks];
}
