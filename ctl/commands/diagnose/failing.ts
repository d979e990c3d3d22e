/**
 * The `failing` command: reports unhealthy service instances with their causes, and files that cannot be written. It
 * reads only agent and renderer records (`model/`), so it works with any etcd cluster.
 */

import type { Command } from 'commander';
import { byteStringToUtf8, utf8ToByteString } from '../../../core/util/bytes.ts';
import { shell } from '../../../core/util/shell-words.ts';
import { isCertificateProblem } from '../../../model/certificate-report.ts';
import { extractHost } from '../../../model/fleet/certificate-status.ts';
import { findTeamProblems } from '../../../model/fleet/node-problems.ts';
import { DEFAULT_ROOTS } from '../../../model/fleet/records.ts';
import { computeRenderedState } from '../../../model/fleet/rendered.ts';
import { isRouteProblem, ROUTE_STATE_LABELS, type RouteStatus } from '../../../model/fleet/route-status.ts';
import { hasOnlyZeroWeights, type ServiceStatus } from '../../../model/fleet/service-status.ts';
import type { ServiceFinding } from '../../../model/fleet/traffic.ts';
import { describeDeletion } from '../../../model/releases/deletion.ts';
import { SUBSCRIBERS_PREFIX } from '../../../model/releases/report.ts';
import { PUBLISHED_PREFIX, type PublishedTemplate } from '../../../model/renderer-report.ts';
import { listRows } from '../../../model/rollout-status/rows.ts';
import type { GroupProgress } from '../../../model/rollouts/progress.ts';
import { FAILURES_PREFIX, parseFailureRecord } from '../../../model/services/failure.ts';
import { describeFinding } from '../../../model/traffic/finding-text.ts';
import { TRAFFIC_PREFIX } from '../../../model/traffic/prefix.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { warnPartialResult } from '../../queries/own-permissions.ts';
import { readRecords } from '../../queries/read-records.ts';
import { openReader } from '../releases/releases.ts';
import { describeMember } from '../rollouts/format.ts';
import {
  type Explanation,
  explainCrash,
  explainHalt,
  explainOutage,
  explainShortage,
  hasOutage,
} from '../rollouts/problems.ts';
import { describeCertificate } from '../services/certificate-format.ts';
import { formatNameList, quote } from '../services/format.ts';
import {
  type FleetView,
  readFleet,
  warnIfFilesUnreadable,
  warnPermissionDenied,
  wasRead,
} from '../services/read-fleet.ts';
import { type ListedRoute, listRoutes, readServiceRoutes } from '../services/read-routes.ts';
import { formatSince, readTraffic, suggestRemedy } from '../services/read-traffic.ts';
import { STATUS_SOURCES } from '../services/show.ts';
import { describeUnreachable, measureUnreachableSeconds } from '../services/unreachable.ts';
import { findIgnoredDeletions, type IgnoredDeletion } from './deletion-checks.ts';
import { readNodes } from './node-checks.ts';
import { readRollouts } from './rollout-checks.ts';

/** A failure on a specific host. */
interface Issue {
  readonly kind:
    | 'service'
    | 'outage'
    | 'file'
    | 'node'
    | 'hold'
    | 'reader'
    | 'problem'
    | 'rollout'
    | 'configuration'
    | 'route'
    | 'traffic'
    | 'certificate'
    | 'include'
    | 'state';
  readonly name: string;
  readonly id?: string;
  /** The service that declares a route. */
  readonly service?: string;
  /** For a rollout, the name of the instance. For a configuration, its instances. For a route, the renderers concerned, or '' for all. */
  readonly host: string;
  /** The configuration prefix of a rollout. */
  readonly prefix?: string;
  readonly address?: string | undefined;
  readonly since?: string | undefined;
  readonly reasons: readonly string[];
}

export function addFailingCommand(program: Command, context: Context): void {
  program
    .command('failing [service]')
    .description('Lists unhealthy services and failed files, with the cause')
    .addHelpText(
      'after',
      '\nFile failures require a watching renderer, with --publish on etcd.\nAlso lists unreachable nodes, held instances, stale readers, agent problems\nsuch as invalid definitions, services that have no instances although a\nrenderer uses them, halted, paused and blocked rollouts,\nand the unhealthy or crashing instances of rollout groups. A service name also\nselects the group of that name.\nRoutes that are invalid, rejected, over the limit or in conflict are listed too,\nas are routes that answer 503 although they have registered instances, and\nunusable include files. A conflict is not listed once the instances that lose it\nare drained, so drain the old service when you move a route. A released prefix\nwhose keys were all deleted is listed while instances keep its last values.\nIt also lists certificates that are missing, expired, overdue for renewal or not\nserved by the proxy. Without a service name, it adds unusable certificates, and\ncertificate records that a renderer cannot read.\nRoutes and instances that fail real requests at a load balancer are listed too.\nExits with code 1 if anything is failing, and 0 otherwise.\n\nExample:\n  $ rosterctl failing shop',
    )
    .action((service: string | undefined) => listFailures(context, service));
}

