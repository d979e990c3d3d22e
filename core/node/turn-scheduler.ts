/** Schedules the turns of a node's event loop, one at a time. */

import type { NodeDeps } from './deps.ts';
import type { NodeLifecycle } from './lifecycle.ts';

/** The work performed in each turn. */
export interface TurnWork {
  run(): void;
  /** Called after `run`, once the next turn is allowed to start. */
  afterRun(): void;
}

export class TurnScheduler {
  /** Must be set before the first turn. */
  work: TurnWork | undefined;
  readonly #lifecycle: NodeLifecycle;
  readonly #deps: Pick<NodeDeps, 'schedule'>;
  #isScheduled = false;
  #isRunning = false;

  constructor(life: NodeLifecycle, deps: Pick<NodeDeps, 'schedule'>) {
    this.#lifecycle = life;
    this.#deps = deps;
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** Schedules a turn to run after all input that arrived together has been handled. */
  schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#deps.schedule(() => {
      this.#isScheduled = false;
      this.now();
    });
  }

  now(): void {
    if (this.#lifecycle.isHalted || this.#lifecycle.phase === 'new') return;
    if (this.#isRunning) {
      // Reentrant call from a callback: schedule another turn after this one.
      this.schedule();
      return;
    }
    this.#isRunning = true;
    this.work!.run();
    this.#isRunning = false;
    if (!this.#lifecycle.isHalted) this.work!.afterRun();
  }
}
