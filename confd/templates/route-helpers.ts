/** `routes` and `certificates` for Handlebars templates. */
import { GoCallError } from '../../lib/go-template/errors.ts';
import { getRenderBudget } from './render-budget.ts';
import { countRouteSteps, type RouteSource } from './sources/routes.ts';
import { createEmptyRecord, HelperError } from './text-helpers.ts';

function readRoutes<T>(name: string, source: RouteSource | undefined, run: (source: RouteSource) => T): T {
  if (source === undefined) throw new HelperError(`${name}: routes are not available here`);
  try {
    return run(source);
  } catch (error) {
    throw error instanceof GoCallError ? new HelperError(`${name}: ${error.message}`) : error;
  }
}

function toContext(data: unknown): unknown {
  if (Array.isArray(data)) return data.map(toContext);
  if (typeof data !== 'object' || data === null) return data;
  const record = createEmptyRecord();
  for (const name of Object.keys(data)) record[name] = toContext((data as Record<string, unknown>)[name]);
  return record;
}

export function listSites(source: RouteSource | undefined): unknown {
  const sites = readRoutes('routes', source, (routes) => routes.sites());
  getRenderBudget().spend(countRouteSteps(sites));
  return toContext(sites);
}

export function findCertificates(source: RouteSource | undefined): unknown {
  return toContext(readRoutes('certificates', source, (routes) => routes.certificates()) ?? false);
}
