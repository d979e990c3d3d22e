/** `route move`. */
import { moveOwner } from '../../../client/kv/route-owners.ts';
import { shell } from '../../../core/util/shell-words.ts';
import type { RouteStatus } from '../../../model/fleet/route-status.ts';
import { buildTraffic } from '../../../model/fleet/traffic.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { formatRouteKey, parseRoute, parseRouteOrPlaceholder } from '../../../model/routes/route.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { printText, sanitizeForTerminal } from '../../output/columns.ts';
import { checkNames, formatNameList, isJson, quote } from './format.ts';
import { type FleetView, readFleet } from './read-fleet.ts';
import { listRoutes } from '../../../model/fleet/listed-routes.ts';
import { toRouteRecords } from './read-routes.ts';
import { STATUS_SOURCES } from './show.ts';

export async function moveRoute(context: Context, text: string, service: string, isForced: boolean): Promise<void> {
  const json = isJson(context);
  checkNames(service);
  const parsed = parseRoute(text);
  if (parsed instanceof InvalidRecord)
    throw new CommandError(`invalid route ${quote(text)}: ${parsed.reason}`, Exit.BAD_ARGUMENTS);
  const route = formatRouteKey(parsed);
  const view = await readFleet(context, { required: ['instances'], optional: STATUS_SOURCES });
  const statuses = listRoutes(toRouteRecords(view, buildTraffic([]))).filter((status) => {
    const declared = parseRouteOrPlaceholder(status.route);
    return declared !== undefined && formatRouteKey(declared) === route;
  });
  const { followers, others } = groupBalancers(view);
  const obstacle =
    findObstacle(statuses, service, isForced) ??
    (followers.length === 0 && others.length > 0 ? describeNonFollowers(others) : undefined);
  if (obstacle !== undefined) throw new CommandError(sanitizeForTerminal(`cannot move ${route}: ${obstacle}`));
  const moved = await moveOwner(context.client, route, service, context.call);
  if (moved === undefined) throw new CommandError(`cannot move ${route}: its owner keeps changing; try again`);
  const { previous } = moved;
  if (others.length > 0) context.warn(`Warning: ${sanitizeForTerminal(describeNonFollowers(others))}`);
  if (json) context.print(JSON.stringify({ route, service, previous }));
  else if (previous === service) printText(context, `${route} already belongs to ${service}.`);
  else {
    printText(context, `${route} now belongs to ${service}${previous === undefined ? '' : ` instead of ${previous}`}.`);
    printText(context, shell`To check that the load balancers serve it, run: rosterctl route list ${[service]}`);
  }
}

function findObstacle(statuses: readonly RouteStatus[], service: string, isForced: boolean): string | undefined {
  if (statuses.length === 0) return 'no service declares this route; to see the routes, run: rosterctl route list';
  const own = statuses.filter((status) => status.service === service && status.total > 0);
  if (own.length === 0) return `no instance of ${quote(service)} declares this route`;
  const outcomes = own.flatMap((status) => status.outcomes);
  if (outcomes.every(({ state }) => state === 'rejected' || state === 'invalid'))
    return `the declaration of ${quote(service)} cannot be served: ${outcomes[0]?.reasons[0]}`;
  const isServing = ({ healthy, held }: RouteStatus): boolean => healthy + held > 0;
  if (isForced || own.some(isServing) || !statuses.some(isServing)) return undefined;
  return `${quote(service)} has no healthy instance, so the route would answer 503; to move it anyway, add --force`;
}

/** Splits the reporting load balancers by whether they read the owner records. */
function groupBalancers({ records }: FleetView): { followers: string[]; others: string[] } {
  const list = (readsOwners: boolean): string[] =>
    records.flatMap((part) =>
      part.kind === 'file' && part.record?.routing && (part.record.routing.readsOwners ?? false) === readsOwners
        ? part.node
        : [],
    );
  return { followers: list(true), others: [...new Set(list(false))] };
}

const describeNonFollowers = (nodes: readonly string[]): string =>
  `route owners are not read on ${formatNameList(nodes)}; upgrade the renderer, and check its permissions with rosterctl doctor`;
