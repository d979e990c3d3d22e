import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { readField } from '../../components/form-fields.ts';
import { t } from '../../text/text.ts';

export interface TimeFieldProps {
  readonly label: string;
  /** Rejects if no history exists for that time. */
  readonly onSelect: (time: Date) => Promise<void> | void;
}

/** Picker for a past time. Stays open and shows the error if the store has no history for that time. */
export function TimeField({ label, onSelect }: TimeFieldProps): JSX.Element {
  const [error, setError] = useState<string>();
  const submit = async (form: HTMLFormElement) => {
    const time = new Date(readField(form, 'time'));
    if (Number.isNaN(time.getTime())) return;
    try {
      await onSelect(time);
      setError(undefined);
      form.closest<HTMLElement>('[popover]')?.hidePopover();
    } catch (reason) {
      setError((reason as Error).message);
    }
  };
  return (
    <form
      class="at"
      onSubmit={(event) => {
        event.preventDefault();
        void submit(event.currentTarget);
      }}
    >
      <label>
        {label}
        <input
          class="field"
          type="datetime-local"
          name="time"
          defaultValue={getDefaultTime()}
          max={toLocalInputValue(new Date())}
          required
        />
      </label>
      <button type="submit" class="btn">
        {t('Apply')}
      </button>
      {error === undefined ? null : (
        <p class="bad" role="alert">
          {error}
        </p>
      )}
    </form>
  );
}

const toLocalInputValue = (time: Date) =>
  new Date(time.getTime() - time.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);

/** Yesterday at 18:00, the end of a typical workday. */
function getDefaultTime(): string {
  const time = new Date();
  time.setDate(time.getDate() - 1);
  time.setHours(18, 0, 0, 0);
  return toLocalInputValue(time);
}
