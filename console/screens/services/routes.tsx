/** Lists the routes that a service declares, with what the renderers make of them. */

import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import type { JSX } from 'preact';
import { type JudgedRoute, listShownOutcomes } from '../../../model/fleet/route-findings.ts';
import { listDeclarers } from '../../../model/fleet/route-status.ts';
import { groupBy } from '../../../model/grouping.ts';
import type { Finding } from '../../../model/traffic/records.ts';
import { CertificateBadge, CertificateReasons } from '../../fleet/certificate-state.tsx';
import { explainUnknownFindings, findingsByService } from '../../fleet/traffic.ts';
import { escapeInvisible } from '../../store/bytes.ts';
import { formatList, t } from '../../text/text.ts';
import { FindingReasons, FindingsBadge } from './findings.tsx';
import { OutcomeBadge } from './route-badge.tsx';
import { findCertificate, listServiceRoutes } from './route-statuses.ts';

/** Maximum number of routes to list. */
const SHOWN_ROUTES_MAX = 64;
const SHOWN_DECLARERS_MAX = 5;

export function Routes({ name, service }: { name: string; service: ServiceStatus | undefined }): JSX.Element | null {
  const routes = listServiceRoutes(name, service);
  const matched = new Set(routes.flatMap(({ findings }) => findings));
  const unmatched = (findingsByService.value.get(name) ?? []).filter((finding) => !matched.has(finding));
  // Failing routes come first, so that the limit does not hide them.
  const rows = [
    ...[...groupBy(unmatched, ({ route }) => route)].map(([route, findings]) => (
      <BackendRow key={`backend ${route}`} name={route} findings={findings} />
    )),
    ...routes
      .toSorted((a, b) => Math.sign(b.findings.length) - Math.sign(a.findings.length))
      .map((status) => <Row key={status.route} status={status} service={service} />),
  ];
  if (rows.length === 0) return null;
  const unknown = explainUnknownFindings([name]);
  return (
    <section class="part" aria-label={t('Routes')}>
      <h2>{t('Routes')}</h2>
      <ul class="uses routes">{rows.slice(0, SHOWN_ROUTES_MAX)}</ul>
      {rows.length > SHOWN_ROUTES_MAX ? (
        <p class="soft">{t('and {n} more', { n: rows.length - SHOWN_ROUTES_MAX })}</p>
      ) : null}
      {unknown === '' ? null : <p class="warn">{unknown}</p>}
    </section>
  );
}

function describeDeclarers(ids: readonly string[]): string {
  const omitted = ids.length - SHOWN_DECLARERS_MAX;
  const shown = ids.slice(0, SHOWN_DECLARERS_MAX).map((id) => escapeInvisible(id));
  const instances = omitted > 0 ? `${shown.join(t(', '))} ${t('and {n} more', { n: omitted })}` : formatList(shown);
  return t('Declared only by {instances}', { instances });
}

/** A backend of a hand-written configuration is known only from its findings. */
function BackendRow({ name, findings }: { name: string; findings: readonly Finding[] }): JSX.Element {
  return (
    <li>
      <code>{escapeInvisible(name)}</code>
      <span />
      <div>
        <FindingsBadge findings={findings} />
      </div>
      <FindingReasons findings={findings} />
    </li>
  );
}

function Row({ status, service }: { status: JudgedRoute; service: ServiceStatus | undefined }): JSX.Element {
  const { route, healthy, total, findings } = status;
  const outcomes = listShownOutcomes(status);
  const certificate = findCertificate.value(route);
  const declarers = service === undefined || total >= service.instances.length ? [] : listDeclarers(service, status);
  return (
    <li>
      <code>{escapeInvisible(route)}</code>
      <span>{t('{n}/{all} healthy', { n: healthy, all: total })}</span>
      <div>
        {outcomes.map((outcome) => (
          <OutcomeBadge key={outcome.state} outcome={outcome} route={status.route} />
        ))}
        <FindingsBadge findings={findings} />
        {certificate === undefined ? null : <CertificateBadge status={certificate} />}
      </div>
      {declarers.length === 0 ? null : <p>{describeDeclarers(declarers)}</p>}
      {outcomes
        .flatMap(({ reasons }) => reasons)
        .map((reason) => (
          <p key={reason}>{escapeInvisible(reason)}</p>
        ))}
      <FindingReasons findings={findings} />
      {certificate === undefined ? null : <CertificateReasons status={certificate} />}
    </li>
  );
}
