/** Who uses the console, and requests to its API. */
import { signal } from '@preact/signals';

/** First key and exclusive end in base64; null: there is no end. */
export type WireKeyRange = readonly [from: string, to: string | null];

export interface Session {
  /** Proves that a request comes from this page. */
  readonly token: string;
  /** Whether the store has users. */
  readonly auth: boolean;
  readonly user: string | null;
  /** The login was not used for too long. Absent or false: nobody has logged in since the last logout. */
  readonly expired?: boolean;
  /** Whether the user may do everything: there are no users, or it has the role root. */
  readonly root: boolean;
  /** What the user may read and change; see permissions.ts. */
  readonly reads: readonly WireKeyRange[];
  readonly writes: readonly WireKeyRange[];
  /** Why nothing can be changed here: a flag, or a browser on another machine while the store has no users. */
  readonly readOnly: 'flag' | 'remote' | null;
  /** What people call the store; '' if they have not said. */
  readonly name: string;
  readonly member: string;
  readonly memberId: string;
  readonly clusterId: string;
  readonly version: string;
}

export const session = signal<Session | undefined>(undefined);
/** The server does not answer. */
export const offline = signal(false);

export const mayChange = (): boolean => session.value?.readOnly === null;

/** An answer that reports an error. */
export class StoreError extends Error {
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

/** Decides whether this page may go on with a session; see user.ts. */
let accepts: (next: Session) => boolean = () => true;

export function acceptIf(check: (next: Session) => boolean): void {
  accepts = check;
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
  // Whoever depends on the session begins anew when it changes.
  if (accepts(next) && JSON.stringify(next) !== JSON.stringify(session.value)) session.value = next;
}

/** The name given with changes; see own-name.ts. */
let nameOf = (): string => '';

export function signWith(name: () => string): void {
  nameOf = name;
}

function headers(): Record<string, string> {
  const { token = '', auth } = session.value ?? {};
  const name = auth === false ? nameOf() : '';
  return { 'x-roster-token': token, ...(name !== '' && { 'x-roster-author': encodeURIComponent(name) }) };
}

/** Sends a request to `path` below the API. Rejects with a StoreError if the answer is one. */
export async function send(path: string, init: RequestInit = {}): Promise<Response> {
  const attempt = () => fetch(`api${path}`, { ...init, headers: { ...init.headers, ...headers() } });
  let response = await attempt();
  if (response.ok) return response;
  let error = await errorOf(response);
  if (error.code === 'BadToken') {
    // The cookie was lost, or another tab has logged in.
    await loadSession();
    response = await attempt();
    if (response.ok) return response;
    error = await errorOf(response);
  }
  // The login has ended, or the user has other permissions now.
  if (error.status === 401 || error.code === 'PermissionDenied') await loadSession();
  throw error;
}

async function errorOf(response: Response): Promise<StoreError> {
  const text = await response.text();
  try {
    return new StoreError(response.status, JSON.parse(text) as object);
  } catch {
    return new StoreError(response.status, { error: text.trim() });
  }
}

/** Calls an RPC of the JSON gateway, such as `kv/range`. `reason`: why something is changed, for the history. */
export async function rpc<T>(path: string, request: object = {}, reason = ''): Promise<T> {
  const headers: Record<string, string> = reason === '' ? {} : { 'x-roster-reason': encodeURIComponent(reason) };
  return (await send(`/v3/${path}`, { method: 'POST', body: JSON.stringify(request), headers })).json() as Promise<T>;
}
