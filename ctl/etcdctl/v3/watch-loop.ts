/**
 * Watches keys and prints their events across reconnects. If the watch falls behind a compaction, reports the missed
 * revisions, prints the latest put for each key that changed in that range, and continues.
 */
import type { WatchEvent, WatchItem } from '../../../client/index.ts';
import { RosterError } from '../../../core/errors.ts';
import { fromByteString, toByteString } from '../../../core/util/bytes.ts';
import { encode } from '../../../core/wire/binary.ts';
import { Event, EventType, ResponseHeader } from '../../../core/wire/messages.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { goQuote } from '../../input/go-text.ts';
import { formatFieldLine, formatHeaderFields, formatKeyValueFields } from '../../output/fields.ts';
import { toGoJson } from '../../output/go-json.ts';
import { printLines, unsupportedFormatError } from '../../output/print.ts';
import { printKeyValue } from '../../output/text.ts';
import { runForChange } from '../child.ts';

export interface WatchSpec {
  key: Uint8Array;
  rangeEnd: Uint8Array;
  /** The start revision, or 0 to watch from now on. */
  revision: number;
  prevKv: boolean;
  progressNotify: boolean;
  /** Continue even if the start revision itself is compacted. */
  resume: boolean;
  /** The command to run for each event, or empty to run nothing. */
  command: readonly string[];
}

type EventsItem = Extract<WatchItem, { kind: 'events' }>;

/** Runs until interrupted. Rejects if the server cancels the watch or a command fails. */
export async function runWatch(context: Context, spec: WatchSpec): Promise<void> {
  if (context.globals.format === 'table') throw unsupportedFormatError('table');
  const { signal } = context.io;
  let next = spec.revision;
  /** Whether the server has established this watch. Compacted revisions count as missed only after that. */
  let established = false;
  let createCount = 0;
  let lastError = '';
  while (!signal.aborted) {
    const items = context.client.watch(spec.key, {
      rangeEnd: spec.rangeEnd,
      start_revision: next,
      prev_kv: spec.prevKv,
      progress_notify: spec.progressNotify,
      whole: true,
      signal,
      onCreated: (revision) => {
        // A second creation means that the first one succeeded.
        established ||= createCount++ > 0 || next === 0;
        if (next === 0) next = revision + 1;
        lastError = '';
      },
      onUnreachable: (error) => {
        // Warn once per distinct error, because the client retries every few seconds indefinitely.
        if (error.message === lastError) return;
        lastError = error.message;
        context.warn(`waiting for a connection: ${lastError}`);
        context.printHint(error);
      },
    });
    for await (const item of translateWatchErrors(context, items)) {
      if (item.kind === 'compacted') {
        if (item.reset) {
          context.warn(`the store was restored or rebuilt; resuming after revision ${item.compactRevision}`);
          next = item.compactRevision + 1;
          continue;
        }
        if (!established && !spec.resume) throw reportCancellation(context, COMPACTED_MESSAGE);
        next = await catchUp(context, spec, next, item.compactRevision);
      } else {
        next = item.revision + 1;
        if (item.kind === 'progress') context.print(`progress notify: ${item.revision}`);
        else await handleEvents(context, spec, item);
      }
      established = true;
    }
  }
}

const COMPACTED_MESSAGE = 'etcdserver: mvcc: required revision has been compacted';

/** Yields the items. If the server cancels the watch, throws an error with etcdctl's message. */
async function* translateWatchErrors(
  context: Context,
  items: AsyncIterable<WatchItem>,
): AsyncGenerator<WatchItem, void> {
  try {
    yield* items;
  } catch (error) {
    if (!(error instanceof RosterError) || context.io.signal.aborted) throw error;
    throw reportCancellation(context, error.message, error);
  }
}

function reportCancellation(context: Context, reason: string, cause?: RosterError): CommandError {
  context.warn(`watch was canceled (${reason})`);
  const failure = new CommandError('watch is canceled by the server', Exit.INTERRUPTED);
  failure.cause = cause;
  return failure;
}

/**
 * Prints the changes that can still be recovered for revisions `from` through `compacted`. Returns the revision to
 * resume from.
 */
async function catchUp(context: Context, spec: WatchSpec, from: number, compacted: number): Promise<number> {
  const response = await context.client.range(
    {
      key: toByteString(spec.key),
      range_end: toByteString(spec.rangeEnd),
      revision: compacted,
      min_mod_revision: from,
    },
    context.call,
  );
  const changed = response.kvs.length;
  context.warn(
    `missed revisions ${from} to ${compacted}, which were compacted before they could be read. ` +
      `Showing the keys that changed in that range (${changed} found). Deleted keys cannot be shown.`,
  );
  const events = response.kvs
    .toSorted((a, b) => a.mod_revision - b.mod_revision)
    .map((kv): WatchEvent => ({ type: EventType.values.PUT, kv }));
  const { header } = response;
  if (changed > 0)
    await handleEvents(context, spec, { kind: 'events', revision: compacted, events, ...(header && { header }) });
  return compacted + 1;
}

async function handleEvents(context: Context, { command }: WatchSpec, item: EventsItem): Promise<void> {
  printEvents(context, item);
  for (const event of command.length === 0 ? [] : item.events) {
    await execute(context, command, event, item.header?.revision ?? item.revision);
  }
}

const formatEventType = (event: WatchEvent): string => (event.type === EventType.values.PUT ? 'PUT' : 'DELETE');

function printEvents(context: Context, { events, header }: EventsItem): void {
  const { format } = context.globals;
  if (format === 'json') {
    const list = events.map((event) => toGoJson(Event, event)).join(',');
    const head = header === undefined ? '{}' : toGoJson(ResponseHeader, header);
    context.print(`{"Header":${head},"Events":[${list}],"CompactRevision":0,"Canceled":false,"Created":false}`);
  } else if (format === 'fields')
    printLines(context, [...formatHeaderFields(header), ...events.flatMap(formatEventFields)]);
  else if (format === 'protobuf') for (const event of events) context.io.stdout.write(encode(Event, event));
  else {
    for (const event of events) {
      context.print(formatEventType(event));
      if (event.prev_kv !== undefined) printKeyValue(context, event.prev_kv);
      printKeyValue(context, event.kv);
    }
  }
}

function formatEventFields(event: WatchEvent): string[] {
  return [
    formatFieldLine('Type', formatEventType(event)),
    ...(event.prev_kv === undefined ? [] : formatKeyValueFields(event.prev_kv, 'Prev')),
    ...formatKeyValueFields(event.kv),
  ];
}

/** Runs the command for one event and waits for it, so that commands see the events in order. */
async function execute(
  context: Context,
  command: readonly string[],
  event: WatchEvent,
  revision: number,
): Promise<void> {
  const { key, value } = event.kv;
  const variables = {
    ETCD_WATCH_REVISION: String(revision),
    ETCD_WATCH_EVENT_TYPE: goQuote(formatEventType(event)),
    ETCD_WATCH_KEY: goQuote(fromByteString(key)),
    ETCD_WATCH_VALUE: goQuote(value),
  };
  const reportFailure = (reason: string) => {
    context.warn(`command [${command.map(goQuote).join(' ')}] error (${reason})`);
    return new CommandError('');
  };
  const { code, signal } = await runForChange(context, command, variables, value).catch((error: Error) => {
    throw reportFailure(error.message);
  });
  if (code !== 0 && !context.io.signal.aborted)
    throw reportFailure(code === null ? `signal: ${signal}` : `exit status ${code}`);
}
