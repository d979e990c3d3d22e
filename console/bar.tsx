/** The top bar: cluster name, screen links with problem counts, search, connection status and user menu. */
import { signal } from '@preact/signals';
import type { ComponentChildren, JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { trouble } from './fleet/trouble.ts';
import { Later } from './parts/later.tsx';
import { Menu } from './parts/menu.tsx';
import { address, go } from './routing/route.ts';
import { SCREENS, type ScreenEntry } from './screens.ts';
import { current, state } from './store/live.ts';
import { ownName } from './store/own-name.ts';
import { session } from './store/session.ts';
import { storeName } from './store/store-name.ts';
import { logout } from './store/user.ts';
import { count, t, time } from './text/text.ts';
import { followTrouble } from './trouble.ts';

export function Bar({ screen }: { screen: ScreenEntry }): JSX.Element {
  useEffect(followTrouble, []);
  const link = (entry: ScreenEntry) => <ScreenLink key={entry.name} entry={entry} isOpen={entry === screen} />;
  const mine = SCREENS.filter(({ allowed }) => allowed());
  return (
    <header class="bar">
      <a class="home" href={address('overview')}>
        <b>{storeName()}</b>
        <span>Roster</span>
      </a>
      <nav class="nav" aria-label={t('Main navigation')}>
        {mine.filter(({ first }) => first).map(link)}
        <Menu title={t('More')} look="" current={!screen.first}>
          {mine.filter(({ first }) => !first).map(link)}
        </Menu>
      </nav>
      <button type="button" class="find" onClick={find}>
        {t('Search')}
        <kbd>/</kbd>
      </button>
      <Live />
      <UserMenu />
    </header>
  );
}

function ScreenLink({ entry, isOpen }: { entry: ScreenEntry; isOpen: boolean }): JSX.Element {
  const { name, title, problem } = entry;
  const n = problem === undefined ? 0 : (trouble.value.counts[problem] ?? 0);
  return (
    <a href={address(name)} aria-current={isOpen ? 'page' : undefined}>
      {t(title)}
      {n === 0 ? null : (
        <span class="bad">
          <span aria-hidden="true">{n}</span>
          <span class="vh">{count(n, '{n} problem', '{n} problems')}</span>
        </span>
      )}
    </a>
  );
}

function Live(): JSX.Element {
  const [look, text] = liveState();
  return (
    <p class={`live ${look}`} role="status">
      <i />
      {text}
    </p>
  );
}

function liveState(): readonly [look: '' | 'on' | 'warn' | 'bad', text: ComponentChildren] {
  if (state.value === 'reconnecting') {
    const old = t('As of {time}', { time: time(current.value) });
    return ['warn', [<span key="vh" class="vh">{`${t('Reconnecting')}. `}</span>, old]];
  }
  const { accepts, since } = trouble.value;
  if (!accepts) return ['bad', since === '' ? t('Read-only') : t('Read-only since {time}', { time: since })];
  return state.value === 'connecting' ? ['', t('Connecting')] : ['on', t('Live')];
}

function UserMenu(): JSX.Element {
  const user = session.value?.user ?? undefined;
  const name = user ?? (ownName.value || t('Settings'));
  return (
    <Menu title={<span class="clip">{name}</span>} look="me">
      <Later load={async () => (await import('./user-summary.tsx')).UserSummary} />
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
export const help = signal(false);

export function openHelp(): void {
  help.value = true;
}

/** Whether the keystroke targets a text input. */
export const isTyped = ({ target }: KeyboardEvent): boolean =>
  (target as HTMLElement).matches('input, textarea, select, [contenteditable]') ||
  (target as HTMLElement).shadowRoot !== null;

const FIELD = 'main input[type=search]';
/** Matches a screen that is still loading and may yet render a search field. */
const BUSY = 'main[aria-busy=true]';

/** Focuses the current screen's search field, falling back to the global search on the `keys` screen. */
export function find(): void {
  // Buffer keystrokes until the field appears, then insert them.
  let typed = '';
  let place = location.hash;
  const stop = () => {
    observer.disconnect();
    removeEventListener('keydown', keep, true);
  };
  const keep = (event: KeyboardEvent) => {
    if (event.key === 'Escape' || location.hash !== place || isTyped(event)) return stop();
    if (event.key.length > 1 || event.ctrlKey || event.metaKey) return;
    typed += event.key;
    event.preventDefault();
    event.stopPropagation();
  };
  const look = () => {
    const field = document.querySelector<HTMLInputElement>(FIELD);
    if (field !== null) {
      stop();
      field.focus();
      if (typed !== '') document.execCommand('insertText', false, typed);
    } else if (document.querySelector(BUSY) === null && !place.startsWith('#/keys')) {
      go(address('keys'));
      place = location.hash;
    }
  };
  const observer = new MutationObserver(look);
  addEventListener('keydown', keep, true);
  observer.observe(document.body, { childList: true, subtree: true, attributeFilter: ['aria-busy'] });
  look();
}
