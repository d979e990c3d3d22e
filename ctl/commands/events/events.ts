/** The `events` command: prints the timeline of the fleet or of one service, and can follow it. */
import type { Command } from 'commander';
import { isHistoryUnsupported } from '../../../client/history/authors.ts';
import { hasCode, isPermanent, RosterError } from '../../../core/errors.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { encodeUtf8 } from '../../../model/byte-text.ts';
import { type TimelineEvent, WRITE_GAP_MS } from '../../../model/events/event.ts';
import { EventFeed } from '../../../model/events/feed.ts';
import {
  computeFollowDelayMs,
  type TimelineOmission,
  type Timeline,
  TimelineReader,
} from '../../../model/events/reader.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { getTerminalWidth, sanitizeForTerminal } from '../../output/columns.ts';
import { formatShortTime } from '../../output/time.ts';
import { wrapText } from '../../output/wrap.ts';
import { AT_FLAG_HELP, noTimestampsError, parseTimeFlag } from '../../queries/at.ts';
import { addSubcommand } from '../services/flags.ts';
import { checkNames, isJson, quote } from '../services/format.ts';
import { type PrefixFlags, resolveLayoutRoots } from '../services/read-fleet.ts';
import { formatEvent, formatMoment, toEventJson } from './format.ts';
import { ClientHistoryStore } from './history-store.ts';

interface EventsFlags extends PrefixFlags {
  readonly since?: string;
  readonly until?: string;
  readonly limit?: number;
  readonly follow?: boolean;
}

/** The number of events without --since or --limit. */
const DEFAULT_LIMIT = 50;
const LIMITS = { scanned: 20_000, records: 5_000, bytes: 16 * 1024 * 1024 };

export function addEventsCommand(program: Command, context: Context): void {
  addSubcommand(
    program,
    'events [service]',
    'Shows what happened to services, releases, routes and keys, oldest first',
    `"!" marks a problem. With a service, the timeline includes the releases and
halts of the configuration that the service reads. Values are never shown.
etcd records no times or authors, so --since and --until need a Roster store.
${AT_FLAG_HELP}

Examples:
  $ rosterctl events shop --since 14:00 --until 14:05
  $ rosterctl events --follow`,
  )
    .option('--since <time>', 'show events since this time, such as "14:00" or "2h ago"')
    .option('--until <time>', 'show events up to this time')
    .option(
      '--limit <n>',
      `show only the newest events; 0 for no limit (defaults to ${DEFAULT_LIMIT} unless --since is set)`,
      createIntegerParser('limit'),
    )
    .option('-f, --follow', 'keep printing new events; with -w json, print one event per line')
    .action((service: string | undefined, flags: EventsFlags) => showEvents(context, service, flags));
}

async function showEvents(context: Context, service: string | undefined, flags: EventsFlags): Promise<void> {
  const json = isJson(context);
  if (service !== undefined) checkNames(service);
  if (flags.follow && flags.until !== undefined)
    throw new CommandError('--follow cannot be combined with --until', Exit.BAD_ARGUMENTS);
  const store = await ClientHistoryStore.open(context);
  const period = await resolvePeriod(context, store, flags);
  const reader = new TimelineReader(store, {
    service,
    roots: resolveLayoutRoots(flags).map(encodeUtf8),
    limits: LIMITS,
    periodStart: period.first,
  });
  const timeline = await reader.read(period.firstRead, period.last);
  if (service !== undefined && timeline.isUnknownService) warn(context, describeUnknownService(service));
  const limit = flags.limit ?? (flags.since === undefined ? DEFAULT_LIMIT : 0);
  const events = limit > 0 ? timeline.events.slice(-limit) : timeline.events;
  const hidden = timeline.events.length - events.length;
  if (json && !flags.follow) {
    context.print(JSON.stringify({ events: events.map(toEventJson), ...toCoverageJson(timeline, period, hidden) }));
    return;
  }
  printEvents(context, events);
  if (events.length === 0 && !flags.follow && !timeline.isUnknownService)
    warn(context, `No events${service === undefined ? '' : ` of service "${service}"`} in this period.`);
  if (hidden > 0)
    warn(context, `${hidden} older ${hidden === 1 ? 'event is' : 'events are'} not shown; add --limit 0.`);
  for (const note of describeCoverage(timeline, period)) warn(context, note);
  if (flags.follow) await follow(context, store, reader, timeline, period);
}

interface Period {
  readonly first: number;
  /** Up to one join window before `first`, so that an event that spans the start is read in full. */
  readonly firstRead: number;
  readonly last: number;
  /** The history is complete after this revision. */
  readonly compactRevision: number;
  /** When the history begins, in Unix milliseconds. Undefined on etcd, and in a store that has had no writes. */
  readonly startMs: number | undefined;
  readonly hasTimes: boolean;
}

