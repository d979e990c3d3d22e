/** The `route` command. */
import type { Command } from 'commander';
import { shell } from '../../../core/util/shell-words.ts';
import { findTeamProblems } from '../../../model/fleet/node-problems.ts';
import type { RouteStatus } from '../../../model/fleet/route-status.ts';
import { answerUrl, isSelected } from '../../../model/fleet/url-answers.ts';
import { parseRequestUrl } from '../../../model/routes/match.ts';
import { TRAFFIC_PREFIX } from '../../../model/traffic/prefix.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { printText, sanitizeForTerminal } from '../../output/columns.ts';
import { checkNames, formatNameList, isJson, quote } from './format.ts';
import { moveRoute } from './move-route.ts';
import {
  type FleetView,
  findService,
  readFleet,
  warnIfFilesUnreadable,
  warnPermissionDenied,
  wasRead,
} from './read-fleet.ts';
import { addRates } from './read-rates.ts';
import { listRoutes, toRouteSources } from '../../../model/fleet/listed-routes.ts';
import { toRouteRecords } from './read-routes.ts';
import { readTraffic } from './read-traffic.ts';
import { printRoutes, routeToJson } from './route-table.ts';
import { printUrlAnswers, URL_DOUBTS } from './route-url.ts';
import { STATUS_SOURCES } from './show.ts';

export function addRouteCommand(program: Command, context: Context): void {
  const route = program.command('route').description('Lists the routes that services declare, and moves them');
  route
    .command('list [service|url]')
    .description('Lists routes with their services and status, or says who receives a URL')
    .option('--traffic', "add each route's request rate, error rate and latency over the last minute")
    .addHelpText(
      'after',
      "\nA route is active only if a renderer's report confirms it.\nRenderers are named where they disagree. A retained route answers 503 for an\nhour after its last instance has left. The status also shows whether the host's\ncertificate is pending or has a problem. Exits with code 0 whatever the status.\n\nWith a URL, shows the route and the instances that receive it.\n\nExamples:\n  $ rosterctl route list shop\n  $ rosterctl route list https://shop.example.com/api/users",
    )
    .action((subject: string | undefined, { traffic = false }: { traffic?: boolean }) =>
      subject?.includes('/') ? showUrl(context, subject, traffic) : showRoutes(context, subject, traffic),
    );
  route
    .command('move <route> <service>')
    .description('Gives a route to another service that declares it')
    .option('--force', 'move the route even if the service has no healthy instance')
    .addHelpText(
      'after',
      '\nA route stays with its owner until you move it, or until the owner has not\ndeclared it for an hour. The route is a host and path; its options are ignored.\n\nExample:\n  $ rosterctl route move shop.example.com shop-v2',
    )
    .action((text: string, service: string, { force = false }: { force?: boolean }) =>
      moveRoute(context, text, service, force),
    );
}

async function showRoutes(context: Context, service: string | undefined, withRates: boolean): Promise<void> {
  const json = isJson(context);
  checkNames(service);
  const view = await readFleet(context, { required: ['instances'], optional: STATUS_SOURCES });
  const traffic = await readTraffic(context, service);
  if (traffic.verdicts.length === 0) warnIfFilesUnreadable(context, view);
  const listed = listRoutes(toRouteRecords(view, traffic), service);
  const routes = withRates ? await addRates(context, { view, traffic, service }, listed) : listed;
  if (traffic.isDenied && routes.length > 0) warnPermissionDenied(context, [TRAFFIC_PREFIX]);
  warnIfUnregistered(context, view, service);
  if (service !== undefined && routes.length === 0) await requireService(context, view, service);
  const isPartial = warnIfHeld(context, view, routes, service);
  if (json) context.print(JSON.stringify(routes.map(routeToJson)));
  else if (routes.length > 0) printRoutes(context, routes);
  else
    printText(
      context,
      `No routes ${isPartial ? 'are known' : 'found'}${service === undefined ? '' : ` for ${quote(service)}`}.`,
    );
}

/** A service's name may look like a host, so a URL needs a slash. */
async function requireService(context: Context, view: FleetView, name: string): Promise<void> {
  try {
    await findService(context, view, name, {});
  } catch (error) {
    if (error instanceof CommandError && name.includes('.') && parseRequestUrl(name) !== undefined)
      error.hint = shell`to look up a URL, run: rosterctl route list ${[`${name}/`]}`;
    throw error;
  }
}

async function showUrl(context: Context, url: string, withRates: boolean): Promise<void> {
  const json = isJson(context);
  const request = parseRequestUrl(url);
  if (request === undefined) {
    const message = `${quote(url)} is not a URL; write it as https://HOST/PATH or HOST/PATH`;
    throw new CommandError(message, Exit.BAD_ARGUMENTS);
  }
  const view = await readFleet(context, { required: ['instances'], optional: STATUS_SOURCES });
  const traffic = await readTraffic(context);
  const records = toRouteRecords(view, traffic);
  const found = answerUrl(toRouteSources(records), request);
  const all = listRoutes(records);
  const selected = all.filter((route) => isSelected(found, route));
  const routes = withRates ? await addRates(context, { view, traffic }, selected) : selected;
  if (found.doubt !== undefined) context.warn(`Warning: ${URL_DOUBTS[found.doubt]}`);
  const isPartial = warnIfHeld(context, view, all, undefined);
  if (json) {
    const { answers, doubt } = found;
    const summary = { ...request, answers, doubt: doubt && URL_DOUBTS[doubt] };
    return context.print(JSON.stringify({ ...summary, routes: routes.map(routeToJson) }));
  }
  printUrlAnswers(context, request, found, isPartial);
  if (routes.length === 0) return;
  context.print('');
  printRoutes(context, routes);
}

/** A route that applies to no port is in no instance record, so only its agent's node record mentions it. */
function warnIfUnregistered(context: Context, view: FleetView, only: string | undefined): void {
  for (const node of view.nodes) {
    for (const { route, subject, reason, services } of findTeamProblems(node, (prefix) => wasRead(view, prefix))) {
      if (route === undefined || (only !== undefined && !services.includes(only))) continue;
      const text = `route ${quote(route)} of ${subject} on ${node.name} is not registered: ${reason}`;
      context.warn(`Warning: ${sanitizeForTerminal(text)}`);
    }
  }
}

/** Only a renderer still knows the routes of an expired instance, and its report is limited. Returns whether routes may be missing. */
function warnIfHeld(
  context: Context,
  view: FleetView,
  routes: readonly RouteStatus[],
  only: string | undefined,
): boolean {
  const listed = new Set(routes.map(({ service }) => service));
  const names = view.services
    .filter(
      ({ name, instances }) =>
        name === (only ?? name) && !listed.has(name) && instances.some(({ state }) => state === 'held'),
    )
    .map(({ name }) => name);
  if (names.length > 0)
    context.warn(`Warning: the held instances of ${formatNameList(names)} may have routes that are not listed`);
  return names.length > 0;
}
