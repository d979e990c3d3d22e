/**
 * Formats watch messages as JSON lines or Server-Sent Events. Each revision is exactly one message, so a client that
 * resumes after the last revision it saw gets no gaps or duplicates.
 */
import { type Event, EventType } from '../../../core/wire/messages.ts';
import { encodeKeyField, toKeyValueJson } from './key-value-json.ts';
import type { AuthorFieldProvider } from './list.ts';

/** `seen` is the revision up to which all changes have been sent, if known. */
export type WatchFormatter = (message: WatchMessage, seen: number | undefined) => string;

/** All changes in a revision have the same author. */
interface EventsMessage {
  readonly type: 'events';
  readonly revision: number;
  readonly author?: object | null;
  readonly events: object[];
}

export type WatchMessage =
  | { type: 'watching'; revision: number; from: number }
  | EventsMessage
  | { type: 'progress'; revision: number }
  | { type: 'keep-alive' }
  | { type: 'compacted'; compactRevision: number; error: string; hint: string }
  | { type: 'failed'; error: unknown; code: unknown; hint: unknown };

export const formatJsonLine: WatchFormatter = (message) => `${JSON.stringify(message)}\n`;

/** How long a browser waits before reconnecting. */
const RETRY_MS = 1000;

/**
 * Browsers send the ID as Last-Event-ID when they reconnect. Change events are unnamed so that `onmessage` receives
 * them.
 */
export const formatServerSentEvent: WatchFormatter = (message, seen) => {
  const { type, ...data } = message;
  if (type === 'keep-alive') return ': keep-alive\n\n';
  const retry = type === 'watching' ? `retry: ${RETRY_MS}\n` : '';
  const name = type === 'events' ? '' : `event: ${type}\n`;
  const id = seen === undefined ? '' : `id: ${seen}\n`;
  return `${retry}${name}${id}data: ${JSON.stringify(data)}\n\n`;
};

/** Groups events into one message per revision. `events` must contain complete revisions, in order. */
export function* groupByRevision(events: readonly Event[], authors: AuthorFieldProvider): Generator<EventsMessage> {
  for (let i = 0; i < events.length;) {
    const revision = events[i]!.kv!.mod_revision;
    const group: object[] = [];
    for (; i < events.length && events[i]!.kv!.mod_revision === revision; i++) group.push(toEventJson(events[i]!));
    yield { type: 'events', revision, ...authors(revision), events: group };
  }
}

function toEventJson({ type, kv, prev_kv }: Event): object {
  const prev = prev_kv === undefined ? {} : { prev: toKeyValueJson(prev_kv) };
  if (type === EventType.values.PUT) return { type: 'put', ...toKeyValueJson(kv!), ...prev };
  return { type: 'delete', ...encodeKeyField(kv!.key), modRevision: kv!.mod_revision, ...prev };
}
