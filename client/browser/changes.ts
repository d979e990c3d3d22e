/**
 * A WebSocket watch that resumes from its last position after any interruption. If the missed revisions were compacted,
 * or the store was restored or rebuilt, it relists the keys and yields the differences.
 */
import { type DeleteChange, diffListing, type GapFlag, type ListedItemFormat } from '../options/key-changes.ts';
import { decodeKey, type Entry, parseAuthorField, toEntry, type WireKeyValue } from './entry.ts';
import { type HttpTransport, StoreError } from './requests.ts';

/** Options for `BrowserClient.watch`. */
export interface WatchOptions {
  /** Treat the key as a prefix and watch all keys under it. */
  prefix?: boolean;
  /** Yield the existing keys first, as if they had just been written. */
  initial?: boolean;
  /** Include each change's author, time and reason. */
  authors?: boolean;
  /** Stops the watch when aborted. */
  signal?: AbortSignal;
}

/** A change to one key. Changes from the same transaction share a revision. */
export type Change = (Entry & GapFlag & { readonly type: 'put' }) | DeleteChange;

/** All watched entries at a single revision. */
export interface WatchSnapshot {
  readonly entries: readonly Entry[];
  readonly revision: number;
}

type Event = WireKeyValue & { readonly type: 'put' | 'delete' };
type Message =
  | { readonly type: 'watching' | 'progress' | 'keep-alive'; readonly revision?: number }
  | {
      readonly type: 'events';
      readonly revision: number;
      readonly events: readonly Event[];
      readonly author?: WireKeyValue['author'];
    }
  | { readonly type: 'compacted' }
  | { readonly type: 'failed'; readonly error: string; readonly code?: string };

/** The subset of the WebSocket API used here. Node.js provides it in version 22 and later. */
interface Socket {
  onmessage: ((event: { data: string }) => void) | null;
  onclose: (() => void) | null;
  close(): void;
}
type SocketClass = new (url: string, protocols?: readonly string[]) => Socket;

/** Reconnect backoff, doubled after each failure, with jitter. */
const BACKOFF_MS_MIN = 100;
const BACKOFF_MS_MAX = 5_000;
/**
 * Maximum number of revisions buffered for a slow consumer. At this limit, the watch is closed and resumes once the
 * consumer catches up.
 */
export const BUFFERED_MESSAGES_MAX = 1_000;

const ENTRY_FORMAT: ListedItemFormat<Entry, Entry> = {
  getRevision: (entry) => entry.revision,
  toEntry: (entry) => entry,
  decodeKey: (key) => key,
};

export async function* streamChanges(
  transport: HttpTransport,
  key: string,
  list: (at?: number) => Promise<WatchSnapshot>,
  { prefix = false, initial = false, authors = false, signal }: WatchOptions,
): AsyncGenerator<Change, void> {
  const watch = `?watch${prefix ? '&prefix' : ''}${authors ? '&authors' : ''}`;
  /** The last known revision of each key. */
  const known = new Map<string, number>();
  /** Whether the store's state at `revision` still matches the changes yielded so far. */
  const isIntact = async (revision: number): Promise<boolean> => {
    try {
      const { entries } = await list(revision);
      if (entries.length === known.size && entries.every((entry) => known.get(entry.key) === entry.revision))
        return true;
    } catch (error) {
      // Leave it to the watch to report the compaction.
      if (error instanceof StoreError && error.code === 'Compacted') return true;
      if (!(error instanceof StoreError) || error.code !== 'FutureRev') throw error;
    }
    // After a restore or rebuild, the same revision can hold a different value.
    for (const knownKey of known.keys()) known.set(knownKey, 0);
    return false;
  };
  for (let isFirst = true; ; isFirst = false) {
    const listing = await retryWithBackoff(() => list(), signal);
    if (listing === undefined) return;
    const { entries, revision } = listing;
    if (isFirst) {
      for (const entry of entries) known.set(entry.key, entry.revision);
      if (initial) for (const entry of entries) yield { type: 'put', gap: false, ...entry };
    } else yield* diffListing(known, { items: entries, revision }, ENTRY_FORMAT);
    for await (const event of streamEvents(transport, key, watch, revision + 1, isIntact, signal)) {
      if (event.type === 'put') known.set(decodeKey(event), event.modRevision);
      else known.delete(decodeKey(event));
      yield event.type === 'put'
        ? { type: 'put', gap: false, ...toEntry(event) }
        : {
            type: 'delete',
            gap: false,
            key: decodeKey(event),
            revision: event.modRevision,
            ...parseAuthorField(event),
          };
    }
    if (signal?.aborted) return;
  }
}

