/** The operator's view of the declared routes: what each renderer makes of them. Shown by the CLI and the console. */
import { append, compareCodeUnits, compareNames, groupBy } from '../grouping.ts';
import { InvalidRecord } from '../invalid-record.ts';
import { isOneOf } from '../json.ts';
import { collectClaims, declaresRoutes, type RoutedInstance, type RouteProblem } from '../routes/claims.ts';
import {
  formatRoute,
  formatVariant,
  isRedirect,
  omitOptions,
  parseRoute,
  parseRouteOrPlaceholder,
} from '../routes/route.ts';
import { arrangeSites } from '../routes/sites.ts';
import { buildRouteTable, isPlaceholder, type RouteOwners, type RouteTable } from '../routes/table.ts';
import { isTcpRoute } from '../routes/tcp-port.ts';
import { REPORTED_OWNERS_MAX, type RoutingReport } from '../routing-report.ts';
import type { ServiceState } from '../services/instance.ts';
import type { InstanceRecord } from '../services/layout.ts';
import type { ServiceRoutes } from '../traffic/records.ts';
import type { Fleet } from './fleet.ts';
import type { InstanceState } from './instance-status.ts';
import { isSameList } from './rendered.ts';
import {
  findOptionProblem,
  findProbeDoubt,
  findRendererDoubt,
  isLoadBalancer,
  listRouteRenderers,
  listSilentRenderers,
  PERMISSIVE_ROUTING,
  type ReportedFile,
  type RouteDoubt,
  type RouteRenderer,
} from './route-renderers.ts';
import type { ServiceStatus } from './service-status.ts';

const SERVED_STATES = ['active', 'unavailable', 'retained'] as const;
/** `partial` accompanies another state when only some instances are rejected. */
const PROBLEM_STATES = ['conflict', 'rejected', 'partial', 'invalid', 'limit', 'refused'] as const;

export type RouteState = (typeof SERVED_STATES | typeof PROBLEM_STATES)[number] | RouteDoubt['state'];

export const ROUTE_STATE_LABELS: Readonly<Record<RouteState, string>> = {
  active: 'active',
  unavailable: 'no healthy instances (503)',
  retained: 'retained (503)',
  conflict: 'conflict',
  rejected: 'rejected',
  partial: 'instances rejected',
  invalid: 'invalid',
  limit: 'over the limit',
  unreported: 'no renderer',
  failed: 'update failed',
  pending: 'pending',
  unconfirmed: 'reload not confirmed',
  unserved: 'not served',
  refused: 'refused (503)',
  unknown: 'unknown',
};

/** A TCP route closes the connection where another route answers 503. `label` may be translated. */
export const adaptLabel = (label: string, route: string): string =>
  isTcpRoute(route) ? label.replace(/ ?[(（]503[)）]/, '') : label;

/** Whether the state is the declaration's own fault, as opposed to that of its instances or a renderer. */
export const isRouteProblem = (state: RouteState): boolean => PROBLEM_STATES.some((each) => each === state);

export interface RouteOutcome {
  readonly state: RouteState;
  /** May contain text from users. */
  readonly reasons: readonly string[];
  /** The renderers with this outcome. Empty if they all agree. */
  readonly renderers: readonly string[];
}

/** One service's declaration of a route. */
export interface RouteStatus {
  /** If the route is invalid, an excerpt of the declared text, which may contain any character. */
  readonly route: string;
  readonly service: string;
  readonly healthy: number;
  /** Includes the held instances. */
  readonly total: number;
  readonly held: number;
  /** Whether it has instances, and an operator has drained them all or put them in maintenance. */
  readonly isDrained: boolean;
  /** Why the route answers 503 although it has registered instances, such as `2 drained, 1 unhealthy`. */
  readonly outage: string | undefined;
  readonly outcomes: readonly RouteOutcome[];
}

export interface RouteSources extends Fleet {
  /** The valid instance records in all layouts, with the revisions that created their keys. */
  readonly records: readonly (InstanceRecord & { readonly created: number })[];
  readonly files: readonly ReportedFile[];
  /** Whether the instances of all services were read. If not, another service may have any of the routes. */
  readonly hasAllServices: boolean;
  readonly hasAllFiles: boolean;
  /** The renderers' own verdicts, which replace the computed ones if some services or reports cannot be read. */
  readonly verdicts?: readonly (ServiceRoutes & { readonly service: string })[];
}

