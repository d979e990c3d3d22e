/** Lists the keys that a service reports reading, each with its latest change. */
import type { JSX } from 'preact';
import { Differs } from '../../fleet/differs.tsx';
import { moment } from '../../fleet/phrase.ts';
import { personOf } from '../../fleet/problems.ts';
import { address } from '../../routing/route.ts';
import { shown } from '../../store/bytes.ts';
import { count, t } from '../../text/text.ts';
import type { Past } from './past.ts';

/** Maximum number of keys to list, and of keys to show a change summary for. */
const SHOWN_MAX = 10;
const TOLD_MAX = 3;

export function Reads({ past: { reads, readsMore } }: { past: Past }): JSX.Element | null {
  if (reads.length === 0) return null;
  return (
    <section class="part">
      <h2>
        {t('Keys used')}{' '}
        <small>
          {readsMore ? t('more than {n} keys', { n: reads.length }) : count(reads.length, '{n} key', '{n} keys')}
        </small>
      </h2>
      <ul class="uses">
        {reads.slice(0, SHOWN_MAX).map((change, i) => {
          const name = shown(change.key);
          return (
            <li key={change.key}>
              <a class="clip" href={address('keys', change.key)} title={name}>
                {name.slice(name.lastIndexOf('/') + 1)}
              </a>
              <span class="clip">{personOf(change.author)}</span>
              <span>{change.time === undefined ? null : moment(change.time)}</span>
              {i < TOLD_MAX && !change.created ? (
                <p>
                  <Differs change={change} />
                </p>
              ) : null}
            </li>
          );
        })}
      </ul>
    </section>
  );
}
