/** Runs seeds in worker processes, because the simulation replaces globals. */
import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { Outcome, Scenario, Task } from './task.ts';

const WORKER_PATH = fileURLToPath(new URL('./worker.js', import.meta.url));
/** Kills a worker that is stuck in a synchronous loop. On a busy host, a seed can take minutes. */
const SEED_MS_MAX = 500_000;
const INSTANCE_MS_MAX = 1_000;

/** Runs tasks in a single worker until none remain. Multiple calls can share one iterator. */
export async function* runTasks(tasks: Iterable<Task>, scenario: Scenario, bug?: string): AsyncGenerator<Outcome> {
  const worker = fork(WORKER_PATH, bug === undefined ? [scenario] : [scenario, bug]);
  try {
    for (const task of tasks) {
      const timer = setTimeout(() => worker.kill('SIGKILL'), SEED_MS_MAX + INSTANCE_MS_MAX * (task.instances ?? 0));
      yield await new Promise<Outcome>((resolve, reject) => {
        worker.once('message', resolve);
        worker.once('exit', (code, signal) =>
          reject(new Error(`seed ${task.seed}: worker exited with ${code ?? signal}`)),
        );
        worker.send(task);
      }).finally(() => {
        clearTimeout(timer);
        worker.removeAllListeners('exit');
      });
    }
  } finally {
    worker.kill('SIGKILL');
  }
}
