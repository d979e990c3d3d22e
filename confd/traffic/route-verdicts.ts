/** Tells each service what this renderer makes of its routes, without revealing anything about other services. */
import { findProbeDoubt } from '../../model/fleet/route-renderers.ts';
import { describeTable, isRouteProblem } from '../../model/fleet/route-status.ts';
import { groupBy } from '../../model/grouping.ts';
import { isReloadConfirmed, type PublishedTemplate } from '../../model/renderer-report.ts';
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
  const byService = groupBy(describeTable(table, routing), ({ service }) => service);
  return new Map(
    [...byService].map(([service, findings]) => {
      const routes = findings.slice(0, VERDICTS_MAX).map(({ route, ...finding }): RouteVerdict => {
        const override = !isRouteProblem(finding.state) && (doubt ?? findProbeDoubt(node, routing, route));
        const { state, reason } = override || finding;
        return { route, state, reason: reason && withoutOtherServices(reason, service) };
      });
      return [service, { node, routes, applied: Object.hasOwn(services, service) ? services[service] : undefined }];
    }),
  );
}

/** The proxy's own error may quote any service's route. A pending reload concerns only the services that have changed. */
function findFileDoubt(node: string, template: PublishedTemplate): Omit<RouteVerdict, 'route'> | undefined {
  if (template.state === 'failed') return { state: 'failed', reason: `the proxy on ${node} cannot be updated` };
  const isConfirming = template.state === 'waiting' && template.verifiesReloads;
  if (isConfirming || isReloadConfirmed(template) !== false) return undefined;
  return { state: 'unconfirmed', reason: `the reload on ${node} was sent, but not confirmed` };
}

const withoutOtherServices = (reason: string, service: string): string =>
  reason.replace(/(?<=^the route is served by |^\S+ is assigned to ).+/s, (names) =>
    [service, 'no service'].includes(names) ? names : 'another service',
  );
