/** The searchable list of all routes. */
import type { JSX } from 'preact';
import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { sourcesWarning } from '../../fleet/coverage.ts';
import { explainUnknownFindings } from '../../fleet/traffic.ts';
import { explainUnknownFiles, explainUnknownServices } from '../../fleet/unknown.ts';
import { navigate, route } from '../../routing/route.ts';
import { formatList, pluralize, t } from '../../text/text.ts';
import { needsAttention, type RouteEntry, routeEntries, searchRoutes } from './route-entries.ts';
import { hasAllRoutes, omittedRoots } from './route-statuses.ts';
import { RouteTable } from './route-table.tsx';
import { UrlAnswerPanel } from './url-answer.tsx';
import { buildRoutesHref, ViewSwitch } from './view-switch.tsx';

/** Keeps typing and live updates fast. The search still covers all routes. */
const SHOWN_ROUTES_MAX = 100;

export function RouteList(): JSX.Element {
  const linked = route.value.query.get('find') ?? '';
  // The URL updates asynchronously, which is too late for a controlled input.
  const [query, setQuery] = useState(linked);
  useLayoutEffect(() => setQuery(linked), [linked]);
  const all = routeEntries.value;
  return (
    <main id="main" class="pad route-list" aria-busy={all === undefined}>
      <div class="top">
        <ViewSwitch current="routes" />
        <input
          class="field"
          type="search"
          value={query}
          placeholder={t('Host, URL, option, service or status')}
          aria-label={t('Search routes')}
          onInput={({ currentTarget: { value } }) => {
            setQuery(value);
            navigate(buildRoutesHref(value), true);
          }}
        />
      </div>
      {all === undefined ? (
        <p class="part soft">{t('Loading…')}</p>
      ) : all.length === 0 ? (
        <EmptyState />
      ) : (
        <Results all={all} query={query} />
      )}
    </main>
  );
}

function Results({ all, query }: { all: readonly RouteEntry[]; query: string }): JSX.Element {
  const { url, entries: found } = useMemo(() => searchRoutes(all, query), [all, query]);
  const unknown = explainUnknownFindings(all.map(({ status }) => status.service));
  return (
    <>
      <p class="route-summary soft" role="status">
        {summarize(all, query.trim() === '' ? undefined : found.length)}
        {found.length > SHOWN_ROUTES_MAX ? (
          <span>{t('Showing the first {n} routes. Search to find the others.', { n: SHOWN_ROUTES_MAX })}</span>
        ) : null}
      </p>
      {hasAllRoutes.value ? null : (
        <p class="route-summary warn">
          {t('Some routes may be missing.')} {explainOmittedRoots() ?? sourcesWarning.value}
        </p>
      )}
      {unknown === '' ? null : <p class="route-summary warn">{unknown}</p>}
      {url === undefined ? null : <UrlAnswerPanel {...url} />}
      {found.length === 0 ? (
        <p class="part soft">{t('No matching routes.')}</p>
      ) : (
        <RouteTable entries={found.slice(0, SHOWN_ROUTES_MAX)} answers={url?.found} />
      )}
    </>
  );
}

function summarize(all: readonly RouteEntry[], matches: number | undefined): string {
  const problems = all.filter(needsAttention).length;
  const unknown = all.filter(({ severity }) => severity === 'unknown').length;
  return [
    pluralize(all.length, '{n} route', '{n} routes'),
    ...(problems === 0 ? [] : [pluralize(problems, '{n} needs attention', '{n} need attention')]),
    ...(unknown === 0 ? [] : [t('{n} with unknown status', { n: unknown })]),
    ...(matches === undefined ? [] : [pluralize(matches, '{n} match', '{n} matches')]),
  ].join(t(', '));
}

function EmptyState(): JSX.Element {
  if (!hasAllRoutes.value) {
    return (
      <p class="part warn">
        {t('Routes are unknown.')} {explainOmittedRoots() ?? explainUnknownServices() ?? explainUnknownFiles()}
      </p>
    );
  }
  return (
    <p class="part soft">
      {t(
        'No routes yet. A route sends the requests for a host or path to a service. To declare one, add a label to a container:',
      )}{' '}
      <code>roster.route=shop.example.com</code>
    </p>
  );
}

function explainOmittedRoots(): string | undefined {
  if (omittedRoots.value.length === 0) return undefined;
  return t('The console’s service prefixes do not include {prefixes}.', { prefixes: formatList(omittedRoots.value) });
}
