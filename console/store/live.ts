/** This tab's WebSocket connection: watches, the store revision, and whether both are up to date. */
import { effect, signal } from '@preact/signals';
import type { Bytes } from './bytes.ts';
import { decodeKeyValue, type Pair, type WirePair } from './keys.ts';
import { loadSession, session } from './session.ts';

export type LiveState = 'connecting' | 'live' | 'reconnecting' | 'resumed';

export const state = signal<LiveState>('connecting');
/** The store revision, or 0 until it is known. */
export const revision = signal(0);
/** Changes whenever a cluster member joins or leaves. */
export const membersVersion = signal(0);

/** While disconnected, the `Date.now()` time at which the page's data was last current. */
export const lastSyncedAt = signal(Date.now());

export interface PairChange {
  readonly type: 'put' | 'delete';
  readonly pair: Pair;
  readonly previous: Pair | undefined;
}

interface WatchOptions {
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
  readonly onChanges: (changes: readonly PairChange[], revision: number, skipped: number) => void;
  /** Called once, when the watch has caught up. */
  readonly onCurrent?: () => void;
  /** Called when the changes before `revision` have been compacted. The watch resumes from there. */
  readonly onCompacted?: (revision: number) => void;
  /** Called when the server rejects the watch. */
  readonly onRefused?: (reason: string) => void;
}

/** Minimum interval between user activity messages. */
const ACTIVITY_INTERVAL_MS = 1000;
const RETRY_MS = [250, 500, 1000, 2000, 4000];
/** How long the state stays `resumed`, which indicates that no changes were missed. */
const RESUMED_MS = 4000;

/**
 * The server sends a message every five seconds. A connection that stays idle this long is dead, even if it was never
 * closed.
 */
const IDLE_TIMEOUT_MS = 15_000;

/** Interval between progress requests while a watch is catching up. */
const PROGRESS_POLL_MS = 30;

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
let lastActivityMs = 0;
/** When the last server message arrived, from `Date.now()`. */
let lastMessageMs = Date.now();
let progressTimer: ReturnType<typeof setInterval> | undefined;
let resumedTimer: ReturnType<typeof setTimeout> | undefined;

/** Watches until the returned function is called, resuming after reconnects. */
export function watch(options: WatchOptions): () => void {
  const watcher: Watch = {
    id: ++lastId,
    options,
    next: options.from,
    behind: options.onCurrent !== undefined,
    created: false,
  };
  watches.set(watcher.id, watcher);
  createWatch(watcher);
  return () => {
    watches.delete(watcher.id);
    sendMessage({ cancel_request: { watch_id: String(watcher.id) } });
  };
}

/** Connects whenever the session has access to the store. */
export function startLive(): void {
  effect(() => {
    const { value } = session;
    const nextToken = value !== undefined && (!value.auth || value.user !== null) ? value.token : undefined;
    if (nextToken === token) return;
    token = nextToken;
    socket?.close();
    socket = undefined;
    if (token !== undefined) connect();
  });
  addEventListener('online', () => connect());
  setInterval(() => {
    if (socket?.readyState === WebSocket.OPEN && Date.now() - lastMessageMs > IDLE_TIMEOUT_MS) handleDisconnect(socket);
  }, 1000);
  for (const action of ['keydown', 'pointerdown', 'wheel'])
    addEventListener(action, reportActivity, ACTIVITY_LISTENER_OPTIONS);
}

const ACTIVITY_LISTENER_OPTIONS = { capture: true, passive: true };

/** Reading and typing count as activity. Otherwise the session could expire in the middle of a long edit. */
function reportActivity(): void {
  const now = performance.now();
  if (now - lastActivityMs < ACTIVITY_INTERVAL_MS) return;
  lastActivityMs = now;
  sendMessage({ present: true });
}

