/** Types and helpers shared by the nginx and HAProxy reload observers. */
import type { CommandResult } from '../../../lib/process/command.ts';

/** nginx runs its old and new workers side by side for 100 ms, so two polls normally see both. */
export const POLL_MS = 50;
/** Limits on the log lines quoted in an error. */
export const QUOTED_LINES_MAX = 8;
export const QUOTED_LINE_LENGTH_MAX = 400;

export interface ReloadVerdict extends CommandResult {
  /**
   * Set if the proxy is still running with its previous files and another attempt could interrupt its traffic. Resolves
   * with true once the proxy has been restarted or reloaded externally.
   */
  readonly isReplaced?: (() => Promise<boolean>) | undefined;
}

/** Created before a reload action and called with its result. Resolves when the proxy has accepted or rejected the reload. */
export type Observation = (sent: CommandResult) => Promise<ReloadVerdict>;

/** The `exec_cmd` process, which is a process group leader. */
export interface ChildGroup {
  /** Undefined once the process has exited. */
  readonly pid: number | undefined;
}

export const CONFIRMED: CommandResult = { ok: true, outcome: 'confirmed', output: '' };

/** The latest distinct errors that a proxy has logged during a reload. */
export class LoggedErrors {
  readonly #lines = new Set<string>();

  add(line: string): void {
    this.#lines.add(line.slice(0, QUOTED_LINE_LENGTH_MAX));
    if (this.#lines.size > QUOTED_LINES_MAX) this.#lines.delete(this.#lines.values().next().value!);
  }

  toFailure(outcome: string): CommandResult {
    return { ok: false, outcome, output: [...this.#lines].join('\n') };
  }
}
