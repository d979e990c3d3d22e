/** The top bar: cluster name, screen links with problem counts, search, connection status and user menu. */
import { signal } from '@preact/signals';
import type { ComponentChildren, JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { Lazy } from './components/lazy.tsx';
import { Menu } from './components/menu.tsx';
import { problemSummary } from './fleet/problem-summary.ts';
import { trackProblems } from './problem-indicator.ts';
import { buildHref, navigate } from './routing/route.ts';
import { SCREENS, type ScreenEntry } from './screens.ts';
import { displayName } from './store/display-name.ts';
import { lastSyncedAt, state } from './store/live.ts';
import { session } from './store/session.ts';
import { getStoreName } from './store/store-name.ts';
import { logout } from './store/user.ts';
import { formatTime, pluralize, t } from './text/text.ts';

export function TopBar({ screen }: { screen: ScreenEntry }): JSX.Element {
  useEffect(trackProblems, []);
  const link = (entry: ScreenEntry) => <ScreenLink key={entry.name} entry={entry} isOpen={entry === screen} />;
  const allowedScreens = SCREENS.filter(({ allowed }) => allowed());
  return (
    <header class="bar">
      <a class="home" href={buildHref('overview')}>
        <b>{getStoreName()}</b>
        <span>Roster</span>
      </a>
      <nav class="nav" aria-label={t('Main navigation')}>
        {allowedScreens.filter(({ first }) => first).map(link)}
        <Menu title={t('More')} buttonClass="" current={!screen.first}>
          {allowedScreens.filter(({ first }) => !first).map(link)}
        </Menu>
      </nav>
      <button type="button" class="find" onClick={focusSearch}>
        {t('Search')}
        <kbd>/</kbd>
      </button>
      <ConnectionStatus />
      <UserMenu />
    </header>
  );
}

function ScreenLink({ entry, isOpen }: { entry: ScreenEntry; isOpen: boolean }): JSX.Element {
  const { name, title, problem } = entry;
  const n = problem === undefined ? 0 : (problemSummary.value.counts[problem] ?? 0);
  return (
    <a href={buildHref(name)} aria-current={isOpen ? 'page' : undefined}>
      {t(title)}
      {n === 0 ? null : (
        <span class="bad">
          <span aria-hidden="true">{n}</span>
          <span class="vh">{pluralize(n, '{n} problem', '{n} problems')}</span>
        </span>
      )}
    </a>
  );
}

function ConnectionStatus(): JSX.Element {
  const [look, text] = describeConnection();
  return (
    <p class={`live ${look}`} role="status">
      <i />
      {text}
    </p>
  );
}

function describeConnection(): readonly [look: '' | 'on' | 'warn' | 'bad', text: ComponentChildren] {
  if (state.value === 'reconnecting') {
    const old = t('As of {time}', { time: formatTime(lastSyncedAt.value) });
    return ['warn', [<span key="vh" class="vh">{`${t('Reconnecting')}. `}</span>, old]];
  }
  const { accepts, since } = problemSummary.value;
  if (!accepts) return ['bad', since === '' ? t('Read-only') : t('Read-only since {time}', { time: since })];
  return state.value === 'connecting' ? ['', t('Connecting')] : ['on', t('Live')];
}

function UserMenu(): JSX.Element {
  const user = session.value?.user ?? undefined;
  const name = user ?? (displayName.value || t('Settings'));
  return (
    <Menu title={<span class="clip">{name}</span>} buttonClass="me">
      <Lazy load={async () => (await import('./user-summary.tsx')).UserSummary} />
      <button type="button" onClick={openHelp}>
        {t('Settings and shortcuts')}
      </button>
      {user === undefined ? null : (
        <button type="button" onClick={() => void logout()}>
          {t('Log out')}
        </button>
      )}
    </Menu>
  );
}

/** Whether the settings and shortcuts dialog is open. */
export const isHelpOpen = signal(false);

export function openHelp(): void {
  isHelpOpen.value = true;
}

/** Whether the keystroke targets a text input. */
export const isTyping = ({ target }: KeyboardEvent): boolean =>
  (target as HTMLElement).matches('input, textarea, select, [contenteditable]') ||
  (target as HTMLElement).shadowRoot !== null;

const SEARCH_FIELD_SELECTOR = 'main input[type=search]';
/** Matches a screen that is still loading and may yet render a search field. */
const BUSY_SELECTOR = 'main[aria-busy=true]';

/** Focuses the current screen's search field, falling back to the global search on the `keys` screen. */
export function focusSearch(): void {
  // Buffer keystrokes until the field appears, then insert them.
  let typed = '';
  let expectedHash = location.hash;
  const stop = () => {
    observer.disconnect();
    removeEventListener('keydown', bufferKey, true);
  };
  const bufferKey = (event: KeyboardEvent) => {
    if (event.key === 'Escape' || location.hash !== expectedHash || isTyping(event)) return stop();
    if (event.key.length > 1 || event.ctrlKey || event.metaKey) return;
    typed += event.key;
    event.preventDefault();
    event.stopPropagation();
  };
  const tryFocus = () => {
    const field = document.querySelector<HTMLInputElement>(SEARCH_FIELD_SELECTOR);
    if (field !== null) {
      stop();
      field.focus();
      if (typed !== '') document.execCommand('insertText', false, typed);
    } else if (document.querySelector(BUSY_SELECTOR) === null && !expectedHash.startsWith('#/keys')) {
      navigate(buildHref('keys'));
      expectedHash = location.hash;
    }
  };
  const observer = new MutationObserver(tryFocus);
  addEventListener('keydown', bufferKey, true);
  observer.observe(document.body, { childList: true, subtree: true, attributeFilter: ['aria-busy'] });
  tryFocus();
}