type Declaration = Pick<RouteStatus, 'route' | 'service'>;
type Finding = Declaration & { readonly state: RouteState; readonly reason?: string; readonly outage?: string };
type RendererFinding = Finding & { readonly renderer: string };

/** Instances share a route although they differ in some options. */
export function formatId({ route: text, service }: Declaration): string {
  const route = text.includes(':') ? parseRoute(text) : undefined;
  return JSON.stringify([service, route === undefined || route instanceof InvalidRecord ? text : formatVariant(route)]);
}

const UNREAD_SERVICES: RouteDoubt = {
  state: 'unknown',
  reason: 'some services cannot be read, and they may declare the same routes',
};

const UNREPORTED_OWNER: RouteDoubt = {
  state: 'unknown',
  reason: `a renderer reports the owners of only ${REPORTED_OWNERS_MAX} routes that several services declare`,
};

/** Sorted by route and service. With `only`, returns the routes of that service. */
export function buildRouteStatuses(sources: RouteSources, only?: string): RouteStatus[] {
  const renderers = listRouteRenderers(sources.files, sources.nodes, sources.hasAllFiles);
  const isComplete = sources.hasAllServices && sources.hasAllFiles;
  // A record without routes only says that a hand-written proxy counts the service's requests.
  const routed = isComplete ? [] : (sources.verdicts ?? []).filter(({ routes }) => routes.length > 0);
  const verdicts = groupBy(routed, ({ service }) => service);
  const computed = groupBy(collectFindings(sources, renderers, only), ({ service }) => service);
  const all = [...computed].flatMap(([service, own]) => {
    const reported = verdicts.get(service);
    return reported ? reported.flatMap((verdict) => adoptVerdicts(verdict, own, sources)) : own;
  });
  const findings = groupBy(all, formatId);
  const declarers = groupDeclarers(sources.services.filter(({ name }) => name === (only ?? name)));
  const heldRoutes = groupBy(
    renderers.flatMap(({ routing }) => routing.held),
    formatId,
  );
  const balancers = sources.nodes.filter(({ processes }) => processes.some(isLoadBalancer));
  const listSilent = (reporting: readonly { node: string | undefined }[]) =>
    reporting.some(({ node }) => node === undefined)
      ? []
      : listSilentRenderers(
          balancers,
          reporting.map(({ node }) => node),
          isComplete,
        );
  const statuses = [...findings].flatMap(([id, own]): RouteStatus | [] => {
    const [first] = own;
    if (first === undefined) return [];
    const states = declarers.get(id) ?? [];
    const held = (heldRoutes.get(id) ?? []).reduce((most, { count }) => Math.max(most, count), 0);
    const reporting = verdicts.get(first.service) ?? renderers;
    // The policy of a silent renderer is unknown, so it adds nothing to a declaration that the others do not serve.
    const silent = own.every(({ state }) => isRouteProblem(state)) ? [] : listSilent(reporting);
    const unknown = silent.map(({ node, doubt }) => ({ ...doubt, renderer: node }));
    return {
      route: first.route,
      service: first.service,
      healthy: states.filter((state) => state === 'up').length,
      total: states.length + held,
      held,
      isDrained:
        held === 0 && states.length > 0 && states.every((state) => state === 'draining' || state === 'maintenance'),
      // A service that was not read may have taken over the route.
      outage:
        sources.hasAllServices || verdicts.has(first.service)
          ? own.find(({ outage }) => outage !== undefined)?.outage
          : undefined,
      outcomes: toOutcomes([...own, ...unknown], reporting.length + unknown.length),
    };
  });
  return statuses.sort((a, b) => compareCodeUnits(a.route, b.route) || compareNames(a.service, b.service));
}

