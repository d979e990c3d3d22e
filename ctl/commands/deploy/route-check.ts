/** Finds the routes of new containers that the load balancers do not serve. */
import { listRoutes } from '../../../model/fleet/listed-routes.ts';
import { isRouteProblem } from '../../../model/fleet/route-status.ts';
import type { Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { readFleet } from '../services/read-fleet.ts';
import { toRouteRecords } from '../services/read-routes.ts';
import { readTraffic } from '../services/read-traffic.ts';
import { STATUS_SOURCES } from '../services/show.ts';

const FOREIGN_REASON = /^the route (?:belongs to|is served by) /;

/** One line for each route and reason. */
export interface RouteFaults {
  readonly broken: ReadonlySet<string>;
  /** Each has the number of instances, so that it changes if the new containers declare the route too. */
  readonly foreign: ReadonlySet<string>;
}

export async function readRouteFaults(context: Context, services: readonly string[]): Promise<RouteFaults> {
  const [broken, foreign] = [new Set<string>(), new Set<string>()];
  const view = await readFleet(context, { required: ['instances'], optional: STATUS_SOURCES, isQuiet: true });
  for (const service of services) {
    const routes = listRoutes(toRouteRecords(view, await readTraffic(context, service)), service);
    for (const { route, total, outcomes } of routes) {
      for (const { state, reasons } of outcomes) {
        for (const reason of reasons) {
          if (FOREIGN_REASON.test(reason)) foreign.add(`${route} (instances: ${total}): ${reason}`);
          else if (isRouteProblem(state) && state !== 'conflict') broken.add(`${route}: ${reason}`);
        }
      }
    }
  }
  return { broken, foreign };
}

/** Returns '' if `after` has no new line. */
export const formatNewFaults = (before: ReadonlySet<string>, after: ReadonlySet<string>): string =>
  [...after.difference(before)].map((line) => `\n  ${sanitizeForTerminal(line)}`).join('');
