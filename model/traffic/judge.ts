/**
 * Decides from request counts whether an instance or a route is failing. Time is counted in ticks, which are at least a
 * second long. test/model/traffic/route-watch.test.ts measures how often the decisions are wrong.
 */

export interface Tally {
  readonly requests: number;
  readonly failures: number;
}

/** One tally per tick, oldest first. */
export type TallySeries = readonly Tally[];

export interface Evidence {
  readonly own: Tally;
  /** The service's other instances in the same period. Empty for a route. */
  readonly others: Tally;
}

/** `own` starts when the instance last started. `others` covers the same ticks. */
export interface ComparedSeries {
  readonly own: TallySeries;
  readonly others: TallySeries;
}

type Criteria = Record<'isHigh' | 'isCertain', (evidence: Evidence) => boolean>;

export const NO_REQUESTS: Tally = { requests: 0, failures: 0 };

/** Long enough to tell a lasting failure from a cold start that is followed by a spike. */
const PERSISTENT_TICKS = 10;
/** The longer windows serve routes with little traffic. */
const WINDOWS = [PERSISTENT_TICKS, 15, 25, 50, 120, 300];
export const HISTORY_TICKS = 300;
/** A spike of three seconds can touch this many ticks. */
const SPIKE_TICKS = 5;
/** A window of this length is allowed one more spike. */
const LONG_WINDOW_TICKS = 25;
export const FAILURES_MIN = 5;
/** The threshold of the G-test. Equal instances exceed it in about one of three million tests. */
const SIGNIFICANCE = 25;
/** Enough for a difference that another test has already established. */
const SUPPORTING_SIGNIFICANCE = 12;
/** With enough traffic, any difference is significant. An instance must also fail twice as often, plus this share. */
const EXCESS_MIN = 0.02;
/** A finding ends once this many fewer failures have occurred than a quarter of its excess rate would have caused. */
const RECOVERY_MARGIN = 6;

export const addTallies = (a: Tally, b: Tally): Tally => ({
  requests: a.requests + b.requests,
  failures: a.failures + b.failures,
});

export const measureRate = ({ requests, failures }: Tally): number => (requests === 0 ? 0 : failures / requests);

/** Near 100%, a rate cannot double, so it also counts if half as many requests succeed. */
export const isClearlyHigher = (rate: number, reference: number): boolean =>
  rate >= Math.min(2 * reference, (1 + reference) / 2) + EXCESS_MIN;

const INSTANCE_CRITERIA: Criteria = {
  isHigh: ({ own, others }) => isClearlyHigher(measureRate(own), measureRate(others)),
  isCertain: (evidence) => measureSignificance(evidence) >= SIGNIFICANCE,
};

const ROUTE_CRITERIA: Criteria = { isHigh: ({ own }) => measureRate(own) > 0.5, isCertain: () => true };

/**
 * A restarted instance's timeouts are still to come, so those of the others can hide its errors. `withoutTimeouts` reveals them.
 * The instance must then be worse overall too, because a release may fail fast where the previous one hung.
 */
export function judgeInstance(all: ComparedSeries, withoutTimeouts: ComparedSeries | undefined): Evidence | undefined {
  const [first] = findWindows(all, INSTANCE_CRITERIA);
  if (first !== undefined) return sumWindow(all, first);
  for (const start of withoutTimeouts ? findWindows(withoutTimeouts, INSTANCE_CRITERIA) : []) {
    const evidence = sumWindow(all, start);
    const isWorse = measureRate(evidence.own) >= measureRate(evidence.others) + EXCESS_MIN;
    if (isWorse && measureSignificance(evidence) >= SUPPORTING_SIGNIFICANCE) return evidence;
  }
  return undefined;
}

/** Unlike {@link judgeInstance}, this does not ask whether the failures last. */
export const isClearlyWorse = (evidence: Evidence): boolean => isConvincing(evidence, INSTANCE_CRITERIA);

export const sumWithoutSpike = (series: ComparedSeries): Evidence => sumTicks(withoutSpike(toTicks(series, 0)));

export function judgeRoute(responses: TallySeries): Evidence | undefined {
  const series = { own: responses, others: [] };
  const [start] = findWindows(series, ROUTE_CRITERIA);
  return start === undefined ? undefined : sumWindow(series, start);
}

