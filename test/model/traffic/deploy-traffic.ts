/** Generates the requests of a deploy from a seed, and feeds them to the production {@link CanaryAnalysis}. */
import { type AnalysisSample, CanaryAnalysis, NO_EVIDENCE } from '../../../model/traffic/analysis.ts';
import type { AnalysisVerdict } from '../../../model/traffic/analysis-records.ts';
import { addTallies, sumTallies, type Tally } from '../../../model/traffic/judge.ts';
import type { Random } from './rollout-traffic.ts';

/** From a request's end until the owner has its count, and from a decision until the proxies apply it. */
const COUNT_LAG_SECONDS = 1;
const APPLY_LAG_SECONDS = 1;
const PROXY_TIMEOUT_SECONDS = 60;

interface Episode {
  readonly start: number;
  readonly seconds: number;
  readonly rate: number;
}

export interface Deploy {
  readonly requestsPerSecond: number;
  readonly fullShare?: number;
  readonly backgroundRate?: number;
  /** The additional share of their requests that the canaries fail, or never answer. */
  readonly releaseRate?: number;
  readonly hangRate?: number;
  readonly durationSeconds?: number;
  /** The share of the requests that are for assets, which never fail, and which only a page that works brings to a canary. */
  readonly assetShare?: number;
  readonly keepsCookies?: boolean;
  /** The requests per second of a client that keeps asking for a broken URL. */
  readonly brokenPerSecond?: number;
  readonly canaryEpisodes?: readonly Episode[];
  readonly sharedOutage?: Episode | undefined;
  /** Both sides answer nothing but assets until it ends. */
  readonly sharedStall?: Omit<Episode, 'rate'> | undefined;
}

export interface Outcome {
  readonly verdict: AnalysisVerdict;
  readonly seconds: number;
  /** The requests that failed or hung because of the release. */
  readonly cost: number;
}

function drawCount(mean: number, random: Random): number {
  if (mean > 50) {
    const normal = Math.sqrt(-2 * Math.log(1 - random())) * Math.cos(2 * Math.PI * random());
    return Math.max(0, Math.round(mean + Math.sqrt(mean) * normal));
  }
  let count = 0;
  for (let product = random(); product > Math.exp(-mean); product *= random()) count++;
  return count;
}

const isDuring = (episode: Omit<Episode, 'rate'> | undefined, second: number) =>
  episode !== undefined && second >= episode.start && second < episode.start + episode.seconds;

class Side {
  open = 0;
  readonly #ends = new Map<number, { requests: number; failures: number }>();

  add(end: number, successes: number, failures: number): void {
    const tally = this.#ends.getOrInsert(end, { requests: 0, failures: 0 });
    tally.requests += successes + failures;
    tally.failures += failures;
    this.open += successes + failures;
  }

  take(second: number) {
    const tally = this.#ends.get(second) ?? { requests: 0, failures: 0 };
    this.open -= tally.requests;
    return tally;
  }
}