function collectFindings(
  sources: RouteSources,
  renderers: readonly RouteRenderer[],
  only: string | undefined,
): RendererFinding[] {
  const records = groupBy(sources.records, ({ instance }) => instance.name);
  const instances = groupRoutedInstances(sources.records);
  // Most renderers report the same, so each distinct report is evaluated once.
  const evaluations = new Map<string, Finding[]>();
  return renderers.flatMap(({ name = '', routing, findDoubt }) => {
    const key = JSON.stringify(routing);
    const all = evaluations.get(key) ?? evaluateRouting(routing, instances);
    evaluations.set(key, all);
    const selected = all.filter(({ service }) => service === (only ?? service));
    return [...groupBy(selected, ({ service }) => service)].flatMap(([service, own]) => {
      const doubt = sources.hasAllServices ? findDoubt(service, records.get(service) ?? []) : UNREAD_SERVICES;
      return own.map((finding) => {
        const override = !isRouteProblem(finding.state) && (doubt ?? findProbeDoubt(name, routing, finding.route));
        return { ...finding, ...override, renderer: name };
      });
    });
  });
}

/** `computed` are the service's findings as far as they follow from its own instances. */
function adoptVerdicts(
  { service, node, routes, applied }: ServiceRoutes & { readonly service: string },
  computed: readonly Finding[],
  { records, nodes }: RouteSources,
): RendererFinding[] {
  const own = records.filter(({ instance }) => instance.name === service);
  const pending = { state: 'pending', reason: `the proxy on ${node} does not have the current instances yet` } as const;
  const absence = findRendererDoubt(
    node,
    nodes.find(({ name }) => name === node),
  );
  const lag = applied === undefined || isSameList(applied, own) ? undefined : pending;
  const doubt: RouteDoubt | undefined = absence === undefined ? lag : { state: 'unknown', reason: absence };
  const reported = groupBy(routes, ({ route }) => formatId({ route, service }));
  return [...groupBy(computed, formatId)].flatMap(([id, alike]) => {
    const base = { route: alike[0]?.route ?? '', service, renderer: node };
    const outage = alike.find((each) => each.outage !== undefined)?.outage;
    return (reported.get(id) ?? [pending]).map(({ state: text, reason }): RendererFinding => {
      const state = isOneOf(text, Object.keys(ROUTE_STATE_LABELS) as RouteState[]) ? text : 'unknown';
      const verdict = { state, ...(reason !== undefined && { reason }) };
      return {
        ...base,
        ...verdict,
        ...(state === 'unavailable' && outage && { outage }),
        ...(!isRouteProblem(state) && doubt),
      };
    });
  });
}

function toOutcomes(
  findings: readonly Omit<RendererFinding, keyof Declaration>[],
  rendererCount: number,
): RouteOutcome[] {
  return [...groupBy(findings, ({ state }) => state)].map(([state, alike]) => {
    const names = [...new Set(alike.map(({ renderer }) => renderer))].sort(compareNames);
    const reasons = [...new Set(alike.flatMap(({ reason }) => reason ?? []))];
    return { state, reasons, renderers: names.length === rendererCount ? [] : names };
  });
}

/** Whether {@link buildRouteStatuses} could return anything for the service, which saves reading all the others. */
export function mayHaveRoutes(
  { name, instances }: Pick<ServiceStatus, 'name' | 'instances'>,
  files: readonly ReportedFile[],
): boolean {
  const isReported = ({ retained, held, owners = [] }: RoutingReport) =>
    [...retained, ...held, ...owners].some(({ service }) => service === name);
  return (
    instances.some(({ instance }) => instance?.routes !== undefined) ||
    files.some(({ record }) => record?.routing !== undefined && isReported(record.routing))
  );
}

/** By service. */
export function groupRoutedInstances(records: RouteSources['records']): Map<string, RoutedInstance[]> {
  const all = records.flatMap(({ instance, created }) => (declaresRoutes(instance) ? { ...instance, created } : []));
  return groupBy(all, ({ name }) => name);
}

/** Returns the IDs of the service's instances that declare the route. */
export function listDeclarers(service: ServiceStatus, status: Declaration): string[] {
  const id = formatId(status);
  return service.instances.flatMap((each) => (listDeclarationIds(each).has(id) ? each.id : []));
}

function listDeclarationIds({ name, instance }: ServiceStatus['instances'][number]): Set<string> {
  if (instance?.routes === undefined) return new Set();
  const { claims, problems } = collectClaims(name, [{ ...instance, created: 0 }], PERMISSIVE_ROUTING.policy);
  const routes = [...claims.map(({ route }) => formatRoute(route)), ...problems.map(({ route }) => route)];
  return new Set(routes.map((route) => formatId({ route, service: name })));
}

