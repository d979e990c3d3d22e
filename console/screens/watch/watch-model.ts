/**
 * Watch state for a prefix: a ring buffer of the latest events, the event rate, and a pause that does not drop events.
 */
import { signal } from '@preact/signals';
import { type Bytes, prefixEnd, toDisplayText, toLossyText } from '../../store/bytes.ts';
import { type PairChange, revision, watch } from '../../store/live.ts';

export interface ObservedChange extends PairChange {
  readonly id: number;
  /** When the event was received. Undefined if the change predates the watch. */
  readonly at: number | undefined;
}

/** Maximum number of events to keep. Older events are dropped. */
export const EVENTS_MAX = 5000;
/** Maximum number of events per message. Messages arrive several times per second, so more would be unreadable. */
const EVENTS_PER_MESSAGE_MAX = 200;
const RATE_WINDOW_MS = 5000;
/** Minimum interval between screen updates, which keeps the UI responsive at high change rates. */
const FLUSH_INTERVAL_MS = 250;

/** The watched key prefix. */
export const prefix = signal<Bytes>('');
/** When the watch started, from `Date.now()`. */
export const startedMs = signal(0);
/** The watch's start revision. Undefined if it started at the current revision. */
export const requestedRevision = signal<number | undefined>(undefined);
export const running = signal(false);
/** Whether the watch has caught up with all earlier changes. */
export const isCaughtUp = signal(false);
export const paused = signal(false);
/** Newest first. */
export const events = signal<readonly ObservedChange[]>([]);
export const pendingCount = signal(0);
export const totalCount = signal(0);
/** Changes that were counted but not received, because there were too many. */
export const skippedCount = signal(0);
export const rate = signal(0);
export const watchNotice = signal<
  { kind: 'compacted'; revision: number } | { kind: 'refused'; reason: string } | undefined
>(undefined);

/** Events that have not been displayed yet, newest first. */
let bufferedEvents: ObservedChange[] = [];
/** Number of changes since the last screen update. */
let bufferedCount = 0;
/** Number of changes skipped since the last screen update. */
let bufferedSkipped = 0;
let flushedAt = 0;
let flushTimer: ReturnType<typeof setTimeout> | undefined;
let lastId = 0;
let startRevision = 0;
let stop: (() => void) | undefined;
let rateSamples: { at: number; n: number }[] = [];
let ticker: ReturnType<typeof setInterval> | undefined;

export function start(key: Bytes, first: number | undefined): void {
  stopWatch();
  startRevision = revision.value;
  startedMs.value = Date.now();
  isCaughtUp.value = first === undefined;
  [prefix.value, requestedRevision.value, running.value, paused.value, watchNotice.value] = [
    key,
    first,
    true,
    false,
    undefined,
  ];
  [events.value, totalCount.value, skippedCount.value, pendingCount.value, rate.value] = [[], 0, 0, 0, 0];
  [bufferedEvents, bufferedCount, bufferedSkipped, rateSamples] = [[], 0, 0, []];
  ticker = setInterval(updateRate, 1000);
  stop = watch({
    key,
    end: getRangeEnd(key),
    ...(first === undefined ? { newest: EVENTS_PER_MESSAGE_MAX } : { from: first }),
    onChanges: bufferChanges,
    onCurrent: () => {
      isCaughtUp.value = true;
    },
    onCompacted: (compacted) => {
      watchNotice.value = { kind: 'compacted', revision: compacted };
    },
    onRefused: (reason) => {
      stopWatch();
      watchNotice.value = { kind: 'refused', reason };
    },
  });
}

const getRangeEnd = (key: Bytes) => (key === '' ? '\0' : prefixEnd(key));

function stopWatch(): void {
  stop?.();
  stop = undefined;
  clearInterval(ticker);
  setPaused(false);
  running.value = false;
  rate.value = 0;
}

export function setPaused(on: boolean): void {
  paused.value = on;
  if (!on) flush();
}

function bufferChanges(changes: readonly PairChange[], _revision: number, omitted: number): void {
  const now = Date.now();
  const isNew = ({ pair }: PairChange) => pair.modRevision > startRevision;
  rateSamples.push({ at: now, n: changes.filter(isNew).length + omitted });
  const latest = changes
    .slice(-EVENTS_MAX)
    .map((change) => ({ ...change, id: ++lastId, at: isNew(change) ? now : undefined }))
    .reverse();
  bufferedEvents = [...latest, ...bufferedEvents].slice(0, EVENTS_MAX);
  bufferedCount += changes.length + omitted;
  bufferedSkipped += omitted;
  if (flushTimer === undefined) flushTimer = setTimeout(onFlushTimer, Math.max(0, flushedAt + FLUSH_INTERVAL_MS - now));
}

function onFlushTimer(): void {
  flushTimer = undefined;
  if (paused.value) pendingCount.value = bufferedCount;
  else flush();
}

function flush(): void {
  flushedAt = Date.now();
  totalCount.value += bufferedCount;
  skippedCount.value += bufferedSkipped;
  events.value = [...bufferedEvents, ...events.value].slice(0, EVENTS_MAX);
  [bufferedEvents, bufferedCount, bufferedSkipped, pendingCount.value] = [[], 0, 0, 0];
}

/** Caches each event's searchable text, because the filter rescans all events whenever a new one arrives. */
const searchTextCache = new WeakMap<ObservedChange, string>();

/** `query` must be lowercase. */
export function matchesQuery(event: ObservedChange, query: string): boolean {
  let text = searchTextCache.get(event);
  if (text === undefined) {
    text = `${toDisplayText(event.pair.key)} ${toLossyText(event.pair.value)}`.toLowerCase();
    searchTextCache.set(event, text);
  }
  return text.includes(query);
}

function updateRate(): void {
  const now = Date.now();
  rateSamples = rateSamples.filter(({ at }) => now - at < RATE_WINDOW_MS);
  rate.value = rateSamples.reduce((sum, { n }) => sum + n, 0) / (RATE_WINDOW_MS / 1000);
}
