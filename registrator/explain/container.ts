/** `explain`: shows why a container is or is not registered, and which setting determined each value. */
import { formatEndpoint, type ServiceState } from '../../model/services/instance.ts';
import type { Layout } from '../layouts/layout.ts';
import { LayoutError } from '../layouts/template-layout.ts';
import type { AgentService } from '../service/service.ts';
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
}

/** Settings whose source is listed ahead of the attributes, if they are set. */
const LISTED_SETTINGS = ['id', 'tags'] as const;

export function explainContainer(
  { name, node, state, account, live }: ContainerExplanation,
  layouts: readonly Layout[],
): string {
  if (state === undefined) return `${name} is not registered: it is not running\n`;
  if (account.reason !== undefined) return `${name} is not registered: ${account.reason}\n`;
  const title =
    account.ports.length === 0
      ? `${name} is not registered: it does not publish or expose any ports`
      : `${name} (${state})`;
  const lines = [
    ...account.ports.flatMap((port) => formatPortLines(port, { name, node, live }, layouts)),
    ...(account.droppedVariables ?? []).map(
      (name) => `${name} is not published, because --publish-env does not name it`,
    ),
    ...(account.routeProblems ?? []).map(({ reason }) => `warning: ${reason}`),
  ];
  return `${title}\n${lines.map((line) => `  ${line}\n`).join('')}`;
}

function formatPortLines(
  port: PortReport,
  { name: container, node, live }: Pick<ContainerExplanation, 'name' | 'node' | 'live'>,
  layouts: readonly Layout[],
): string[] {
  if (port.reason !== undefined) return [`${port.port} is not registered: ${port.reason}`];
  return port.services.flatMap((service) => [
    `${port.port} is registered as ${service.name} at ${formatEndpoint(service)}`,
    ...formatOriginLines(port, service, container).map((line) => `  ${line}`),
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

function formatOriginLines({ settings, rule }: PortReport, service: AgentService, container: string): string[] {
  const defaultName = service.name.startsWith(container) ? 'the container' : 'the image';
  const name = settings.get('name')?.value ? settings.get('name')!.source : defaultName;
  const address = settings.get('address')?.value ? settings.get('address')!.source : "the agent's flags";
  const set = LISTED_SETTINGS.filter((key) => settings.get(key)?.value).map(
    (key) => `${key} from ${settings.get(key)!.source}`,
  );
  const attributes = Object.keys(service.attrs).flatMap((key) => describeSetting(key, settings.get(key)!));
  const checks = (service.checks ?? []).map(({ probe }) => `health check: ${probe.text}`);
  return [`name from ${name}`, `address selected by rule ${rule} from ${address}`, ...set, ...attributes, ...checks];
}