export async function listFailures(context: Context, service: string | undefined): Promise<void> {
  const { format } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupportedFormatError(format);
  if (service?.includes('/') || service === '') {
    throw new CommandError('failing expects a single service name, without slashes', Exit.BAD_ARGUMENTS);
  }
  const view = await readFleet(context, {
    services: service === undefined ? undefined : [service],
    required: ['failures'],
    optional: ['instances', ...STATUS_SOURCES.filter((source) => source !== 'failures')],
  });
  warnIfFilesUnreadable(context, view);
  const instances: Issue[] = [];
  for (const prefix of view.prefixes.filter((each) => each.startsWith(FAILURES_PREFIX))) {
    for (const issue of await readRecords(context, prefix, parseInstanceFailure)) instances.push(issue);
  }
  // Without read permission for a layout, its services would appear to have no instances.
  const isComplete = (name: string): boolean => DEFAULT_ROOTS.every((root) => wasRead(view, `${root}${name}/`));
  const nodes = await findNodeIssues(context, view, service);
  const groups = await findGroups(context, service);
  const traffic = await readTraffic(context, service);
  const routes = service === undefined ? listRoutes(view, traffic) : await readServiceRoutes(context, view, service);
  if (traffic.isDenied && routes.length > 0) warnPermissionDenied(context, [TRAFFIC_PREFIX]);
  warnIfCertificatesUnknown(context, routes);
  const listsAllCertificates = service === undefined && wasRead(view, PUBLISHED_PREFIX);
  const issues = [
    ...instances,
    ...findTrafficIssues(traffic.findings),
    ...view.services.filter(({ name }) => isComplete(name)).flatMap((each) => findOutages(each, nodes)),
    ...findFailedFiles(view, service),
    ...routes.flatMap(findRouteIssues),
    ...(service === undefined ? findProxyIssues(view) : []),
    ...(listsAllCertificates ? [] : findCertificateIssues(routes)),
    ...nodes,
    ...(await Promise.all(groups.map((group) => findRolloutIssues(context, group, instances)))).flat(),
    ...(await findIgnoredDeletions(context, service)).map(toDeletionIssue),
  ];
  // An unknown service is only a warning, because an agent with a different prefix or layout may leave no trace of a
  // healthy service.
  const isFound = issues.length > 0 || groups.length > 0;
  if (service !== undefined && isComplete(service) && !isFound && !isKnownService(view, service)) {
    context.warn(`Warning: service ${quote(service)} not found; check the name with "rosterctl service list"`);
  }
  if (format === 'json') context.print(JSON.stringify(issues));
  else for (const issue of issues) for (const line of formatIssue(issue)) context.print(line);
  if (issues.length > 0) throw new CommandError('');
  if (format === 'simple') context.print(`No failing ${service === undefined ? 'services' : 'instances'} reported.`);
}

const isKnownService = ({ services, nodes }: FleetView, name: string): boolean =>
  services.length > 0 || nodes.some(({ processes }) => processes.some((each) => Object.hasOwn(each.services, name)));

/**
 * Finds problems that no failing health check reports. Omits expired instances whose node is already listed in `nodes`.
 */
function findOutages({ name, instances, total, usedBy }: ServiceStatus, nodes: readonly Issue[]): Issue[] {
  const outage = (host: string, reason: string): Issue => ({ kind: 'outage', name, host, reasons: [reason] });
  if (total === 0) return usedBy.map((host) => outage(host, 'no instances, but a template uses the service'));
  const expired = instances.filter(
    ({ state, node }) => state === 'expired' && !nodes.some(({ kind, host }) => kind === 'node' && host === node),
  );
  const unweighted = hasOnlyZeroWeights(instances) ? instances.filter(({ isInUse }) => isInUse) : [];
  return [
    ...expired.map(({ id, node = '' }) => ({
      ...outage(node, shell`expired; if it is gone for good, run: rosterctl service forget ${[name]}`),
      id,
    })),
    ...unweighted.map(({ id, node = '' }) => ({ ...outage(node, 'no traffic: all weights of the service are 0'), id })),
  ];
}

function findFailedFiles({ records }: FleetView, service: string | undefined): Issue[] {
  const isInScope = (record: PublishedTemplate): boolean =>
    service === undefined || computeRenderedState(record, service, []).state !== 'unused';
  return records.flatMap((part) =>
    part.kind === 'file' && part.record !== undefined && isInScope(part.record)
      ? describeFailedFile(part.node, part.record)
      : [],
  );
}

