/** Searches for a seed with which the simulator detects a planted bug. */
import type { PlantedBug } from './planted-bug.ts';
import { WorkerPool } from './workers.ts';

export interface BugSearchResult {
  ok: boolean;
  /** The number of runs, including the one that found the bug. */
  schedules: number;
  text: string;
}

export async function searchForBug(bug: PlantedBug, workerCount: number): Promise<BugSearchResult> {
  const { schedulesMax, settings = {}, checkers } = bug;
  const workers = new WorkerPool(workerCount, bug.name);
  const results: BugSearchResult[] = [];
  let next = 1;
  const runWorker = async () => {
    while (next <= schedulesMax && results.length === 0) {
      const seed = next++;
      const outcome = await workers.run({ seed, settings });
      if (outcome.ok) continue;
      const ok = checkers.includes(outcome.checker);
      results.push({
        ok,
        schedules: seed,
        text: ok ? outcome.message : `seed ${seed} by another checker: ${outcome.message}`,
      });
    }
  };
  try {
    await Promise.all(Array.from({ length: workerCount }, runWorker));
  } finally {
    workers.close();
  }
  // If several seeds fail concurrently, report the lowest so that the result is reproducible.
  const [first] = results.sort((a, b) => a.schedules - b.schedules);
  return first ?? { ok: false, schedules: schedulesMax, text: `not found in ${schedulesMax} schedules` };
}
