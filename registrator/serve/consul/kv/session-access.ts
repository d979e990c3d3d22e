/**
 * Determines which sessions an authenticated caller may read, renew and destroy. `caller` is undefined for anonymous
 * requests.
 */
import { RequestError } from '../../../request-error.ts';
import { type Caller, keyAccess, prefixAccess } from '../access/caller.ts';
import { SESSIONS_ROOT, sessionKey } from './entry.ts';
import type { ConsulKvOperation } from './operations.ts';
import type { ConsulSession } from './session.ts';
import type { Sessions } from './sessions.ts';

/**
 * Allows the session's creator and callers with permission on its record. Also allows callers with permission on every
 * key that the session has locked, as the store does for leases.
 * @throws RequestError if permission is denied
 */
export async function checkSession(
  caller: Caller | undefined,
  session: ConsulSession,
  sessions: Sessions,
  mode: 'read' | 'write',
): Promise<void> {
  if (caller === undefined || caller.id === session.owner) return;
  const writes = mode === 'write';
  const locked = await sessions.listLockedKeys(session);
  if (locked.length > 0 && (await caller.isAllowed(locked.map((key) => keyAccess(key, writes))))) return;
  if (await caller.isAllowed([keyAccess(sessionKey(session.id), writes)])) return;
  throw new RequestError(403, 'Permission denied: the session belongs to another user');
}

/**
 * Requires access to each session used for locking, because locking a key with a session would let the caller manage
 * it.
 * @throws RequestError if permission is denied
 */
export async function checkLockSessions(
  caller: Caller | undefined,
  operations: readonly ConsulKvOperation[],
  sessions: Sessions,
): Promise<void> {
  if (caller === undefined) return;
  for (const id of new Set(operations.filter(({ verb }) => verb === 'lock').map(({ session }) => session))) {
    const { session } = await sessions.get(id);
    // Anyone can manage an anonymous session by omitting the token.
    if (session !== undefined && session.owner !== '') await checkSession(caller, session, sessions, 'write');
  }
}

/** Like Consul, filters the list instead of rejecting the request. */
export async function filterVisibleSessions(
  caller: Caller | undefined,
  all: readonly ConsulSession[],
): Promise<readonly ConsulSession[]> {
  if (caller === undefined || (await caller.isAllowed([prefixAccess(SESSIONS_ROOT, false)]))) return all;
  return all.filter(({ owner }) => owner === caller.id);
}
