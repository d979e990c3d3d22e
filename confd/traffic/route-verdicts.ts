/** Tells each service what this renderer makes of its routes, without revealing anything about other services. */
import type { CertificateEntry, CertificateReport } from '../../model/certificate-report.ts';
import { extractHost } from '../../model/fleet/certificate-status.ts';
import { findProbeDoubt } from '../../model/fleet/route-renderers.ts';
import { describeTable, isRouteProblem } from '../../model/fleet/route-status.ts';
import { groupBy } from '../../model/grouping.ts';
import { isReloadConfirmed, type PublishedTemplate } from '../../model/renderer-report.ts';
import { toWildcard } from '../../model/routes/route.ts';
import type { RouteTable } from '../../model/routes/table.ts';
import type { RouteVerdict, ServiceRoutes } from '../../model/traffic/records.ts';

/** Further routes of a service show as pending. */
export const VERDICTS_MAX = 1_000;

/** By service. `templates` are the renderer's reports. */
export function buildVerdicts(
  node: string,
  table: RouteTable,
  templates: readonly PublishedTemplate[],
): Map<string, ServiceRoutes> {
  const routed = templates.filter(({ routing }) => routing !== undefined);
  const template = routed.find(({ state }) => state === 'failed') ?? routed[0];
  if (template?.routing === undefined) return new Map();
  const { routing, services = {} } = template;
  const doubt = findFileDoubt(node, template);
  const selectCertificates = routing.certificates && createCertificateSelector(routing.certificates);
  const byService = groupBy(describeTable(table, routing), ({ service }) => service);
  return new Map(
    [...byService].map(([service, findings]) => {
      const routes = findings.slice(0, VERDICTS_MAX).map(({ route, ...finding }): RouteVerdict => {
        const override = !isRouteProblem(finding.state) && (doubt ?? findProbeDoubt(node, routing, route));
        const { state, reason } = override || finding;
        return { route, state, reason: reason && withoutOtherServices(reason, service) };
      });
      const applied = Object.hasOwn(services, service) ? services[service] : undefined;
      return [service, { node, routes, applied, certificates: selectCertificates?.(findings.slice(0, VERDICTS_MAX)) }];
    }),
  );
}

function createCertificateSelector(
  report: CertificateReport,
): (findings: ReturnType<typeof describeTable>) => CertificateReport {
  const used = new Map(report.entries.filter(({ state }) => state !== 'unused').map((entry) => [entry.name, entry]));
  const findEntry = (name: string): CertificateEntry | undefined => {
    if (used.has(name)) return used.get(name);
    const wildcard = used.get(toWildcard(name));
    // A wildcard's entry is that of its worst host, so the detail may be about another service.
    if (wildcard?.expiresMs !== undefined) return { ...wildcard, name, detail: undefined, retryAtMs: undefined };
    return report.omitted > 0 ? { name, state: 'unconfirmed', detail: 'the report is truncated' } : undefined;
  };
  return (findings) => {
    const hosts = findings.flatMap(({ route, state }) => (isRouteProblem(state) ? [] : extractHost(route) || []));
    const entries = [...new Set(hosts)].flatMap((host) => findEntry(host) ?? []);
    // A change of issuer rewrites only the records in which the issuer explains something.
    const isIssuer = entries.some(({ detail }) => detail !== undefined) ? report.isIssuer : undefined;
    return { group: report.group, access: report.access, isIssuer, entries, omitted: 0 };
  };
}

/** The proxy's own error may quote any service's route. A pending reload concerns only the services that have changed. */
function findFileDoubt(node: string, template: PublishedTemplate): Omit<RouteVerdict, 'route'> | undefined {
  if (template.state === 'failed') return { state: 'failed', reason: `the proxy on ${node} cannot be updated` };
  const isConfirming = template.state === 'waiting' && template.verifiesReloads;
  if (isConfirming || isReloadConfirmed(template) !== false) return undefined;
  return { state: 'unconfirmed', reason: `the reload on ${node} was sent, but not confirmed` };
}

const withoutOtherServices = (reason: string, service: string): string =>
  reason.replace(
    /(?<=^the route belongs to ).+(?=; to move it)|(?<=^the route is served by |^\S+ is assigned to ).+|(?<= belongs to )[^,]+(?=, which another user)/s,
    (names) => ([service, 'no service'].includes(names) ? names : 'another service'),
  );
