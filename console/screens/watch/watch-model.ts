/**
 * Watch state for a prefix: a ring buffer of the latest events, the event rate, and a pause that does not drop events.
 */
import { signal } from '@preact/signals';
import { type Bytes, prefixEnd, shown } from '../../store/bytes.ts';
import { type Change, revision, watch } from '../../store/live.ts';

export interface Event extends Change {
  readonly id: number;
  /** When the event was received. Undefined if the change predates the watch. */
  readonly at: number | undefined;
}

/** Maximum number of events to keep. Older events are dropped. */
export const EVENTS_MAX = 5000;
/** Maximum number of events per message. Messages arrive several times per second, so more would be unreadable. */
const NEWEST = 200;
const RATE_MS = 5000;
/** Minimum interval between screen updates, which keeps the UI responsive at high change rates. */
const SHOW_MS = 250;

/** The watched key prefix. */
export const prefix = signal<Bytes>('');
/** When the watch started, from `Date.now()`. */
export const startedMs = signal(0);
/** The watch's start revision. Undefined if it started at the current revision. */
export const from = signal<number | undefined>(undefined);
export const running = signal(false);
/** Whether the watch has caught up with all earlier changes. */
export const isCurrent = signal(false);
export const paused = signal(false);
/** Newest first. */
export const events = signal<readonly Event[]>([]);
export const waiting = signal(0);
export const total = signal(0);
/** Changes that were counted but not received, because there were too many. */
export const skipped = signal(0);
export const rate = signal(0);
export const note = signal<{ kind: 'compacted'; revision: number } | { kind: 'refused'; reason: string } | undefined>(
  undefined,
);

/** Events that have not been displayed yet, newest first. */
let held: Event[] = [];
/** Number of changes since the last screen update. */
let heldCount = 0;
/** Number of changes skipped since the last screen update. */
let heldSkipped = 0;
let shownAt = 0;
let showing: ReturnType<typeof setTimeout> | undefined;
let lastId = 0;
let startedAt = 0;
let stop: (() => void) | undefined;
let counts: { at: number; n: number }[] = [];
let ticker: ReturnType<typeof setInterval> | undefined;

export function start(key: Bytes, first: number | undefined): void {
  end();
  startedAt = revision.value;
  startedMs.value = Date.now();
  isCurrent.value = first === undefined;
  [prefix.value, from.value, running.value, paused.value, note.value] = [key, first, true, false, undefined];
  [events.value, total.value, skipped.value, waiting.value, rate.value] = [[], 0, 0, 0, 0];
  [held, heldCount, heldSkipped, counts] = [[], 0, 0, []];
  ticker = setInterval(measure, 1000);
  stop = watch({
    key,
    end: endOf(key),
    ...(first === undefined ? { newest: NEWEST } : { from: first }),
    onChanges: take,
    onCurrent: () => {
      isCurrent.value = true;
    },
    onCompacted: (compacted) => {
      note.value = { kind: 'compacted', revision: compacted };
    },
    onRefused: (reason) => {
      end();
      note.value = { kind: 'refused', reason };
    },
  });
}

const endOf = (key: Bytes) => (key === '' ? '\0' : prefixEnd(key));

function end(): void {
  stop?.();
  stop = undefined;
  clearInterval(ticker);
  pause(false);
  running.value = false;
  rate.value = 0;
}

export function pause(on: boolean): void {
  paused.value = on;
  if (!on) show();
}

function take(changes: readonly Change[], _revision: number, left: number): void {
  const now = Date.now();
  const isNew = ({ pair }: Change) => pair.modRevision > startedAt;
  counts.push({ at: now, n: changes.filter(isNew).length + left });
  const latest = changes
    .slice(-EVENTS_MAX)
    .map((change) => ({ ...change, id: ++lastId, at: isNew(change) ? now : undefined }))
    .reverse();
  held = [...latest, ...held].slice(0, EVENTS_MAX);
  heldCount += changes.length + left;
  heldSkipped += left;
  if (showing === undefined) showing = setTimeout(next, Math.max(0, shownAt + SHOW_MS - now));
}

function next(): void {
  showing = undefined;
  if (paused.value) waiting.value = heldCount;
  else show();
}

function show(): void {
  shownAt = Date.now();
  total.value += heldCount;
  skipped.value += heldSkipped;
  events.value = [...held, ...events.value].slice(0, EVENTS_MAX);
  [held, heldCount, heldSkipped, waiting.value] = [[], 0, 0, 0];
}

/** Caches each event's searchable text, because the filter rescans all events whenever a new one arrives. */
const texts = new WeakMap<Event, string>();

/** `query` must be lowercase. */
export function matches(event: Event, wanted: string): boolean {
  let text = texts.get(event);
  if (text === undefined) {
    text = `${shown(event.pair.key)} ${event.pair.value}`.toLowerCase();
    texts.set(event, text);
  }
  return text.includes(wanted);
}

function measure(): void {
  const now = Date.now();
  counts = counts.filter(({ at }) => now - at < RATE_MS);
  rate.value = counts.reduce((sum, { n }) => sum + n, 0) / (RATE_MS / 1000);
}
