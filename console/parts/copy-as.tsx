import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Commands } from '../store/commands.ts';
import { t } from '../text/text.ts';
import { Menu } from './menu.tsx';

export interface CopyAsProps {
  /** `form`: what is typed in the form around it. */
  readonly commands: (form: FormData) => Commands;
  /** Only shown when the fields of the form are filled; until then there is nothing to copy. */
  readonly filled?: boolean;
  /** Absent: all. */
  readonly languages?: readonly (keyof Commands)[] | undefined;
}

const ALL = ['rosterctl', 'curl', 'TypeScript'] as const;

/** Copies what a screen does as a command, for a shell or a program. */
export function CopyAs({ commands, filled = false, languages }: CopyAsProps): JSX.Element {
  const [result, setResult] = useState<string>();
  return (
    <span class={filled ? 'copy filled' : 'copy'}>
      <Menu title={result ?? t('Copy as')} look="btn">
        <CopyItems commands={commands} languages={languages} onDone={setResult} />
      </Menu>
    </span>
  );
}

export interface CopyItemsProps extends Pick<CopyAsProps, 'commands' | 'languages'> {
  /** Goes in front of the names of the languages. */
  readonly verb?: string;
  /** Takes what to say about the copy for two seconds, and then undefined. */
  readonly onDone: (result: string | undefined) => void;
}

/** One entry of a menu for each language. */
export function CopyItems({ commands, languages = ALL, verb = '', onDone }: CopyItemsProps): JSX.Element {
  const copy = async (name: keyof Commands, button: HTMLElement) => {
    const form = button.closest('form');
    try {
      await write(commands(new FormData(form ?? undefined))[name], form ?? document.body);
      onDone(t('Copied'));
    } catch {
      // What is typed is not a request yet, or the browser does not allow it.
      onDone(t('Copy failed'));
    }
    setTimeout(() => onDone(undefined), 2000);
  };
  return (
    <>
      {languages.map((name) => (
        <button key={name} type="button" onClick={(event) => void copy(name, event.currentTarget)}>
          {`${verb} ${name}`.trim()}
        </button>
      ))}
    </>
  );
}

/** Browsers offer the clipboard only over TLS and on this machine; elsewhere a selected text can be copied. */
async function write(text: string, place: HTMLElement): Promise<void> {
  if (window.isSecureContext) return navigator.clipboard.writeText(text);
  const field = document.createElement('textarea');
  field.value = text;
  field.className = 'vh';
  place.append(field);
  field.select();
  document.execCommand('copy');
  field.remove();
}
