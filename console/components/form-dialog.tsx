/** A form in a dialog. If the store rejects the submission, the dialog stays open and shows the error. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Commands } from '../store/commands.ts';
import { t } from '../text/text.ts';
import { CopyAs } from './copy-as.tsx';
import { WriteError } from './error-message.tsx';

export interface FormDialogProps {
  readonly title: string;
  readonly button: string;
  /** Whether the action is destructive. */
  readonly isDestructive?: boolean;
  /** The equivalent commands for the "Copy as" menu. */
  readonly commands: (form: FormData) => Commands;
  readonly languages?: readonly (keyof Commands)[] | undefined;
  /** Disables the submit button. */
  readonly waits?: boolean;
  readonly children?: ComponentChildren;
  /** The dialog closes when the returned promise resolves. */
  readonly onSubmit: (form: FormData) => Promise<void>;
  readonly onClose: () => void;
}

export function FormDialog(props: FormDialogProps): JSX.Element {
  const {
    title,
    button,
    isDestructive = false,
    waits = false,
    commands,
    languages,
    children,
    onSubmit,
    onClose,
  } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const [error, setError] = useState<unknown>();
  const [busy, setBusy] = useState(false);
  useEffect(() => dialog.current!.showModal(), []);
  const submit = (event: Event) => {
    event.preventDefault();
    setBusy(true);
    setError(undefined);
    onSubmit(new FormData(event.currentTarget as HTMLFormElement))
      .then(() => dialog.current?.close(), setError)
      .finally(() => setBusy(false));
  };
  return (
    <dialog ref={dialog} aria-label={title} onClose={onClose}>
      <form class="form" onSubmit={submit}>
        <h2>{title}</h2>
        {error === undefined ? null : <WriteError what={t('The request failed.')} error={error} />}
        {children}
        {busy ? (
          <p class="soft" role="status">
            {t('Waiting for the server. Closing this dialog does not cancel the change.')}
          </p>
        ) : null}
        <div class="acts">
          <button type="submit" class={isDestructive ? 'btn danger' : 'btn main'} disabled={busy || waits}>
            {button}
          </button>
          <button type="button" class="btn" onClick={() => dialog.current!.close()}>
            {busy ? t('Close') : t('Cancel')}
          </button>
          <CopyAs requiresInput commands={commands} languages={languages} />
        </div>
      </form>
    </dialog>
  );
}
