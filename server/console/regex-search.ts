/**
 * Runs regular expression searches on worker threads, because some patterns take practically forever on some inputs.
 * All searches on a member share a small thread pool.
 */
import { JobThreads, JobTimeoutError } from '../api/threads/job-threads.ts';

const THREADS_MAX = 2;
/** Maximum number of concurrent searches. Two run at a time, and the rest wait for a free thread. */
export const EXPRESSION_SEARCHES_MAX = 16;
/** Timeout for matching an expression against one chunk of the range. */
export const EXPRESSION_TIMEOUT_MS = 1000;

/** Position and length of a match, or undefined if there is no match. */
export type MatchSpan = readonly [at: number, length: number] | undefined;

/** Matches strings against a search query. */
export interface Matcher {
  /** Rejects if the search must be aborted. */
  find(texts: readonly string[]): Promise<readonly MatchSpan[]> | readonly MatchSpan[];
  /** Called once, when the search has ended. */
  close(): void;
}

interface Job {
  readonly source: string;
  readonly texts: readonly string[];
}

/** Throws if the expression runs out of memory or stack on any input. */
const THREAD_CODE = `() => ({ source, texts }) => {
  const expression = new RegExp(source, 'iu');
  return texts.map((text) => {
    const match = expression.exec(text);
    return match === null ? undefined : [match.index, match[0].length];
  });
}`;

export class RegexSearchPool {
  readonly #threads = new JobThreads<Job, readonly MatchSpan[]>({ code: THREAD_CODE, threadsMax: THREADS_MAX });
  #activeSearchCount = 0;

  /**
   * Starts a case-insensitive search, or returns undefined if too many are in progress. `source` must be a valid
   * regular expression.
   */
  search(source: string): Matcher | undefined {
    if (this.#activeSearchCount >= EXPRESSION_SEARCHES_MAX) return undefined;
    this.#activeSearchCount++;
    let cancelTask = () => {};
    return {
      find: (texts) =>
        new Promise((resolve, reject) => {
          const onResult = (matches: readonly MatchSpan[] | Error) => {
            if (matches instanceof Error) reject(new Error(describeFailure(matches)));
            else resolve(matches);
          };
          const task = this.#threads.add({ source, texts }, onResult, EXPRESSION_TIMEOUT_MS);
          cancelTask = () => this.#threads.cancel(task, false);
        }),
      close: () => {
        this.#activeSearchCount--;
        cancelTask();
      },
    };
  }
}

function describeFailure(error: Error): string {
  if (error instanceof JobTimeoutError) return 'the regular expression timed out: try a simpler pattern';
  return `the regular expression failed (${error.message}): try a simpler pattern`;
}
