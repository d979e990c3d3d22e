/**
 * Decides how much traffic the canaries get, and judges them. It has no clock: its owner passes one sample per second.
 * docs/reference/canary-analysis.md has the rules, and test/model/traffic/analysis.test.ts measures how often they are wrong.
 */
import {
  type AnalysisProgress,
  type AnalysisReport,
  type AnalysisStep,
  type AnalysisVerdict,
  isRejection,
} from './analysis-records.ts';
import { CanaryShare } from './canary-share.ts';
import {
  addTallies,
  type ComparedSeries,
  type Evidence,
  FAILURES_MIN,
  HISTORY_TICKS,
  isClearlyHigher,
  isClearlyWorse,
  judgeInstance,
  measureRate,
  NO_REQUESTS,
  sumTallies,
  sumWithoutSpike,
  type Tally,
} from './judge.ts';

/** The sum of all load balancers' reports. Its evidence is that of one second. */
export type AnalysisSample = Omit<AnalysisReport, 'node' | 'epoch'>;

export const NO_EVIDENCE: Evidence = { own: NO_REQUESTS, others: NO_REQUESTS };

/** What each step needs. The judge needs ten seconds, so the first step's rate is what limits the cost of a broken release. */
const STEPS = {
  trickle: { seconds: 10, answers: 3, selectRate: () => 0.7 },
  sample: { seconds: 15, answers: 200, selectRate: (total: number) => Math.max(12, total / 10) },
} as const;
/** A service with fewer requests in the last ten seconds is idle. */
const RECENT_REQUESTS_MIN = 5;
/** Both steps together get this long, plus twice the duration of a request. */
const DEADLINE_SECONDS = 37;
/** Canaries that look worse get this much longer, so that the default timeout of their requests can pass. */
const OVERTIME_SECONDS = 90;
const STUCK_SECONDS = 20;
/** Of the requests in that time. It takes an average duration of 2 s, so a release that is merely slower does not reach it. */
const STUCK_SHARE_MIN = 0.1;
/** Streams would otherwise stretch the deadline without limit. */
const DURATION_SECONDS_MAX = 60;
/** How long the load balancers may list no canary once all have started. */
const ABSENCE_SECONDS = 10;
const COLD_START_SECONDS = 5;

/** A request counts when it arrives, because quick failures would otherwise outrun slow answers whenever the share rises. */
interface Tick extends Evidence {
  readonly share: number;
}

const countAnswers = ({ requests, failures }: Tally): number => requests - failures;
const isMostlyFailing = (tally: Tally, failuresMin: number): boolean =>
  tally.failures >= failuresMin && measureRate(tally) >= 0.5;

export class CanaryAnalysis {
  #verdict: AnalysisVerdict | undefined;
  #step: AnalysisStep = 'waiting';
  #last: AnalysisSample;
  readonly #baseline: number;
  readonly #share = new CanaryShare();
  /** Those of the baseline before the canaries started. */
  #rate = 0;
  #durationSeconds = 0;
  /** Since the canaries started, up to {@link HISTORY_TICKS}. */
  #ticks: Tick[] = [];
  #total = NO_EVIDENCE;
  /** The requests that the canaries would have had if every request could go to them. */
  #expected = 0;
  #stepSeconds = 0;
  #stepAnswers = 0;
  /** Since the last canary started. */
  #completeSeconds = 0;
  #absentSeconds = 0;
  /** For how long the canaries have answered nothing, or have left far more requests open than the baseline. */
  #stuckSeconds = 0;

  /** `first` precedes the canaries. With `restarts`, one instance may leave the baseline to become a canary. */
  constructor(first: AnalysisSample, restarts: boolean) {
    this.#last = first;
    this.#baseline = first.baseline - Number(restarts);
    this.#measureBaseline(first);
    if (first.recent.requests < RECENT_REQUESTS_MIN) this.#conclude('idle');
    else if (first.baseline === 0) this.#conclude('baseline-stopped');
    else if (isMostlyFailing(first.recent, FAILURES_MIN)) this.#conclude('baseline-failing');
  }

