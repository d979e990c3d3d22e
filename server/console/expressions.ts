/**
 * Runs regular expression searches on worker threads, because some patterns take practically forever on some inputs.
 * All searches on a member share a small thread pool.
 */
import { JobThreads, TookTooLong } from '../api/threads/job-threads.ts';

const THREADS_MAX = 2;
/** Maximum number of concurrent searches. Two run at a time, and the rest wait for a free thread. */
export const EXPRESSION_SEARCHES_MAX = 16;
/** Timeout for matching an expression against one chunk of the range. */
export const EXPRESSION_MS = 1000;

/** Position and length of a match, or undefined if there is no match. */
export type Place = readonly [at: number, length: number] | undefined;

/** Matches strings against a search query. */
export interface Finder {
  /** Rejects if the search must be aborted. */
  find(texts: readonly string[]): Promise<readonly Place[]> | readonly Place[];
  /** Called once, when the search has ended. */
  close(): void;
}

interface Job {
  readonly source: string;
  readonly texts: readonly string[];
}

/** Throws if the expression runs out of memory or stack on any input. */
const THREAD = `() => ({ source, texts }) => {
  const expression = new RegExp(source, 'iu');
  return texts.map((text) => {
    const match = expression.exec(text);
    return match === null ? undefined : [match.index, match[0].length];
  });
}`;

export class Expressions {
  readonly #threads = new JobThreads<Job, readonly Place[]>({ code: THREAD, threadsMax: THREADS_MAX });
  #open = 0;

  /**
   * Starts a case-insensitive search, or returns undefined if too many are in progress. `source` must be a valid
   * regular expression.
   */
  search(source: string): Finder | undefined {
    if (this.#open >= EXPRESSION_SEARCHES_MAX) return undefined;
    this.#open++;
    let leave = () => {};
    return {
      find: (texts) =>
        new Promise((resolve, reject) => {
          const found = (places: readonly Place[] | Error) => {
            if (places instanceof Error) reject(new Error(explained(places)));
            else resolve(places);
          };
          const task = this.#threads.add({ source, texts }, found, EXPRESSION_MS);
          leave = () => this.#threads.cancel(task, false);
        }),
      close: () => {
        this.#open--;
        leave();
      },
    };
  }
}

function explained(error: Error): string {
  if (error instanceof TookTooLong) return 'the regular expression timed out: try a simpler pattern';
  return `the regular expression failed (${error.message}): try a simpler pattern`;
}
