/** The dialog opened by `?`: language, theme, current user and keyboard shortcuts. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { NAME_KEY, NAME_MAX as STORE_NAME_MAX } from '../model/store-name.ts';
import { isHelpOpen } from './bar.tsx';
import { WriteError } from './components/error-message.tsx';
import { fromText } from './store/bytes.ts';
import { displayName, NAME_LENGTH_MAX, setDisplayName } from './store/display-name.ts';
import { mayWriteKey } from './store/permissions.ts';
import { loadSession, rpc, session } from './store/session.ts';
import { LANGUAGES, type Language, language, loadLanguage, t } from './text/text.ts';
import { getThemeName, setTheme, THEMES } from './theme.ts';

const SHORTCUTS = [
  ['/', 'Search keys and values'],
  ['0 … 9', 'Switch screens'],
  ['↑ ↓ ← →', 'Navigate, expand and collapse the key tree'],
  ['Ctrl S', 'Review changes, then save'],
  ['Esc', 'Leave the editor or close a dialog'],
] as const;

async function saveClusterName(name: string): Promise<void> {
  const key = btoa(NAME_KEY);
  if (name === '') await rpc('kv/deleterange', { key });
  else await rpc('kv/put', { key, value: btoa(fromText(name)) });
  await loadSession();
}

export function Help(): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const [selectedTheme, setSelectedTheme] = useState(getThemeName());
  useEffect(() => dialog.current!.showModal(), []);
  const [error, setError] = useState<unknown>();
  const { user, version, member, name } = session.value!;
  return (
    <dialog
      ref={dialog}
      aria-labelledby="help-title"
      onClose={() => {
        isHelpOpen.value = false;
      }}
    >
      <h2 id="help-title">{t('Settings and shortcuts')}</h2>
      <dl class="facts">
        <dt>
          <label for="language">{t('Language')}</label>
        </dt>
        <dd>
          <select
            id="language"
            class="field"
            value={language.value}
            onChange={(event) => void loadLanguage(event.currentTarget.value as Language)}
          >
            {Object.entries(LANGUAGES).map(([code, name]) => (
              <option key={code} value={code}>
                {name}
              </option>
            ))}
          </select>
        </dd>
        {user === null ? (
          <>
            <dt>
              <label for="own-name">{t('Display name')}</label>
            </dt>
            <dd>
              <input
                id="own-name"
                class="field"
                value={displayName.value ?? ''}
                maxLength={NAME_LENGTH_MAX}
                onChange={(event) => setDisplayName(event.currentTarget.value)}
              />
            </dd>
          </>
        ) : null}
        <dt>
          <label for="theme">{t('Theme')}</label>
        </dt>
        <dd>
          <select
            id="theme"
            class="field"
            value={selectedTheme}
            onChange={(event) => {
              const { value } = event.currentTarget;
              setTheme(value);
              setSelectedTheme(value);
            }}
          >
            {Object.entries(THEMES).map(([name, title]) => (
              <option key={name} value={name}>
                {t(title)}
              </option>
            ))}
          </select>
        </dd>
        {mayWriteKey(NAME_KEY) ? (
          <>
            <dt>
              <label for="store-name">{t('Cluster name')}</label>
            </dt>
            <dd>
              <input
                id="store-name"
                class="field"
                defaultValue={name}
                placeholder={location.host}
                maxLength={STORE_NAME_MAX}
                onChange={(event) => void saveClusterName(event.currentTarget.value.trim()).catch(setError)}
              />
              {error === undefined ? null : <WriteError what={t('Failed to save the name.')} error={error} />}
            </dd>
          </>
        ) : null}
        {SHORTCUTS.map(([keys, what]) => (
          <>
            <dt>
              <kbd>{keys}</kbd>
            </dt>
            <dd>{t(what)}</dd>
          </>
        ))}
        <dt>{t('Server')}</dt>
        <dd>
          {member}, Roster {version}
        </dd>
        {user === null ? null : (
          <>
            <dt>{t('User')}</dt>
            <dd>{user}</dd>
          </>
        )}
      </dl>
      <div class="acts">
        <button type="button" class="btn main" onClick={() => dialog.current!.close()}>
          {t('Close')}
        </button>
      </div>
    </dialog>
  );
}
