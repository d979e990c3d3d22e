/** Combines what is known about each route: its status, the findings from real requests, and its certificate. */
import { InvalidRecord } from '../invalid-record.ts';
import { PUBLISHED_PREFIX } from '../renderer-report.ts';
import {
  buildCertificateStatuses,
  type CertificateStatus,
  createCertificateFinder,
  extractHost,
} from './certificate-status.ts';
import type { Fleet } from './fleet.ts';
import { DEFAULT_ROOTS, type FleetRecord } from './records.ts';
import { addFindings, isAccepted, type JudgedRoute } from './route-findings.ts';
import { buildRouteStatuses, type RouteSources } from './route-status.ts';
import type { Traffic } from './traffic.ts';

export interface ListedRoute extends JudgedRoute {
  /** Omitted if no load balancer reports one for the host, or none accepts the route. */
  readonly certificate?: CertificateStatus | undefined;
  /** Set if the user may not read all reports, and the service's own records do not settle the certificate's state. */
  readonly isCertificateUnknown?: boolean;
}

export interface RouteRecords {
  /** `created` is the revision that created the key, which decides between competing routes. */
  readonly records: readonly (FleetRecord & { readonly created: number })[];
  readonly traffic: Traffic;
  /** Whether `prefix` was read in full, so that a key that is missing is known not to exist. */
  readonly wasRead: (prefix: string) => boolean;
  /** Decides whether a certificate has expired. */
  readonly nowMs: number;
}

export function toRouteSources({
  services,
  nodes,
  records: all,
  traffic,
  wasRead,
}: RouteRecords & Fleet): RouteSources {
  const records = all.flatMap((part) =>
    part.kind !== 'instance' || part.record instanceof InvalidRecord ? [] : { ...part.record, created: part.created },
  );
  const files = all.filter((part) => part.kind === 'file');
  const [hasAllServices, hasAllFiles] = [DEFAULT_ROOTS.every(wasRead), wasRead(PUBLISHED_PREFIX)];
  return { services, nodes, records, files, hasAllServices, hasAllFiles, verdicts: traffic.verdicts };
}

/** A route's status depends on all services, even if `only` selects one. */
export function listRoutes(records: RouteRecords & Fleet, only?: string): ListedRoute[] {
  const sources = toRouteSources(records);
  const { files, nodes, hasAllFiles } = sources;
  const { nowMs, traffic } = records;
  const { verdicts, findings } = traffic;
  const findCertificate = createCertificateFinder(
    buildCertificateStatuses({ files, nodes, hasAllFiles, verdicts, nowMs }),
  );
  const reported = new Set(verdicts.flatMap((each) => (each.certificates === undefined ? [] : each.service)));
  const statuses = buildRouteStatuses(sources, only);
  return addFindings(statuses, findings).map((route) => {
    if (!isAccepted(route) || extractHost(route.route) === '') return route;
    const certificate = findCertificate(route.route);
    const isKnown = certificate === undefined ? reported.has(route.service) : certificate.state !== 'unconfirmed';
    return { ...route, certificate, isCertificateUnknown: !hasAllFiles && !isKnown };
  });
}
