/** The renderers that serve routes, and whether their reports confirm what the store's instances call for. */
import { groupBy } from '../grouping.ts';
import { isReloadConfirmed, type PublishedTemplate } from '../renderer-report.ts';
import { formatRouteKey, omitOptions, type Route } from '../routes/route.ts';
import type { RoutingReport } from '../routing-report.ts';
import type { InstanceRecord } from '../services/layout.ts';
import type { NodeStatus, ProcessStatus } from './node-status.ts';
import { isSameList } from './rendered.ts';

/** Why a route that should be served is not known to be. */
export interface RouteDoubt {
  readonly state: 'unreported' | 'failed' | 'pending' | 'unconfirmed' | 'unserved' | 'unknown';
  readonly reason: string;
}

export interface ReportedFile {
  readonly node: string;
  /** Undefined if the report is invalid. */
  readonly record: PublishedTemplate | undefined;
}

export interface RouteRenderer {
  /** Undefined if `name` is. */
  readonly node: string | undefined;
  /** The node, with the file if it has several. Undefined for the placeholder that stands in for no report. */
  readonly name: string | undefined;
  readonly routing: RoutingReport;
  /** `records` are the service's valid records in both layouts. */
  readonly findDoubt: (service: string, records: readonly InstanceRecord[]) => RouteDoubt | undefined;
}

/** Returns a doubt if the proxy of the renderer `name` has not answered for the route's host. */
export function findProbeDoubt(name: string, routing: RoutingReport, route: string): RouteDoubt | undefined {
  const routeHost = omitOptions(route).replace(/\/.*/s, '');
  const unserved = routing.unserved?.find(({ host = routeHost }) => host === routeHost);
  if (unserved === undefined) return undefined;
  if (unserved.reason === undefined)
    return { state: 'pending', reason: `waiting for the proxy on ${name} to confirm it` };
  return { state: 'unserved', reason: `on ${name}, ${unserved.reason}` };
}

/** Returns undefined if the renderer has applied the route's options. */
export function findOptionProblem(
  { refused }: RoutingReport,
  route: Route,
): { state: 'refused' | 'unknown'; reason: string } | undefined {
  const key = formatRouteKey(route);
  const entry = refused.find((each) => (each.route ?? key) === key);
  return entry && { state: entry.route === undefined ? 'unknown' : 'refused', reason: entry.reason };
}

/** Assumed without a report, so that every possible conflict is shown. */
export const PERMISSIVE_ROUTING: RoutingReport = {
  policy: { domains: {}, allowHostless: true, allowLoopback: true, tcpPorts: 'any' },
  retained: [],
  held: [],
  refused: [],
  certificateProblems: [],
};

/** Returns at least one renderer. */
export function listRouteRenderers(
  files: readonly ReportedFile[],
  nodes: readonly NodeStatus[],
  hasAllFiles: boolean,
): RouteRenderer[] {
  const renderers = [...groupBy(files, ({ node }) => node)].flatMap(([node, own]): RouteRenderer[] => {
    const records = own.flatMap(({ record }) =>
      record?.routing === undefined ? [] : { record, routing: record.routing },
    );
    if (records.length === 0 && own.some(({ record }) => record === undefined))
      return [createPlaceholder(node, { state: 'unknown', reason: `a report from ${node} is invalid` })];
    const status = nodes.find(({ name }) => name === node);
    return records.map(({ record, routing }) => {
      const doubt = findFileDoubt(node, record, status);
      return {
        node,
        name: records.length === 1 ? node : `${node}:${record.dest ?? record.resource}`,
        routing,
        findDoubt: (service, instances) => doubt ?? findServiceDoubt(node, record, service, instances),
      };
    });
  });
  if (renderers.length > 0) return renderers;
  const silent = hasAllFiles ? listSilentRenderers(nodes, [], hasAllFiles) : [];
  if (silent.length > 0) return silent.map(({ node, doubt }) => createPlaceholder(node, doubt));
  const doubt: RouteDoubt = hasAllFiles
    ? {
        state: 'unreported',
        reason: 'no renderer reports routes; start one whose template uses routes, with --publish',
      }
    : { state: 'unknown', reason: "the renderers' reports cannot be read" };
  return [createPlaceholder(undefined, doubt)];
}

function createPlaceholder(name: string | undefined, doubt: RouteDoubt): RouteRenderer {
  return { node: name, name, routing: PERMISSIVE_ROUTING, findDoubt: () => doubt };
}

/** A node record keeps its certificate group after the renderer's reports have expired. */
export const isLoadBalancer = ({ certificateGroup }: ProcessStatus): boolean => certificateGroup !== undefined;

/**
 * Returns the load balancers that are not among the `reporting` nodes. Their proxies may still receive requests, so they
 * count until their node records are removed, by a clean stop or by `node forget`.
 */
export function listSilentRenderers(
  nodes: readonly NodeStatus[],
  reporting: readonly (string | undefined)[],
  hasAllFiles: boolean,
): { node: string; doubt: RouteDoubt }[] {
  return nodes.flatMap((status) => {
    const { name: node, processes } = status;
    if (!processes.some(isLoadBalancer) || reporting.includes(node)) return [];
    const reason = findRendererDoubt(node, status) ?? (hasAllFiles && `the report of ${node} is missing`);
    return reason ? { node, doubt: { state: 'unknown', reason } as const } : [];
  });
}

/** Returns why the reports of a node may be out of date. */
export function findRendererDoubt(node: string, status: NodeStatus | undefined): string | undefined {
  const processes = status?.processes.filter(({ role }) => role === 'renderer') ?? [];
  const gone = processes.filter(({ state }) => state !== 'alive');
  if (gone.some(isLoadBalancer) || (gone.length > 0 && gone.length === processes.length))
    return `the renderer on ${node} is unreachable`;
  const [stale] = processes.flatMap((process) => (process.state === 'alive' ? process.stale : []));
  return stale && `the renderer on ${node} is stale (${stale.cause})`;
}

function findFileDoubt(
  node: string,
  record: PublishedTemplate,
  status: NodeStatus | undefined,
): RouteDoubt | undefined {
  const file = `${record.dest ?? record.resource} on ${node}`;
  const reason = findRendererDoubt(node, status);
  if (reason !== undefined) return { state: 'unknown', reason };
  if (record.state === 'failed') return { state: 'failed', reason: `${file}: ${record.error ?? 'failed'}` };
  if (record.state === 'waiting') return { state: 'pending', reason: `${file} is being updated` };
  if (isReloadConfirmed(record) !== false) return undefined;
  return { state: 'unconfirmed', reason: `${file}: reload sent, not confirmed; set confirm_reload in a resource file` };
}

function findServiceDoubt(
  node: string,
  { dest, resource, services = {}, otherServices, servicesTruncated }: PublishedTemplate,
  service: string,
  records: readonly InstanceRecord[],
): RouteDoubt | undefined {
  const isListed = Object.hasOwn(services, service);
  // A truncated report lists the most recently changed services, so the others were applied before them.
  if (!isListed && servicesTruncated) return undefined;
  const applied = isListed ? services[service] : otherServices;
  if (applied !== undefined && isSameList(applied, records)) return undefined;
  if (applied?.delayed !== undefined)
    return { state: 'pending', reason: `${node} delays new instances to limit reloads: ${applied.delayed.join(', ')}` };
  return { state: 'pending', reason: `${dest ?? resource} on ${node} does not have the current instances yet` };
}
