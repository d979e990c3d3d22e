/** `count` includes the other keys that were skipped since the last report. */
export type SkippedKeysCallback = (first: {
  readonly key: string;
  readonly reason: string;
  readonly count: number;
}) => void;

/**
 * Tracks the invalid keys that a reader skips. Each key is reported once per reason, no matter how often it is read.
 */
export class SkippedKeys {
  readonly #reasons = new Map<string, Set<string>>();
  readonly #report: SkippedKeysCallback;
  readonly #limit: number;
  #size = 0;
  #pendingReport: { readonly key: string; readonly reason: string; count: number } | undefined;

  /** Set `limit` to bound memory use if the reader never sees deletions. Keys beyond the limit are not reported. */
  constructor(report: SkippedKeysCallback, limit = Number.POSITIVE_INFINITY) {
    this.#report = report;
    this.#limit = limit;
  }

  /** `reason` is undefined for a key that is valid or deleted. */
  set(key: string, reason: string | undefined): void {
    const known = this.#reasons.get(key);
    if (reason === undefined) {
      this.#size -= known?.size ?? 0;
      this.#reasons.delete(key);
    } else if (!known?.has(reason) && this.#size < this.#limit) {
      this.#reasons.set(key, (known ?? new Set<string>()).add(reason));
      this.#size++;
      this.#pendingReport ??= { key, reason, count: 0 };
      this.#pendingReport.count++;
    }
  }

  /** Forgets the keys that no longer exist. */
  retain(existing: { has(key: string): boolean }): void {
    for (const key of this.#reasons.keys()) if (!existing.has(key)) this.set(key, undefined);
  }

  /**
   * Replaces the set of skipped keys and reports the new ones. For readers that reparse all their records on each
   * change.
   */
  replace(keys: ReadonlySet<string>, reason: string): void {
    this.retain(keys);
    for (const key of keys) this.set(key, reason);
    this.flush();
  }

  /** Emits a single report for all keys skipped since the last call, so that a large list does not flood the log. */
  flush(): void {
    if (this.#pendingReport !== undefined) this.#report(this.#pendingReport);
    this.#pendingReport = undefined;
  }
}

/** Reports skipped keys as a process warning, because the client library has no logger. */
export const warnAboutSkippedKeys: SkippedKeysCallback = ({ key, reason, count }) => {
  const others = count > 1 ? ` and ${count - 1} more` : '';
  process.emitWarning(`skipped invalid record ${JSON.stringify(key)} (${reason})${others}`, 'RosterWarning');
};
