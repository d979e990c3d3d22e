/** Turns a timeline whose events still grow into entries for an output that cannot take back what it has printed. */
import { byRevision, type EventInstance, findLastWrite, type TimelineEvent } from './event.ts';
import type { Timeline } from './reader.ts';
import { isRepeatable, nameRun, REPEAT_GAP_MS, selectRepeats } from './repeats.ts';

/** The last write to some keys that was reported, and when. */
interface ReportedRun {
  readonly revision: number;
  readonly reportedMs: number;
}

/** What an event says about one of its instances on one of its nodes. */
interface Fact {
  readonly id: string;
  readonly instance: EventInstance | undefined;
  readonly node: string | undefined;
}

export class EventFeed {
  readonly #start: number;
  /** The revision of the previous read. Events that began by then have had time for their other writes. */
  #settled: number;
  /** The events that began by this revision have been reported, as they were at the previous read. */
  #reported: number;
  #omitted: string;
  #facts: ReadonlySet<string>;
  #runs = new Map<string, ReportedRun>();

  /** `initial` was read at `revision`, and counts as reported. */
  constructor(initial: Timeline, revision: number, nowMs: number) {
    this.#start = revision;
    this.#settled = revision;
    this.#reported = revision;
    this.#omitted = identifyOmissions(initial);
    this.#facts = new Set(initial.events.flatMap(listFacts).map(({ id }) => id));
    for (const event of initial.events.filter(isRepeatable))
      this.#runs.set(nameRun(event), { revision: findLastWrite(event).revision, reportedMs: nowMs });
  }

  /** Returns the events, and the late parts of events, that have not been reported yet. */
  take(timeline: Timeline, revision: number, nowMs: number): TimelineEvent[] {
    const omitted = identifyOmissions(timeline);
    // When the reader drops old changes, the remains of their events look like new events.
    const floor = omitted === this.#omitted ? this.#start : this.#settled;
    const facts = new Set<string>();
    const ready = timeline.events.filter(({ change }) => change.revision <= this.#settled);
    const latestRuns = new Map(ready.filter(isRepeatable).map((event) => [nameRun(event), event]));
    const entries = ready.flatMap((event) => {
      if (isRepeatable(event)) return this.#takeRepeats(event, latestRuns.get(nameRun(event)) === event, nowMs) ?? [];
      const own = listFacts(event);
      for (const { id } of own) facts.add(id);
      if (event.change.revision > this.#reported) return event;
      const added = own.filter(({ id }) => !this.#facts.has(id));
      return added.length > 0 && findLastWrite(event).revision > floor ? toLatePart(event, added) : [];
    });
    this.#runs = new Map(this.#runs.entries().filter(([name]) => latestRuns.has(name)));
    [this.#facts, this.#omitted, this.#reported, this.#settled] = [facts, omitted, this.#settled, revision];
    return entries.sort(byRevision);
  }

  /** A busy key would otherwise add an entry to every read. */
  #takeRepeats(event: TimelineEvent, isLatest: boolean, nowMs: number): TimelineEvent | undefined {
    const run = this.#runs.get(nameRun(event));
    const isContinued = run !== undefined && event.change.revision <= this.#reported;
    if (isContinued && isLatest && nowMs - run.reportedMs < REPEAT_GAP_MS) return undefined;
    const rest = selectRepeats(event, (run?.revision ?? this.#start) + 1);
    if (rest !== undefined)
      this.#runs.set(nameRun(event), { revision: findLastWrite(rest).revision, reportedMs: nowMs });
    return rest;
  }
}

const identifyOmissions = ({ omissions }: Timeline): string => omissions.map(({ newest }) => newest.revision).join();

function listFacts({ change, kind, service, subject, detail, instances = [], nodes = [] }: TimelineEvent): Fact[] {
  const orNone = <T>(some: readonly T[]): readonly (T | undefined)[] => (some.length > 0 ? some : [undefined]);
  return orNone(instances).flatMap((instance) =>
    orNone(nodes).map((node) => ({
      id: JSON.stringify([change.revision, kind, service, subject, detail, instance?.name, instance?.id, node]),
      instance,
      node,
    })),
  );
}

function toLatePart(event: TimelineEvent, added: readonly Fact[]): TimelineEvent {
  const { instances, nodes } = event;
  return {
    ...event,
    change: findLastWrite(event),
    laterWrites: [],
    ...(instances && { instances: [...new Set(added.flatMap(({ instance }) => instance ?? []))] }),
    ...(nodes && { nodes: [...new Set(added.flatMap(({ node }) => node ?? []))] }),
  };
}
