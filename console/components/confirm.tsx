/** A confirmation dialog that guards against accidental changes. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Commands } from '../store/commands.ts';
import { t } from '../text/text.ts';
import { CopyAs } from './copy-as.tsx';

export interface ConfirmProps {
  readonly title: string;
  readonly button: string;
  /** Whether the action is non-destructive. */
  readonly harmless?: boolean;
  /** Text that the user must type to enable the button. */
  readonly typed?: string;
  /** The equivalent commands for the "Copy as" menu. */
  readonly commands?: () => Commands;
  readonly languages?: readonly (keyof Commands)[] | undefined;
  readonly children?: ComponentChildren;
  readonly onConfirm: () => void;
  readonly onClose: () => void;
}

export function Confirm(props: ConfirmProps): JSX.Element {
  const { title, button, harmless, typed, commands, languages, children, onConfirm, onClose } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const [text, setText] = useState('');
  useEffect(() => dialog.current!.showModal(), []);
  return (
    <dialog ref={dialog} aria-labelledby="confirm-title" onClose={onClose}>
      <form
        method="dialog"
        onSubmit={(event) => {
          event.preventDefault();
          onConfirm();
          dialog.current!.close();
        }}
      >
        <h2 id="confirm-title">{title}</h2>
        {children}
        {typed === undefined ? null : (
          <label class="typed">
            {t('Type {text} to confirm', { text: typed })}
            <input class="field mono" value={text} onInput={(event) => setText(event.currentTarget.value)} autofocus />
          </label>
        )}
        <div class="acts">
          <button
            type="submit"
            class={harmless === true ? 'btn main' : 'btn danger'}
            disabled={typed !== undefined && text !== typed}
          >
            {button}
          </button>
          <button type="button" class="btn" onClick={() => dialog.current!.close()}>
            {t('Cancel')}
          </button>
          {commands === undefined ? null : <CopyAs commands={commands} languages={languages} />}
        </div>
      </form>
    </dialog>
  );
}
