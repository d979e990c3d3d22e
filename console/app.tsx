/** The application shell: navigation, connection state, login, notices and global keyboard shortcuts. */
import { effect, signal } from '@preact/signals';
import type { ComponentType, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Bar, find, help, isTyped, openHelp } from './bar.tsx';
import { trouble } from './fleet/trouble.ts';
import { focusOn, keepFocus } from './keep-focus.ts';
import { useKeptPlace } from './keep-place.ts';
import { Later } from './parts/later.tsx';
import { address, go, route } from './routing/route.ts';
import { SCREENS, type ScreenEntry, screenOf } from './screens.ts';
import { shown } from './store/bytes.ts';
import { startLive } from './store/live.ts';
import { ownName } from './store/own-name.ts';
import { loadSession, mayChange, offline, session } from './store/session.ts';
import { storeName } from './store/store-name.ts';
import { t } from './text/text.ts';

const loaded = signal<ReadonlyMap<string, ComponentType>>(new Map());

export function App(): JSX.Element {
  useEffect(() => {
    startLive();
    keepFocus();
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  }, []);
  const { value } = session;
  const isIn = value !== undefined && (!value.auth || value.user !== null);
  // Keeps the tab title in sync with the problems without re-rendering.
  useEffect(
    () =>
      isIn
        ? effect(() => {
            document.title = tabTitle();
          })
        : undefined,
    [isIn],
  );
  useKeptPlace();
  if (value === undefined) return <Unreachable />;
  if (!isIn) return <Later load={async () => (await import('./login.tsx')).Login} />;
  const screen = screenOf(route.value.screen);
  const needsName = ownName.value === undefined && !value.auth && mayChange();
  return (
    <>
      <button type="button" class="btn skip" onClick={() => focusOn(document.getElementById('main'))}>
        {t('Skip to content')}
      </button>
      <Bar screen={screen} />
      <Notice />
      {needsName ? <Later load={async () => (await import('./name-question.tsx')).NameQuestion} /> : null}
      <div data-screen={screen.name} key={screen.name}>
        <Current screen={screen} />
      </div>
      {help.value ? <Later load={async () => (await import('./help.tsx')).Help} /> : null}
    </>
  );
}

/** The open item comes first because browsers truncate tab titles, followed by the most severe problem. */
function tabTitle(): string {
  const { screen, chosen = '' } = route.value;
  const { name, title } = screenOf(screen);
  const open = shown(chosen.slice(chosen.lastIndexOf('/', chosen.length - 2) + 1));
  const { title: wrong } = trouble.value;
  const parts = name === 'overview' ? [wrong, t(title)] : [open === '' ? t(title) : open, wrong];
  return [...parts, storeName()].filter((part) => part !== '').join(' · ');
}

function Notice(): JSX.Element | null {
  const reason = session.value?.readOnly;
  if (reason === 'remote') {
    return (
      <p class="notice">
        {t('Read-only: while authentication is disabled, you can make changes only from the server’s own host.')}
      </p>
    );
  }
  return reason === 'flag' ? (
    <p class="notice">{t('Read-only: the server was started with --console=read-only.')}</p>
  ) : null;
}

function Current({ screen }: { screen: ScreenEntry }): JSX.Element {
  const [failed, setFailed] = useState(false);
  useEffect(() => {
    if (loaded.value.has(screen.name)) return;
    screen.load().then(
      ({ Screen }) => {
        loaded.value = new Map([...loaded.value, [screen.name, Screen]]);
      },
      () => setFailed(true),
    );
  }, [screen]);
  const Screen = loaded.value.get(screen.name);
  if (Screen !== undefined) return <Screen />;
  return failed ? <Unreachable /> : <main id="main" aria-busy="true" />;
}

function Unreachable(): JSX.Element {
  useEffect(() => {
    const timer = setInterval(() => void loadSession(), 2000);
    return () => clearInterval(timer);
  }, []);
  return (
    <main id="main" class="alone">
      <h1>{t('The server is unreachable.')}</h1>
      <p class="soft">
        {offline.value ? t('This page will reconnect automatically.') : t('Reload the page to try again.')}
      </p>
    </main>
  );
}

function onKey(event: KeyboardEvent): void {
  if (event.ctrlKey || event.metaKey || event.altKey || event.defaultPrevented || isTyped(event)) return;
  const screen = SCREENS.find(({ shortcut }) => shortcut === event.key);
  if (screen !== undefined) go(address(screen.name));
  else if (event.key === '/') find();
  else if (event.key === '?') openHelp();
  else return;
  event.preventDefault();
}
