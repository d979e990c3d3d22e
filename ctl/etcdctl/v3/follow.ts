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
import { fieldLine, headerLines, pairLines } from '../../output/fields.ts';
import { goJson } from '../../output/go-json.ts';
import { printLines, unsupported } from '../../output/print.ts';
import { printPair } from '../../output/text.ts';
import { runForChange } from '../child.ts';

export interface Followed {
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

type Events = Extract<WatchItem, { kind: 'events' }>;

/** Runs until interrupted. Rejects if the server cancels the watch or a command fails. */
export async function follow(context: Context, what: Followed): Promise<void> {
  if (context.globals.format === 'table') throw unsupported('table');
  const { signal } = context.io;
  let next = what.revision;
  /** Whether the server has established this watch. Compacted revisions count as missed only after that. */
  let stood = false;
  let created = 0;
  let trouble = '';
  while (!signal.aborted) {
    const items = context.client.watch(what.key, {
      rangeEnd: what.rangeEnd,
      start_revision: next,
      prev_kv: what.prevKv,
      progress_notify: what.progressNotify,
      whole: true,
      signal,
      onCreated: (revision) => {
        // A second creation means that the first one succeeded.
        stood ||= created++ > 0 || next === 0;
        if (next === 0) next = revision + 1;
        trouble = '';
      },
      onUnreachable: (error) => {
        // Warn once per distinct error, because the client retries every few seconds indefinitely.
        if (error.message === trouble) return;
        trouble = error.message;
        context.warn(`waiting for a connection: ${trouble}`);
        context.hint(error);
      },
    });
    for await (const item of told(context, items)) {
      if (item.kind === 'compacted') {
        if (item.reset) {
          context.warn(`the store was restored or rebuilt; resuming after revision ${item.compactRevision}`);
          next = item.compactRevision + 1;
          continue;
        }
        if (!stood && !what.resume) throw cancelled(context, COMPACTED);
        next = await catchUp(context, what, next, item.compactRevision);
      } else {
        next = item.revision + 1;
        if (item.kind === 'progress') context.print(`progress notify: ${item.revision}`);
        else await show(context, what, item);
      }
      stood = true;
    }
  }
}

const COMPACTED = 'etcdserver: mvcc: required revision has been compacted';

/** Yields the items. If the server cancels the watch, throws an error with etcdctl's message. */
async function* told(context: Context, items: AsyncIterable<WatchItem>): AsyncGenerator<WatchItem, void> {
  try {
    yield* items;
  } catch (error) {
    if (!(error instanceof RosterError) || context.io.signal.aborted) throw error;
    throw cancelled(context, error.message, error);
  }
}

function cancelled(context: Context, why: string, cause?: RosterError): CommandError {
  context.warn(`watch was canceled (${why})`);
  const failure = new CommandError('watch is canceled by the server', Exit.INTERRUPTED);
  failure.cause = cause;
  return failure;
}

/**
 * Prints the changes that can still be recovered for revisions `from` through `compacted`. Returns the revision to
 * resume from.
 */
async function catchUp(context: Context, what: Followed, from: number, compacted: number): Promise<number> {
  const answer = await context.client.range(
    {
      key: toByteString(what.key),
      range_end: toByteString(what.rangeEnd),
      revision: compacted,
      min_mod_revision: from,
    },
    context.call,
  );
  const changed = answer.kvs.length;
  context.warn(
    `missed revisions ${from} to ${compacted}, which were compacted before they could be read. ` +
      `Showing the keys that changed in that range (${changed} found). Deleted keys cannot be shown.`,
  );
  const events = answer.kvs
    .toSorted((a, b) => a.mod_revision - b.mod_revision)
    .map((kv): WatchEvent => ({ type: EventType.values.PUT, kv }));
  const { header } = answer;
  if (changed > 0)
    await show(context, what, { kind: 'events', revision: compacted, events, ...(header && { header }) });
  return compacted + 1;
}

async function show(context: Context, { command }: Followed, item: Events): Promise<void> {
  printEvents(context, item);
  for (const event of command.length === 0 ? [] : item.events) {
    await execute(context, command, event, item.header?.revision ?? item.revision);
  }
}

const typeName = (event: WatchEvent): string => (event.type === EventType.values.PUT ? 'PUT' : 'DELETE');

function printEvents(context: Context, { events, header }: Events): void {
  const { format } = context.globals;
  if (format === 'json') {
    const list = events.map((event) => goJson(Event, event)).join(',');
    const head = header === undefined ? '{}' : goJson(ResponseHeader, header);
    context.print(`{"Header":${head},"Events":[${list}],"CompactRevision":0,"Canceled":false,"Created":false}`);
  } else if (format === 'fields') printLines(context, [...headerLines(header), ...events.flatMap(eventLines)]);
  else if (format === 'protobuf') for (const event of events) context.io.stdout.write(encode(Event, event));
  else {
    for (const event of events) {
      context.print(typeName(event));
      if (event.prev_kv !== undefined) printPair(context, event.prev_kv);
      printPair(context, event.kv);
    }
  }
}

function eventLines(event: WatchEvent): string[] {
  return [
    fieldLine('Type', typeName(event)),
    ...(event.prev_kv === undefined ? [] : pairLines(event.prev_kv, 'Prev')),
    ...pairLines(event.kv),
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
    ETCD_WATCH_EVENT_TYPE: goQuote(typeName(event)),
    ETCD_WATCH_KEY: goQuote(fromByteString(key)),
    ETCD_WATCH_VALUE: goQuote(value),
  };
  const failed = (why: string) => {
    context.warn(`command [${command.map(goQuote).join(' ')}] error (${why})`);
    return new CommandError('');
  };
  const { code, signal } = await runForChange(context, command, variables, value).catch((error: Error) => {
    throw failed(error.message);
  });
  if (code !== 0 && !context.io.signal.aborted)
    throw failed(code === null ? `signal: ${signal}` : `exit status ${code}`);
}
