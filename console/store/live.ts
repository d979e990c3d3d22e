/** This tab's WebSocket connection: watches, the store revision, and whether both are up to date. */
import { effect, signal } from '@preact/signals';
import type { Bytes } from './bytes.ts';
import { type Pair, pairOf, type WirePair } from './keys.ts';
import { loadSession, session } from './session.ts';

export type LiveState = 'connecting' | 'live' | 'reconnecting' | 'resumed';

export const state = signal<LiveState>('connecting');
/** The store revision, or 0 until it is known. */
export const revision = signal(0);
/** Changes whenever a cluster member joins or leaves. */
export const membersVersion = signal(0);

/** While disconnected, the `Date.now()` time at which the page's data was last current. */
export const current = signal(Date.now());

export interface Change {
  readonly type: 'put' | 'delete';
  readonly pair: Pair;
  readonly previous: Pair | undefined;
}

export interface WatchOptions {
  readonly key: Bytes;
  /** End of the range. Omit it to watch only `key`. */
  readonly end?: Bytes;
  /** Start revision. Defaults to the next change. */
  readonly from?: number;
  readonly previous?: boolean;
  readonly filter?: 'puts' | 'deletes';
  /** Maximum number of changes per message; older changes are dropped. Messages arrive at most ten times per second. */
  readonly newest?: number;
  /** Also delivers up to the same number of older changes if users made them. */
  readonly people?: boolean;
  /** `skipped` is the number of changes dropped because of `newest`. */
  readonly onChanges: (changes: readonly Change[], revision: number, skipped: number) => void;
  /** Called once, when the watch has caught up. */
  readonly onCurrent?: () => void;
  /** Called when the changes before `revision` have been compacted. The watch resumes from there. */
  readonly onCompacted?: (revision: number) => void;
  /** Called when the server rejects the watch. */
  readonly onRefused?: (reason: string) => void;
}

/** Minimum interval between user activity messages. */
const PRESENT_MS = 1000;
const RETRY_MS = [250, 500, 1000, 2000, 4000];
/** How long the state stays `resumed`, which indicates that no changes were missed. */
const RESUMED_MS = 4000;

/**
 * The server sends a message every five seconds. A connection that stays idle this long is dead, even if it was never
 * closed.
 */
const SILENCE_MAX_MS = 15_000;

/** Interval between progress requests while a watch is catching up. */
const ASK_MS = 30;

interface Watch {
  readonly id: number;
  readonly options: WatchOptions;
  next: number | undefined;
  /** `behind`: `onCurrent` has not been called yet. `created`: the watch exists on the current connection. */
  behind: boolean;
  created: boolean;
}

interface WireResponse {
  readonly header?: { readonly revision?: string };
  readonly watch_id?: string;
  readonly created?: boolean;
  readonly canceled?: boolean;
  readonly compact_revision?: string;
  readonly cancel_reason?: string;
  readonly skipped?: string;
  readonly events?: readonly { type?: string; kv: WirePair; prev_kv?: WirePair }[];
}

const watches = new Map<number, Watch>();
let lastId = 0;
let socket: WebSocket | undefined;
let failures = 0;
/** The session token, or undefined if the session cannot access the store. */
let token: string | undefined;
let presentMs = 0;
/** When the last server message arrived, from `Date.now()`. */
let heardMs = Date.now();
let asking: ReturnType<typeof setInterval> | undefined;
let resumed: ReturnType<typeof setTimeout> | undefined;

/** Watches until the returned function is called, resuming after reconnects. */
export function watch(options: WatchOptions): () => void {
  const one: Watch = {
    id: ++lastId,
    options,
    next: options.from,
    behind: options.onCurrent !== undefined,
    created: false,
  };
  watches.set(one.id, one);
  create(one);
  return () => {
    watches.delete(one.id);
    tell({ cancel_request: { watch_id: String(one.id) } });
  };
}

/** Connects whenever the session has access to the store. */
export function startLive(): void {
  effect(() => {
    const { value } = session;
    const now = value !== undefined && (!value.auth || value.user !== null) ? value.token : undefined;
    if (now === token) return;
    token = now;
    socket?.close();
    socket = undefined;
    if (token !== undefined) connect();
  });
  addEventListener('online', () => connect());
  setInterval(() => {
    if (socket?.readyState === WebSocket.OPEN && Date.now() - heardMs > SILENCE_MAX_MS) lose(socket);
  }, 1000);
  for (const action of ['keydown', 'pointerdown', 'wheel']) addEventListener(action, isUsed, USED);
}

const USED = { capture: true, passive: true };

/** Reading and typing count as activity. Otherwise the session could expire in the middle of a long edit. */
function isUsed(): void {
  const now = performance.now();
  if (now - presentMs < PRESENT_MS) return;
  presentMs = now;
  tell({ present: true });
}

