/** A key's version history: author, time, reason and change summary. */
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { fromEditorText, type ValueFormat } from '../../components/format.ts';
import { compareValues } from '../../fleet/compare-values.ts';
import { formatAuthorName } from '../../fleet/problems.ts';
import type { Bytes } from '../../store/bytes.ts';
import { formatDayAndTime } from '../../text/relative-time.ts';
import { pluralize, t } from '../../text/text.ts';
import { findVersionAt, type KeyVersion, type OpenKey } from './open-key.ts';
import { buildKeyUrl, pointInTime } from './tree-model.ts';

/** Values above this size are not compared in the list. */
const COMPARED_SIZE_MAX = 50_000;

export function History({ open, shown: revision }: { open: OpenKey; shown: number }): JSX.Element {
  const versions = open.versions.value;
  const end = open.end.value;
  const draft = open.draft.value;
  const isDraft = revision === 0 && draft !== undefined;
  const current = isDraft ? undefined : findVersionAt(open, revision);
  return (
    <>
      <h2>{t('History')}</h2>
      <ol class="past">
        {draft === undefined ? null : (
          <li class="mine">
            <a href={buildKeyUrl(open.key)} aria-current={isDraft ? 'true' : undefined}>
              <span class="who">
                <b>{t('Draft')}</b>
                <time>{t('Unsaved')}</time>
              </span>
              <ChangeSummary
                before={draft.base?.value}
                after={fromEditorText(draft.text, draft.format as ValueFormat)}
              />
            </a>
          </li>
        )}
        {versions.map((version, i) => (
          <Entry
            key={version.change.revision}
            open={open}
            version={version}
            older={versions[i + 1]}
            isLatest={i === 0}
            isCurrent={version === current}
          />
        ))}
      </ol>
      {end === 'more' ? (
        <button type="button" class="link" onClick={() => void open.loadOlderVersions()}>
          {t('Show older versions')}
        </button>
      ) : end === 'compacted' ? (
        <p class="soft">{t('Older revisions have been compacted.')}</p>
      ) : null}
    </>
  );
}

interface EntryProps {
  readonly open: OpenKey;
  readonly version: KeyVersion;
  readonly older: KeyVersion | undefined;
  readonly isLatest: boolean;
  readonly isCurrent: boolean;
}

function Entry({ open, version, older, isLatest, isCurrent }: EntryProps): JSX.Element {
  const { revision, type, author, token, time, reason, created } = version.change;
  const href = buildKeyUrl(open.key, isLatest && type === 'put' && pointInTime.value === '' ? {} : { rev: revision });
  return (
    <li class={isCurrent ? 'on' : undefined}>
      <a href={href} aria-current={isCurrent ? 'true' : undefined}>
        <span class="who">
          <b>{formatAuthorName(author) || t('Unknown')}</b>
          <time title={t('revision {n}', { n: revision })}>
            {time === undefined ? t('revision {n}', { n: revision }) : formatDayAndTime(time)}
          </time>
        </span>
        {token === undefined ? null : <span class="why soft">{t('Token: {name}', { name: token })}</span>}
        {reason === '' ? null : <span class="why">{reason}</span>}
        <ChangeSummary
          before={created ? undefined : older?.pair?.value}
          after={created || older?.pair !== undefined ? version.pair?.value : undefined}
          isDeleted={type === 'delete'}
        />
      </a>
    </li>
  );
}

/** Summarizes a change, such as `requests 250 350` with the old value struck through. */
function ChangeSummary(props: {
  before: Bytes | undefined;
  after: Bytes | undefined;
  isDeleted?: boolean;
}): JSX.Element | null {
  const { before, after, isDeleted = false } = props;
  const difference = useMemo(
    () => ((before ?? '').length + (after ?? '').length > COMPARED_SIZE_MAX ? undefined : compareValues(before, after)),
    [before, after],
  );
  if (isDeleted) return <p>{t('Deleted')}</p>;
  if (difference === undefined || after === undefined) return null;
  if (difference.kind === 'setting') {
    return (
      <p>
        {difference.name === '' ? null : <code>{difference.name} </code>}
        <del class="was mono">{difference.before}</del> <code>{difference.after}</code>
      </p>
    );
  }
  if (difference.kind === 'lines') return <p>{pluralize(difference.lines, '{n} line changed', '{n} lines changed')}</p>;
  if (difference.kind === 'new') return <p>{t('Created')}</p>;
  return difference.kind === 'same' ? <p>{t('Value unchanged')}</p> : null;
}
