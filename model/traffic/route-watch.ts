/** Keeps the recent counts of one route on one load balancer, and the findings that follow from them. It has no clock. */
import {
  addTallies,
  type ComparedSeries,
  type Evidence,
  FAILURES_MIN,
  HISTORY_TICKS,
  hasRecovered,
  judgeInstance,
  judgeRoute,
  NO_REQUESTS,
  type Tally,
  type TallySeries,
} from './judge.ts';
import { FAILURE_KINDS, type FailureKind, type Finding } from './records.ts';

/** How long the proxy's own check must fail. */
const UNREACHABLE_TICKS = 6;
/**
 * A new instance's successes are counted at once, but its timeouts only this much later. Until then, it would make an older
 * instance look bad.
 */
const SETTLE_TICKS = 65;
const LISTED_ENDPOINTS_MAX = 3;

/** The attempts of one tick. An attempt that was retried elsewhere counts too. */
export interface Attempts {
  readonly requests: number;
  readonly failures: Readonly<Record<FailureKind, number>>;
  /** The further requests whose clients left early, before an answer. Only a canary analysis counts them. */
  readonly canceled?: number;
  /** Likewise, the successful responses that did not reach their end. */
  readonly unfinished?: number;
  /** Set while the proxy's own check cannot connect. */
  readonly isUnreachable: boolean;
}

/** An instance that is meant to receive the route's requests. */
export interface ObservedInstance extends Attempts {
  readonly id: string;
  readonly endpoint: string;
  /** Changes when the instance restarts, which discards its counts and its finding. */
  readonly incarnation: string;
}

type Observation = Omit<Finding, 'node' | 'route'>;

/** Which failures a series counts. Dropped responses go with the timeouts, because the proxies count both as one kind. */
type Scope = 'all' | 'withoutTimeouts';

/** Keeps only the ticks with requests, because most routes of a large fleet are idle. */
class Subject {
  observation: Observation | undefined;
  /** The age of the observation. */
  observedTicks = 0;
  unreachableTicks = 0;
  readonly firstTick: number;
  #samples: { readonly tick: number; readonly tally: Tally; readonly kinds: Attempts['failures'] }[] = [];
  #failures = 0;

  constructor(firstTick: number) {
    this.firstTick = firstTick;
  }

  get isIdle(): boolean {
    return this.#samples.length === 0;
  }

  get isSuspect(): boolean {
    return this.#failures >= FAILURES_MIN;
  }

  get hasTimeouts(): boolean {
    return this.#samples.some(({ kinds }) => kinds.response > 0);
  }

  get cause(): FailureKind {
    const count = (kind: FailureKind): number => this.#samples.reduce((sum, { kinds }) => sum + kinds[kind], 0);
    return FAILURE_KINDS.reduce((most, kind) => (count(kind) > count(most) ? kind : most));
  }

  add(tick: number, tally: Tally, { failures: kinds, isUnreachable }: Omit<Attempts, 'requests'>): void {
    this.unreachableTicks = isUnreachable ? this.unreachableTicks + 1 : 0;
    if (tally.requests > 0) this.#samples.push({ tick, tally, kinds });
    this.#failures += tally.failures;
    if (this.#samples[0]?.tick === tick - HISTORY_TICKS) this.#failures -= this.#samples.shift()?.tally.failures ?? 0;
  }

  /** Ends the finding. The failures behind it must not start another. */
  forget(): void {
    this.observation = undefined;
    this.observedTicks = 0;
    this.#samples = [];
    this.#failures = 0;
  }

  /** Ends with `tick`. The ticks from `endTick` on are left empty. */
  toSeries(tick: number, scope: Scope = 'all', endTick: number = tick + 1): Tally[] {
    const series = Array<Tally>(Math.min(tick - this.firstTick + 1, HISTORY_TICKS)).fill(NO_REQUESTS);
    for (const { tick: sampled, tally, kinds } of this.#samples) {
      if (sampled >= endTick) break;
      series[series.length - 1 - (tick - sampled)] =
        scope === 'all' ? tally : { ...tally, failures: Math.max(0, tally.failures - kinds.response) };
    }
    return series;
  }
}

export const toTally = ({ requests, failures }: Attempts): Tally => ({
  requests,
  failures: Math.min(requests, failures.status + failures.connection + failures.response),
});

/** The attempts that an instance must stand out from. They include its own. */
interface References {
  /** Without the instances that are known to fail, which would hide the next one. */
  readonly all: TallySeries;
  /** By the instance's first tick: also without the first {@link SETTLE_TICKS} of newer instances. */
  readonly settled: ReadonlyMap<number, TallySeries>;
}

export class RouteWatch {
  #tick = 0;
  #route = new Subject(1);
  /** Those of all instances, including the ones that have left since. */
  readonly #attempts = new Subject(1);
  /** By incarnation. */
  #instances = new Map<string, Subject>();

