/** Reports which releases an application runs, in one key for all its configurations. Writes only changes. */
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import { sleep } from '../../lib/host/wait.ts';
import type { Outcome } from '../../model/releases/assignment.ts';
import type { Instance } from '../../model/releases/canary.ts';
import { type ApplicationReport, PROGRAMS_PREFIX, type Rejection } from '../../model/releases/report.ts';
import type { KeyCalls } from '../key-calls.ts';
import { KeptKey } from '../presence/kept-key.ts';

const TTL_SECONDS = 30;
/** Instances that learn of a release together report it within this time. */
const SPREAD_MS = 2_000;

/** One for each client and instance name. */
const reports = new WeakMap<KeyCalls, Map<string, ReleaseReporter>>();

export class ReleaseReporter {
  readonly #client: KeyCalls;
  readonly #instance: Instance;
  readonly #runs = new Map<string, number>();
  readonly #rejections = new Map<string, Rejection>();
  readonly #ended = new AbortController();
  #users = 0;
  #kept: KeptKey | undefined;
  #due = false;

  private constructor(client: KeyCalls, instance: Instance) {
    this.#client = client;
    this.#instance = instance;
  }

  /** Must be closed as often as it was opened. */
  static open(client: KeyCalls, instance: Instance): ReleaseReporter {
    const known = reports.get(client) ?? new Map<string, ReleaseReporter>();
    reports.set(client, known);
    const report = known.get(instance.name) ?? new ReleaseReporter(client, instance);
    known.set(instance.name, report);
    report.#users++;
    return report;
  }

  update(prefix: string, { runs, rejection }: Outcome): void {
    const before = this.#content();
    if (runs !== undefined) this.#runs.set(prefix, runs);
    if (rejection === undefined) this.#rejections.delete(prefix);
    else this.#rejections.set(prefix, rejection);
    if (this.#content() !== before || this.#kept === undefined) void this.#write();
  }

  close(): void {
    if (--this.#users > 0) return;
    reports.get(this.#client)?.delete(this.#instance.name);
    this.#ended.abort();
  }

  #content(): string {
    const { labels } = this.#instance;
    const record: ApplicationReport = {
      runs: Object.fromEntries(this.#runs),
      refuses: Object.fromEntries(this.#rejections),
      labels,
    };
    return JSON.stringify(record);
  }

  async #write(): Promise<void> {
    const { signal } = this.#ended;
    if (this.#kept === undefined) {
      const key = PROGRAMS_PREFIX + this.#instance.name;
      this.#kept = new KeptKey(this.#client, key, this.#content(), { ttlSeconds: TTL_SECONDS, signal });
      // Later problems are those of the store, which others report.
      this.#kept.on('problem', () => {});
      await this.#kept.start().catch(warn);
    } else if (!this.#due) {
      this.#due = true;
      await sleep(Math.random() * SPREAD_MS, signal);
      this.#due = false;
      if (!signal.aborted) await this.#kept.update(this.#content()).catch(warn);
    }
  }
}

function warn(error: Error): void {
  if (error instanceof RosterError && error.status === GrpcStatus.CANCELLED) return;
  process.emitWarning(`cannot report this instance's current release: ${error.message}`, 'RosterWarning');
}
