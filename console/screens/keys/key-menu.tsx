/** A key's secondary actions and rarely needed metadata. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm } from '../../components/confirm.tsx';
import { CopyItems } from '../../components/copy-as.tsx';
import { WriteError } from '../../components/error-message.tsx';
import { fromEditorText, type ValueFormat } from '../../components/format.ts';
import { Menu } from '../../components/menu.tsx';
import type { RecordedChange } from '../../fleet/changes.ts';
import { toDisplayText } from '../../store/bytes.ts';
import { type Commands, formatDeleteCommands, formatReadCommands, formatSaveCommands } from '../../store/commands.ts';
import type { Pair } from '../../store/keys.ts';
import { mayWriteKey } from '../../store/permissions.ts';
import { deleteKey } from '../../store/save-key.ts';
import { formatSize } from '../../text/quantities.ts';
import { formatDayAndTime } from '../../text/relative-time.ts';
import { formatNumber, t } from '../../text/text.ts';
import { findVersionAt, type OpenKey } from './open-key.ts';

/** `revision` is the past revision being shown, or 0 for the current value. */
export function KeyMenu({ open, revision }: { open: OpenKey; revision: number }): JSX.Element | null {
  const [isConfirming, setIsConfirming] = useState(false);
  const [error, setError] = useState<unknown>();
  const [copyStatus, setCopyStatus] = useState<string>();
  const current = open.pair.value;
  const version = findVersionAt(open, revision);
  const pair = revision === 0 ? current : version?.pair;
  if (pair === undefined && open.draft.value === undefined) return null;
  const modRevision = current?.modRevision ?? 0;
  const remove = async () => {
    try {
      const result = await deleteKey(open.key, modRevision);
      setError(result.ok ? undefined : new Error(t('The key has been modified since you opened it.')));
      if (result.ok) open.setDraft(undefined);
    } catch (reason) {
      setError(reason);
    }
  };
  return (
    <>
      <Menu title={copyStatus ?? t('More')} buttonClass="btn small" kind="about">
        {pair === undefined ? null : <KeyMetadata pair={pair} change={version?.change} />}
        <CopyItems
          labelPrefix={t('Copy as')}
          commands={() => buildKeyCommands(open, modRevision, revision)}
          onDone={setCopyStatus}
        />
        {mayWriteKey(open.key) && current !== undefined && revision === 0 ? (
          <button type="button" class="bad" onClick={() => setIsConfirming(true)}>
            {t('Delete…')}
          </button>
        ) : null}
      </Menu>
      {error === undefined ? null : <WriteError what={t('Failed to delete the key.')} error={error} />}
      {isConfirming ? (
        <Confirm
          title={t('Delete this key?')}
          button={t('Delete')}
          commands={() => formatDeleteCommands(open.key, modRevision)}
          onConfirm={() => void remove()}
          onClose={() => setIsConfirming(false)}
        >
          <p class="mono named">{toDisplayText(open.key)}</p>
          <p class="soft named">{t('You can restore the key until its history is compacted.')}</p>
        </Confirm>
      ) : null}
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
    ...(pair.lease === '0' ? [] : [[t('Lease'), BigInt(pair.lease).toString(16)] satisfies [string, string]]),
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

/** Returns the commands that save the draft if there is one, or that read the key otherwise. */
function buildKeyCommands(open: OpenKey, modRevision: number, revision: number): Commands {
  const draft = open.draft.value;
  const value = draft === undefined ? undefined : fromEditorText(draft.text, draft.format as ValueFormat);
  return value === undefined || revision > 0
    ? formatReadCommands(open.key, revision)
    : formatSaveCommands(open.key, value, modRevision);
}
