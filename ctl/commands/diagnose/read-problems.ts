/** Reads the records from which problems follow, and warns about those that the user may not read. */
import { extractHost } from '../../../model/fleet/certificate-status.ts';
import { listRoutes } from '../../../model/fleet/listed-routes.ts';
import { DEFAULT_ROOTS } from '../../../model/fleet/records.ts';
import { mayHaveRoutes } from '../../../model/fleet/route-status.ts';
import type { ProblemRecords } from '../../../model/problems/sources.ts';
import { SUBSCRIBERS_PREFIX } from '../../../model/releases/report.ts';
import { parseReport } from '../../../model/releases/subscribers.ts';
import { PUBLISHED_PREFIX } from '../../../model/renderer-report.ts';
import { listEntries, readIfPermitted } from '../../../model/store.ts';
import { TRAFFIC_PREFIX } from '../../../model/traffic/prefix.ts';
import type { Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { warnPartialResult } from '../../queries/own-permissions.ts';
import { ReadableStore } from '../../queries/readable-store.ts';
import { formatNameList } from '../services/format.ts';
import {
  buildView,
  type FleetReadScope,
  type FleetView,
  readFleet,
  readSources,
  warnIfFilesUnreadable,
  warnPermissionDenied,
  wasRead,
} from '../services/read-fleet.ts';
import { listFiles, toRouteRecords } from '../services/read-routes.ts';
import { type ReadableTraffic, readTraffic } from '../services/read-traffic.ts';
import { STATUS_SOURCES } from '../services/show.ts';
import { readRollouts } from './rollout-checks.ts';

export async function readProblemSources(
  context: Context,
  service: string | undefined,
): Promise<{ view: FleetView; sources: ProblemRecords }> {
  const view = await readView(context, service);
  const { groups, coverage } = await readRollouts(context);
  if (coverage === 'none') warnPermissionDenied(context, [SUBSCRIBERS_PREFIX]);
  if (coverage === 'some' && !groups.some(({ group }) => group === service)) warnPartialResult(context, 'rollouts');
  const traffic = await readTraffic(context, service);
  if (traffic.isDenied || !wasRead(view, PUBLISHED_PREFIX)) warnIfRoutesUnknown(context, view, traffic, service);
  const store = new ReadableStore(context);
  const entries = (await readIfPermitted(store, listEntries(store, SUBSCRIBERS_PREFIX))) ?? [];
  const sources: ProblemRecords = {
    records: view.records,
    roots: DEFAULT_ROOTS,
    traffic,
    groups,
    reports: entries.flatMap((entry) => parseReport(entry) ?? []),
    wasRead: (prefix) => wasRead(view, prefix),
    nowMs: Date.now(),
  };
  return { view, sources };
}

/** Reads the other services only if they matter: they may claim its routes, or show that an agent was replaced. */
async function readView(context: Context, name: string | undefined): Promise<FleetView> {
  const optional = ['instances', ...STATUS_SOURCES.filter((source) => source !== 'failures')] as const;
  const view = await readFleet(context, {
    services: name === undefined ? name : [name],
    required: ['failures'],
    optional,
  });
  warnIfFilesUnreadable(context, view);
  if (name === undefined) return view;
  const service = view.services.find((each) => each.name === name) ?? { name, instances: [] };
  if (!mayHaveRoutes(service, listFiles(view)) && view.nodes.every(({ state }) => state !== 'unreachable')) return view;
  const scope: FleetReadScope = { required: [], optional: ['failures', ...optional] };
  return buildView(await readSources(context, scope), scope);
}

function warnIfRoutesUnknown(context: Context, view: FleetView, traffic: ReadableTraffic, service?: string): void {
  const routes = listRoutes(toRouteRecords(view, traffic), service);
  if (traffic.isDenied && routes.length > 0) warnPermissionDenied(context, [TRAFFIC_PREFIX]);
  const hosts = new Set(
    routes.flatMap(({ route, isCertificateUnknown }) => (isCertificateUnknown ? extractHost(route) : [])),
  );
  if (hosts.size > 0)
    context.warn(sanitizeForTerminal(`Warning: the certificate state of ${formatNameList([...hosts])} is unknown`));
}
