/**
 * Tells the store which releases this program runs, with one key for all of its configurations. It is written only when
 * something changes.
 */
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import { sleep } from '../../lib/host/wait.ts';
import { PROGRAMS_PREFIX, type ProgramRecord, REFUSAL_TEXT_MAX, type Refusal } from '../../model/releases/program.ts';
import type { KeyCalls } from '../key-calls.ts';
import { KeptKey } from '../presence/kept-key.ts';
import type { Instance } from './canary.ts';

const TTL_SECONDS = 30;
/** Programs that learn of a release together report it within this time. */
const SPREAD_MS = 2_000;

/** One for each client and name of a program. */
const reports = new WeakMap<KeyCalls, Map<string, ProgramReport>>();

export class ProgramReport {
  readonly #client: KeyCalls;
  readonly #instance: Instance;
  readonly #runs = new Map<string, number>();
  readonly #refuses = new Map<string, Refusal>();
  readonly #ended = new AbortController();
  #users = 0;
  #kept: KeptKey | undefined;
  #due = false;

  private constructor(client: KeyCalls, instance: Instance) {
    this.#client = client;
    this.#instance = instance;
  }

  /** Must be closed as often as it was opened. */
  static open(client: KeyCalls, instance: Instance): ProgramReport {
    const known = reports.get(client) ?? new Map<string, ProgramReport>();
    reports.set(client, known);
    const report = known.get(instance.name) ?? new ProgramReport(client, instance);
    known.set(instance.name, report);
    report.#users++;
    return report;
  }

  /** `runs` undefined: the program goes on with what it ran before. */
  tell(prefix: string, runs: number | undefined, refusal: Refusal | undefined): void {
    const before = this.#content();
    if (runs !== undefined) this.#runs.set(prefix, runs);
    if (refusal === undefined) this.#refuses.delete(prefix);
    else this.#refuses.set(prefix, { ...refusal, why: refusal.why.slice(0, REFUSAL_TEXT_MAX) });
    if (this.#content() !== before || this.#kept === undefined) void this.#write();
  }

  close(): void {
    if (--this.#users > 0) return;
    reports.get(this.#client)?.delete(this.#instance.name);
    this.#ended.abort();
  }

  #content(): string {
    const { labels } = this.#instance;
    const record: ProgramRecord = {
      runs: Object.fromEntries(this.#runs),
      refuses: Object.fromEntries(this.#refuses),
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
  process.emitWarning(`the store does not tell which release this program runs: ${error.message}`, 'RosterWarning');
}