async function resolvePeriod(context: Context, store: ClientHistoryStore, flags: EventsFlags): Promise<Period> {
  const [since, until] = (['since', 'until'] as const).map((name) => {
    const text = flags[name];
    return text === undefined ? undefined : parseTimeFlag(`--${name}`, text).time;
  });
  if (since !== undefined && until !== undefined && until < since) {
    const [from, to] = [since, until].map((time) => formatShortTime(time));
    throw new CommandError(`--until (${to}) is earlier than --since (${from})`, Exit.BAD_ARGUMENTS);
  }
  const findRevision = (ms: number) => context.client.revisionAt(ms, context.call);
  const start = await findRevision(Math.max((since?.getTime() ?? 0) - 1, 1)).catch((error: unknown) => {
    if (!isHistoryUnsupported(error)) throw error;
    if (since === undefined && until === undefined) return undefined;
    const failure = noTimestampsError(since === undefined ? '--until' : '--since');
    failure.hint = 'etcd records no timestamps; use --limit instead';
    throw failure;
  });
  const compactRevision = await store.readCompactRevision();
  const last = until === undefined ? await store.readRevision() : (await findRevision(until.getTime())).revision;
  const earlier = since === undefined ? start : await findRevision(Math.max(since.getTime() - WRITE_GAP_MS - 1, 1));
  const findNext = (revision = 0): number => Math.max(revision, compactRevision, 1) + 1;
  return {
    first: findNext(start?.revision),
    firstRead: findNext(earlier?.revision),
    last,
    compactRevision,
    startMs: start?.first_time_ms || undefined,
    hasTimes: start !== undefined,
  };
}

const describeUnknownService = (name: string): string =>
  `Warning: nothing is known about service ${quote(name)} in this period; check the name with "rosterctl service list", ` +
  'or find the service of a hostname with "rosterctl route list"';

const nameSource = (source: string): string => (source === '' ? "users' keys" : source);

function describeCoverage(
  { unreadable, omissions }: Timeline,
  { startMs, compactRevision, hasTimes }: Period,
): string[] {
  const start = startMs === undefined ? `revision ${compactRevision + 1}` : formatShortTime(new Date(startMs));
  return [
    `The history reaches back to ${start}.${hasTimes ? '' : ' etcd records no times or authors.'}`,
    ...omissions.map(describeOmission),
    ...(unreadable.length === 0
      ? []
      : [
          `Warning: events may be missing, because the user may not read all of ${unreadable.map(nameSource).join(', ')}`,
        ]),
  ];
}

function describeOmission({ source, newest }: TimelineOmission): string {
  const { time } = newest.author;
  const hint = time === undefined ? '' : `; to see them, use --until @${time / 1_000}`;
  return `Warning: too many changes to ${nameSource(source)}; those up to ${formatMoment(newest)} were not read${hint}`;
}

function toCoverageJson(
  { unreadable, omissions }: Timeline,
  { startMs, compactRevision }: Period,
  hidden: number,
): object {
  const formatTime = (ms: number | undefined) => (ms === undefined ? null : new Date(ms).toISOString());
  return {
    historyStart: { time: formatTime(startMs), revision: compactRevision + 1 },
    olderEvents: hidden,
    unreadable,
    omitted: omissions.map(({ source, newest }) => ({
      prefix: source,
      time: formatTime(newest.author.time),
      revision: newest.revision,
    })),
  };
}

function printEvents(context: Context, events: readonly TimelineEvent[]): void {
  const width = getTerminalWidth(context);
  for (const event of events)
    for (const line of isJson(context) ? [JSON.stringify(toEventJson(event))] : formatEvent(event, width))
      context.print(line);
}

function warn(context: Context, text: string): void {
  for (const line of wrapText(sanitizeForTerminal(text), getTerminalWidth(context))) context.warn(line);
}

/** Prints each event one read after it first appears, when the other writes of its action have arrived. */
async function follow(
  context: Context,
  store: ClientHistoryStore,
  reader: TimelineReader,
  initial: Timeline,
  { last: start, hasTimes }: Period,
): Promise<void> {
  const { signal } = context.io;
  let [timeline, last] = [initial, start];
  const feed = new EventFeed(initial, start, performance.now());
  let [delayMs, isFailing] = [computeFollowDelayMs(0), false];
  while (!signal.aborted) {
    await sleep(delayMs, signal).catch(() => {});
    const [settled, startedMs] = [last, performance.now()];
    try {
      const current = await store.readRevision();
      if (current < last)
        throw new CommandError('the store was restored to an earlier revision; run the command again');
      if (current > last) timeline = await reader.read(last + 1, current);
      [last, isFailing] = [current, false];
    } catch (error) {
      if (signal.aborted) return;
      if (hasCode(error, 'Compacted'))
        throw new CommandError('the history was compacted past the last event; run the command again');
      if (!(error instanceof RosterError)) throw error;
      const { message } = error;
      if (isPermanent(error)) throw error;
      if (!isFailing) warn(context, `Warning: cannot read new events, retrying: ${message}`);
      isFailing = true;
      continue;
    }
    // A replay on etcd spends its time waiting, which costs the store nothing.
    if (hasTimes) delayMs = computeFollowDelayMs(performance.now() - startedMs);
    for (const omission of timeline.omissions)
      if (omission.newest.revision > settled) warn(context, describeOmission(omission));
    printEvents(context, feed.take(timeline, last, performance.now()));
  }
}