  get observations(): Observation[] {
    return [this.#route, ...this.#instances.values()]
      .map(({ observation }) => observation)
      .filter((each) => each !== undefined);
  }

  /** Whether no instance has had a request for {@link HISTORY_TICKS}. */
  get isIdle(): boolean {
    return this.#attempts.isIdle;
  }

  /** Returns the attempts of the last `ticks`, or of fewer if the route is newer. */
  listRecent(ticks: number): TallySeries {
    return this.#attempts.toSeries(this.#tick).slice(-ticks);
  }

  /** Call this once per tick. `responses` are those that the clients received, without the proxy's own below 500. */
  record(responses: Tally, instances: readonly ObservedInstance[], nowMs: number): void {
    const tick = ++this.#tick;
    const previous = this.#instances;
    const subjects = instances.map((each) => [each, previous.get(each.incarnation) ?? new Subject(tick)] as const);
    this.#instances = new Map(subjects.map(([{ incarnation }, subject]) => [incarnation, subject]));
    for (const [instance, subject] of subjects) subject.add(tick, toTally(instance), instance);
    const failures = sumFailures(instances);
    const isUnreachable = instances.every((each) => each.isUnreachable);
    this.#attempts.add(tick, instances.map(toTally).reduce(addTallies, NO_REQUESTS), { failures, isUnreachable });
    // A route without instances answers 503, which has its own report. A complete redeploy starts afresh.
    if (!instances.some(({ incarnation }) => previous.has(incarnation))) this.#route = new Subject(tick);
    if (instances.length === 0) return;

    this.#route.add(tick, responses, { failures, isUnreachable });
    const endpoints = instances.slice(0, LISTED_ENDPOINTS_MAX).map(({ endpoint }) => endpoint);
    this.#judge(this.#route, { endpoints, sinceMs: nowMs }, judgeRoute);
    const judgeSubject = this.#createInstanceJudge();
    for (const [{ id, endpoint }, subject] of subjects) {
      // The route's finding covers this.
      if (isUnreachable) subject.unreachableTicks = 0;
      this.#judge(subject, { instance: id, endpoints: [endpoint], sinceMs: nowMs }, (own) =>
        judgeSubject(subject, own),
      );
    }
  }

  /** Valid for the current tick. Sums the references only once an instance is suspect. */
  #createInstanceJudge(): (subject: Subject, own: TallySeries) => Evidence | undefined {
    let references: { all: References; withoutTimeouts: References | undefined } | undefined;
    return (subject, own) => {
      references ??= {
        all: this.#sumReferences('all'),
        withoutTimeouts: this.#attempts.hasTimeouts ? this.#sumReferences('withoutTimeouts') : undefined,
      };
      const { all, withoutTimeouts } = references;
      const compare = (select: (references: References) => TallySeries): Evidence | undefined =>
        judgeInstance(
          toComparison(own, select(all)),
          withoutTimeouts && toComparison(subject.toSeries(this.#tick, 'withoutTimeouts'), select(withoutTimeouts)),
        );
      const evidence = compare((each) => each.all);
      return evidence && compare(({ settled }) => settled.get(subject.firstTick) ?? []) && evidence;
    };
  }

  #sumReferences(scope: Scope): References {
    const tick = this.#tick;
    const newestFirst = [...this.#instances.values()].sort((a, b) => b.firstTick - a.firstTick);
    let total = this.#attempts.toSeries(tick, scope);
    for (const each of newestFirst)
      if (each.observation !== undefined) total = subtract(total, each.toSeries(tick, scope));
    const [all, settled] = [total, new Map<number, TallySeries>()];
    for (const each of newestFirst) {
      if (!settled.has(each.firstTick)) settled.set(each.firstTick, total);
      if (each.observation === undefined)
        total = subtract(total, each.toSeries(tick, scope, each.firstTick + SETTLE_TICKS));
    }
    return { all, settled };
  }

  #judge(
    subject: Subject,
    details: Pick<Observation, 'instance' | 'endpoints' | 'sinceMs'>,
    findEvidence: (series: readonly Tally[]) => Evidence | undefined,
  ): void {
    const { observation, unreachableTicks } = subject;
    if (observation !== undefined) {
      const { evidence } = observation;
      subject.observedTicks++;
      const since = subject.toSeries(this.#tick).slice(-subject.observedTicks);
      if (unreachableTicks > 0 || (evidence && !hasRecovered(since, evidence))) return;
      subject.forget();
    } else if (unreachableTicks >= UNREACHABLE_TICKS) subject.observation = { ...details, cause: 'connection' };
    else if (subject.isSuspect && unreachableTicks === 0) {
      const evidence = findEvidence(subject.toSeries(this.#tick));
      if (evidence !== undefined) subject.observation = { ...details, cause: subject.cause, evidence };
    }
  }
}

function sumFailures(instances: readonly Attempts[]): Attempts['failures'] {
  const sum = (kind: FailureKind): number => instances.reduce((count, { failures }) => count + failures[kind], 0);
  return { status: sum('status'), connection: sum('connection'), response: sum('response') };
}

/** Both end with the same tick. */
const subtract = (total: readonly Tally[], part: readonly Tally[]): Tally[] =>
  total.map(({ requests, failures }, at) => {
    const own = part[at - total.length + part.length] ?? NO_REQUESTS;
    return { requests: requests - own.requests, failures: failures - own.failures };
  });

const toComparison = (own: TallySeries, total: TallySeries): ComparedSeries => ({
  own,
  others: subtract(total.slice(-own.length), own),
});
