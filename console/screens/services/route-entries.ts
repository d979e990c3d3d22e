/** Prepares routes for the list of all routes: sorted with problems first, and searchable. */

import { computed } from '@preact/signals';
import type { CertificateStatus } from '../../../model/fleet/certificate-status.ts';
import { type JudgedRoute, listShownOutcomes } from '../../../model/fleet/route-findings.ts';
import { ROUTE_STATE_LABELS, type RouteState } from '../../../model/fleet/route-status.ts';
import { answerUrl, isSelected, type UrlAnswers } from '../../../model/fleet/url-answers.ts';
import { parseRequestUrl, type RouteRequest } from '../../../model/routes/match.ts';
import { isWithinPath, parseRouteOrPlaceholder, type Route, toWildcard } from '../../../model/routes/route.ts';
import { getCertificateColor, getCertificateLabel } from '../../fleet/certificate-state.tsx';
import { t } from '../../text/text.ts';
import { labelFindings } from './findings.tsx';
import { ROUTE_BADGES } from './route-badge.tsx';
import { allRoutes, collectSources, findCertificate } from './route-statuses.ts';
import { matchesRoute, parseSearchTerms } from './search-terms.ts';

/** In list order. All but `unknown` are badge colors. */
const SEVERITIES = ['bad', 'warn', 'unknown', '', 'good'] as const;

export interface RouteEntry {
  readonly status: JudgedRoute;
  readonly parsed: Route | undefined;
  readonly certificate: CertificateStatus | undefined;
  /** That of the worst outcome or finding, or of the certificate. */
  readonly severity: (typeof SEVERITIES)[number];
  readonly searchText: string;
}

/** Undefined while loading. */
export const routeEntries = computed((): RouteEntry[] | undefined =>
  allRoutes.value?.map(createEntry).sort((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity)),
);

export const needsAttention = ({ severity }: RouteEntry): boolean => severity === 'bad' || severity === 'warn';

const getSeverity = (state: RouteState): string => (state === 'unknown' ? state : ROUTE_BADGES[state][2]);

function createEntry(status: JudgedRoute): RouteEntry {
  const { route, service, held, findings } = status;
  const outcomes = listShownOutcomes(status);
  const labels = outcomes.flatMap(({ state, renderers }) => [
    t(ROUTE_BADGES[state][1]),
    ROUTE_STATE_LABELS[state],
    ...renderers,
  ]);
  if (held > 0) labels.push(t('{n} held', { n: held }));
  const severities = outcomes.map(({ state }) => getSeverity(state));
  const failure = labelFindings(findings);
  if (failure !== undefined) {
    labels.push(failure.label, 'failing');
    severities.push(failure.color);
  }
  const certificate = findCertificate.value(route);
  if (certificate !== undefined) {
    labels.push(getCertificateLabel(certificate.state));
    severities.push(getCertificateColor(certificate.state));
  }
  return {
    status,
    certificate,
    parsed: parseRouteOrPlaceholder(route),
    severity: SEVERITIES.find((each) => severities.includes(each)) ?? '',
    searchText: [route, service, ...labels].join('\n').toLowerCase(),
  };
}

export interface RouteSearch {
  /** Set if the query is a URL, or a host that has routes. */
  readonly url?: { readonly request: RouteRequest; readonly found: UrlAnswers };
  /** Those that receive the URL come first. */
  readonly entries: readonly RouteEntry[];
}

/** A URL finds only the routes that cover it. A host also finds its other routes, and those that contain its text. */
export function searchRoutes(entries: readonly RouteEntry[], query: string): RouteSearch {
  const text = query.trim();
  const isUrl = text.includes('/');
  const request = isUrl || text.includes('.') ? parseRequestUrl(text) : undefined;
  if (request === undefined) return { entries: findWords(entries, query) };
  const rank = ({ parsed }: RouteEntry): number =>
    [request.host, toWildcard(request.host), ''].indexOf(parsed?.host ?? '/');
  const covers = (entry: RouteEntry): boolean => rank(entry) !== -1 && isWithinPath(entry.parsed!.path, request.path);
  // A bare word may be the start of any name.
  if (!isUrl && !entries.some((entry) => rank(entry) !== -1 && entry.parsed?.host !== ''))
    return { entries: findWords(entries, query) };
  const found = answerUrl(collectSources(), request);
  const related = entries
    .filter((entry) => covers(entry) || (!isUrl && rank(entry) !== -1))
    .sort((a, b) => rank(a) - rank(b) || b.parsed!.path.length - a.parsed!.path.length);
  const selected = related.filter(({ status }) => isSelected(found, status));
  const all = new Set([...selected, ...related, ...(isUrl ? [] : findWords(entries, query))]);
  return { url: { request, found }, entries: [...all] };
}

/** Every word must match, in any order. */
function findWords(entries: readonly RouteEntry[], query: string): RouteEntry[] {
  const terms = parseSearchTerms(query);
  return entries.filter(({ searchText, parsed }) => terms.every((term) => matchesRoute(term, searchText, parsed)));
}