export function simulateDeploy(deploy: Deploy, random: Random): Outcome {
  const { requestsPerSecond, fullShare = 0.5, backgroundRate = 0, releaseRate = 0, hangRate = 0 } = deploy;
  const { durationSeconds = 0, assetShare = 0, brokenPerSecond = 0, sharedOutage, sharedStall } = deploy;
  const [canaries, baseline] = [new Side(), new Side()];
  let cost = 0;
  const send = (second: number, share: number): void => {
    const shared = isDuring(sharedOutage, second) ? sharedOutage!.rate : backgroundRate;
    const end = isDuring(sharedStall, second) ? sharedStall!.start + sharedStall!.seconds : second + durationSeconds;
    const pages = requestsPerSecond * (1 - assetShare);
    const own = Math.max(0, ...(deploy.canaryEpisodes ?? []).map((each) => (isDuring(each, second) ? each.rate : 0)));
    const working = pages * share * (1 - releaseRate) * (1 - hangRate) * (1 - own);
    const [failed, hung] = [releaseRate, (1 - releaseRate) * hangRate].map((rate) =>
      drawCount(pages * share * rate, random),
    );
    const answered = drawCount(working * (1 - shared), random);
    const assets = deploy.keepsCookies ? Math.round((answered * assetShare) / (1 - assetShare)) : 0;
    cost += failed! + hung!;
    canaries.add(second, assets, failed! + drawCount((pages * own + brokenPerSecond) * share, random));
    canaries.add(end, answered, drawCount(working * shared, random));
    canaries.add(second + PROXY_TIMEOUT_SECONDS, 0, hung!);
    const rest = pages * (1 - share);
    const otherAssets = Math.max(0, drawCount(requestsPerSecond * assetShare, random) - assets);
    baseline.add(second, otherAssets, drawCount(brokenPerSecond * (1 - share), random));
    baseline.add(end, drawCount(rest * (1 - shared), random), drawCount(rest * shared, random));
  };
  const take = (second: number) => ({ own: canaries.take(second), others: baseline.take(second) });

  const recent = { requests: 0, failures: 0 };
  for (let second = -10 - durationSeconds; second < 0; second++) {
    send(second, 0);
    const { others } = take(second);
    if (second < -10) continue;
    recent.requests += others.requests;
    recent.failures += others.failures;
  }
  const fixed = { cause: 'status', recent, rate: recent.requests / 10, baseline: 3, fullShare } as const;
  const counted: Tally[] = [];
  const toSample = (evidence: AnalysisSample['evidence'], count: number): AnalysisSample => ({
    ...fixed,
    evidence,
    latest: sumTallies(counted.slice(-3)),
    canaries: count,
    ownOpen: canaries.open,
    othersOpen: baseline.open,
  });
  const analysis = new CanaryAnalysis(toSample(NO_EVIDENCE, 0), false);
  const samples: AnalysisSample[] = [];
  const shares = Array<number>(APPLY_LAG_SECONDS).fill(analysis.progress.share);
  let second = 0;
  for (; analysis.verdict === undefined; second++) {
    shares.push(analysis.progress.share);
    send(second, Math.min(shares[second]!, fullShare));
    const evidence = take(second);
    counted.push(addTallies(evidence.own, evidence.others));
    samples.push(toSample(evidence, 3));
    if (second >= COUNT_LAG_SECONDS) analysis.record(samples[second - COUNT_LAG_SECONDS]!, true);
  }
  if (second > 0) send(second, Math.min(shares[second]!, fullShare));
  return { verdict: analysis.verdict, seconds: second, cost };
}

/** Each has a cold start or a spike, a shared outage or stall, and a client with a broken URL, with some probability. */
export function createGoodDeploy(random: Random): Deploy {
  const requestsPerSecond = 0.5 * 4_000 ** random();
  const maybe = <T>(probability: number, create: () => T): T | undefined =>
    random() < probability ? create() : undefined;
  const createSpike = (start: number): Episode => ({
    start,
    seconds: Math.ceil(3 * random()),
    rate: 0.3 + 0.7 * random(),
  });
  const period = () => ({ start: Math.floor(30 * random()), seconds: 1 + Math.floor(40 * random()) });
  return {
    requestsPerSecond,
    fullShare: [0.5, 0.5, 1 / 3, 0.1][Math.floor(4 * random())]!,
    backgroundRate: maybe(0.6, () => 0.1 * random() ** 3) ?? 0,
    durationSeconds: maybe(0.1, () => Math.ceil(30 * random())) ?? 0,
    assetShare: maybe(0.4, () => 0.9 * random()) ?? 0,
    keepsCookies: random() < 0.7,
    brokenPerSecond: maybe(0.3, () => Math.min(20, 0.5 * requestsPerSecond) * random()) ?? 0,
    canaryEpisodes: [maybe(0.5, () => createSpike(0)), maybe(0.1, () => createSpike(Math.floor(30 * random())))].filter(
      (each) => each !== undefined,
    ),
    sharedOutage: maybe(0.2, () => ({ ...period(), rate: random() < 0.5 ? 1 : random() })),
    sharedStall: maybe(0.1, period),
  };
}
