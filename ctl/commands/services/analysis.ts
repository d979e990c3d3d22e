/** Runs the canary analyses of a command, and shows their progress and verdicts. */
import { AnalysisRun } from '../../../client/analysis/analysis-run.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { formatDuration } from '../../../lib/flags/duration.ts';
import { type AnalysisProgress, type AnalysisVerdict, isRejection } from '../../../model/traffic/analysis-records.ts';
import { describeVerdict } from '../../../model/traffic/analysis-text.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { printText, sanitizeForTerminal } from '../../output/columns.ts';
import { quote } from './format.ts';

const PROGRESS_INTERVAL_MS = 5_000;
const BUSY_RETRY_MS = 1_000;
/** Enough for the deploys of several other hosts. */
const BUSY_WAIT_MS = 600_000;

export class RejectionError extends CommandError {
  override name = 'RejectionError';
  readonly verdict: AnalysisVerdict;

  constructor(service: string, verdict: AnalysisVerdict) {
    super(`rejected ${quote(service)}: ${describeVerdict(verdict)}`);
    this.verdict = verdict;
  }
}

export class Analyses {
  readonly #context: Context;
  /** By service. */
  readonly #runs = new Map<string, AnalysisRun>();
  readonly #rejection = new AbortController();

  constructor(context: Context) {
    this.#context = context;
  }

  /** Resolves, with the revision at which it began, once the new instances may start. That is 0 if there is no analysis. */
  async open(service: string, restarts: boolean): Promise<number> {
    const context = this.#context;
    const untilMs = performance.now() + BUSY_WAIT_MS;
    for (;;) {
      context.io.signal.throwIfAborted();
      const onProgress = this.#createProgressPrinter(service);
      const run = new AnalysisRun(context.client, { service, restarts, onProgress }, context.call.reason);
      this.#runs.set(service, run);
      void run.verdict.then((verdict) => {
        if (!isRejection(verdict)) return;
        context.warn(sanitizeForTerminal(`Rejected the new instances of ${service}.`));
        this.#rejection.abort(new RejectionError(service, verdict));
      });
      const early = await run.confirmed;
      if (early?.reason === 'denied')
        context.warn(`Warning: cannot analyze ${quote(service)}: ${describeVerdict(early)}`);
      if (early?.reason !== 'busy') return run.since;
      const other = `another analysis of ${quote(service)}`;
      if (performance.now() >= untilMs) throw new CommandError(`${other} is still running; nothing was changed`);
      context.warnOnce(`Waiting up to ${formatDuration(BUSY_WAIT_MS)} for ${other} to end.`);
      await sleep(BUSY_RETRY_MS, context.io.signal);
    }
  }

  /**
   * `start` resolves once the new instances receive traffic, and is canceled if they are rejected before that. Rejects with a
   * {@link RejectionError}.
   */
  async judge(start: (context: Context) => Promise<void>): Promise<void> {
    const signal = AbortSignal.any([this.#context.io.signal, this.#rejection.signal]);
    const ended = new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()));
    await start(this.#context.withSignal(signal)).catch((error: unknown) => {
      throw signal.aborted ? signal.reason : error;
    });
    for (const run of this.#runs.values()) run.noteComplete();
    for (const [service, run] of this.#runs) {
      const verdict = signal.aborted ? undefined : await Promise.race([run.verdict, ended]);
      if (!verdict || signal.aborted) throw signal.reason;
      const outcome = verdict.reason === 'passed' ? `Accepted ${service}` : `Did not judge ${service}`;
      printText(this.#context, `${outcome}: ${describeVerdict(verdict)}.`);
    }
  }

  async close(): Promise<void> {
    await Promise.all([...this.#runs.values()].map((run) => run.close()));
  }

  #createProgressPrinter(service: string): (progress: AnalysisProgress) => void {
    let dueMs: number | undefined;
    return ({ step, evidence: { own } }) => {
      if (step === 'waiting') return;
      dueMs ??= performance.now() + PROGRESS_INTERVAL_MS;
      if (performance.now() < dueMs) return;
      dueMs = performance.now() + PROGRESS_INTERVAL_MS;
      const counts = `${own.failures} of ${own.requests} requests failed`;
      this.#context.warn(
        sanitizeForTerminal(`Analyzing ${service}, step ${step === 'trickle' ? 1 : 2} of 2: ${counts}.`),
      );
    };
  }
}
