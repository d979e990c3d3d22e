/**
 * Reports which releases an application is running; see model/releases/report.ts. Writes only when the report changes.
 */
import { hostname } from 'node:os';
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import { sleep } from '../../lib/async/wait.ts';
import type { Rejection } from '../../model/release-report.ts';
import type { Outcome } from '../../model/releases/assignment.ts';
import type { CanaryCandidate } from '../../model/releases/canary.ts';
import {
  type ApplicationReport,
  formatSubscriberKey,
  PROGRAMS_PREFIX,
  type SubscriberReport,
} from '../../model/releases/report.ts';
import { isDenial } from '../kv/denial.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { KeptKey } from '../presence/kept-key.ts';
import { REPORT_TTL_SECONDS, SubscriberKey } from './subscriber-key.ts';

/** Instances that receive a release at the same time spread their reports over this window. */
const JITTER_MS = 2_000;

export type ReportingInstance = CanaryCandidate & Pick<SubscriberReport, 'restartsAtOnce' | 'instances'>;

/** One reporter per client and instance name. */
const reporters = new WeakMap<KeyCalls, Map<string, ReleaseReporter>>();

export class ReleaseReporter {
  readonly #client: KeyCalls;
  readonly #instance: ReportingInstance;
  readonly #runningReleases = new Map<string, number>();
  readonly #rejections = new Map<string, Rejection>();
  readonly #services = new Map<string, string | undefined>();
  /** Subscriber keys, by prefix. */
  readonly #subscriberKeys = new Map<string, SubscriberKey>();
  readonly #stop = new AbortController();
  #refCount = 0;
  #sharedReportKey: KeptKey | undefined;
  #isSharedDenied = false;
  #hasWarned = false;
  #isWriteScheduled = false;

  private constructor(client: KeyCalls, instance: ReportingInstance) {
    this.#client = client;
    this.#instance = instance;
  }

  /** Reference-counted: each `open` must be paired with a `close`. */
  static open(client: KeyCalls, instance: ReportingInstance): ReleaseReporter {
    const byName = reporters.get(client) ?? new Map<string, ReleaseReporter>();
    reporters.set(client, byName);
    const reporter = byName.get(instance.name) ?? new ReleaseReporter(client, instance);
    byName.set(instance.name, reporter);
    reporter.#refCount++;
    return reporter;
  }

  update(prefix: string, { runs, rejection }: Outcome, service: string | undefined): void {
    this.#services.set(prefix, service ?? this.#services.get(prefix));
    const previous = this.#serialize();
    if (runs !== undefined) this.#runningReleases.set(prefix, runs);
    if (rejection === undefined) this.#rejections.delete(prefix);
    else this.#rejections.set(prefix, rejection);
    if (this.#serialize() !== previous || this.#sharedReportKey === undefined) void this.#write();
  }

  async close(): Promise<void> {
    if (--this.#refCount > 0) return;
    reporters.get(this.#client)?.delete(this.#instance.name);
    this.#stop.abort();
    await Promise.all([
      this.#sharedReportKey?.close(),
      ...Array.from(this.#subscriberKeys.values(), (key) => key.close()),
    ]);
  }

  #serialize(): string {
    const { labels } = this.#instance;
    const record: ApplicationReport = {
      runs: Object.fromEntries(this.#runningReleases),
      refuses: Object.fromEntries(this.#rejections),
      labels,
    };
    return JSON.stringify(record);
  }

  async #write(): Promise<void> {
    const { signal } = this.#stop;
    if (this.#sharedReportKey === undefined) {
      const key = PROGRAMS_PREFIX + this.#instance.name;
      this.#sharedReportKey = new KeptKey(this.#client, key, this.#serialize(), {
        ttlSeconds: REPORT_TTL_SECONDS,
        signal,
      });
      // Later errors are store problems, which are reported elsewhere.
      this.#sharedReportKey.on('problem', () => {});
      this.#writeScopedReports();
      await this.#sharedReportKey.start().catch((error: Error) => this.#handleSharedError(error));
    } else if (!this.#isWriteScheduled) {
      this.#isWriteScheduled = true;
      await sleep(Math.random() * JITTER_MS, signal);
      this.#isWriteScheduled = false;
      if (signal.aborted) return;
      this.#writeScopedReports();
      await this.#sharedReportKey.update(this.#serialize()).catch((error: Error) => this.#handleSharedError(error));
    }
  }

  /** A prefix without releases needs no report. */
  #writeScopedReports(): void {
    const { name, labels, restartsAtOnce, instances } = this.#instance;
    const fields = { labels, node: hostname(), restartsAtOnce: restartsAtOnce || undefined, instances };
    for (const [prefix, service] of this.#services) {
      const [runs, rejection] = [this.#runningReleases.get(prefix) ?? 0, this.#rejections.get(prefix)];
      if (runs === 0 && !rejection?.release && !this.#subscriberKeys.has(prefix)) continue;
      const options = { signal: this.#stop.signal, onDenied: () => this.#warnDenied() };
      const key =
        this.#subscriberKeys.get(prefix) ?? new SubscriberKey(this.#client, formatSubscriberKey(prefix, name), options);
      this.#subscriberKeys.set(prefix, key);
      key.update({ runs, rejection, service, ...fields });
    }
  }

  #handleSharedError(error: Error): void {
    if (isDenial(error)) {
      this.#isSharedDenied = true;
      this.#warnDenied();
    } else if (!(error instanceof RosterError && error.status === GrpcStatus.CANCELLED)) warn(error.message);
  }

  /** Warns only if both kinds of report are denied, since either one is sufficient. */
  #warnDenied(): void {
    const denied = [...this.#subscriberKeys.values()].find(({ isDenied }) => isDenied);
    if (denied === undefined || !this.#isSharedDenied || this.#hasWarned) return;
    this.#hasWarned = true;
    warn(`permission denied: the user needs readwrite permission on ${denied.key}`);
  }
}

function warn(reason: string): void {
  process.emitWarning(`cannot report this instance's current release: ${reason}`, 'RosterWarning');
}
