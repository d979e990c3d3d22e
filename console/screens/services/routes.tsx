/** Lists the routes that a service declares, with what the renderers make of them. */

import type { JSX } from 'preact';
import type { RouteStatus } from '../../../model/fleet/route-status.ts';
import { CertificateBadge, CertificateReasons } from '../../fleet/certificate-state.tsx';
import type { Service } from '../../fleet/services.ts';
import { escapeInvisible } from '../../store/bytes.ts';
import { t } from '../../text/text.ts';
import { OutcomeBadge } from './route-badge.tsx';
import { findCertificate, listServiceRoutes } from './route-statuses.ts';

/** Maximum number of routes to list. */
const SHOWN_ROUTES_MAX = 64;

export function Routes({ name, service }: { name: string; service: Service | undefined }): JSX.Element | null {
  const routes = listServiceRoutes(name, service);
  if (routes.length === 0) return null;
  return (
    <section class="part" aria-label={t('Routes')}>
      <h2>{t('Routes')}</h2>
      <ul class="uses routes">
        {routes.slice(0, SHOWN_ROUTES_MAX).map((status) => (
          <Row key={status.route} status={status} />
        ))}
      </ul>
      {routes.length > SHOWN_ROUTES_MAX ? (
        <p class="soft">{t('and {n} more', { n: routes.length - SHOWN_ROUTES_MAX })}</p>
      ) : null}
    </section>
  );
}

function Row({ status: { route, healthy, total, outcomes } }: { status: RouteStatus }): JSX.Element {
  const certificate = findCertificate.value(route);
  return (
    <li>
      <code>{escapeInvisible(route)}</code>
      <span>{t('{n}/{all} healthy', { n: healthy, all: total })}</span>
      <div>
        {outcomes.map((outcome) => (
          <OutcomeBadge key={outcome.state} outcome={outcome} />
        ))}
        {certificate === undefined ? null : <CertificateBadge status={certificate} />}
      </div>
      {outcomes
        .flatMap(({ reasons }) => reasons)
        .map((reason) => (
          <p key={reason}>{escapeInvisible(reason)}</p>
        ))}
      {certificate === undefined ? null : <CertificateReasons status={certificate} />}
    </li>
  );
}
