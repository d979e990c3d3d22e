/** The application shell: navigation, connection state, login, notices and global keyboard shortcuts. */
import { effect, signal } from '@preact/signals';
import type { ComponentType, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { focusSearch, isHelpOpen, isTyping, openHelp, TopBar } from './bar.tsx';
import { Lazy } from './components/lazy.tsx';
import { changeToUndo } from './fleet/lazy-undo.tsx';
import { isStale, problemSummary } from './fleet/problem-summary.ts';
import { focusOn, keepFocus } from './keep-focus.ts';
import { buildHref, navigate, route } from './routing/route.ts';
import { findScreen, SCREENS, type ScreenEntry } from './screens.ts';
import { useScrollRestoration } from './scroll-restoration.ts';
import { toDisplayText } from './store/bytes.ts';
import { displayName } from './store/display-name.ts';
import { lastSyncedAt, startLive, state } from './store/live.ts';
import { loadSession, mayChange, offline, session } from './store/session.ts';
import { getStoreName } from './store/store-name.ts';
import { formatTime, t } from './text/text.ts';
import { LazyUndo } from './writes/undo-host.tsx';

const loadedScreens = signal<ReadonlyMap<string, ComponentType>>(new Map());

export function App(): JSX.Element {
  useEffect(() => {
    startLive();
    keepFocus();
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  }, []);
  const { value } = session;
  const hasAccess = value !== undefined && (!value.auth || value.user !== null);
  // Keeps the tab title in sync with the problems without re-rendering.
  useEffect(
    () =>
      hasAccess
        ? effect(() => {
            document.title = formatTabTitle();
          })
        : undefined,
    [hasAccess],
  );
  useScrollRestoration();
  if (value === undefined) return <UnreachableNotice />;
  if (!hasAccess) return <Lazy load={async () => (await import('./login.tsx')).Login} />;
  const screen = findScreen(route.value.screen);
  const needsName = displayName.value === undefined && !value.auth && mayChange();
  return (
    <>
      <button type="button" class="btn skip" onClick={() => focusOn(document.getElementById('main'))}>
        {t('Skip to content')}
      </button>
      <TopBar screen={screen} />
      {isStale.value ? <StaleNotice /> : <Notice />}
      {needsName && !isStale.value ? <Lazy load={async () => (await import('./name-prompt.tsx')).NamePrompt} /> : null}
      <div data-screen={screen.name} class={isStale.value ? 'stale' : undefined} key={screen.name}>
        <CurrentScreen screen={screen} />
      </div>
      {changeToUndo.value === undefined ? null : <LazyUndo change={changeToUndo.value} />}
      {isHelpOpen.value ? <Lazy load={async () => (await import('./help.tsx')).Help} /> : null}
    </>
  );
}

/** The open item comes first because browsers truncate tab titles, followed by the most severe problem. */
function formatTabTitle(): string {
  const { screen, selected = '' } = route.value;
  const { name, title } = findScreen(screen);
  const open = toDisplayText(selected.slice(selected.lastIndexOf('/', selected.length - 2) + 1));
  const { title: problemTitle } = problemSummary.value;
  const parts = name === 'overview' ? [problemTitle, t(title)] : [open === '' ? t(title) : open, problemTitle];
  return [...parts, getStoreName()].filter((part) => part !== '').join(' · ');
}

function StaleNotice(): JSX.Element {
  const time = problemSummary.value.since || formatTime(lastSyncedAt.value);
  return (
    <p class="notice">
      {state.value === 'reconnecting'
        ? t('The server is unreachable. This page shows the state as of {time}.', { time })
        : t('The cluster has no quorum. This page shows the state as of {time}.', { time })}
    </p>
  );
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

function CurrentScreen({ screen }: { screen: ScreenEntry }): JSX.Element {
  const [failed, setFailed] = useState(false);
  useEffect(() => {
    if (loadedScreens.value.has(screen.name)) return;
    screen.load().then(
      ({ Screen }) => {
        loadedScreens.value = new Map([...loadedScreens.value, [screen.name, Screen]]);
      },
      () => setFailed(true),
    );
  }, [screen]);
  const Screen = loadedScreens.value.get(screen.name);
  if (Screen !== undefined) return <Screen />;
  return failed ? <UnreachableNotice /> : <main id="main" aria-busy="true" />;
}

function UnreachableNotice(): JSX.Element {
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
  if (event.ctrlKey || event.metaKey || event.altKey || event.defaultPrevented || isTyping(event)) return;
  const screen = SCREENS.find(({ shortcut }) => shortcut === event.key);
  if (screen !== undefined) navigate(buildHref(screen.name));
  else if (event.key === '/') focusSearch();
  else if (event.key === '?') openHelp();
  else return;
  event.preventDefault();
}
