/** The latest changes to all keys, including automated changes. Excludes agent and renderer reports. */
import type { JSX } from 'preact';
import { Icon } from '../../components/icon.tsx';
import { KeyName } from '../../components/name.tsx';
import { changes, changesState, type RecordedChange } from '../../fleet/changes.ts';
import { usePausedChanges } from '../../fleet/paused-changes.ts';
import { formatPastTime } from '../../fleet/phrase.ts';
import { buildHref } from '../../routing/route.ts';
import { formatNumber, pluralize, t } from '../../text/text.ts';
import './store-page.css';

export function Page(): JSX.Element {
  const { visible, newerCount, showNewer, hoverHandlers } = usePausedChanges(changes.value);
  return (
    <main id="main" class="pad under">
      <a class="up" href={buildHref('overview')}>
        <Icon shape="back" />
        {t('Overview')}
      </a>
      <section aria-label={t('All changes')} {...hoverHandlers}>
        <div class="top">
          <h1>{t('All changes')}</h1>
          {newerCount === 0 ? null : (
            <button type="button" class="link" onClick={showNewer}>
              {pluralize(newerCount, 'Show {n} new change', 'Show {n} new changes')}
            </button>
          )}
        </div>
        {visible.length === 0 && changesState.value !== 'reading' ? (
          <p class="soft">
            {changesState.value === 'failed' ? t('Failed to load changes.') : t('Changes appear here as they happen.')}
          </p>
        ) : (
          <List changes={visible} />
        )}
      </section>
    </main>
  );
}

function List({ changes: all }: { changes: readonly RecordedChange[] }): JSX.Element {
  return (
    <table class="changes-table">
      <thead>
        <tr>
          <th>{t('Time')}</th>
          <th>{t('Author')}</th>
          <th>{t('Key')}</th>
          <th>{t('Reason')}</th>
          <th class="n">{t('Revision')}</th>
        </tr>
      </thead>
      <tbody>
        {all.map((change) => (
          <Row key={`${change.revision} ${change.key}`} change={change} />
        ))}
      </tbody>
    </table>
  );
}

function Row({ change }: { change: RecordedChange }): JSX.Element {
  const { key, type, revision, time, author, reason } = change;
  const name = <KeyName name={key} />;
  return (
    <tr>
      <td class="soft nb">{time === undefined ? '' : formatPastTime(time)}</td>
      <td class="clip">{author}</td>
      <td>
        <a class="mono" href={buildHref('keys', key, type === 'delete' ? { rev: revision } : undefined)}>
          {type === 'delete' ? <del>{name}</del> : name}
        </a>
      </td>
      <td class="clip soft">{reason}</td>
      <td class="soft n">{formatNumber(revision)}</td>
    </tr>
  );
}