/** A planned move looks like a hijacked route until an operator drains the instances that lose. */
function findRouteIssues({ route: name, service, isDrained, outage, outcomes }: RouteStatus): Issue[] {
  const issues = outcomes
    .filter(({ state }) => (isRouteProblem(state) || state === 'unserved') && !(state === 'conflict' && isDrained))
    .map(
      ({ state, renderers, reasons }): Issue => ({
        kind: 'route',
        name,
        service,
        host: renderers.join(', '),
        reasons: reasons.map((reason) => `${ROUTE_STATE_LABELS[state]}: ${reason}`),
      }),
    );
  if (outage === undefined) return issues;
  const host = outcomes.find(({ state }) => state === 'unavailable')?.renderers.join(', ') ?? '';
  return [...issues, { kind: 'route', name, service, host, reasons: [`${ROUTE_STATE_LABELS.unavailable}: ${outage}`] }];
}

/** Routes come first, because draining an instance does not help one that fails as a whole. */
function findTrafficIssues(findings: readonly ServiceFinding[]): Issue[] {
  const routes = findings.filter(({ instance }) => instance === undefined);
  const instances = findings.filter(({ instance }) => instance !== undefined);
  const byRoute = new Map(routes.map((each) => [`${each.service} ${each.route}`, each]));
  return [...routes, ...instances].map((each) =>
    toTrafficIssue(each, suggestRemedy(byRoute.get(`${each.service} ${each.route}`) ?? each)),
  );
}

function toTrafficIssue(finding: ServiceFinding, remedy: string): Issue {
  const { route: name, service, instance: id, node: host, endpoints } = finding;
  const [since, reasons] = [
    formatSince(finding),
    [`${finding.evidence ? 'at that time, ' : ''}${describeFinding(finding)}`, remedy],
  ];
  return {
    kind: 'traffic',
    name,
    service,
    ...(id !== undefined && { id, address: endpoints[0] }),
    host,
    since,
    reasons,
  };
}

function findProxyIssues({ records }: FleetView): Issue[] {
  return records.flatMap((part): Issue[] => {
    if (part.kind !== 'file' || part.record?.routing === undefined) return [];
    const { dest, resource, routing } = part.record;
    const subject = { name: dest ?? resource, host: part.node };
    const issues: Issue[] = [
      { kind: 'certificate', ...subject, reasons: routing.certificateProblems },
      { kind: 'include', ...subject, reasons: routing.includeProblems ?? [] },
      { kind: 'state', ...subject, reasons: routing.stateProblems ?? [] },
    ];
    return issues.filter(({ reasons }) => reasons.length > 0);
  });
}

/** One for each host of a service, however many routes share the host. */
function findCertificateIssues(routes: readonly ListedRoute[]): Issue[] {
  const issues = routes.flatMap(({ route, service, certificate }): Issue | [] => {
    if (certificate === undefined || !isCertificateProblem(certificate.state)) return [];
    const reasons = [describeCertificate(certificate, Date.now())];
    return { kind: 'certificate', name: extractHost(route), service, host: '', reasons };
  });
  return [...new Map(issues.map((issue) => [`${issue.service} ${issue.name}`, issue])).values()];
}

function warnIfCertificatesUnknown(context: Context, routes: readonly ListedRoute[]): void {
  const hosts = new Set(
    routes.flatMap(({ route, isCertificateUnknown }) => (isCertificateUnknown ? extractHost(route) : [])),
  );
  if (hosts.size > 0)
    context.warn(sanitizeForTerminal(`Warning: the certificate state of ${formatNameList([...hosts])} is unknown`));
}

async function findGroups(context: Context, service: string | undefined): Promise<GroupProgress[]> {
  const { groups, coverage } = await readRollouts(context);
  const selected = groups.filter(({ group }) => service === undefined || group === service);
  if (coverage === 'none') warnPermissionDenied(context, [SUBSCRIBERS_PREFIX]);
  if (coverage === 'some' && (service === undefined || selected.length === 0)) warnPartialResult(context, 'rollouts');
  return selected;
}

/** Omits unhealthy members whose check output is already in `failures`. */
async function findRolloutIssues(context: Context, group: GroupProgress, failures: readonly Issue[]): Promise<Issue[]> {
  const { group: name, prefix, halts } = group;
  const createIssue = (host: string, ...reasons: string[]): Issue => ({ kind: 'rollout', name, prefix, host, reasons });
  const toIssue = (label: string, { instance, summary, details }: Explanation): Issue =>
    createIssue(instance, `${label}${summary}`, ...details);
  const reported = new Set(failures.flatMap((each) => (each.name === name ? [each.host, each.id] : [])));
  const rows = listRows({ stamps: undefined, hasDrift: false }, { subscribers: [], groups: [group] });
  const released = hasOutage(group) && (await openReader(context).resolvePrefix(utf8ToByteString(prefix)));
  const [shortage, outage] = [explainShortage(group), released ? explainOutage(group, byteStringToUtf8(released)) : []];
  return [
    ...halts.map((halt) => toIssue('halted: ', explainHalt(group, halt))),
    ...(shortage === undefined ? [] : [toIssue('blocked: ', shortage)]),
    ...rows.flatMap(({ name: instance, cause, member, crash }) => {
      if (crash !== undefined) return toIssue('', explainCrash(crash));
      return member &&
        (cause === 'unhealthy' || member.reason !== undefined || outage.length > 0) &&
        !reported.has(instance)
        ? createIssue(instance, describeMember(member), ...outage)
        : [];
    }),
  ];
}

