/** Runs the state machine's background work in slices when there are no requests to handle. */
import type { BackendCommits } from './backend-commits.ts';
import type { Life } from './life.ts';
import type { World } from './world.ts';

export class IdleWork {
  readonly #life: Life;
  readonly #world: Pick<World, 'machine' | 'scheduleIdle'>;
  readonly #commits: BackendCommits;
  #isScheduled = false;

  constructor(life: Life, world: Pick<World, 'machine' | 'scheduleIdle'>, commits: BackendCommits) {
    this.#life = life;
    this.#world = world;
    this.#commits = commits;
  }

  /** Schedules a slice. Call whenever there may be new work. */
  request(): void {
    if (this.#isScheduled || this.#life.isOver) return;
    this.#isScheduled = true;
    this.#world.scheduleIdle(() => {
      this.#isScheduled = false;
      if (this.#life.isOver) return;
      const more = this.#world.machine.work();
      this.#commits.worked();
      if (more) this.request();
    });
  }
}
