/** The keys that a reader skips because their values are invalid. Each is reported once, however often it is read. */
export class SkippedKeys {
  readonly #keys = new Set<string>();
  readonly #report: (first: string, count: number) => void;
  #unreported: string[] = [];

  constructor(report: (first: string, count: number) => void) {
    this.#report = report;
  }

  /** Must also be called for a key that has been deleted or repaired. */
  set(key: string, isSkipped: boolean): void {
    if (!isSkipped) this.#keys.delete(key);
    else if (!this.#keys.has(key)) {
      this.#keys.add(key);
      this.#unreported.push(key);
    }
  }

  /** Forgets the keys that no longer exist. */
  retain(existing: { has(key: string): boolean }): void {
    for (const key of this.#keys) if (!existing.has(key)) this.#keys.delete(key);
  }

  /** Makes one report of all keys since the last call, so that a large list does not flood the log. */
  flush(): void {
    const [first] = this.#unreported;
    if (first !== undefined) this.#report(first, this.#unreported.length);
    this.#unreported = [];
  }
}

/** The report of the client library, which has no log. */
export function warnOfSkipped(first: string, count: number): void {
  const others = count > 1 ? ` and ${count - 1} more` : '';
  process.emitWarning(`skipped the invalid record ${JSON.stringify(first)}${others}`, 'RosterWarning');
}
