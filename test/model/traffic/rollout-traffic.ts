/** Generates the traffic of a rollout from a seed, and feeds it to the production {@link RouteWatch}. */
import type { FailureKind } from '../../../model/traffic/records.ts';
import { type ObservedInstance, RouteWatch } from '../../../model/traffic/route-watch.ts';

/** The default of `--min-healthy`. */
const TURN_SECONDS = 15;
const RESTART_SECONDS = 2;
const WARMUP_SECONDS = 20;
/** A finding can still halt a rollout for this long after the last restart. */
const PROBATION_SECONDS = 30;
/** Above this rate, the counts of each second are drawn at once. Below it, the order of the requests matters. */
const SINGLE_REQUESTS_MAX = 50;

export type Random = () => number;

export function createRandom(seed: number): Random {
  let state = Math.imul(seed, 0x9e3779b9) >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}

interface Episode {
  readonly startS: number;
  readonly endS: number;
  readonly rate: number;
}

export interface Scenario {
  readonly requestsPerSecond: number;
  readonly weights: readonly number[];
  readonly backgroundRate: number;
  /** The requests per second of a client that keeps asking for a broken URL. */
  readonly brokenPerSecond: number;
  /** By instance. */
  readonly episodes: readonly (readonly Episode[])[];
  /** The additional share of requests that an instance fails once it has restarted. */
  readonly releaseRate: number;
}

/** One instance restarts alone, and then a quarter at a time. */
function findRestartSecond(index: number, count: number): number {
  const turn = index === 0 ? 0 : 1 + Math.floor((index - 1) / Math.max(1, Math.floor(count / 4)));
  return WARMUP_SECONDS + turn * (RESTART_SECONDS + TURN_SECONDS);
}

const measureDuration = (count: number): number => findRestartSecond(count - 1, count) + PROBATION_SECONDS;

export function createGoodRollout(random: Random): Scenario {
  const count = 2 + Math.floor(random() * 11);
  const seconds = measureDuration(count);
  const isWeighted = random() < 0.3;
  const weights = Array.from({ length: count }, () => (isWeighted ? 1 + Math.floor(random() * 10) : 1));
  const requestsPerSecond = 0.1 * 20_000 ** random();
  const createSpike = (startS: number): Episode => ({
    startS,
    endS: startS + 3 * random(),
    rate: 0.3 + 0.7 * random(),
  });
  const outage = random() < 0.3 && {
    startS: random() * seconds,
    lengthS: 1 + random() * 40,
    rate: 0.3 + 0.7 * random(),
  };
  const episodes = weights.map((_, index) => {
    const own: Episode[] = [];
    if (random() < 0.5) own.push(createSpike(findRestartSecond(index, count) + RESTART_SECONDS + random()));
    if (random() < 0.2) own.push(createSpike(random() * seconds));
    if (outage) {
      const { startS, lengthS, rate } = outage;
      own.push({ startS: startS + 2 * random(), endS: startS + lengthS + 2 * random(), rate });
    }
    return own;
  });
  const brokenPerSecond = random() < 0.3 ? Math.max(0.2, 0.2 * random() * requestsPerSecond) : 0;
  return { requestsPerSecond, weights, backgroundRate: 0.01, brokenPerSecond, episodes, releaseRate: 0 };
}

export function createBadRollout(requestsPerSecond: number, releaseRate: number, count = 10): Scenario {
  const weights = Array<number>(count).fill(1);
  return { requestsPerSecond, weights, backgroundRate: 0.01, brokenPerSecond: 0, episodes: [], releaseRate };
}

/** An instance that receives requests, and its counts in the current second. */
interface Target extends ObservedInstance {
  readonly index: number;
  readonly weight: number;
  readonly successRate: number;
  readonly episodes: readonly Episode[];
  requests: number;
  readonly failures: Record<FailureKind, number>;
}

/** Adds one second's requests to the targets' counts. */
type Sender = (second: number, targets: readonly Target[], totalWeight: number) => void;

