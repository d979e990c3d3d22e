/** Checks when content that has been rolled back is tried again, and what shares its reload. */
import { check } from '../../cluster/violation.ts';
import { nowMs } from '../platform/scheduler.ts';
import { isLoadable } from './layout.ts';

/** The manual's shortest pause during bisection. */
const PAUSE = { factor: 2, disruptionMsMax: 5_000 };
/** From a change to the reload that was staged before it. */
const RENDER_MS_MAX = 20_000;

interface Request {
  readonly atMs: number;
  /** The contents that the service has not loaded, keyed by file. */
  readonly changes: ReadonlyMap<string, string>;
}

export class RetryChecker {
  /** The last two requests since the renderer started or a command failed by accident. */
  #requests: readonly Request[] = [];
  /** The file and content that last failed alone. */
  #culprit: readonly [string, string] | undefined;
  #changedMs = Number.NEGATIVE_INFINITY;

  /** New content ends the pause, even if it arrives just before the failed reload. */
  noteNewContent(): void {
    this.#changedMs = nowMs();
  }

  /** `hasNewContent` means that the service has never been asked to load some of the changes. */
  noteRequest(changes: ReadonlyMap<string, string>, hasNewContent: boolean): void {
    const [file = '', content] = this.#culprit ?? [];
    check(
      content === undefined || changes.get(file) !== content || !hasNewContent,
      'isolation',
      () => `the retry of ${file} shares its reload with a new change`,
    );
    if (changes.has(file)) this.#culprit = undefined;
    const [failed, rollback] = this.#findRollback() ?? [];
    const isPaused = failed !== undefined && failed.atMs - this.#changedMs > RENDER_MS_MAX;
    if (isPaused && [...changes].some(([name, text]) => failed.changes.get(name) === text)) {
      const pauseMs = nowMs() - rollback!.atMs;
      check(
        pauseMs >= PAUSE.factor * Math.min(rollback!.atMs - failed.atMs, PAUSE.disruptionMsMax),
        'pause',
        () => `${[...changes.keys()].join(', ')} is retried ${pauseMs} ms after its rollback`,
      );
    }
    this.#requests = [...this.#requests.slice(-1), { atMs: nowMs(), changes }];
  }

  /** `isIdle` means that the renderer has finished its last reload. */
  noteRendererExit(isIdle: boolean): void {
    const [failed] = this.#findRollback() ?? [];
    this.reset();
    if (isIdle && failed?.changes.size === 1) this.#culprit = [...failed.changes][0];
  }

  reset(): void {
    // A fault can hold back new content for any length of time.
    this.noteNewContent();
    this.#requests = [];
    this.#culprit = undefined;
  }

  #findRollback(): readonly Request[] | undefined {
    const [failed, rollback] = this.#requests;
    const isRollback = rollback?.changes.size === 0 && ![...failed!.changes.values()].every(isLoadable);
    return isRollback ? this.#requests : undefined;
  }
}
