import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Commands } from '../store/commands.ts';
import { t } from '../text/text.ts';
import { Menu } from './menu.tsx';

export interface CopyAsProps {
  /** `form` contains the current values of the enclosing form. */
  readonly commands: (form: FormData) => Commands;
  /** Shows the menu only once the form's fields are filled in, because there is nothing to copy before then. */
  readonly requiresInput?: boolean;
  /** Defaults to all languages. */
  readonly languages?: readonly (keyof Commands)[] | undefined;
}

const ALL_LANGUAGES = ['rosterctl', 'curl', 'TypeScript'] as const;

/** Copies a screen's action as a shell command or code snippet. */
export function CopyAs({ commands, requiresInput = false, languages }: CopyAsProps): JSX.Element {
  const [result, setResult] = useState<string>();
  return (
    <span class={requiresInput ? 'copy filled' : 'copy'}>
      <Menu title={result ?? t('Copy as')} buttonClass="btn">
        <CopyItems commands={commands} languages={languages} onDone={setResult} />
      </Menu>
    </span>
  );
}

export interface CopyItemsProps extends Pick<CopyAsProps, 'commands' | 'languages'> {
  /** Prefix for the language names. */
  readonly labelPrefix?: string;
  /** Called with a status message after copying, then with undefined two seconds later. */
  readonly onDone: (result: string | undefined) => void;
}

/** One menu item per language. */
export function CopyItems({
  commands,
  languages = ALL_LANGUAGES,
  labelPrefix = '',
  onDone,
}: CopyItemsProps): JSX.Element {
  const copy = async (name: keyof Commands, button: HTMLElement) => {
    const form = button.closest('form');
    try {
      await writeToClipboard(commands(new FormData(form ?? undefined))[name], form ?? document.body);
      onDone(t('Copied'));
    } catch {
      // The form does not describe a valid request yet, or the browser denied clipboard access.
      onDone(t('Copy failed'));
    }
    setTimeout(() => onDone(undefined), 2000);
  };
  return (
    <>
      {languages.map((name) => (
        <button key={name} type="button" onClick={(event) => void copy(name, event.currentTarget)}>
          {`${labelPrefix} ${name}`.trim()}
        </button>
      ))}
    </>
  );
}

/** The Clipboard API is available only over TLS and on localhost. Elsewhere, falls back to copying a text selection. */
async function writeToClipboard(text: string, container: HTMLElement): Promise<void> {
  if (window.isSecureContext) return navigator.clipboard.writeText(text);
  const field = document.createElement('textarea');
  field.value = text;
  field.className = 'vh';
  container.append(field);
  field.select();
  document.execCommand('copy');
  field.remove();
}
