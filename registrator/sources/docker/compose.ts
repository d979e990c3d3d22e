/** Applies the names of Compose projects (see project-names.ts) to containers. */
import type { ContainerInspect, ContainerSummary } from '../../../lib/docker/engine.ts';
import { parseDeclaredRoutes } from '../../../model/routes/route.ts';
import type { AgentService } from '../../service/service.ts';
import { parseUnixNanos } from './container.ts';
import { findNetworkPeer } from './ports.ts';
import { formatProjectName, type NamedProject, type ProjectNames, type ProjectServices } from './project-names.ts';
import { type ContainerReport, deriveDefaultName } from './services.ts';

const PROJECT_LABEL = 'com.docker.compose.project';

/** Resolves to whether any of the instances is already registered. */
export type RegistrationLookup = (services: readonly AgentService[], signal: AbortSignal) => Promise<boolean>;

/** Evaluates one container, optionally with another name in place of its image's. */
export type ContainerEvaluator = (defaultName?: string) => ContainerReport;

export interface NamedReport {
  readonly report: ContainerReport;
  /** Undefined unless the container belongs to a project and has instances without a configured name. */
  readonly project?: NamedProject | undefined;
}

export function evaluateInProject(
  container: ContainerInspect,
  evaluate: ContainerEvaluator,
  names: ProjectNames,
): NamedReport {
  const plain = evaluate();
  const claim = findClaim(container, plain)?.claim;
  if (claim === undefined) return { report: plain };
  const name = names.assign(claim);
  const findName = (text: string): string => names.findRouteName(claim, listRouteKeys([text])[0] ?? '') ?? name;
  const report = splitByRoute(name, findName, (each) => (each === claim.image ? plain : evaluate(each)));
  return { report, project: { claim, name, services: listUnnamedServices(report) } };
}

/** Registers a port under `name`, and also under each other name that one of its routes has. */
function splitByRoute(
  name: string,
  findName: (route: string) => string,
  evaluate: (name: string) => ContainerReport,
): ContainerReport {
  const report = evaluate(name);
  const keepRoutes = (owner: string, { routes = [], ...service }: AgentService): AgentService => {
    const kept = routes.filter((route) => findName(route) === owner);
    return kept.length === 0 ? service : { ...service, routes: kept };
  };
  const ports = report.ports.map((port, at) => {
    const others = new Set(port.services.flatMap(({ routes = [] }) => routes.map(findName)));
    others.delete(name);
    if (others.size === 0 || port.settings.get('name')?.value) return port;
    const services = [name, ...others].flatMap((owner) =>
      evaluate(owner).ports[at]!.services.map((service) => keepRoutes(owner, service)),
    );
    return { ...port, services };
  });
  return { ...report, ports };
}

const listRouteKeys = (texts: readonly string[] | undefined): string[] =>
  parseDeclaredRoutes(texts).routes.map(({ host, path }) => host + path);

export interface RunningContainers {
  readonly summaries: readonly ContainerSummary[];
  inspect(id: string): Promise<ContainerInspect | undefined>;
  createEvaluator(container: ContainerInspect, peer: ContainerInspect | undefined): ContainerEvaluator;
}

/**
 * Names the projects that are running when the agent starts. A registered project keeps its name, and the others get
 * theirs in the order of their oldest containers.
 */
export async function nameRunningProjects(
  { summaries, inspect, createEvaluator }: RunningContainers,
  names: ProjectNames,
  isRegistered: (services: readonly AgentService[]) => Promise<boolean>,
): Promise<void> {
  const found = await Promise.all(
    summaries
      .filter(({ Labels }) => Labels?.[PROJECT_LABEL])
      .map(async ({ Id }) => {
        const container = await inspect(Id);
        if (container === undefined) return [];
        const peerId = findNetworkPeer(container);
        const evaluate = createEvaluator(container, peerId === undefined ? undefined : await inspect(peerId));
        const project = findClaim(container, evaluate());
        if (project === undefined || names.has(project.claim)) return [];
        return { ...project, evaluate, createdNanos: parseUnixNanos(container.Created) };
      }),
  );
  const unnamed = found.flat().sort((a, b) => Number(a.createdNanos - b.createdNanos));
  for (const { claim, services, evaluate } of unnamed) {
    const own = formatProjectName(claim);
    if (await isRegistered(services)) names.adopt(claim, claim.image);
    else if (await isRegistered(listUnnamedServices(evaluate(own)))) names.adopt(claim, own);
  }
  for (const { claim } of unnamed) names.assign(claim);
}

function findClaim(container: ContainerInspect, report: ContainerReport): ProjectServices | undefined {
  const project = container.Config.Labels?.[PROJECT_LABEL];
  const services = listUnnamedServices(report);
  if (!project || services.length === 0) return undefined;
  const routes = services.flatMap((service) => listRouteKeys(service.routes));
  return { claim: { project, image: deriveDefaultName(container), routes }, services };
}

function listUnnamedServices({ ports }: ContainerReport): AgentService[] {
  return ports.flatMap(({ settings, services }) => (settings.get('name')?.value ? [] : services));
}
