/**
 * Knows which combinations of options pass the proxy's check, for one version of the include files. A combination reaches
 * the real configuration only after that, so no label can hold up other routes.
 */

import { withTimeout } from '../../../lib/async/wait.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import { RECHECK_MS } from '../includes/include-store.ts';
import type { Combination, Judge } from './apply-options.ts';

/** How long a render waits for the checks that a new label causes. */
export const WAIT_MS_MAX = 2_000;
const PENDING_REASON = 'its options are being checked';

export interface CheckerDeps {
  /** Resolves with the proxy's complaint, if it has one. Rejects if the check reaches no verdict. */
  check(combinations: readonly Combination[]): Promise<string | undefined>;
  /** The combinations that were being served. They stay in use if they cannot be checked. */
  readonly served?: readonly Combination[];
  /** Called when a verdict has changed that no render was waiting for. */
  onChange(): void;
}

interface Verdict {
  readonly complaint: string | undefined;
  readonly checkedMs: number;
}

export class CombinationChecker {
  readonly #deps: CheckerDeps;
  /** Those of the last render, by key. */
  #used: ReadonlyMap<string, Combination> = new Map();
  readonly #verdicts = new Map<string, Verdict>();
  readonly #queue = new Map<string, Combination>();
  #running: Promise<void> | undefined;
  #hasSettled = false;
  /** Set while the checks take longer than a render may wait. */
  #isOverdue = false;
  #isAwaited = false;

  constructor(deps: CheckerDeps) {
    this.#deps = deps;
  }

  /** Whether the last render has to be repeated after {@link settle}. */
  get isIncomplete(): boolean {
    return !this.#isOverdue && this.#listUnchecked().length > 0;
  }

  readonly judge: Judge = (combinations) => {
    this.#used = new Map(combinations.map((combination) => [combination.key, combination]));
    for (const known of [this.#verdicts, this.#queue])
      for (const key of known.keys()) if (!this.#used.has(key)) known.delete(key);
    if (this.#isOverdue) this.#enqueue(this.#listUnchecked());
    return new Map(
      combinations.flatMap(({ key }) => {
        const { complaint } = this.#verdicts.get(key) ?? { complaint: PENDING_REASON };
        return complaint === undefined ? [] : [[key, complaint]];
      }),
    );
  };

  /** The first checks concern routes that are being served, so their wait has no limit. */
  async settle(): Promise<void> {
    this.#enqueue(this.#listUnchecked());
    const running = this.#running ?? Promise.resolve();
    this.#isAwaited = true;
    await (this.#hasSettled ? withTimeout(running, WAIT_MS_MAX) : running);
    [this.#isAwaited, this.#hasSettled, this.#isOverdue] = [false, true, this.#running !== undefined];
  }

  /** The files that a combination refers to can appear, and with `isSuspect` they may have disappeared. */
  recheck(isSuspect: boolean): void {
    const isDue = ({ complaint, checkedMs }: Verdict): boolean =>
      complaint === undefined ? isSuspect : performance.now() - checkedMs >= RECHECK_MS;
    this.#enqueue([...this.#verdicts].flatMap(([key, verdict]) => (isDue(verdict) && this.#used.get(key)) || []));
  }

  #listUnchecked(): Combination[] {
    return [...this.#used.values()].filter(({ key }) => !this.#verdicts.has(key));
  }

  #enqueue(combinations: readonly Combination[]): void {
    for (const combination of combinations) this.#queue.set(combination.key, combination);
    if (this.#queue.size > 0) this.#running ??= this.#run();
  }

  async #run(): Promise<void> {
    while (this.#queue.size > 0) await this.#bisect([...this.#queue.values()]);
    [this.#running, this.#isOverdue] = [undefined, false];
  }

  async #bisect(combinations: readonly Combination[]): Promise<void> {
    const result = await this.#deps.check(combinations).catch((error: unknown) => ({ error }));
    if (typeof result === 'string' && combinations.length > 1) {
      const middle = combinations.length >> 1;
      for (const half of [combinations.slice(0, middle), combinations.slice(middle)]) await this.#bisect(half);
      return;
    }
    let hasChanged = false;
    for (const { key } of combinations) {
      const known = this.#verdicts.get(key);
      const wasServed = (): boolean => this.#deps.served?.some((each) => each.key === key) ?? false;
      const { complaint } =
        typeof result === 'object'
          ? (known ?? {
              complaint: wasServed() ? undefined : `cannot check its options: ${toErrorMessage(result.error)}`,
            })
          : { complaint: result };
      hasChanged ||= known === undefined ? !this.#isAwaited : known.complaint !== complaint;
      this.#verdicts.set(key, { complaint, checkedMs: performance.now() });
      this.#queue.delete(key);
    }
    if (hasChanged) this.#deps.onChange();
  }
}
