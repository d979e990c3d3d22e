/** Schedules the turns of a node's event loop, one at a time. */
import type { Life } from './life.ts';
import type { World } from './world.ts';

/** The work performed in each turn. */
export interface TurnWork {
  run(): void;
  /** Called after `run`, once the next turn is allowed to start. */
  ended(): void;
}

export class Turns {
  /** Must be set before the first turn. */
  work: TurnWork | undefined;
  readonly #life: Life;
  readonly #world: Pick<World, 'schedule'>;
  #isScheduled = false;
  #isRunning = false;

  constructor(life: Life, world: Pick<World, 'schedule'>) {
    this.#life = life;
    this.#world = world;
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** Schedules a turn to run after all input that arrived together has been handled. */
  soon(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#world.schedule(() => {
      this.#isScheduled = false;
      this.now();
    });
  }

  now(): void {
    if (this.#life.isOver || this.#life.phase === 'new') return;
    if (this.#isRunning) {
      // Reentrant call from a callback: schedule another turn after this one.
      this.soon();
      return;
    }
    this.#isRunning = true;
    this.work!.run();
    this.#isRunning = false;
    if (!this.#life.isOver) this.work!.ended();
  }
}
