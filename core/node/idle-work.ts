/** Runs the state machine's background work in slices when there are no requests to handle. */
import type { BackendCommits } from './backend-commits.ts';
import type { NodeDeps } from './deps.ts';
import type { NodeLifecycle } from './lifecycle.ts';

export class IdleWork {
  readonly #lifecycle: NodeLifecycle;
  readonly #deps: Pick<NodeDeps, 'machine' | 'scheduleIdle'>;
  readonly #commits: BackendCommits;
  #isScheduled = false;

  constructor(life: NodeLifecycle, deps: Pick<NodeDeps, 'machine' | 'scheduleIdle'>, commits: BackendCommits) {
    this.#lifecycle = life;
    this.#deps = deps;
    this.#commits = commits;
  }

  /** Schedules a slice. Call whenever there may be new work. */
  request(): void {
    if (this.#isScheduled || this.#lifecycle.isHalted) return;
    this.#isScheduled = true;
    this.#deps.scheduleIdle(() => {
      this.#isScheduled = false;
      if (this.#lifecycle.isHalted) return;
      const hasMore = this.#deps.machine.work();
      this.#commits.onWorkProgress();
      if (hasMore) this.request();
    });
  }
}
