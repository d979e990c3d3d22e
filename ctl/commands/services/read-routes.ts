/** Reads what the status of routes follows from. A route's status depends on all services, not only on its own. */
import type { CertificateSources } from '../../../model/fleet/certificate-status.ts';
import type { Fleet } from '../../../model/fleet/fleet.ts';
import { type ListedRoute, listRoutes, type RouteRecords } from '../../../model/fleet/listed-routes.ts';
import type { ReportedFile } from '../../../model/fleet/route-renderers.ts';
import { mayHaveRoutes } from '../../../model/fleet/route-status.ts';
import type { Traffic } from '../../../model/fleet/traffic.ts';
import { PUBLISHED_PREFIX } from '../../../model/renderer-report.ts';
import type { RouteRates } from '../../../model/traffic/rates.ts';
import type { Context } from '../../context/context.ts';
import { buildView, type FleetReadScope, type FleetView, readSources, wasRead } from './read-fleet.ts';
import { readTraffic } from './read-traffic.ts';

export const listFiles = ({ records }: FleetView): ReportedFile[] => records.filter((part) => part.kind === 'file');

export interface ListedRates extends RouteRates {
  /** The load balancers whose requests are not included. */
  readonly missing: readonly string[];
}

export interface RatedRoute extends ListedRoute {
  /** Only with `--traffic`. */
  readonly rates?: ListedRates;
}

export function toCertificateSources(view: FleetView): CertificateSources {
  return { files: listFiles(view), nodes: view.nodes, hasAllFiles: wasRead(view, PUBLISHED_PREFIX), nowMs: Date.now() };
}

/** `view` must be a read of all services in the default layouts. */
export const toRouteRecords = (view: FleetView, traffic: Traffic): RouteRecords & Fleet => ({
  ...view,
  traffic,
  wasRead: (prefix) => wasRead(view, prefix),
  nowMs: Date.now(),
});

/** `view` is a read of the service `name`. The other services are read only if it has routes. */
export async function readServiceRoutes(context: Context, view: FleetView, name: string): Promise<ListedRoute[]> {
  const service = view.services.find((each) => each.name === name) ?? { name, instances: [] };
  if (!mayHaveRoutes(service, listFiles(view))) return [];
  const scope: FleetReadScope = { required: [], optional: ['instances', 'failures', 'overrides', 'nodes', 'files'] };
  const all = buildView(await readSources(context, scope), scope);
  return listRoutes(toRouteRecords(all, await readTraffic(context, name)), name);
}
