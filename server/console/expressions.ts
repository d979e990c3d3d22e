/**
 * Searches for regular expressions in threads, because some expressions take forever on some texts. All searches of
 * the member share a few threads.
 */
import { JobThreads, TookTooLong } from '../api/threads/job-threads.ts';

const THREADS_MAX = 2;
/** Searches that may be open at once. The others wait for their next turn in a thread while two of them have one. */
export const EXPRESSION_SEARCHES_MAX = 16;
/** Time that an expression may take for one piece of the range. */
export const EXPRESSION_MS = 1000;

/** Position and length of the match; undefined: there is none. */
export type Place = readonly [at: number, length: number] | undefined;

/** What a search looks for. */
export interface Finder {
  /** Rejects with the reason if the search has to end. */
  find(texts: readonly string[]): Promise<readonly Place[]> | readonly Place[];
  /** Called once, when the search has ended. */
  close(): void;
}

interface Job {
  readonly source: string;
  readonly texts: readonly string[];
}

/** Throws for an expression that needs too much memory or stack on one of the texts. */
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

  /** Returns undefined if too many searches are open. Ignores case. `source` must be a valid expression. */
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