  get verdict(): AnalysisVerdict | undefined {
    return this.#verdict;
  }

  get progress(): AnalysisProgress {
    const isRejected = this.#verdict !== undefined && isRejection(this.#verdict);
    return { step: this.#step, share: isRejected ? 0 : this.#share.value, evidence: this.#total };
  }

  /** `isComplete` is set once every canary has started. No step ends before that, but the canaries can be rejected. */
  record(sample: AnalysisSample, isComplete: boolean): void {
    if (this.#verdict !== undefined) return;
    if (this.#step === 'waiting') this.#measureBaseline(sample);
    if (this.#step === 'waiting' && sample.canaries > 0) this.#step = 'trickle';
    if (this.#step !== 'waiting') this.#count(sample);
    this.#last = sample;
    const isAnswering = countAnswers(sample.evidence.own) > 0 && !this.#hasBacklog(STUCK_SECONDS, STUCK_SHARE_MIN);
    this.#stuckSeconds = isAnswering || this.#step === 'waiting' ? 0 : this.#stuckSeconds + 1;
    this.#completeSeconds += Number(isComplete);
    this.#absentSeconds = isComplete && sample.canaries === 0 ? this.#absentSeconds + 1 : 0;
    this.#decide();
  }

  /** Ends the analysis early. What is already known still counts against the canaries. */
  end(reason: AnalysisVerdict['reason']): void {
    if (this.#verdict === undefined) this.#conclude(isClearlyWorse(this.#sum(this.#ticks.length)) ? 'failing' : reason);
  }

  #conclude(reason: AnalysisVerdict['reason'], evidence = this.#total): void {
    this.#verdict = { reason, evidence, cause: this.#last.cause };
  }

  /** By Little's law, which needs no durations from the proxy. */
  #measureBaseline({ rate, othersOpen }: AnalysisSample): void {
    if (rate === 0) return;
    this.#rate = rate;
    this.#durationSeconds = Math.min(othersOpen / rate, DURATION_SECONDS_MAX);
    this.#share.reset(STEPS.trickle.selectRate(), rate);
  }

  #count({ evidence, ownOpen, othersOpen, canaries, fullShare }: AnalysisSample): void {
    const { own, others } = evidence;
    const share = Math.min(this.#share.value, fullShare);
    const received = own.requests + ownOpen - this.#last.ownOpen;
    const tick = {
      own: { ...own, requests: Math.max(own.failures, received) },
      others: { ...others, requests: Math.max(others.failures, others.requests + othersOpen - this.#last.othersOpen) },
      share,
    };
    this.#ticks = [...this.#ticks.slice(1 - HISTORY_TICKS), tick];
    this.#total = { own: addTallies(this.#total.own, own), others: addTallies(this.#total.others, others) };
    this.#expected += (received + tick.others.requests) * share;
    this.#stepSeconds++;
    this.#stepAnswers += countAnswers(own);
    if (canaries > 0) this.#share.record(received, fullShare);
  }

  #decide(): void {
    const { ownOpen } = this.#last;
    const obstacle = this.#findObstacle();
    if (this.#isFailing()) this.#conclude('failing');
    else if (this.#isHanging())
      this.#conclude('hanging', { ...this.#total, own: { requests: ownOpen, failures: ownOpen } });
    else if (obstacle !== undefined) this.end(obstacle);
    else if (this.#step !== 'waiting' && this.#completeSeconds > 0) this.#advance(this.#step);
  }

  /** Returns the reason why the two sides can no longer be compared, if there is one. */
  #findObstacle(): AnalysisVerdict['reason'] | undefined {
    const { baseline, latest } = this.#last;
    if (baseline === 0 || 2 * baseline <= this.#baseline) return 'baseline-stopped';
    // The canaries may be the fix, unless they fail too.
    if (isMostlyFailing(latest, FAILURES_MIN) && !isMostlyFailing(this.#total.own, 1)) return 'baseline-failing';
    if (this.#absentSeconds < ABSENCE_SECONDS) return undefined;
    return this.#step === 'waiting' ? 'uncounted' : 'stopped';
  }

  /** The judge looks past a spike anywhere. Canaries that have never answered have had only one: their cold start. */
  #isFailing(): boolean {
    const seconds = this.#ticks.length;
    if (judgeInstance(this.#compare(seconds), undefined) !== undefined) return true;
    const isDead = seconds >= STEPS.trickle.seconds && countAnswers(this.#total.own) === 0;
    return isDead && isClearlyWorse(this.#sum(seconds - COLD_START_SECONDS));
  }

  #isHanging(): boolean {
    const seconds = this.#stuckSeconds;
    return seconds >= Math.max(STUCK_SECONDS, 2 * this.#durationSeconds) && this.#hasBacklog(seconds);
  }

  #advance(step: keyof typeof STEPS): void {
    const looksWorse = this.#looksWorse();
    const seconds = Math.min(this.#stepSeconds, this.#completeSeconds);
    const deadline = DEADLINE_SECONDS + 2 * this.#durationSeconds + (looksWorse ? OVERTIME_SECONDS : 0);
    if (looksWorse || seconds < STEPS[step].seconds || this.#stepAnswers < STEPS[step].answers) {
      if (this.#completeSeconds < deadline) return;
      if (looksWorse) this.end('inconclusive');
      else this.#conclude('too-few-requests');
    } else if (step === 'sample') this.#conclude('passed');
    else {
      [this.#step, this.#stepSeconds, this.#stepAnswers] = ['sample', 0, 0];
      this.#share.reset(STEPS.sample.selectRate(this.#rate));
    }
  }

  /** Takes much less evidence than a rejection, because it only delays the next step. */
  #looksWorse(): boolean {
    const { own, others } = sumWithoutSpike(this.#compare(this.#stepSeconds));
    const isFailing = own.failures >= 2 && isClearlyHigher(measureRate(own), measureRate(others));
    const hasNoAnswer = this.#total.own.failures + this.#last.ownOpen > 0 && countAnswers(this.#total.own) === 0;
    return isFailing || (hasNoAnswer && !isMostlyFailing(others, 1)) || this.#hasBacklog(this.#stepSeconds);
  }

  /**
   * Makes the two sides comparable. Assets stay on the baseline unless their page came from a canary, and they rarely fail, so
   * the canaries are credited with their part of those. A second weighs as much for the baseline as it does for the canaries,
   * or an outage that begins after the share has risen would seem to be theirs.
   */
  #compare(seconds: number): ComparedSeries {
    const ticks = seconds === 0 ? [] : this.#ticks.slice(-seconds);
    const credit = Math.max(1, this.#expected / Math.max(1, this.#total.own.requests + this.#last.ownOpen));
    const largest = Math.max(Number.MIN_VALUE, ...ticks.map(({ share }) => share));
    return {
      own: ticks.map(({ own }) => ({ ...own, requests: own.requests * credit })),
      others: ticks.map(({ others: { requests, failures }, share }) => ({
        requests: (requests * share) / largest,
        failures: (failures * share) / largest,
      })),
    };
  }

  #sum(seconds: number): Evidence {
    const { own, others } = this.#compare(seconds);
    return { own: sumTallies(own), others: sumTallies(others) };
  }

  /** Compares the open requests of both sides, so that a stalled dependency is not blamed on the canaries. */
  #hasBacklog(seconds: number, shareMin = 0): boolean {
    const toBacklog = ({ requests }: Tally, open: number): Tally => ({
      requests: Math.max(requests, open),
      failures: open,
    });
    const arrived = this.#sum(seconds);
    const own = toBacklog(arrived.own, this.#last.ownOpen);
    const others = toBacklog(arrived.others, this.#last.othersOpen);
    return measureRate(own) >= Math.max(shareMin, 2 * measureRate(others)) && isClearlyWorse({ own, others });
  }
}
