/** A key's secondary actions and rarely needed metadata. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { CopyItems } from '../../components/copy-as.tsx';
import { Menu } from '../../components/menu.tsx';
import type { RecordedChange } from '../../fleet/changes.ts';
import { buildHref } from '../../routing/route.ts';
import { toDisplayText } from '../../store/bytes.ts';
import { formatReadCommands } from '../../store/commands.ts';
import type { Pair } from '../../store/keys.ts';
import { formatLeaseId } from '../../store/leases.ts';
import { mayWriteKey } from '../../store/permissions.ts';
import type { ReviewedEdit } from '../../store/reviewed-edit.ts';
import { formatSize } from '../../text/quantities.ts';
import { formatDayAndTime } from '../../text/relative-time.ts';
import { formatNumber, t } from '../../text/text.ts';
import type { PendingWrite } from '../../writes/use-write.ts';
import { WriteDialog } from '../../writes/write-dialog.tsx';
import { findVersionAt, type OpenKey } from './open-key.ts';

/** `revision` is the past revision being shown, or 0 for the current value. */
export function KeyMenu({
  open,
  write,
  revision,
}: {
  open: OpenKey;
  write: PendingWrite;
  revision: number;
}): JSX.Element | null {
  const [deletion, setDeletion] = useState<readonly ReviewedEdit[]>();
  const [copyStatus, setCopyStatus] = useState<string>();
  const current = open.pair.value;
  const version = findVersionAt(open, revision);
  const pair = revision === 0 ? current : version?.pair;
  const draft = open.draft.value;
  if (pair === undefined && draft === undefined && deletion === undefined) return null;
  const copiesDraft = draft !== undefined && revision === 0;
  return (
    <>
      <Menu title={copyStatus ?? t('More')} buttonClass="btn small" kind="about">
        {pair === undefined ? null : <KeyMetadata pair={pair} change={version?.change} />}
        <CopyItems
          labelPrefix={t('Copy as')}
          commands={() =>
            copiesDraft ? write.formatCommands(draft.why.trim()) : formatReadCommands(open.key, revision)
          }
          languages={copiesDraft ? write.languages : undefined}
          onDone={setCopyStatus}
        />
        {pair === undefined || pair.lease === '0' ? null : (
          <a href={buildHref('leases', formatLeaseId(pair.lease))}>{t('View lease')}</a>
        )}
        {mayWriteKey(open.key) && current !== undefined && revision === 0 ? (
          <button
            type="button"
            class="bad"
            onClick={() => setDeletion([{ key: open.key, modRevision: current.modRevision, value: undefined }])}
          >
            {t('Delete…')}
          </button>
        ) : null}
      </Menu>
      {deletion === undefined ? null : (
        <WriteDialog
          isDestructive
          title={t('Delete this key?')}
          button={t('Delete')}
          edits={deletion}
          conflict={t('The key has been modified since you opened it.')}
          onDone={() => open.draft.value === draft && open.setDraft(undefined)}
          onClose={() => setDeletion(undefined)}
        >
          <p class="mono named">{toDisplayText(open.key)}</p>
          <p class="soft named">{t('You can restore the key until its history is compacted.')}</p>
        </WriteDialog>
      )}
    </>
  );
}

function KeyMetadata({ pair, change }: { pair: Pair; change: RecordedChange | undefined }): JSX.Element {
  const { author = '', claimed = false, token, time } = change ?? {};
  const facts: [string, string][] = [
    ...(author === ''
      ? []
      : [[t('Author'), claimed ? t('{name} (unverified)', { name: author }) : author] satisfies [string, string]]),
    ...(token === undefined ? [] : [[t('Token'), token] satisfies [string, string]]),
    ...(time === undefined ? [] : [[t('Modified'), formatDayAndTime(time)] satisfies [string, string]]),
    [t('Revision'), formatNumber(pair.modRevision)],
    [t('Version'), formatNumber(pair.version)],
    [t('Created at revision'), formatNumber(pair.createRevision)],
    [t('Size'), formatSize(pair.value.length)],
    ...(pair.lease === '0' ? [] : [[t('Lease'), formatLeaseId(pair.lease)] satisfies [string, string]]),
  ];
  return (
    <dl class="facts">
      {facts.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}