function toDeletionIssue(deletion: IgnoredDeletion): Issue {
  const { prefix: name, instances } = deletion;
  return { kind: 'configuration', name, host: instances.join(', '), reasons: [describeDeletion(deletion)] };
}

function parseInstanceFailure(key: string, text: string): Issue | undefined {
  const record = parseFailureRecord(text);
  if (record === undefined) return undefined;
  const [name = '', id = ''] = key.slice(FAILURES_PREFIX.length).split('/');
  const { agent: host, address, since, checks } = record;
  const reasons = checks.map(({ check, output }) => `${check}: ${output}`);
  return { kind: 'service', name, id, host, address: address || undefined, since: since || undefined, reasons };
}

/** Returns an empty list if the file has not failed. */
function describeFailedFile(host: string, record: PublishedTemplate): Issue[] {
  const { state, dest, resource, error = '', failedAt: since } = record;
  if (state !== 'failed') return [];
  return [{ kind: 'file', name: dest ?? resource, host, since, reasons: [error] }];
}

function describeSubject({ kind, name, id, host, address, prefix, service }: Issue): string {
  if (kind === 'route') return `route ${quote(name)} of ${service}${host && ` on ${host}`}`;
  if (kind === 'traffic')
    return `requests for ${quote(name)} to ${service}${id === undefined ? '' : `/${id}`} on ${host}`;
  if (kind === 'certificate')
    return service === undefined ? `certificates for ${name} on ${host}` : `certificate for ${name} of ${service}`;
  if (kind === 'state') return `saved state of the load balancer on ${host}`;
  if (kind === 'include') return `include files for ${name} on ${host}`;
  if (kind === 'configuration') return `configuration ${name} on ${host}`;
  if (kind === 'node') return `node ${name}`;
  if (kind === 'rollout') return `rollout of ${name}${name === prefix ? '' : ` (${prefix})`} on ${host}`;
  return `${id === undefined ? name : `${name}/${id}`}${address === undefined ? '' : ` at ${address}`} on ${host}`;
}

function formatIssue(issue: Issue): string[] {
  const { since, reasons } = issue;
  const head = `${describeSubject(issue)}${since === undefined ? '' : ` since ${since}`}`;
  return [head, ...reasons.flatMap((reason) => reason.split('\n').map((line) => `  ${line}`))].map(sanitizeForTerminal);
}

/** If `service` is set, includes only the nodes that ran the service, and only its holds and problems. */
async function findNodeIssues(context: Context, view: FleetView, service: string | undefined): Promise<Issue[]> {
  const nodes = await readNodes(context);
  if (nodes === undefined) return [];
  const unreachable = nodes.filter(({ processes }) =>
    processes.some(
      ({ state, services }) => state === 'unreachable' && (service === undefined || Object.hasOwn(services, service)),
    ),
  );
  const seconds = await measureUnreachableSeconds(context, unreachable);
  return [
    ...unreachable.map((node): Issue => {
      const { name } = node;
      return { kind: 'node', name, host: name, reasons: [describeUnreachable(node, seconds.get(name))] };
    }),
    ...nodes.flatMap(({ name: host, holds }) =>
      holds
        .filter((hold) => service === undefined || hold.service === service)
        .map(({ service: name, instances, since }): Issue => {
          return {
            kind: 'hold',
            name,
            host,
            since,
            reasons: [`holding expired instances: ${formatNameList(instances)}`],
          };
        }),
    ),
    ...nodes.flatMap((node) =>
      findTeamProblems(node, (prefix) => wasRead(view, prefix))
        .filter(({ services }) => service === undefined || services.includes(service))
        .map(({ subject, reason }): Issue => ({ kind: 'problem', name: subject, host: node.name, reasons: [reason] })),
    ),
    ...(service === undefined ? nodes : []).flatMap(({ name: host, stale }) =>
      stale.map(
        ({ reader: name, cause, since }): Issue => ({
          kind: 'reader',
          name,
          host,
          since,
          reasons: [`stale (${cause})`],
        }),
      ),
    ),
  ];
}
