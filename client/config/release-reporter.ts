/**
 * Reports which releases an application is running; see model/releases/report.ts. Writes only when the report changes.
 */
import { hostname } from 'node:os';
import { sleep } from '../../lib/async/wait.ts';
import type { Rejection } from '../../model/release-report.ts';
import type { Outcome } from '../../model/releases/assignment.ts';
import type { CanaryCandidate } from '../../model/releases/canary.ts';
import { formatSubscriberKey, type SubscriberReport } from '../../model/releases/report.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { SubscriberKey } from './subscriber-key.ts';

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
    const previous = this.#serialize(prefix);
    this.#services.set(prefix, service ?? this.#services.get(prefix));
    if (runs !== undefined) this.#runningReleases.set(prefix, runs);
    if (rejection === undefined) this.#rejections.delete(prefix);
    else this.#rejections.set(prefix, rejection);
    if (!this.#subscriberKeys.has(prefix)) this.#write(prefix);
    else if (this.#serialize(prefix) !== previous) void this.#scheduleWrites();
  }

  async close(): Promise<void> {
    if (--this.#refCount > 0) return;
    reporters.get(this.#client)?.delete(this.#instance.name);
    this.#stop.abort();
    await Promise.all(Array.from(this.#subscriberKeys.values(), (key) => key.close()));
  }

  #serialize(prefix: string): string {
    return JSON.stringify([this.#runningReleases.get(prefix), this.#rejections.get(prefix)]);
  }

  async #scheduleWrites(): Promise<void> {
    if (this.#isWriteScheduled) return;
    this.#isWriteScheduled = true;
    await sleep(Math.random() * JITTER_MS, this.#stop.signal);
    this.#isWriteScheduled = false;
    for (const prefix of this.#subscriberKeys.keys()) this.#write(prefix);
  }

  /** A prefix without releases gets a report too, so that its first release is known to await this instance. */
  #write(prefix: string): void {
    const { signal } = this.#stop;
    if (signal.aborted) return;
    const { name, labels, restartsAtOnce, instances } = this.#instance;
    const options = { signal, onDenied: () => this.#warnIfDenied(prefix) };
    const key =
      this.#subscriberKeys.get(prefix) ?? new SubscriberKey(this.#client, formatSubscriberKey(prefix, name), options);
    this.#subscriberKeys.set(prefix, key);
    key.update({
      runs: this.#runningReleases.get(prefix) ?? 0,
      rejection: this.#rejections.get(prefix),
      service: this.#services.get(prefix),
      labels,
      node: hostname(),
      restartsAtOnce: restartsAtOnce || undefined,
      instances,
    });
    this.#warnIfDenied(prefix);
  }

  /** An application that uses no releases needs no permission to report. */
  #warnIfDenied(prefix: string): void {
    const key = this.#subscriberKeys.get(prefix);
    const hasRelease = Boolean(this.#runningReleases.get(prefix) || this.#rejections.get(prefix)?.release);
    if (!key?.isDenied || !hasRelease || this.#hasWarned) return;
    this.#hasWarned = true;
    const reason = `permission denied: the user needs readwrite permission on ${key.key}`;
    process.emitWarning(`cannot report this instance's current release: ${reason}`, 'RosterWarning');
  }
}
