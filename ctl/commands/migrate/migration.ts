/** State and progress reporting shared by all migration steps. */
import type { FreshnessTracker } from '../../../client/mirror/freshness.ts';
import type { Context } from '../../context/context.ts';
import { ProgressBar } from '../../output/progress-bar.ts';
import type { LeaseMirror } from './leases.ts';
import type { ProgressRecord } from './progress-record.ts';
import type { MigrationSide } from './side.ts';

export interface Migration {
  context: Context;
  from: MigrationSide;
  to: MigrationSide;
  /** Identifies the source in the progress record. */
  source: string;
  mark: ProgressRecord;
  leases: LeaseMirror;
  /** Maximum number of operations per transaction. */
  opsMax: number;
  /** Whether keys on the target may be changed or deleted to match a source with a different history. */
  overwrite: boolean;
  tracker: FreshnessTracker;
}

const LOG_INTERVAL_MS = 10_000;

export const formatCount = (number: number, noun: string): string =>
  `${number.toLocaleString('en-US')} ${noun}${number === 1 ? '' : 's'}`;

/** Shows a progress bar on a terminal, or prints periodic log lines otherwise. */
export class ProgressReporter {
  readonly #context: Context;
  readonly #label: string;
  readonly #bar: ProgressBar;
  #lastLoggedAt = performance.now();

  constructor(context: Context, label: string) {
    this.#context = context;
    this.#label = label;
    this.#bar = new ProgressBar(context.io.stderr, label);
  }

  show(done: number, total: number, noun: string): void {
    this.#bar.show(done, total, (value) => formatCount(value, noun));
    const isTerminal = (this.#context.io.stderr as { isTTY?: boolean }).isTTY === true;
    if (isTerminal || performance.now() - this.#lastLoggedAt < LOG_INTERVAL_MS) return;
    this.#lastLoggedAt = performance.now();
    this.#context.print(`${this.#label}: ${formatCount(done, noun)} of ${total.toLocaleString('en-US')}`);
  }

  end(): void {
    this.#bar.end();
  }
}
