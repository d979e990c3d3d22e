/** Owns one canary analysis: runs model/traffic/analysis.ts against the clock and the store. */
import { RosterError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import { sleep } from '../../lib/async/wait.ts';
import { CanaryAnalysis, NO_EVIDENCE } from '../../model/traffic/analysis.ts';
import {
  ANALYSIS_TTL_SECONDS,
  type AnalysisProgress,
  type AnalysisVerdict,
  type AnalysisScope,
  formatAnalysisKey,
  formatReportsPrefix,
  formatVerdictKey,
  isRejection,
  parseAnalysisReport,
  VERDICT_OUTCOMES,
} from '../../model/traffic/analysis-records.ts';
import { formatTrafficKey, parseTrafficRecord } from '../../model/traffic/records.ts';
import type { CallOptions, EtcdClient, KeptLease } from '../kv/api.ts';
import { isDenial } from '../kv/denial.ts';
import { decodeText } from '../kv/key.ts';
import { absent, hasLease, put } from '../kv/txn.ts';
import { ReportReader, type StoredReport } from './report-reader.ts';

const TICK_MS = 1_000;
const CALL_TIMEOUT_MS = 2_000;
/** The records of a dead load balancer outlast it, so it is not awaited for long once another has answered. */
const CONFIRM_TIMEOUT_MS = 3_000;
const CONFIRM_POLL_MS = 50;

export interface AnalysisOptions extends AnalysisScope {
  readonly service: string;
  /** Called once per second. */
  readonly onProgress?: (progress: AnalysisProgress) => void;
}

const toVerdict = (reason: AnalysisVerdict['reason']): AnalysisVerdict => ({
  reason,
  evidence: NO_EVIDENCE,
  cause: 'status',
});

const encode = (value: object): Buffer => Buffer.from(JSON.stringify(value));

export class AnalysisRun {
  readonly #client: EtcdClient;
  readonly #options: AnalysisOptions;
  readonly #reader = new ReportReader();
  readonly #stop = new AbortController();
  readonly #call = { signal: this.#stop.signal, timeoutMs: CALL_TIMEOUT_MS };
  readonly #confirmed = Promise.withResolvers<AnalysisVerdict | undefined>();
  #lease: KeptLease | undefined;
  #since = 0;
  #isComplete = false;
  /**
   * A failure of the store is a verdict too. Accepted canaries keep their share until {@link close}, and rejected ones
   * get none, so that the caller can first drain one side.
   */
  readonly verdict: Promise<AnalysisVerdict>;

  /** `reason` is recorded with the verdict. */
  constructor(client: EtcdClient, options: AnalysisOptions, reason?: CallOptions['reason']) {
    this.#client = client;
    this.#options = options;
    this.verdict = this.#run(reason);
  }

  /** Resolves once the canaries may start, with the verdict if there already is one. */
  get confirmed(): Promise<AnalysisVerdict | undefined> {
    return this.#confirmed.promise;
  }

  /** The revision at which the analysis began. */
  get since(): number {
    return this.#since;
  }

  /** Says that every canary has started. */
  noteComplete(): void {
    this.#isComplete = true;
  }

  /** Gives the canaries their ordinary weights. */
  async close(): Promise<void> {
    this.#stop.abort();
    await this.verdict;
    await this.#release();
  }

  async #run(reason: CallOptions['reason']): Promise<AnalysisVerdict> {
    const verdict = await this.#analyze().catch((error: unknown) => {
      if (!(error instanceof RosterError || this.#stop.signal.aborted)) throw error;
      return toVerdict(isDenial(error) ? 'denied' : 'interrupted');
    });
    const lease = this.#lease?.id;
    if (lease !== undefined && this.#since > 0 && !this.#stop.signal.aborted) {
      const key = formatVerdictKey(this.#options.service);
      await this.#attempt(this.#client.put(key, encode(verdict), { ...this.#call, lease, reason }));
    }
    if (VERDICT_OUTCOMES[verdict.reason] === 'not-judged') await this.#release();
    this.#confirmed.resolve(verdict);
    return verdict;
  }

  async #analyze(): Promise<AnalysisVerdict> {
    const balancers = await this.#countBalancers();
    if (balancers === 0) return toVerdict('uncounted');
    const lease = await this.#client.keepLease(ANALYSIS_TTL_SECONDS, { signal: this.#stop.signal });
    this.#lease = lease;
    const key = formatAnalysisKey(this.#options.service);
    const record = this.#encodeRecord({ step: 'waiting', share: 0, evidence: NO_EVIDENCE });
    const { succeeded, header } = await this.#client.txn(
      { compare: [absent(key)], success: [put(key, record, lease.id)] },
      { signal: this.#stop.signal },
    );
    if (!succeeded) return toVerdict('busy');
    this.#since = header!.revision;
    const first = this.#reader.read(await this.#awaitReports(balancers));
    if (first === undefined) return toVerdict('uncounted');
    const analysis = new CanaryAnalysis(first, this.#options.restarts);
    for (let dueMs = performance.now() + TICK_MS; analysis.verdict === undefined; dueMs += TICK_MS) {
      const isAlive = (await this.#attempt(this.#publish(analysis.progress, lease))) !== false;
      this.#confirmed.resolve(undefined);
      const nowMs = performance.now();
      dueMs = Math.max(dueMs, nowMs);
      await sleep(dueMs - nowMs, this.#stop.signal);
      if (!isAlive || lease.lost.aborted || this.#stop.signal.aborted) analysis.end('interrupted');
      else await this.#sample(analysis);
    }
    if (isRejection(analysis.verdict)) await this.#attempt(this.#publish(analysis.progress, lease));
    return analysis.verdict;
  }

  async #sample(analysis: CanaryAnalysis): Promise<void> {
    const reports = await this.#attempt(this.#readReports());
    if (reports === undefined) return;
    const sample = this.#reader.read(reports);
    if (sample === undefined) analysis.end('interrupted');
    else analysis.record(sample, this.#isComplete);
    this.#options.onProgress?.(analysis.progress);
  }

  async #countBalancers(): Promise<number> {
    const { kvs } = await this.#client.getPrefix(formatTrafficKey(this.#options.service, 'routes', ''), {
      signal: this.#stop.signal,
    });
    const records = kvs.map(({ key, value }) => parseTrafficRecord(byteStringToUtf8(key), decodeText(value)));
    return records.filter((record) => record?.kind === 'routes' && record.analyzes).length;
  }

  async #awaitReports(count: number): Promise<StoredReport[]> {
    const startMs = performance.now();
    for (;;) {
      await sleep(CONFIRM_POLL_MS, this.#stop.signal);
      const reports = (await this.#attempt(this.#readReports())) ?? [];
      const limitMs = reports.length > 0 ? CONFIRM_TIMEOUT_MS : ANALYSIS_TTL_SECONDS * 1_000;
      if (reports.length >= count || performance.now() - startMs >= limitMs || this.#stop.signal.aborted)
        return reports;
    }
  }

  async #readReports(): Promise<StoredReport[]> {
    const { kvs } = await this.#client.getPrefix(formatReportsPrefix(this.#options.service), this.#call);
    return kvs.flatMap(({ key, value, lease, mod_revision: revision }) => {
      const report = lease === this.#lease?.id ? parseAnalysisReport(decodeText(value)) : undefined;
      return report === undefined ? [] : { ...report, key, revision };
    });
  }

  #encodeRecord(progress: AnalysisProgress): Buffer {
    const { restarts, ids } = this.#options;
    return encode({ restarts, ids, ...progress });
  }

  /** Resolves with false if the record is gone, as after a restore. */
  async #publish(progress: AnalysisProgress, { id }: KeptLease): Promise<boolean> {
    const key = formatAnalysisKey(this.#options.service);
    const request = { compare: [hasLease(key, id)], success: [put(key, this.#encodeRecord(progress), id)] };
    return (await this.#client.txn(request, this.#call)).succeeded;
  }

  /** The lease decides whether an outage ends the analysis. */
  #attempt<T>(call: Promise<T>): Promise<T | undefined> {
    return call.catch((error: unknown) => {
      if (!(error instanceof RosterError || this.#stop.signal.aborted)) throw error;
      return undefined;
    });
  }

  async #release(): Promise<void> {
    const lease = this.#lease;
    this.#lease = undefined;
    if (lease !== undefined) await this.#attempt(lease.revoke({ timeoutMs: CALL_TIMEOUT_MS }));
  }
}