function connect(): void {
  if (socket !== undefined || token === undefined) return;
  const url = new URL('api/live', document.baseURI);
  url.protocol = url.protocol === 'https:' ? 'wss:' : 'ws:';
  const own = new WebSocket(url);
  socket = own;
  own.onopen = () => {
    heardMs = Date.now();
    own.send(JSON.stringify({ token }));
    for (const one of watches.values()) create(one);
  };
  own.onmessage = ({ data }) => {
    if (socket !== own) return;
    heardMs = Date.now();
    receive(JSON.parse(data as string) as Parameters<typeof receive>[0]);
  };
  own.onclose = () => lose(own);
}

/** Called when a connection closes or times out. */
function lose(own: WebSocket): void {
  if (socket !== own) return;
  socket = undefined;
  own.close();
  clearTimeout(resumed);
  if (state.value !== 'connecting') {
    if (state.value !== 'reconnecting') current.value = heardMs;
    state.value = 'reconnecting';
  }
  const delayMs = RETRY_MS[Math.min(failures++, RETRY_MS.length - 1)]!;
  setTimeout(() => void loadSession().then(connect), delayMs);
}

/** The server responds only once every watch on the connection has caught up, and ignores requests until then. */
function askProgress(): void {
  if (asking !== undefined) return;
  asking = setInterval(() => {
    if ([...watches.values()].some(({ behind }) => behind)) tell({ progress_request: {} });
    else {
      clearInterval(asking);
      asking = undefined;
    }
  }, ASK_MS);
}

function create(one: Watch): void {
  const { id, options, next } = one;
  one.created = false;
  const { key, end, previous, filter, newest, people } = options;
  tell({
    ...(newest === undefined ? {} : { newest, people }),
    create_request: {
      watch_id: String(id),
      key: btoa(key === '' ? '\0' : key),
      ...(end === undefined ? {} : { range_end: btoa(end) }),
      // The server reports no progress for a watch that starts at a future revision, so start one revision earlier.
      ...(next === undefined ? {} : { start_revision: String(Math.max(1, next - 1)) }),
      prev_kv: previous === true,
      filters: filter === undefined ? [] : [filter === 'puts' ? 'NOPUT' : 'NODELETE'],
    },
  });
}

function tell(request: object): void {
  if (socket?.readyState === WebSocket.OPEN) socket.send(JSON.stringify(request));
}

function receive(message: {
  revision?: number;
  members?: number;
  responses?: readonly WireResponse[];
  error?: string;
}): void {
  // The session has expired, or the server is shutting down.
  if (message.error !== undefined) void loadSession();
  membersVersion.value = message.members ?? membersVersion.value;
  if (message.revision !== undefined) {
    failures = 0;
    revision.value = message.revision;
    if (state.value === 'reconnecting') {
      state.value = 'resumed';
      resumed = setTimeout(() => {
        state.value = 'live';
      }, RESUMED_MS);
    } else if (state.value === 'connecting') state.value = 'live';
  }
  let current = false;
  // Deliver all changes in a message together, so that a busy watch causes only one render.
  const changes = new Map<Watch, Changes>();
  for (const response of message.responses ?? []) {
    const one = watches.get(Number(response.watch_id ?? 0));
    if (one !== undefined) take(one, response, changes);
    else if (response.watch_id === '-1') current = true;
  }
  for (const [one, { list, skipped }] of changes) one.options.onChanges(list, one.next! - 1, skipped);
  if (!current) return;
  for (const one of [...watches.values()]) {
    if (!one.behind || !one.created) continue;
    one.behind = false;
    one.options.onCurrent!();
  }
}

interface Changes {
  readonly list: Change[];
  skipped: number;
}

function take(one: Watch, response: WireResponse, changes: Map<Watch, Changes>): void {
  const { options } = one;
  const at = Number(response.header?.revision ?? 0);
  if (response.canceled === true) {
    const compacted = Number(response.compact_revision ?? 0);
    if (compacted > 0) {
      one.next = compacted + 1;
      options.onCompacted?.(compacted);
      if (watches.has(one.id)) create(one);
    } else {
      watches.delete(one.id);
      options.onRefused?.(response.cancel_reason ?? '');
    }
    return;
  }
  if (response.created === true) {
    one.next ??= at + 1;
    one.created = true;
    if (one.behind) askProgress();
    return;
  }
  const seen = changes.get(one) ?? { list: [], skipped: 0 };
  seen.skipped += Number(response.skipped ?? 0);
  for (const { type, kv, prev_kv } of response.events ?? []) {
    if (Number(kv.mod_revision) < one.next!) continue;
    const previous = prev_kv === undefined ? undefined : pairOf(prev_kv);
    seen.list.push({ type: type === 'DELETE' ? 'delete' : 'put', pair: pairOf(kv), previous });
  }
  // While a watch is catching up, the header revision is ahead of its events.
  const last = seen.list.at(-1);
  if (last === undefined) return;
  one.next = last.pair.modRevision + 1;
  changes.set(one, seen);
}
