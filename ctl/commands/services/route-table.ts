/** Prints routes for `route list` and `service get`. */
import { isCertificateProblem } from '../../../model/certificate-report.ts';
import { labelCertificateState } from '../../../model/fleet/certificate-status.ts';
import { listShownOutcomes } from '../../../model/fleet/route-findings.ts';
import {
  isRouteProblem,
  ROUTE_STATE_LABELS,
  adaptLabel,
  type RouteOutcome,
  type RouteStatus,
} from '../../../model/fleet/route-status.ts';
import { listFailing } from '../../../model/fleet/traffic.ts';
import { describeFinding } from '../../../model/traffic/finding-text.ts';
import type { Context } from '../../context/context.ts';
import { type Column, getTerminalWidth, printColumns, printText } from '../../output/columns.ts';
import { certificateToJson } from './certificate-format.ts';
import { formatNameList, formatQuantity, quote } from './format.ts';
import { explainUnknownRates, RATE_COLUMNS } from './rate-columns.ts';
import type { RatedRoute } from './read-routes.ts';
import { findingToJson } from './read-traffic.ts';

/** The width that the gaps, HEALTHY and a wrapped STATUS need. */
const RESERVED_WIDTH = 35;
const RATE_WIDTH = 7;
const NAMES_WIDTH_MIN = 30;
const ELLIPSIS = '...';

/** Quotes an invalid route, which may be empty or contain spaces. */
export const formatRouteText = ({ route, outcomes }: RouteStatus): string =>
  outcomes.some(({ state }) => state === 'invalid') ? quote(route) : route;

export const describeOutcome = ({ state, renderers }: RouteOutcome): string =>
  ROUTE_STATE_LABELS[state] + (renderers.length === 0 ? '' : ` on ${formatNameList(renderers)}`);

function summarizeRoute({ route, outcomes, held }: RouteStatus): string {
  return [
    ...outcomes.map((outcome) => adaptLabel(describeOutcome(outcome), route)),
    ...(held > 0 ? [`${held} held`] : []),
  ].join('; ');
}

function labelCertificate({ certificate, isCertificateUnknown, outcomes }: RatedRoute): string | undefined {
  if (isCertificateUnknown && outcomes.some(({ state }) => state !== 'unknown')) return 'certificate unknown';
  if (certificate === undefined) return undefined;
  const isShown = isCertificateProblem(certificate.state) || certificate.state === 'pending';
  return isShown ? `certificate ${labelCertificateState(certificate)}` : undefined;
}

function labelRoute(route: RatedRoute): string {
  const { routes, instances } = listFailing(route.findings);
  const traffic =
    routes.length > 0 ? 'failing' : instances.length > 0 && `${formatQuantity(instances.length, 'instance')} failing`;
  const shown = { ...route, outcomes: listShownOutcomes(route) };
  return [summarizeRoute(shown), traffic, labelCertificate(route)].filter(Boolean).join('; ');
}

/** Keeps both ends, because routes often differ only in their paths. */
function shorten(text: string, width: number): string {
  if (text.length <= width) return text;
  const head = Math.ceil((width - ELLIPSIS.length) / 2);
  return `${text.slice(0, head)}${ELLIPSIS}${text.slice(head + ELLIPSIS.length - width)}`;
}

/** One long route would widen every row, so a terminal shows it shortened, and in full below the table. */
export function printRoutes(context: Context, routes: readonly RatedRoute[]): void {
  const rateColumns = routes.some(({ rates }) => rates) ? RATE_COLUMNS : [];
  const width = Math.max(getTerminalWidth(context) - RESERVED_WIDTH - rateColumns.length * RATE_WIDTH, NAMES_WIDTH_MIN);
  const measure = (cell: (route: RouteStatus) => string) =>
    routes.reduce((max, each) => Math.max(max, cell(each).length), 0);
  const longestService = Math.max(
    measure(({ service }) => service),
    'SERVICE'.length,
  );
  const serviceWidth = Math.min(longestService, Math.max(Math.floor(width / 3), width - measure(formatRouteText)));
  const routeWidth = width - serviceWidth;
  const columns: Column<RatedRoute>[] = [
    { title: 'ROUTE', cell: (route) => shorten(formatRouteText(route), routeWidth) },
    { title: 'SERVICE', cell: ({ service }) => shorten(service, serviceWidth) },
    { title: 'HEALTHY', cell: ({ healthy, total }) => `${healthy}/${total}` },
    ...rateColumns,
    { title: 'STATUS', cell: labelRoute },
  ];
  printColumns(context, columns, routes);
  const notes = routes.flatMap((route) => {
    const subject = `${formatRouteText(route)} (${route.service})`;
    const problems = route.outcomes.flatMap(({ state, reasons }) => (isRouteProblem(state) ? reasons : []));
    if (route.outage !== undefined) problems.push(`no instance is in use: ${route.outage}`);
    problems.push(...route.findings.map((finding) => `on ${finding.node}, ${describeFinding(finding)}`));
    const isShortened = formatRouteText(route).length > routeWidth || route.service.length > serviceWidth;
    if (problems.length > 0) return problems.map((reason) => `${subject}: ${reason}`);
    return isShortened ? `${subject}: ${summarizeRoute(route)}` : [];
  });
  // A renderer's trouble affects many routes alike.
  const rendererNotes = routes
    .flatMap(({ outcomes }) => outcomes.filter(({ state }) => !isRouteProblem(state)))
    .flatMap(({ state, reasons }) =>
      reasons.map((reason) => (state === 'unreported' ? reason : `${ROUTE_STATE_LABELS[state]}: ${reason}`)),
    );
  rendererNotes.push(...explainUnknownRates(routes));
  if (routes.some(labelCertificate))
    rendererNotes.push('For details on the certificates, run: rosterctl certificate list');
  if (notes.length + rendererNotes.length > 0) context.print('');
  for (const note of new Set([...notes, ...rendererNotes])) printText(context, note);
}

export function routeToJson(status: RatedRoute): object {
  const { route, service, healthy, total, held, outage, outcomes } = status;
  const certificate = status.certificate && certificateToJson(status.certificate);
  const findings = status.findings.length === 0 ? undefined : status.findings.map(findingToJson);
  return {
    route,
    service,
    healthy,
    total,
    held,
    status: summarizeRoute(status),
    outage,
    outcomes,
    certificate,
    isCertificateUnknown: status.isCertificateUnknown || undefined,
    findings,
    traffic: status.rates,
  };
}
