/** Keeps the history of the include files across restarts, as far as the state directory allows. */
import { readFile } from 'node:fs/promises';
import { replaceStateFile } from '../../../lib/files/replace-file.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import { formatHistory, type IncludeHistory, parseHistory } from './include-history.ts';

export class HistoryFile {
  readonly #path: string;
  readonly #onProblem: () => void;
  #saved: IncludeHistory | undefined;
  #wanted: IncludeHistory | undefined;
  #writes = Promise.resolve();
  #problem: string | undefined;

  /** `onProblem` is called when {@link problem} changes. */
  constructor(path: string, onProblem: () => void) {
    this.#path = path;
    this.#onProblem = onProblem;
  }

  get problem(): string | undefined {
    return this.#problem;
  }

  async load(): Promise<IncludeHistory | undefined> {
    this.#saved = parseHistory(await readFile(this.#path, 'utf8').catch(() => ''));
    return this.#saved;
  }

  /** Does nothing if this object has been saved. Never rejects; the next call retries. */
  save(history: IncludeHistory): Promise<void> {
    this.#wanted = history;
    this.#writes = this.#writes.then(() => this.#write(this.#wanted!));
    return this.#writes;
  }

  async #write(history: IncludeHistory): Promise<void> {
    if (history === this.#saved) return;
    const before = this.#problem;
    try {
      await replaceStateFile(this.#path, formatHistory(history));
      this.#saved = history;
      this.#problem = undefined;
    } catch (error) {
      const { code = toErrorMessage(error) } = error as NodeJS.ErrnoException;
      this.#problem = `cannot save ${this.#path} (${code}), so a restart will forget the last good versions of include files; check --state-dir`;
    }
    if (this.#problem !== before) this.#onProblem();
  }
}
