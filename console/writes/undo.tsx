/** Reverts a single change: shows both values and writes the previous value, unless the key has changed since. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { DiffView, useDiff } from '../components/diff-view.tsx';
import { ErrorMessage } from '../components/error-message.tsx';
import { readChangePairs } from '../fleet/change-details.ts';
import type { RecordedChange } from '../fleet/changes.ts';
import { formatAuthorName } from '../fleet/problems.ts';
import { type Bytes, toDisplayText, toText } from '../store/bytes.ts';
import { planLease } from '../store/lease-plan.ts';
import type { ReviewedEdit } from '../store/reviewed-edit.ts';
import { formatDayAndTime } from '../text/relative-time.ts';
import { t } from '../text/text.ts';
import { WriteDialog } from './write-dialog.tsx';

/** An undefined value means that the key did not exist. */
interface UndoPlan {
  readonly before: Bytes | undefined;
  readonly after: Bytes | undefined;
  readonly edits: readonly ReviewedEdit[];
  readonly losesLease: boolean;
}

async function planUndo(change: RecordedChange): Promise<UndoPlan> {
  const [before, after] = await readChangePairs(change);
  const { lease, losesLease } = await planLease(before?.lease, after);
  const modRevision = change.type === 'delete' ? 0 : change.revision;
  const edits = [{ key: change.key, modRevision, value: before?.value, lease }];
  return { before: before?.value, after: after?.value, edits, losesLease };
}

export function Undo({ change, onClose }: { change: RecordedChange; onClose: () => void }): JSX.Element | null {
  const [plan, setPlan] = useState<UndoPlan>();
  const [error, setError] = useState<unknown>();
  useEffect(() => void planUndo(change).then(setPlan, setError), [change]);
  const title = t('Undo {name}’s change?', { name: formatAuthorName(change.author) });
  if (error !== undefined) return <FailureDialog title={title} error={error} onClose={onClose} />;
  if (plan === undefined) return null;
  const { before, after, edits, losesLease } = plan;
  const { key } = change;
  const why =
    change.time === undefined ? t('Undo') : t('Undo the change from {time}', { time: formatDayAndTime(change.time) });
  return (
    <WriteDialog
      isDestructive={before === undefined || losesLease}
      title={title}
      button={losesLease ? t('Restore without lease') : t('Undo')}
      edits={edits}
      defaultReason={why}
      conflict={t('The key has been modified since this change.')}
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
    </WriteDialog>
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
