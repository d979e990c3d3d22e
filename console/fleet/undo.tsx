/** Reverts a single change: shows both values and writes the previous value, unless the key has changed since. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { DiffView, useDiff } from '../components/diff-view.tsx';
import { ErrorMessage } from '../components/error-message.tsx';
import { FormDialog } from '../components/form-dialog.tsx';
import { type Bytes, toDisplayText, toText } from '../store/bytes.ts';
import { formatDeleteCommands, formatSaveCommands } from '../store/commands.ts';
import { deleteKey, type LeasePlan, planLease, saveKey } from '../store/save-key.ts';
import { ResponseError } from '../store/session.ts';
import { formatDayAndTime } from '../text/relative-time.ts';
import { t } from '../text/text.ts';
import { readChangePairs } from './change-details.ts';
import type { RecordedChange } from './changes.ts';
import { formatAuthorName } from './problems.ts';
import type { UndoProps } from './undo-props.ts';

/** An undefined value means that the key did not exist. */
interface UndoPlan extends LeasePlan {
  readonly before: Bytes | undefined;
  readonly after: Bytes | undefined;
}

async function planUndo(change: RecordedChange): Promise<UndoPlan> {
  const [before, after] = await readChangePairs(change);
  return { before: before?.value, after: after?.value, ...(await planLease(before?.lease, after)) };
}

/** Returns the revision that the key must still have, or 0 if it was deleted and must not exist. */
const getExpectedRevision = ({ type, revision }: RecordedChange) => (type === 'delete' ? 0 : revision);

export function Undo({ change, onClose }: UndoProps): JSX.Element | null {
  const [plan, setPlan] = useState<UndoPlan>();
  const [error, setError] = useState<unknown>();
  useEffect(() => void planUndo(change).then(setPlan, setError), [change]);
  const title = t('Undo {name}’s change?', { name: formatAuthorName(change.author) });
  if (error !== undefined) return <FailureDialog title={title} error={error} onClose={onClose} />;
  if (plan === undefined) return null;
  const { before, after, lease, losesLease } = plan;
  const { key } = change;
  const at = getExpectedRevision(change);
  const why =
    change.time === undefined ? t('Undo') : t('Undo the change from {time}', { time: formatDayAndTime(change.time) });
  const run = async () => {
    const { ok } = await (before === undefined ? deleteKey(key, at, why) : saveKey(key, before, at, why, lease));
    if (!ok) throw new ResponseError(412, { error: t('The key has been modified since this change.') });
  };
  return (
    <FormDialog
      isDestructive={before === undefined || losesLease}
      title={title}
      button={losesLease ? t('Restore without lease') : t('Undo')}
      commands={() =>
        before === undefined ? formatDeleteCommands(key, at) : formatSaveCommands(key, before, at, '', lease)
      }
      onSubmit={run}
      onClose={onClose}
    >
      <p class="named mono">{toDisplayText(key)}</p>
      {losesLease ? (
        <p class="warn">
          {t(
            'The key’s lease cannot be restored. Without it, the key never expires, so a dead instance would stay listed.',
          )}
        </p>
      ) : null}
      <UndoPreview from={after} to={before} />
    </FormDialog>
  );
}

function FailureDialog({ title, error, onClose }: { title: string; error: unknown; onClose: () => void }): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current!.showModal(), []);
  return (
    <dialog ref={dialog} aria-label={title} onClose={onClose}>
      <form class="form" method="dialog">
        <ErrorMessage what={t('Failed to undo the change.')} error={error} />
        <div class="acts">
          <button type="submit" class="btn">
            {t('Close')}
          </button>
        </div>
      </form>
    </dialog>
  );
}

function UndoPreview({ from, to }: { from: Bytes | undefined; to: Bytes | undefined }): JSX.Element {
  const [old, now] = [toText(from ?? ''), toText(to ?? '')];
  const change = useDiff(old ?? '', now ?? '');
  if (to === undefined) return <p class="soft">{t('This change created the key, so undoing it deletes the key.')}</p>;
  if (old === undefined || now === undefined) return <p class="soft">{t('The previous value will be restored.')}</p>;
  return <DiffView change={change} label={t('Changes')} />;
}
