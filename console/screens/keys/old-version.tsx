/** Shows an earlier version: its value, the changes since then, and a restore button. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { DiffView, formatDiffStats, useDiff } from '../../components/diff-view.tsx';
import { Editor } from '../../components/editor.tsx';
import { ErrorMessage } from '../../components/error-message.tsx';
import { detectFormat, findCommonFormat, toEditorText } from '../../components/format.ts';
import { formatAuthorName } from '../../fleet/problems.ts';
import { buildHref } from '../../routing/route.ts';
import { type Pair, readKey } from '../../store/keys.ts';
import { mayWriteKey } from '../../store/permissions.ts';
import { formatDayAndTime } from '../../text/relative-time.ts';
import { t } from '../../text/text.ts';
import { restoreVersion } from './compare.tsx';
import { findVersionAt, type OpenKey } from './open-key.ts';

interface LoadedVersion {
  readonly revision: number;
  readonly pair: Pair | undefined;
}

export function OldVersion({ open, revision }: { open: OpenKey; revision: number }): JSX.Element {
  const [read, setRead] = useState<LoadedVersion>();
  const [error, setError] = useState<unknown>();
  const version = findVersionAt(open, revision);
  // For a deletion, show the removed value, because that is what the user would want to restore.
  const at = version?.change.type === 'delete' ? version.change.revision - 1 : revision;
  const isKnown = version?.pair !== undefined;
  useEffect(() => {
    setError(undefined);
    if (isKnown) return;
    let isCurrent = true;
    readKey(open.key, at).then(
      ({ pair }) => isCurrent && setRead({ revision: at, pair }),
      (reason: unknown) => isCurrent && setError(reason),
    );
    return () => {
      isCurrent = false;
    };
  }, [at, isKnown]);
  const pair = version?.pair ?? (read?.revision === at ? read.pair : undefined);
  const current = open.pair.value;
  const [value, now] = [pair?.value ?? '', current?.value ?? ''];
  const common = findCommonFormat(detectFormat(open.key, value), value, now);
  const change = useDiff(toEditorText(value, common), toEditorText(now, common));
  if (error !== undefined) return <ErrorMessage what={t('Failed to load this revision.')} error={error} />;
  if (pair === undefined) {
    if (!isKnown && read?.revision !== at) return <p class="empty">{t('Loading…')}</p>;
    return <p class="empty">{t('The key did not exist at revision {n}.', { n: revision })}</p>;
  }
  const format = detectFormat(open.key, value);
  const known = findVersionAt(open, pair.modRevision)?.change;
  const title = known?.time === undefined ? t('revision {n}', { n: pair.modRevision }) : formatDayAndTime(known.time);
  const restore = () => restoreVersion(open, { title, pair }, format);
  return (
    <>
      <p class="then">
        {known === undefined || known.author === ''
          ? t('Version from {time}.', { time: title })
          : t('Version from {time}, saved by {name}.', { name: formatAuthorName(known.author), time: title })}{' '}
        <a href={buildHref('keys', open.key)}>{t('Back to latest')}</a>
      </p>
      <div class="edit-pane old">
        <Editor
          text={toEditorText(value, format)}
          format={format}
          label={t('Previous value')}
          readOnly
          onSave={restore}
        />
      </div>
      <section class="part before" aria-label={t('Changes since this version')}>
        <h2>
          {current === undefined ? t('This key has since been deleted') : t('Changes since this version')}{' '}
          {change === undefined || current === undefined ? null : <small>{formatDiffStats(change)}</small>}
        </h2>
        {current === undefined ? null : <DiffView change={change} label={t('Changes since this version')} />}
        {mayWriteKey(open.key) ? (
          <div class="acts">
            <button type="button" class="btn main" onClick={restore}>
              {current === undefined ? t('Restore…') : t('Restore this version…')}
            </button>
            <span class="soft">{t('You can review the changes before saving.')}</span>
          </div>
        ) : null}
      </section>
    </>
  );
}
