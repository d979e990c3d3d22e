/** Logs each problem once, when it first appears. */
import type { Logger } from './log.ts';

/** Limit on the problems logged per update. */
const LOGGED_MAX = 100;

export class ProblemLog<Problem extends object> {
  readonly #log: Logger;
  readonly #message: string;
  #known: ReadonlySet<string> = new Set();

  constructor(log: Logger, message: string) {
    this.#log = log;
    this.#message = message;
  }

  update(problems: readonly Problem[]): void {
    const current = new Map(problems.map((problem) => [JSON.stringify(problem), problem]));
    const added = [...current].filter(([key]) => !this.#known.has(key));
    for (const [, problem] of added.slice(0, LOGGED_MAX)) this.#log.warn(problem, this.#message);
    if (added.length > LOGGED_MAX) this.#log.warn({ omitted: added.length - LOGGED_MAX }, this.#message);
    this.#known = new Set(current.keys());
  }
}