function connect(): void {
  if (socket !== undefined || token === undefined) return;
  const url = new URL('api/live', document.baseURI);
  url.protocol = url.protocol === 'https:' ? 'wss:' : 'ws:';
  const ws = new WebSocket(url);
  socket = ws;
  ws.onopen = () => {
    lastMessageMs = Date.now();
    ws.send(JSON.stringify({ token }));
    for (const watcher of watches.values()) createWatch(watcher);
  };
  ws.onmessage = ({ data }) => {
    if (socket !== ws) return;
    lastMessageMs = Date.now();
    receive(JSON.parse(data as string) as Parameters<typeof receive>[0]);
  };
  ws.onclose = () => handleDisconnect(ws);
}

/** Called when a connection closes or times out. */
function handleDisconnect(ws: WebSocket): void {
  if (socket !== ws) return;
  socket = undefined;
  ws.close();
  clearTimeout(resumedTimer);
  if (state.value !== 'connecting') {
    if (state.value !== 'reconnecting') lastSyncedAt.value = lastMessageMs;
    state.value = 'reconnecting';
  }
  const delayMs = RETRY_MS[Math.min(failures++, RETRY_MS.length - 1)]!;
  setTimeout(() => void loadSession().then(connect), delayMs);
}

/** The server responds only once every watch on the connection has caught up, and ignores requests until then. */
function pollProgress(): void {
  if (progressTimer !== undefined) return;
  progressTimer = setInterval(() => {
    if ([...watches.values()].some(({ behind }) => behind)) sendMessage({ progress_request: {} });
    else {
      clearInterval(progressTimer);
      progressTimer = undefined;
    }
  }, PROGRESS_POLL_MS);
}

function createWatch(watcher: Watch): void {
  const { id, options, next } = watcher;
  watcher.created = false;
  const { key, end, previous, filter, newest, people } = options;
  sendMessage({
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

function sendMessage(request: object): void {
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
      resumedTimer = setTimeout(() => {
        state.value = 'live';
      }, RESUMED_MS);
    } else if (state.value === 'connecting') state.value = 'live';
  }
  let caughtUp = false;
  // Deliver all changes in a message together, so that a busy watch causes only one render.
  const changes = new Map<Watch, Changes>();
  for (const response of message.responses ?? []) {
    const watcher = watches.get(Number(response.watch_id ?? 0));
    if (watcher !== undefined) handleWatchResponse(watcher, response, changes);
    else if (response.watch_id === '-1') caughtUp = true;
  }
  for (const [watcher, { list, skipped }] of changes) watcher.options.onChanges(list, watcher.next! - 1, skipped);
  if (!caughtUp) return;
  for (const watcher of [...watches.values()]) {
    if (!watcher.behind || !watcher.created) continue;
    watcher.behind = false;
    watcher.options.onCurrent!();
  }
}

interface Changes {
  readonly list: PairChange[];
  skipped: number;
}

function handleWatchResponse(watcher: Watch, response: WireResponse, changes: Map<Watch, Changes>): void {
  const { options } = watcher;
  const at = Number(response.header?.revision ?? 0);
  if (response.canceled === true) {
    const compacted = Number(response.compact_revision ?? 0);
    if (compacted > 0) {
      watcher.next = compacted + 1;
      options.onCompacted?.(compacted);
      if (watches.has(watcher.id)) createWatch(watcher);
    } else {
      watches.delete(watcher.id);
      options.onRefused?.(response.cancel_reason ?? '');
    }
    return;
  }
  if (response.created === true) {
    watcher.next ??= at + 1;
    watcher.created = true;
    if (watcher.behind) pollProgress();
    return;
  }
  const pending = changes.get(watcher) ?? { list: [], skipped: 0 };
  pending.skipped += Number(response.skipped ?? 0);
  for (const { type, kv, prev_kv } of response.events ?? []) {
    if (Number(kv.mod_revision) < watcher.next!) continue;
    const previous = prev_kv === undefined ? undefined : decodeKeyValue(prev_kv);
    pending.list.push({ type: type === 'DELETE' ? 'delete' : 'put', pair: decodeKeyValue(kv), previous });
  }
  // While a watch is catching up, the header revision is ahead of its events.
  const last = pending.list.at(-1);
  if (last === undefined) return;
  watcher.next = last.pair.modRevision + 1;
  changes.set(watcher, pending);
}
