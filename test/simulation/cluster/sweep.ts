/** Runs many seeds in parallel and reports totals and failures. */
import type { Outcome, Task } from './seed-run.ts';
import type { Settings } from './settings.ts';
import { type ShrinkResult, shrink } from './shrink.ts';
import { WorkerPool } from './workers.ts';

const PROGRESS_INTERVAL_MS = 10_000;
/** Only this many failures are shrunk, because the rest probably share the same cause. */
const SHRINKS_MAX = 3;

export interface SweepOptions {
  seeds: number;
  from: number;
  /** Overrides the settings derived from each seed. */
  settings: Partial<Settings>;
  workers: number;
  shouldShrink: boolean;
  print(line: string): void;
}

export type Failure = Outcome & { ok: false };

export function formatReplayCommand(seed: number, settings: object = {}): string {
  const settingsFlag = Object.keys(settings).length === 0 ? '' : ` --settings '${JSON.stringify(settings)}'`;
  return `npm run sim -- --seed ${seed}${settingsFlag}`;
}

export class Sweep {
  readonly #options: SweepOptions;
  readonly totals = new Map<string, number>();
  readonly failures: Failure[] = [];
  #completedCount = 0;
  #simulatedMs = 0;
  #operationCount = 0;

  constructor(options: SweepOptions) {
    this.#options = options;
  }

  /** Returns true if every seed passed. */
  async run(): Promise<boolean> {
    const { seeds, from, workers: count, print } = this.#options;
    const workers = new WorkerPool(count);
    const startMs = performance.now();
    const progress = setInterval(() => print(this.#formatSummary(startMs)), PROGRESS_INTERVAL_MS);
    try {
      let next = from;
      const runWorker = async () => {
        while (next < from + seeds) await this.#runSeed(workers, next++);
      };
      await Promise.all(Array.from({ length: count }, runWorker));
      clearInterval(progress);
      print(this.#formatSummary(startMs));
      print(this.#formatCounts());
      await this.#shrinkFailures(workers);
    } finally {
      clearInterval(progress);
      workers.close();
    }
    return this.failures.length === 0;
  }

  async #runSeed(workers: WorkerPool, seed: number): Promise<void> {
    const { settings } = this.#options;
    const outcome = await workers.run({ seed, settings });
    this.#completedCount++;
    if (outcome.ok) {
      this.#simulatedMs += outcome.simulatedMs;
      this.#operationCount += outcome.operations;
      for (const [event, count] of Object.entries(outcome.counts)) {
        this.totals.set(event, (this.totals.get(event) ?? 0) + count);
      }
      return;
    }
    this.failures.push(outcome);
    this.#options.print(`seed ${seed} fails: ${outcome.message}\n  ${formatReplayCommand(seed, settings)} --trace`);
  }

  #formatSummary(startMs: number): string {
    const minutes = (performance.now() - startMs) / 60_000;
    const seedsPerMinute = Math.round(this.#completedCount / minutes);
    const hours = this.#simulatedMs / 3_600_000;
    const rate = Math.round((hours / minutes) * 60);
    const progress = `${this.#completedCount} of ${this.#options.seeds} seeds, ${this.failures.length} failed`;
    return `${progress}; ${seedsPerMinute} a minute, ${hours.toFixed(1)} simulated hours at ${rate} an hour, ${this.#operationCount} operations`;
  }

  /** Formats the count of each event, faults first. */
  #formatCounts(): string {
    const named = [...this.totals].sort(([a], [b]) => (a < b ? -1 : 1));
    const list = (isFault: boolean) =>
      named.flatMap(([event, count]) => (event.startsWith('fault:') === isFault ? `${event} ${count}` : [])).join(', ');
    return `faults that fired: ${list(true).replaceAll('fault:', '')}\nand: ${list(false)}`;
  }

  async #shrinkFailures(workers: WorkerPool): Promise<void> {
    const { print, shouldShrink } = this.#options;
    for (const failure of this.failures.slice(0, shouldShrink ? SHRINKS_MAX : 0)) {
      const { seed } = failure;
      print(`seed ${seed}: looking for a smaller run that fails in the same way`);
      const shrunk: ShrinkResult = await shrink({ seed, settings: this.#options.settings }, failure, (task: Task) =>
        workers.run(task),
      );
      print(
        `  after ${shrunk.runs} runs: ${shrunk.outcome.message}\n  ${formatReplayCommand(seed, shrunk.settings)} --trace`,
      );
    }
  }
}
