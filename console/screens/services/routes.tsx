/** Lists the routes that a service declares, with what the renderers make of them. */
import type { JSX } from 'preact';
import type { Service } from '../../fleet/services.ts';
import { escapeInvisible } from '../../store/bytes.ts';
import { t } from '../../text/text.ts';
import { OutcomeBadge } from './route-badge.tsx';
import { listServiceRoutes } from './route-statuses.ts';

/** Maximum number of routes to list. */
const SHOWN_ROUTES_MAX = 64;

export function Routes({ name, service }: { name: string; service: Service | undefined }): JSX.Element | null {
  const routes = listServiceRoutes(name, service);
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
