/** The dialog for every change to keys outside the editor. */
import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { FormDialog } from '../components/form-dialog.tsx';
import { REASON_LENGTH_MAX, readFormText } from '../components/form-fields.ts';
import type { Audience, ReviewedEdit } from '../store/reviewed-edit.ts';
import { t } from '../text/text.ts';
import { AudiencePicker } from './audience-picker.tsx';
import { useWrite } from './use-write.ts';

export interface WriteDialogProps {
  readonly title: string;
  readonly button: string;
  readonly isDestructive?: boolean;
  /** Undefined while they are being planned. Must keep their identity between renders. */
  readonly edits: readonly ReviewedEdit[] | undefined;
  /** Text that the user must type to enable the button. */
  readonly typed?: string | undefined;
  readonly defaultReason?: string;
  /** The message for a key that has changed since it was reviewed. */
  readonly conflict?: string;
  readonly children?: ComponentChildren;
  readonly onDone?: () => void;
  readonly onClose: () => void;
}

export function WriteDialog(props: WriteDialogProps): JSX.Element {
  const {
    title,
    button,
    isDestructive = false,
    edits,
    typed,
    defaultReason = '',
    conflict,
    children,
    onDone,
    onClose,
  } = props;
  const [audience, setAudience] = useState<Audience>('everyone');
  const [confirmation, setConfirmation] = useState('');
  const [progress, setProgress] = useState<{ readonly n: number; readonly all: number }>();
  const write = useWrite(edits ?? [], audience, [edits]);
  const submit = async (form: FormData) => {
    const onProgress = (n: number, all: number) => setProgress({ n, all });
    await write
      .submit({ reason: readFormText(form, 'why'), conflict, onProgress })
      .finally(() => setProgress(undefined));
    onDone?.();
  };
  return (
    <FormDialog
      title={title}
      button={button}
      isDestructive={isDestructive}
      waits={edits === undefined || write.isBlocked || (typed !== undefined && confirmation !== typed)}
      languages={write.languages}
      commands={(form) => write.formatCommands(readFormText(form, 'why'))}
      onSubmit={submit}
      onClose={onClose}
    >
      {children}
      {typed === undefined ? null : (
        <label>
          {t('Type {text} to confirm', { text: typed })}
          <input
            class="field mono"
            value={confirmation}
            onInput={(event) => setConfirmation(event.currentTarget.value)}
          />
        </label>
      )}
      <AudiencePicker write={write} onChange={setAudience} />
      <label>
        {t('Reason')}
        <input
          class="field"
          name="why"
          maxLength={REASON_LENGTH_MAX}
          defaultValue={defaultReason}
          required={write.isRelease}
          placeholder=" "
        />
      </label>
      {progress === undefined ? null : (
        <p role="status">{t('Changed {n} of {all} keys. Keep this page open.', progress)}</p>
      )}
    </FormDialog>
  );
}