/**
 * Ending a finding takes its own evidence, so that a steady failure rate near the threshold writes nothing. `series` must not
 * start before the finding.
 */
export function hasRecovered(series: TallySeries, { own, others }: Evidence): boolean {
  const toleratedRate = measureRate(others) + (measureRate(own) - measureRate(others)) / 4;
  let recent = NO_REQUESTS;
  for (let age = 0; age < series.length; age++) {
    recent = addTallies(recent, series.at(-1 - age) ?? NO_REQUESTS);
    if (age >= SPIKE_TICKS && recent.failures <= recent.requests * toleratedRate - RECOVERY_MARGIN) return true;
  }
  return series.length >= HISTORY_TICKS && recent.failures === 0;
}

/**
 * Yields the start of each window, shortest first, in which the failure rate is high for certain with and without the worst spike,
 * and stays high without the worst of the remaining ticks, which may be a second one.
 */
function* findWindows(series: ComparedSeries, criteria: Criteria): Generator<number> {
  const { own } = series;
  if (own.length < PERSISTENT_TICKS) return;
  for (const length of WINDOWS) {
    const start = Math.max(0, own.length - length);
    // This runs for most instances in every tick, so the cheap conditions come first.
    if (isConvincing(sumWindow(series, start), criteria) && isLasting(toTicks(series, start), criteria)) yield start;
    if (start === 0) return;
  }
}

const toTicks = ({ own, others }: ComparedSeries, start: number): Evidence[] =>
  own.slice(start).map((tally, at) => ({ own: tally, others: others[start + at] ?? NO_REQUESTS }));

const sumWindow = ({ own, others }: ComparedSeries, start: number): Evidence => ({
  own: sumTallies(own, start),
  others: sumTallies(others, start),
});

const isConvincing = (evidence: Evidence, { isHigh, isCertain }: Criteria): boolean =>
  evidence.own.failures >= FAILURES_MIN && isHigh(evidence) && isCertain(evidence);

function isLasting(window: readonly Evidence[], criteria: Criteria): boolean {
  const rest = withoutSpike(window.length < LONG_WINDOW_TICKS ? window : withoutSpike(window));
  if (!isConvincing(sumTicks(rest), criteria)) return false;
  const calmest = rest.toSorted((a, b) => measureExcess(a) - measureExcess(b));
  return criteria.isHigh(sumTicks(calmest.slice(0, Math.max(1, rest.length - SPIKE_TICKS + 1))));
}

export function sumTallies(series: TallySeries, start = 0): Tally {
  let requests = 0;
  let failures = 0;
  for (let at = start; at < series.length; at++) {
    const tally = series[at] ?? NO_REQUESTS;
    requests += tally.requests;
    failures += tally.failures;
  }
  return { requests, failures };
}

const sumTicks = (ticks: readonly Evidence[]): Evidence => ({
  own: sumTallies(ticks.map(({ own }) => own)),
  others: sumTallies(ticks.map(({ others }) => others)),
});

/** The failures beyond those that the others had too, so that a shared outage does not hide a spike. */
const measureExcess = ({ own, others }: Evidence): number => own.failures - own.requests * measureRate(others);

function withoutSpike(ticks: readonly Evidence[]): Evidence[] {
  const excess = ticks.map((tick) => Math.max(0, measureExcess(tick)));
  let [sum, worstSum, worstStart] = [0, Number.NEGATIVE_INFINITY, 0];
  for (let at = 0; at < excess.length; at++) {
    sum += (excess[at] ?? 0) - (at < SPIKE_TICKS ? 0 : (excess[at - SPIKE_TICKS] ?? 0));
    if (at >= SPIKE_TICKS - 1 && sum > worstSum) [worstSum, worstStart] = [sum, at - SPIKE_TICKS + 1];
  }
  return ticks.toSpliced(worstStart, SPIKE_TICKS);
}

/** The G statistic for the hypothesis that both fail equally often. */
function measureSignificance({ own, others }: Evidence): number {
  const rate = measureRate(addTallies(own, others));
  const term = (observed: number, expected: number): number =>
    observed === 0 ? 0 : observed * Math.log(observed / expected);
  const sum = ({ requests, failures }: Tally): number =>
    term(failures, requests * rate) + term(requests - failures, requests * (1 - rate));
  return 2 * (sum(own) + sum(others));
}
