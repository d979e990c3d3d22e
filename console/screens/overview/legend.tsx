/** Explains the diagram on the overview. */
import type { JSX } from 'preact';
import { Ticks } from '../../components/ticks.tsx';
import { t } from '../../text/text.ts';
import './legend.css';

export function Legend(): JSX.Element {
  return (
    <div class="legend soft">
      <ul aria-label={t('Legend')}>
        <li>
          <span aria-hidden="true">
            <Ticks passing={1} />
          </span>
          {t('Healthy instance')}
        </li>
        <li>
          <span aria-hidden="true">
            <Ticks passing={0} failing={1} />
          </span>
          {t('Unhealthy or expired')}
        </li>
        <li>
          <span aria-hidden="true">
            <Ticks passing={0} off={1} />
          </span>
          {t('Drained, in maintenance or starting')}
        </li>
      </ul>
      <p>
        {t(
          'Agents register service instances in the store. Renderers watch the store and update the files on each host.',
        )}
      </p>
    </div>
  );
}
