/** `count` includes the other keys that were skipped since the last report. */
export type SkipReport = (first: { readonly key: string; readonly reason: string; readonly count: number }) => void;

/** The keys that a reader skips because they are invalid. Each is reported once per reason, however often it is read. */
export class SkippedKeys {
  readonly #reasons = new Map<string, Set<string>>();
  readonly #report: SkipReport;
  readonly #limit: number;
  #size = 0;
  #unreported: { readonly key: string; readonly reason: string; count: number } | undefined;

  /** A reader that never sees deletions needs a `limit` on what is remembered. Beyond it, nothing is reported. */
  constructor(report: SkipReport, limit = Number.POSITIVE_INFINITY) {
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
      this.#unreported ??= { key, reason, count: 0 };
      this.#unreported.count++;
    }
  }

  /** Forgets the keys that no longer exist. */
  retain(existing: { has(key: string): boolean }): void {
    for (const key of this.#reasons.keys()) if (!existing.has(key)) this.set(key, undefined);
  }

  /** For readers that parse all their records each time. Reports the keys that are new. */
  replace(keys: ReadonlySet<string>, reason: string): void {
    this.retain(keys);
    for (const key of keys) this.set(key, reason);
    this.flush();
  }

  /** Makes one report of all keys since the last call, so that a large list does not flood the log. */
  flush(): void {
    if (this.#unreported !== undefined) this.#report(this.#unreported);
    this.#unreported = undefined;
  }
}

/** The report of the client library, which has no log. */
export const warnOfSkipped: SkipReport = ({ key, reason, count }) => {
  const others = count > 1 ? ` and ${count - 1} more` : '';
  process.emitWarning(`skipped invalid record ${JSON.stringify(key)} (${reason})${others}`, 'RosterWarning');
};
