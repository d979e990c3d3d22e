/** Reads what {@link buildRouteStatuses} needs. A route's status depends on all services, not only on its own. */
import {
  buildCertificateStatuses,
  type CertificateSources,
  type CertificateStatus,
  createCertificateFinder,
} from '../../../model/fleet/certificate-status.ts';
import { DEFAULT_ROOTS } from '../../../model/fleet/records.ts';
import {
  buildRouteStatuses,
  isRouteProblem,
  mayHaveRoutes,
  type RouteStatus,
} from '../../../model/fleet/route-status.ts';
import { groupBy } from '../../../model/grouping.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { PUBLISHED_PREFIX } from '../../../model/renderer-report.ts';
import type { Context } from '../../context/context.ts';
import { buildView, type FleetReadScope, type FleetView, readSources, wasRead } from './read-fleet.ts';
import { readTraffic, type ServiceFinding, type Traffic } from './read-traffic.ts';

const listFiles = ({ records }: FleetView) => records.filter((part) => part.kind === 'file');

export interface ListedRoute extends RouteStatus {
  /** Omitted if no load balancer reports one for the host, or none accepts the route. */
  readonly certificate?: CertificateStatus | undefined;
  /** What real requests show. */
  readonly findings: readonly ServiceFinding[];
}

export function toCertificateSources(view: FleetView): CertificateSources {
  return { files: listFiles(view), nodes: view.nodes, hasAllFiles: wasRead(view, PUBLISHED_PREFIX), nowMs: Date.now() };
}

/** `view` must be a read of all services in the default layouts. */
export function listRoutes(view: FleetView, traffic: Traffic, service?: string): ListedRoute[] {
  const records = view.records.flatMap((part) =>
    part.kind !== 'instance' || part.record instanceof InvalidRecord
      ? []
      : { ...part.record, created: part.pair.create_revision },
  );
  const hasAllServices = DEFAULT_ROOTS.every((root) => wasRead(view, root));
  const hasAllFiles = wasRead(view, PUBLISHED_PREFIX);
  const { verdicts } = traffic;
  const sources = { ...view, records, files: listFiles(view), hasAllServices, hasAllFiles, verdicts };
  const findings = groupBy(traffic.findings, ({ service, route }) => `${service} ${route}`);
  const findCertificate = createCertificateFinder(buildCertificateStatuses(toCertificateSources(view)));
  return buildRouteStatuses(sources, service).map((status) => {
    if (status.outcomes.every(({ state }) => isRouteProblem(state))) return { ...status, findings: [] };
    const own = findings.get(`${status.service} ${status.route.replace(/:.*/s, '')}`) ?? [];
    return { ...status, certificate: findCertificate(status.route), findings: own };
  });
}

/** `view` is a read of the service `name`. The other services are read only if it has routes. */
export async function readServiceRoutes(context: Context, view: FleetView, name: string): Promise<ListedRoute[]> {
  const service = view.services.find((each) => each.name === name) ?? { name, instances: [] };
  if (!mayHaveRoutes(service, listFiles(view))) return [];
  const scope: FleetReadScope = { required: [], optional: ['instances', 'failures', 'overrides', 'nodes', 'files'] };
  return listRoutes(buildView(await readSources(context, scope), scope), await readTraffic(context, name), name);
}
