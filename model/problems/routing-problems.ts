/** The problems of routes, of the requests for them and of their certificates. */
import { isCertificateProblem } from '../certificate-report.ts';
import type { Fleet } from '../fleet/fleet.ts';
import { listRoutes } from '../fleet/listed-routes.ts';
import { extractHost } from '../fleet/certificate-status.ts';
import { isRouteProblem, type RouteStatus } from '../fleet/route-status.ts';
import { type ServiceStatus, summarizeService } from '../fleet/service-status.ts';
import { PUBLISHED_PREFIX } from '../renderer-report.ts';
import type { FilePart, RenderProblem, RoutingProblem, ServiceProblem } from './problem.ts';
import type { ProblemRecords } from './sources.ts';

export function listRoutingProblems(
  sources: ProblemRecords,
  fleet: Fleet,
  failures: readonly ServiceProblem[],
  only: string | undefined,
): RoutingProblem[] {
  const routes = listRoutes({ ...sources, ...fleet }, only);
  // The load balancers' own reports cover all certificates, including those that no route uses.
  const listsAllCertificates = only === undefined && sources.wasRead(PUBLISHED_PREFIX);
  const certificates = new Map<string, RoutingProblem>();
  for (const { route, service, certificate } of listsAllCertificates ? [] : routes) {
    if (certificate === undefined || !isCertificateProblem(certificate.state)) continue;
    const [host, severity] = [extractHost(route), certificate.state === 'expiring' ? 'warning' : 'critical'] as const;
    certificates.set(`${service} ${host}`, { kind: 'certificate', severity, service, host, certificate });
  }
  const down = new Map(failures.flatMap(({ service }) => (service.healthy === 0 ? [[service.name, service]] : [])));
  // Routes come first, because draining an instance does not help one that fails as a whole.
  const findings = sources.traffic.findings
    .filter(({ service }) => service === (only ?? service))
    .toSorted((a, b) => Number(a.instance !== undefined) - Number(b.instance !== undefined));
  return [
    ...findings.map(
      (finding): RoutingProblem => ({
        kind: 'traffic',
        severity: finding.instance === undefined ? 'critical' : 'warning',
        finding,
      }),
    ),
    ...routes.flatMap((route) => listRouteProblems(route, down.get(route.service))),
    ...certificates.values(),
  ];
}

/** `down` is the route's service if it has failed and has no healthy instance left. */
function listRouteProblems(route: RouteStatus, down: ServiceStatus | undefined): RoutingProblem[] {
  const { isDrained, outage, outcomes } = route;
  // A planned move looks like a hijacked route until an operator drains the instances that lose.
  const refusals = outcomes
    .filter(({ state }) => (isRouteProblem(state) || state === 'unserved') && !(state === 'conflict' && isDrained))
    .map(
      (outcome): RoutingProblem => ({
        kind: 'route',
        severity: outcome.state === 'partial' ? 'warning' : 'critical',
        route,
        outcome,
      }),
    );
  // Instances that are gone no longer declare the route, so only their service shows that it is not idle on purpose.
  const looksDeliberate = outage === undefined ? outcomes.some(({ state }) => state === 'retained') : isDrained;
  const cause = looksDeliberate ? down && summarizeService(down) : outage;
  return cause === undefined ? refusals : [...refusals, { kind: 'outage', severity: 'critical', route, cause }];
}

export function listProxyProblems(file: FilePart): RenderProblem[] {
  const routing = file.record?.routing;
  if (routing === undefined) return [];
  const { certificates, certificateProblems, includeProblems = [], stateProblems = [] } = routing;
  const isUnusable = certificates?.entries.some(({ state }) => isCertificateProblem(state) && state !== 'expiring');
  return [
    { topic: 'certificate', severity: isUnusable ? 'critical' : 'warning', reasons: certificateProblems } as const,
    { topic: 'include', severity: 'warning', reasons: includeProblems } as const,
    { topic: 'state', severity: 'warning', reasons: stateProblems } as const,
  ].flatMap((each): RenderProblem | [] => (each.reasons.length === 0 ? [] : { ...each, kind: 'proxy', file }));
}
