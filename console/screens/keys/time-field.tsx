import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { fieldOf } from '../../parts/field-of.ts';
import { t } from '../../text/text.ts';

export interface TimeFieldProps {
  readonly label: string;
  /** Rejects if nothing is known of that time. */
  readonly onTime: (time: Date) => Promise<void> | void;
}

/** Takes a time of the past, and stays open with the reason if the store does not know it. */
export function TimeField({ label, onTime }: TimeFieldProps): JSX.Element {
  const [error, setError] = useState<string>();
  const choose = async (form: HTMLFormElement) => {
    const time = new Date(fieldOf(form, 'time'));
    if (Number.isNaN(time.getTime())) return;
    try {
      await onTime(time);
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
        void choose(event.currentTarget);
      }}
    >
      <label>
        {label}
        <input
          class="field"
          type="datetime-local"
          name="time"
          defaultValue={yesterday()}
          max={local(new Date())}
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

const local = (time: Date) => new Date(time.getTime() - time.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);

/** At 18:00, when most people go home. */
function yesterday(): string {
  const time = new Date();
  time.setDate(time.getDate() - 1);
  time.setHours(18, 0, 0, 0);
  return local(time);
}
