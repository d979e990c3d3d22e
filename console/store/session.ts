/** The current session, and helpers for calling the console API. */
import { signal } from '@preact/signals';

/** Start key and exclusive end, in base64. A null end means unbounded. */
export type WireKeyRange = readonly [from: string, to: string | null];

export interface Session {
  /** Proves that a request comes from this page. */
  readonly token: string;
  /** Whether authentication is enabled. */
  readonly auth: boolean;
  readonly user: string | null;
  /** True if the session expired from inactivity. Absent or false if no user has logged in since the last logout. */
  readonly expired?: boolean;
  /** Whether the user has full access, because authentication is disabled or the user has the root role. */
  readonly root: boolean;
  /** The user's readable and writable key ranges; see permissions.ts. */
  readonly reads: readonly WireKeyRange[];
  readonly writes: readonly WireKeyRange[];
  /** Why the console is read-only: a command-line flag, or a remote browser while authentication is disabled. */
  readonly readOnly: 'flag' | 'remote' | null;
  /** The store's display name, or an empty string if none is configured. */
  readonly name: string;
  readonly member: string;
  readonly memberId: string;
  readonly clusterId: string;
  readonly version: string;
}

export const session = signal<Session | undefined>(undefined);
/** True while the server is unreachable. */
export const offline = signal(false);

export const mayChange = (): boolean => session.value?.readOnly === null;

/** An error response from the server. */
export class ResponseError extends Error {
  readonly status: number;
  readonly code: unknown;
  readonly hint: string | undefined;

  constructor(status: number, body: { error?: string; message?: string; code?: unknown; hint?: unknown }) {
    super(body.error ?? body.message ?? `HTTP status ${status}`);
    this.status = status;
    this.code = body.code;
    this.hint = typeof body.hint === 'string' ? body.hint : undefined;
  }
}

/** Decides whether this page can continue with a given session; see user.ts. */
let sessionGuard: (next: Session) => boolean = () => true;

export function setSessionGuard(check: (next: Session) => boolean): void {
  sessionGuard = check;
}

export async function loadSession(): Promise<void> {
  let next: Session;
  try {
    next = (await (await fetch('api/session')).json()) as Session;
  } catch {
    offline.value = true;
    return;
  }
  offline.value = false;
  // Everything that depends on the session restarts when it changes, so skip no-op updates.
  if (sessionGuard(next) && JSON.stringify(next) !== JSON.stringify(session.value)) session.value = next;
}

/** Returns the author name to send with changes; see display-name.ts. */
let getAuthorName = (): string => '';

export function setAuthorNameProvider(name: () => string): void {
  getAuthorName = name;
}

function buildHeaders(): Record<string, string> {
  const { token = '', auth } = session.value ?? {};
  const name = auth === false ? getAuthorName() : '';
  return { 'x-roster-token': token, ...(name !== '' && { 'x-roster-author': encodeURIComponent(name) }) };
}

/** Sends a request to `path`, relative to the API root. Rejects with a ResponseError on an error response. */
export async function send(path: string, init: RequestInit = {}): Promise<Response> {
  const attempt = () => fetch(`api${path}`, { ...init, headers: { ...init.headers, ...buildHeaders() } });
  let response = await attempt();
  if (response.ok) return response;
  let error = await parseErrorResponse(response);
  if (error.code === 'BadToken') {
    // The cookie was lost, or another tab has logged in.
    await loadSession();
    response = await attempt();
    if (response.ok) return response;
    error = await parseErrorResponse(response);
  }
  // The session has expired, or the user's permissions have changed.
  if (error.status === 401 || error.code === 'PermissionDenied') await loadSession();
  throw error;
}

async function parseErrorResponse(response: Response): Promise<ResponseError> {
  const text = await response.text();
  try {
    return new ResponseError(response.status, JSON.parse(text) as object);
  } catch {
    return new ResponseError(response.status, { error: text.trim() });
  }
}

/** Calls a JSON gateway RPC, such as `kv/range`. `reason` is recorded in the history of any change. */
export async function rpc<T>(path: string, request: object = {}, reason = ''): Promise<T> {
  const headers: Record<string, string> = reason === '' ? {} : { 'x-roster-reason': encodeURIComponent(reason) };
  return (await send(`/v3/${path}`, { method: 'POST', body: JSON.stringify(request), headers })).json() as Promise<T>;
}
