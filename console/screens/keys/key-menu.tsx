/** A key's secondary actions and rarely needed metadata. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Change } from '../../fleet/changes.ts';
import { Confirm } from '../../parts/confirm.tsx';
import { CopyItems } from '../../parts/copy-as.tsx';
import { type Format, fromEditor } from '../../parts/format.ts';
import { Menu } from '../../parts/menu.tsx';
import { Wrong } from '../../parts/wrong.tsx';
import { shown } from '../../store/bytes.ts';
import { type Commands, deleteCommands, readCommands, saveCommands } from '../../store/commands.ts';
import type { Pair } from '../../store/keys.ts';
import { mayWriteKey } from '../../store/permissions.ts';
import { deleteKey } from '../../store/save-key.ts';
import { number, size, t } from '../../text/text.ts';
import { when } from '../../text/when.ts';
import { type OpenKey, versionAt } from './open-key.ts';

/** `revision` is the past revision being shown, or 0 for the current value. */
export function KeyMenu({ open, revision }: { open: OpenKey; revision: number }): JSX.Element | null {
  const [asking, setAsking] = useState(false);
  const [error, setError] = useState<unknown>();
  const [said, say] = useState<string>();
  const current = open.pair.value;
  const version = versionAt(open, revision);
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
      <Menu title={said ?? t('More')} look="btn small" kind="about">
        {pair === undefined ? null : <Facts pair={pair} change={version?.change} />}
        <CopyItems verb={t('Copy as')} commands={() => commandsOf(open, modRevision, revision)} onDone={say} />
        {mayWriteKey(open.key) && current !== undefined && revision === 0 ? (
          <button type="button" class="bad" onClick={() => setAsking(true)}>
            {t('Delete…')}
          </button>
        ) : null}
      </Menu>
      {error === undefined ? null : <Wrong what={t('Failed to delete the key.')} error={error} />}
      {asking ? (
        <Confirm
          title={t('Delete this key?')}
          button={t('Delete')}
          commands={() => deleteCommands(open.key, modRevision)}
          onConfirm={() => void remove()}
          onClose={() => setAsking(false)}
        >
          <p class="mono named">{shown(open.key)}</p>
          <p class="soft named">{t('You can restore the key until its history is compacted.')}</p>
        </Confirm>
      ) : null}
    </>
  );
}

function Facts({ pair, change }: { pair: Pair; change: Change | undefined }): JSX.Element {
  const { author = '', claimed = false, time } = change ?? {};
  const facts: [string, string][] = [
    ...(author === ''
      ? []
      : [[t('Author'), claimed ? t('{name} (unverified)', { name: author }) : author] satisfies [string, string]]),
    ...(time === undefined ? [] : [[t('Modified'), when(time)] satisfies [string, string]]),
    [t('Revision'), number(pair.modRevision)],
    [t('Version'), number(pair.version)],
    [t('Created at revision'), number(pair.createRevision)],
    [t('Size'), size(pair.value.length)],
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
function commandsOf(open: OpenKey, modRevision: number, revision: number): Commands {
  const draft = open.draft.value;
  const value = draft === undefined ? undefined : fromEditor(draft.text, draft.format as Format);
  return value === undefined || revision > 0
    ? readCommands(open.key, revision)
    : saveCommands(open.key, value, modRevision);
}
