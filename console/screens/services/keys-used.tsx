/** Lists the keys that a service reports reading, each with its latest change. */
import type { JSX } from 'preact';
import { DifferenceSummary } from '../../fleet/difference-summary.tsx';
import { formatPastTime } from '../../fleet/phrase.ts';
import { formatAuthorName } from '../../fleet/problems.ts';
import { buildHref } from '../../routing/route.ts';
import { toDisplayText } from '../../store/bytes.ts';
import { pluralize, t } from '../../text/text.ts';
import type { ServiceHistory } from './service-history.ts';

/** Maximum number of keys to list, and of keys to show a change summary for. */
const SHOWN_KEYS_MAX = 10;
const SUMMARIES_MAX = 3;

export function KeysUsed({ history: { reads, readsMore } }: { history: ServiceHistory }): JSX.Element | null {
  if (reads.length === 0) return null;
  return (
    <section class="part">
      <h2>
        {t('Keys used')}{' '}
        <small>
          {readsMore ? t('more than {n} keys', { n: reads.length }) : pluralize(reads.length, '{n} key', '{n} keys')}
        </small>
      </h2>
      <ul class="uses">
        {reads.slice(0, SHOWN_KEYS_MAX).map((change, i) => {
          const name = toDisplayText(change.key);
          return (
            <li key={change.key}>
              <a class="clip" href={buildHref('keys', change.key)} title={name}>
                {name.slice(name.lastIndexOf('/') + 1)}
              </a>
              <span class="clip">{formatAuthorName(change.author)}</span>
              <span>{change.time === undefined ? null : formatPastTime(change.time)}</span>
              {i < SUMMARIES_MAX && !change.created ? (
                <p>
                  <DifferenceSummary change={change} />
                </p>
              ) : null}
            </li>
          );
        })}
      </ul>
    </section>
  );
}
