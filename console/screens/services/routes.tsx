/** Lists the routes that a service declares, with what the renderers make of them. */
import type { JSX } from 'preact';
import { DEFAULT_ROOTS } from '../../../model/fleet/records.ts';
import {
  buildRouteStatuses,
  mayHaveRoutes,
  type RouteOutcome,
  type RouteState,
  type RouteStatus,
} from '../../../model/fleet/route-status.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { Icon, type Shape } from '../../components/icon.tsx';
import { mirror, nodes, parseRecord, roots, type Service, services } from '../../fleet/services.ts';
import { escapeInvisible } from '../../store/bytes.ts';
import type { Mirror } from '../../store/mirror.ts';
import { mirror as reports, templates } from '../../store/templates.ts';
import { formatList, t } from '../../text/text.ts';

/** Maximum number of routes to list. */
const SHOWN_ROUTES_MAX = 64;

/** These labels are passed to `t`, which looks up translations by value. */
const ROUTE_BADGES: Readonly<Record<RouteState, readonly [Shape, string, string]>> = {
  active: ['check', 'Active', 'good'],
  unavailable: ['fail', 'No healthy instances (503)', 'bad'],
  retained: ['behind', 'Retained (503)', 'warn'],
  conflict: ['fail', 'Route conflict', 'bad'],
  rejected: ['fail', 'Route rejected', 'bad'],
  partial: ['fail', 'Instances rejected', 'warn'],
  invalid: ['fail', 'Invalid', 'bad'],
  limit: ['fail', 'Over the limit', 'bad'],
  unreported: ['wait', 'No renderer', ''],
  failed: ['fail', 'Update failed', 'bad'],
  pending: ['wait', 'Pending', ''],
  unserved: ['fail', 'Not served', 'bad'],
  refused: ['fail', 'Refused (503)', 'bad'],
  unsupported: ['fail', 'Options not supported', 'bad'],
  unconfirmed: ['wait', 'Reload not confirmed', ''],
  unknown: ['wait', 'Status unknown', 'warn'],
};

const isComplete = ({ state, isPartial }: Mirror): boolean => state.value === 'ready' && !isPartial;

function listRoutes(name: string, service: Service | undefined): RouteStatus[] {
  const files = templates.value.map(({ node, report }) => ({ node, record: report }));
  if (reports.state.value === 'reading' || !mayHaveRoutes(service ?? { name, instances: [] }, files)) return [];
  const records = [...mirror.pairs.value.values()].flatMap((pair) => {
    const part = parseRecord(pair);
    if (part?.kind !== 'instance' || part.record instanceof InvalidRecord) return [];
    return { ...part.record, created: pair.createRevision };
  });
  const hasAllServices = isComplete(mirror) && DEFAULT_ROOTS.every((root) => roots.value.includes(root));
  const fleet = { services: services.value, nodes: nodes.value };
  return buildRouteStatuses({ ...fleet, records, files, hasAllServices, hasAllFiles: isComplete(reports) }, name);
}

export function Routes({ name, service }: { name: string; service: Service | undefined }): JSX.Element | null {
  const routes = listRoutes(name, service);
  if (routes.length === 0) return null;
  return (
    <section class="part" aria-label={t('Routes')}>
      <h2>{t('Routes')}</h2>
      <ul class="uses routes">
        {routes.slice(0, SHOWN_ROUTES_MAX).map(({ route, healthy, total, outcomes }) => (
          <li key={route}>
            <code>{escapeInvisible(route)}</code>
            <span>{t('{n}/{all} healthy', { n: healthy, all: total })}</span>
            <div>
              {outcomes.map((outcome) => (
                <OutcomeBadge key={outcome.state} outcome={outcome} />
              ))}
            </div>
            {outcomes
              .flatMap(({ reasons }) => reasons)
              .map((reason) => (
                <p key={reason}>{escapeInvisible(reason)}</p>
              ))}
          </li>
        ))}
      </ul>
      {routes.length > SHOWN_ROUTES_MAX ? (
        <p class="soft">{t('and {n} more', { n: routes.length - SHOWN_ROUTES_MAX })}</p>
      ) : null}
    </section>
  );
}

function OutcomeBadge({ outcome: { state, renderers } }: { outcome: RouteOutcome }): JSX.Element {
  const [shape, label, color] = ROUTE_BADGES[state];
  const hosts = escapeInvisible(formatList(renderers));
  return (
    <span class={`state ${color}`}>
      <Icon shape={shape} />
      {renderers.length === 0 ? t(label) : t('{status} on {hosts}', { status: t(label), hosts })}
    </span>
  );
}
