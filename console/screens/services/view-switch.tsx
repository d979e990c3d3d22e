/** The screen's title, next to a link to its other view. */
import type { JSX } from 'preact';
import { buildHref } from '../../routing/route.ts';
import { t } from '../../text/text.ts';

export function buildRoutesHref(find = ''): string {
  return buildHref('services', undefined, { view: 'routes', ...(find !== '' && { find }) });
}

export function ViewSwitch({ current }: { current: 'services' | 'routes' }): JSX.Element {
  const renderView = (view: typeof current, title: string, href: string): JSX.Element =>
    view === current ? <h1 class="title">{title}</h1> : <a href={href}>{title}</a>;
  return (
    <div class="views">
      {renderView('services', t('Services'), buildHref('services'))}
      {renderView('routes', t('Routes'), buildRoutesHref())}
    </div>
  );
}
