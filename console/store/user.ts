/**
 * Synchronizes login and logout across this browser's tabs. When the user changes, the page reloads so that no module
 * retains the previous user's data. If the same user logs back in after a session expires, the page keeps its state.
 */
import { signal } from '@preact/signals';
import { loadSession, type Session, send, session, setSessionGuard } from './session.ts';

/** The user whose data this page can hold. Empty while authentication is disabled. */
let pageOwner: string | undefined;
const loginChannel = new BroadcastChannel('roster-login');

/** When the session ended, from `Date.now()`. Undefined if it ended before the page loaded. */
export const sessionEndedAt = signal<number | undefined>(undefined);

/** Empty if no user has logged in since the page loaded. */
export const getLastUser = (): string => pageOwner ?? '';

/** Called once, before the first session is loaded. */
export function trackUser(): void {
  setSessionGuard((next) => {
    if (isDifferentUser(next)) {
      resetAndReload();
      return false;
    }
    if (!next.auth) pageOwner ??= '';
    else if (next.user !== null) pageOwner = next.user;
    else if (session.value?.user != null) sessionEndedAt.value = Date.now();
    return true;
  });
  loginChannel.onmessage = () => void loadSession();
  // The browser can restore the page from its back/forward cache.
  addEventListener('pageshow', ({ persisted }) => persisted && void loadSession());
}

export async function login(name: string, password: string): Promise<void> {
  await post('/login', { name, password });
  await broadcastSessionChange();
}

export async function logout(): Promise<void> {
  await post('/logout', {});
  await broadcastSessionChange();
}

/** Consumes the response body, because the browser holds the connection until it is read. */
async function post(path: string, body: object): Promise<void> {
  await (await send(path, { method: 'POST', body: JSON.stringify(body) })).text();
}

async function broadcastSessionChange(): Promise<void> {
  loginChannel.postMessage('changed');
  await loadSession();
}

/** While authentication is disabled, all data is visible to everyone, so any session is accepted. */
function isDifferentUser({ auth, user, expired }: Session): boolean {
  if (pageOwner === undefined || !auth) return false;
  return user === null ? expired !== true : user !== pageOwner;
}

let isReloading = false;
/** Whether the page is reloading for a different user, who must not see any of the previous user's data. */
export const isSwitchingUser = (): boolean => isReloading;

function resetAndReload(): void {
  isReloading = true;
  document.documentElement.hidden = true;
  try {
    sessionStorage.clear();
  } catch {
    // Session storage is unavailable.
  }
  // The URL can reveal what the previous user had open.
  history.replaceState(null, '', location.pathname);
  location.reload();
}