/** Returns the states of the instances that make each declaration. */
function groupDeclarers(services: readonly ServiceStatus[]): Map<string, InstanceState[]> {
  const states = new Map<string, InstanceState[]>();
  for (const each of services.flatMap(({ instances }) => instances))
    for (const id of listDeclarationIds(each)) append(states, id, each.state);
  return states;
}

/** Rebuilds the table of the renderer that reports `routing`. */
export function buildReportedTable(
  routing: RoutingReport,
  registered: ReadonlyMap<string, readonly RoutedInstance[]>,
): RouteTable {
  const { policy, held, taken } = routing;
  const heldByService = groupBy(held, ({ service }) => service);
  const claims = [...new Set([...registered.keys(), ...heldByService.keys()])].map((name) => {
    const standIns = (heldByService.get(name) ?? []).map(({ route }) => createHeldStandIn(route));
    return collectClaims(name, [...(registered.get(name) ?? []), ...standIns], policy, taken);
  });
  const retained = routing.retained.flatMap(({ route: text, service }) => {
    const route = parseRouteOrPlaceholder(text);
    return route === undefined ? [] : { route, service };
  });
  return buildRouteTable(claims, policy, retained, indexOwners(routing));
}

const indexOwners = ({ owners }: RoutingReport): RouteOwners => new Map(owners?.map((owner) => [owner.route, owner]));

function evaluateRouting(
  routing: RoutingReport,
  registered: ReadonlyMap<string, readonly RoutedInstance[]>,
): Finding[] {
  const { policy } = routing;
  const [table, owners] = [buildReportedTable(routing, registered), indexOwners(routing)];
  const findings = describeTable(
    { routes: table.routes, problems: [...table.problems, ...arrangeSites(table, policy).problems] },
    routing,
  );
  if (owners.size < REPORTED_OWNERS_MAX) return findings;
  const toKey = ({ route }: Declaration): string => omitOptions(route);
  const contested = new Set(findings.filter(({ state }) => state === 'conflict').map(toKey));
  return findings.map((each) =>
    contested.has(toKey(each)) && !owners.has(toKey(each))
      ? { route: each.route, service: each.service, ...UNREPORTED_OWNER }
      : each,
  );
}

/** What a renderer makes of each declaration, provided that it has applied `table`. */
export function describeTable(table: RouteTable, routing: RoutingReport): Finding[] {
  // A placeholder is reported as an invalid route for as long as it has instances.
  const listed = table.routes.filter((claim) => !isPlaceholder(claim) || claim.instances.length === 0);
  const served = listed.map(({ route, service, instances, usable }): Finding => {
    const state = usable.length > 0 || isRedirect(route) ? 'active' : instances.length > 0 ? 'unavailable' : 'retained';
    return {
      route: formatRoute(route),
      service,
      state,
      ...(state === 'unavailable' && { outage: describeOutage(instances) }),
      ...(state === 'active' && findOptionProblem(routing, route)),
    };
  });
  const servedIds = new Set(served.map(formatId));
  const toFinding = ({ kind, ...problem }: RouteProblem): Finding => ({
    ...problem,
    state: kind === 'rejected' && servedIds.has(formatId(problem)) ? 'partial' : kind,
  });
  return [...served, ...table.problems.map(toFinding)];
}

/** Why an instance in each state receives none of a route's requests. */
const OUTAGE_CAUSES: Readonly<Record<ServiceState, string>> = {
  draining: 'drained',
  maintenance: 'in maintenance',
  failing: 'unhealthy',
  starting: 'starting',
  up: 'with weight 0',
};

function describeOutage(instances: readonly RoutedInstance[]): string {
  const causes = Object.entries(OUTAGE_CAUSES).flatMap(([state, cause]) => {
    const { length } = instances.filter((instance) => instance.state === state);
    return length === 0 ? [] : `${length} ${cause}`;
  });
  return causes.join(', ');
}

/**
 * The store no longer has a held instance. The renderer reports only that it serves the route, so the stand-in is older
 * than any other instance and has an address that every policy accepts.
 */
function createHeldStandIn(route: string): RoutedInstance {
  const address = { ip: '192.0.2.1', port: 1, protocol: 'tcp' } as const;
  return { id: '', ...address, state: 'up', weight: 1, routes: [route], created: 0, held: true };
}
