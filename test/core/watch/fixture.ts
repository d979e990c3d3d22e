import type { WatchLimits } from '../../../core/watch/limits.ts';
import type { WatchStream } from '../../../core/watch/watch-stream.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import { Harness } from '../apply/harness.ts';

export const PROGRESS_INTERVAL_MS = 1_000;

/** A sink that records all responses and can be blocked. */
export class RecordingSink {
  readonly responses: m.WatchResponse[] = [];
  /** Number of responses the sink accepts before it blocks. Infinity means no limit. */
  capacity = Number.POSITIVE_INFINITY;
  onSend: ((response: m.WatchResponse) => void) | undefined;

  send(response: m.WatchResponse): boolean {
    this.responses.push(response);
    this.onSend?.(response);
    return --this.capacity > 0;
  }

  /** Returns the responses received since the last call, in compact form. */
  take(): string[] {
    return this.responses.splice(0).map(formatResponse);
  }
}

/** A sink that accepts a single response addressed to multiple watches. */
export class CopyingSink extends RecordingSink {
  /** The shared responses as sent, each with its watch IDs. */
  readonly copies: { response: m.WatchResponse; ids: readonly bigint[] }[] = [];

  sendCopies(response: m.WatchResponse, ids: readonly bigint[]): boolean {
    this.copies.push({ response, ids });
    this.capacity -= ids.length - 1;
    for (const watch_id of ids) this.responses.push({ ...response, watch_id });
    this.onSend?.(response);
    return --this.capacity > 0;
  }
}

export interface Client {
  sink: RecordingSink;
  stream: WatchStream;
}

export function createHarness(watch: Partial<WatchLimits> = {}): Harness {
  return new Harness({ progressIntervalMs: PROGRESS_INTERVAL_MS, watch });
}

export function connect(h: Harness): Client {
  const sink = new RecordingSink();
  return { sink, stream: h.machine.hub.openStream(sink) };
}

export function connectCopying(h: Harness): { sink: CopyingSink; stream: WatchStream } {
  const sink = new CopyingSink();
  return { sink, stream: h.machine.hub.openStream(sink) };
}

export function watch(key: string, overrides: Partial<m.WatchCreateRequest> = {}): m.WatchCreateRequest {
  return { ...createDefaultMessage(m.WatchCreateRequest), key, ...overrides };
}

/** Formats a response as `id@header-revision details`. */
export function formatResponse(response: m.WatchResponse): string {
  const { watch_id, created, canceled, compact_revision, cancel_reason, fragment, events } = response;
  const words = [`${watch_id}@${response.header!.revision}`];
  if (created) words.push('created');
  if (canceled) words.push('canceled');
  if (compact_revision !== 0) words.push(`compact=${compact_revision}`);
  if (cancel_reason !== '') words.push(`(${cancel_reason})`);
  for (const event of events) words.push(formatEvent(event));
  if (fragment) words.push('...');
  return words.join(' ');
}

export function formatEvent({ type, kv, prev_kv }: m.Event): string {
  const previous = prev_kv === undefined ? '' : `<${Buffer.from(prev_kv.value).toString('latin1')}`;
  const value = Buffer.from(kv!.value).toString('latin1');
  return `${type === 0 ? '+' : '-'}${kv!.key}${value === '' ? '' : `=${value}`}:${kv!.mod_revision}${previous}`;
}