/** Errors that reconnecting resolves: the member is shutting down, or the token has expired. */
const RETRYABLE_CODES: ReadonlySet<string | undefined> = new Set(['Stopped', 'InvalidAuthToken', 'AuthOldRevision']);

/** Yields events starting at revision `next`, reconnecting as needed. Returns if changes have been lost. */
async function* streamEvents(
  transport: HttpTransport,
  key: string,
  query: string,
  next: number,
  isIntact: (revision: number) => Promise<boolean>,
  signal: AbortSignal | undefined,
): AsyncGenerator<Event, void> {
  let backoffMs = BACKOFF_MS_MIN;
  while (!signal?.aborted) {
    const token = await retryWithBackoff(() => transport.getToken(), signal);
    let wasAccepted = false;
    for await (const message of readMessages(transport.buildUrl(key, `${query}&rev=${next}`, 'ws'), token, signal)) {
      wasAccepted = true;
      if (message.type === 'events') {
        backoffMs = BACKOFF_MS_MIN;
        // All changes of a revision have one author.
        const { author } = message;
        yield* author === undefined ? message.events : message.events.map((event) => ({ ...event, author }));
        next = message.revision + 1;
      } else if (message.type === 'progress') next = Math.max(next, (message.revision ?? 0) + 1);
      else if (message.type === 'compacted') return;
      else if (message.type === 'failed') {
        const { error, code } = message;
        if (!RETRYABLE_CODES.has(code)) throw new StoreError('refused', error, code === undefined ? {} : { code });
        wasAccepted = false;
      }
    }
    // WebSocket does not expose why a connection was rejected. An HTTP request does, and it refreshes the token if that
    // was the cause.
    if (!wasAccepted) await retryWithBackoff(() => transport.send(transport.buildUrl(key, '?count')), signal);
    await sleepWithJitter(backoffMs, signal);
    backoffMs = Math.min(2 * backoffMs, BACKOFF_MS_MAX);
    if (!(await retryWithBackoff(() => isIntact(next - 1), signal))) return;
  }
}

/** Yields messages from one connection until it closes or the buffer fills up. */
async function* readMessages(
  url: string,
  token: string | undefined,
  signal: AbortSignal | undefined,
): AsyncGenerator<Message, void> {
  const { WebSocket } = globalThis as unknown as { WebSocket: SocketClass };
  const socket = new WebSocket(url, token === undefined ? [] : ['Bearer', token]);
  const buffered: Message[] = [];
  let isOpen = true;
  let wake = (): void => {};
  const close = (): void => {
    isOpen = false;
    socket.close();
    wake();
  };
  socket.onmessage = ({ data }) => {
    if (!isOpen) return;
    buffered.push(JSON.parse(data) as Message);
    if (buffered.length >= BUFFERED_MESSAGES_MAX) close();
    wake();
  };
  socket.onclose = close;
  signal?.addEventListener('abort', close);
  try {
    while (!signal?.aborted) {
      const message = buffered.shift();
      if (message !== undefined) yield message;
      else if (!isOpen) return;
      else {
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      }
    }
  } finally {
    signal?.removeEventListener('abort', close);
    close();
  }
}

/** Retries a request until the store responds. Resolves to undefined if the signal is aborted. */
async function retryWithBackoff<T>(request: () => Promise<T>, signal: AbortSignal | undefined): Promise<T | undefined> {
  for (let backoffMs = BACKOFF_MS_MIN; !signal?.aborted; backoffMs = Math.min(2 * backoffMs, BACKOFF_MS_MAX)) {
    try {
      return await request();
    } catch (error) {
      if (!(error instanceof StoreError) || error.kind === 'refused') throw error;
      await sleepWithJitter(backoffMs, signal);
    }
  }
  return undefined;
}

/** Sleeps for up to `ms`, with jitter. The shared `Backoff` and `sleep` helpers require Node.js. */
function sleepWithJitter(ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', done);
      resolve();
    };
    const timer = setTimeout(done, ms * (0.5 + Math.random() / 2));
    signal?.addEventListener('abort', done);
  });
}
