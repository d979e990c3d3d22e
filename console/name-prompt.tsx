/** Prompts once for a display name, shown next to the user's changes, while authentication is disabled. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { NAME_LENGTH_MAX, setDisplayName } from './store/display-name.ts';
import { t } from './text/text.ts';

export function NamePrompt(): JSX.Element {
  const [text, setText] = useState('');
  return (
    <form
      class="notice"
      aria-label={t('User')}
      onSubmit={(event) => {
        event.preventDefault();
        setDisplayName(text);
      }}
    >
      <label for="name-question">{t('Display name (shown next to your changes)')}</label>
      <input
        id="name-question"
        class="field"
        value={text}
        maxLength={NAME_LENGTH_MAX}
        autocomplete="name"
        onInput={(event) => setText(event.currentTarget.value)}
      />
      <button type="submit" class="btn main" disabled={text.trim() === ''}>
        {t('Save name')}
      </button>
      <button type="button" class="btn" onClick={() => setDisplayName('')}>
        {t('Skip')}
      </button>
    </form>
  );
}
