/**
 * Reports which releases an application is running; see model/releases/report.ts. Writes only when the report changes.
 */
import { hostname } from 'node:os';
import { isDeepStrictEqual } from 'node:util';
import { sleep } from '../../lib/async/wait.ts';
import type { CanaryCandidate } from '../../model/releases/canary.ts';
import { selectReads } from '../../model/releases/reads.ts';
import {
  formatSubscriberKey,
  mergeReportParts,
  type ReportPart,
  type SubscriberReport,
} from '../../model/releases/report.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { SubscriberKey } from './subscriber-key.ts';

/** Instances that receive a release at the same time spread their reports over this window. */
const JITTER_MS = 2_000;

export type ReportingInstance = CanaryCandidate & Pick<SubscriberReport, 'restartsAtOnce' | 'instances'>;

/** What one configuration object reports, by the prefix of the release. */
export type ReportParts = ReadonlyMap<string, ReportPart & Pick<SubscriberReport, 'service'>>;

/** One reporter per client and instance name. */
const reporters = new WeakMap<KeyCalls, Map<string, ReleaseReporter>>();

export class ReleaseReporter {
  readonly #client: KeyCalls;
  readonly #instance: ReportingInstance;
  /** By configuration object. Several can read parts of the same release. */
  readonly #parts = new Map<object, ReportParts>();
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

  /** Replaces everything that `owner` has reported. */
  update(owner: object, parts: ReportParts): void {
    const previous = this.#parts.get(owner) ?? new Map();
    if (isDeepStrictEqual(previous, parts)) return;
    if (parts.size === 0) this.#parts.delete(owner);
    else this.#parts.set(owner, parts);
    const added = [...parts.keys()].filter((prefix) => !this.#subscriberKeys.has(prefix));
    for (const prefix of added) this.#write(prefix);
    if (previous.size > 0 || added.length < parts.size) void this.#scheduleWrites();
  }

  async close(owner: object): Promise<void> {
    if (--this.#refCount > 0) return this.update(owner, new Map());
    reporters.get(this.#client)?.delete(this.#instance.name);
    this.#stop.abort();
    await Promise.all(Array.from(this.#subscriberKeys.values(), (key) => key.close()));
  }

  #merge(prefix: string): (ReportPart & Pick<SubscriberReport, 'service'>) | undefined {
    const parts = [...this.#parts.values()].flatMap((each) => each.get(prefix) ?? []);
    if (parts.length === 0) return undefined;
    const merged = parts.reduce(mergeReportParts);
    const service = parts.findLast((part) => part.service !== undefined)?.service;
    return { ...merged, reads: selectReads(merged.reads, prefix), service };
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
    const merged = this.#merge(prefix);
    if (merged === undefined) {
      void this.#subscriberKeys.get(prefix)?.close();
      this.#subscriberKeys.delete(prefix);
      return;
    }
    const { name, labels, restartsAtOnce, instances } = this.#instance;
    const options = { signal, onDenied: () => this.#warnIfDenied(prefix) };
    const key =
      this.#subscriberKeys.get(prefix) ?? new SubscriberKey(this.#client, formatSubscriberKey(prefix, name), options);
    this.#subscriberKeys.set(prefix, key);
    key.update({
      ...merged,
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
    const { runs, rejection } = this.#merge(prefix) ?? {};
    const hasRelease = Boolean(runs || rejection?.release);
    if (!key?.isDenied || !hasRelease || this.#hasWarned) return;
    this.#hasWarned = true;
    const reason = `permission denied: the user needs readwrite permission on ${key.key}`;
    process.emitWarning(`cannot report this instance's current release: ${reason}`, 'RosterWarning');
  }
}