function sendSingly({ weights, requestsPerSecond, brokenPerSecond }: Scenario, random: Random): Sender {
  const credits = weights.map(() => 0);
  const drawGap = (): number => -Math.log(1 - random()) / requestsPerSecond;
  let [nextS, nextBrokenS] = [drawGap(), random() / brokenPerSecond];
  return (second, targets, totalWeight) => {
    while (Math.min(nextS, nextBrokenS) < second + 1) {
      const atS = Math.min(nextS, nextBrokenS);
      const isBroken = nextBrokenS < nextS;
      if (isBroken) nextBrokenS += 1 / brokenPerSecond;
      else nextS += drawGap();
      // Smooth weighted round-robin, as in the proxies.
      let target = targets[0]!;
      for (const each of targets) {
        credits[each.index]! += each.weight;
        if (credits[each.index]! > credits[target.index]!) target = each;
      }
      credits[target.index]! -= totalWeight;
      let success = target.successRate;
      for (const { startS, endS, rate } of target.episodes) if (startS <= atS && atS < endS) success *= 1 - rate;
      target.requests++;
      target.failures.status += Number(isBroken || random() >= success);
    }
  };
}

function sendInBulk({ requestsPerSecond, brokenPerSecond }: Scenario, random: Random): Sender {
  return (second, targets, totalWeight) => {
    // The normal approximation of a Poisson distribution.
    const deviation = Math.sqrt(-2 * Math.log(1 - random()) * requestsPerSecond) * Math.cos(2 * Math.PI * random());
    const total = Math.max(1, requestsPerSecond + deviation) + brokenPerSecond;
    for (const target of targets) {
      let success = target.successRate * (1 - brokenPerSecond / total);
      for (const { startS, endS, rate } of target.episodes)
        success *= 1 - rate * Math.max(0, Math.min(endS, second + 1) - Math.max(startS, second));
      target.requests = Math.floor((total * target.weight) / totalWeight + random());
      target.failures.status = drawBinomial(target.requests, 1 - success, random);
    }
  };
}

/** Skips from one occurrence of the rarer outcome to the next. */
function drawBinomial(trials: number, probability: number, random: Random): number {
  if (probability > 0.5) return trials - drawBinomial(trials, 1 - probability, random);
  if (probability <= 0) return 0;
  const scale = Math.log1p(-probability);
  const drawGap = (): number => 1 + Math.floor(Math.log(1 - random()) / scale);
  let count = 0;
  for (let at = drawGap(); at <= trials; at += drawGap()) count++;
  return count;
}

/** Returns how long after the first restarted instance's return any instance was first blamed, in seconds. */
export function runRollout(scenario: Scenario, random: Random, limitS = Number.POSITIVE_INFINITY): number | undefined {
  const { weights, episodes, backgroundRate, releaseRate } = scenario;
  const watch = new RouteWatch();
  const firstS = WARMUP_SECONDS + RESTART_SECONDS;
  const send = (scenario.requestsPerSecond > SINGLE_REQUESTS_MAX ? sendInBulk : sendSingly)(scenario, random);
  for (let second = 0; second < Math.min(measureDuration(weights.length), firstS + limitS); second++) {
    const targets: Target[] = [];
    let totalWeight = 0;
    for (let index = 0; index < weights.length; index++) {
      const sinceS = second - findRestartSecond(index, weights.length);
      if (sinceS >= 0 && sinceS < RESTART_SECONDS) continue;
      const isNew = sinceS > 0;
      totalWeight += weights[index]!;
      targets.push({
        index,
        id: `${index}`,
        endpoint: '',
        incarnation: `${isNew ? weights.length + index : index}`,
        weight: weights[index]!,
        successRate: (1 - backgroundRate) * (isNew ? 1 - releaseRate : 1),
        episodes: episodes[index] ?? [],
        requests: 0,
        failures: { status: 0, connection: 0, response: 0 },
        isUnreachable: false,
      });
    }
    send(second, targets, totalWeight);
    const responses = {
      requests: targets.reduce((sum, { requests }) => sum + requests, 0),
      failures: targets.reduce((sum, { failures }) => sum + failures.status, 0),
    };
    watch.record(responses, targets, second * 1_000);
    if (watch.observations.some(({ instance }) => instance !== undefined)) return second + 1 - firstS;
  }
  return undefined;
}
