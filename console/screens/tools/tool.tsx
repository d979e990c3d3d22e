/** Common layout for a tool: description, controls, progress, and result. */
import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { ErrorMessage, WriteError } from '../../components/error-message.tsx';
import { REASON_LENGTH_MAX } from '../../components/form-fields.ts';
import { t } from '../../text/text.ts';

interface Task {
  readonly state: string;
  readonly busy: boolean;
  readonly error: unknown;
  run(work: (report: (state: string) => void) => Promise<string>): void;
}

/** Runs one task at a time and tracks its progress, result, or error. */
export function useTask(): Task {
  const [state, setState] = useState('');
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>();
  return {
    state,
    busy,
    error,
    run(work) {
      setBusy(true);
      setError(undefined);
      setState('');
      work(setState)
        .then(setState, (reason: unknown) => {
          setState('');
          setError(reason);
        })
        .finally(() => setBusy(false));
    },
  };
}

/** Input for the change reason that appears in the history. */
export function ReasonInput({ onChange }: { onChange: (why: string) => void }): JSX.Element {
  return (
    <input
      class="field"
      maxLength={REASON_LENGTH_MAX}
      placeholder={t('Reason')}
      aria-label={t('Reason')}
      onInput={(event) => onChange(event.currentTarget.value)}
    />
  );
}

export interface ToolProps {
  readonly title: string;
  readonly text: string;
  readonly work: Task;
  readonly isReadOnly?: boolean;
  readonly children: ComponentChildren;
}

export function Tool({ title, text, work, isReadOnly = false, children }: ToolProps): JSX.Element {
  const Failure = isReadOnly ? ErrorMessage : WriteError;
  return (
    <section class="part tool" aria-label={title}>
      <h2>{title}</h2>
      <p class="soft">{text}</p>
      <div class="work-area">
        {children}
        {work.state === '' ? null : <p role="status">{work.state}</p>}
        {work.error === undefined ? null : <Failure what={t('The operation failed.')} error={work.error} />}
      </div>
    </section>
  );
}
