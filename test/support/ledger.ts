/**
 * Records the writes that a store has acknowledged. Writers record each attempt and each acknowledgment, so that after
 * a fault the ledger can verify that no acknowledged write was lost.
 */
import type { Event, KeyValue } from '../../core/wire/messages.ts';

export interface AcknowledgedWrite {
  key: string;
  value: string;
  revision: number;
}

export class Ledger {
  /** Every acknowledged put, in acknowledgment order. */
  readonly acknowledged: AcknowledgedWrite[] = [];
  /** Every value ever sent, by key, whether or not the outcome is known. */
  readonly attemptedValues = new Map<string, Set<string>>();
  readonly #latestWrites = new Map<string, AcknowledgedWrite>();
  revisionMax = 0;

  recordAttempt(key: string, value: string): void {
    const values = this.attemptedValues.get(key);
    if (values === undefined) this.attemptedValues.set(key, new Set([value]));
    else values.add(value);
  }

  acknowledge(key: string, value: string, revision: number): void {
    const entry = { key, value, revision };
    this.acknowledged.push(entry);
    // Each key has a single writer, so its acknowledgments arrive in order.
    this.#latestWrites.set(key, entry);
    this.revisionMax = Math.max(this.revisionMax, revision);
  }

  /** Compares the store's contents with the acknowledged writes and returns any discrepancies. */
  findProblems(kvs: readonly KeyValue[], revision: number): string[] {
    const problems: string[] = [];
    if (revision < this.revisionMax) problems.push(`revision went back from ${this.revisionMax} to ${revision}`);
    const found = new Map(kvs.map((kv) => [kv.key, kv]));
    for (const { key, value, revision: promised } of this.#latestWrites.values()) {
      const kv = found.get(key);
      if (kv === undefined) problems.push(`${key} = ${value} of revision ${promised} is gone`);
      else if (kv.mod_revision < promised)
        problems.push(`${key} is back at ${kv.mod_revision}, ${promised} was acknowledged`);
      else if (kv.mod_revision === promised && decodeValue(kv) !== value)
        problems.push(`${key} is ${decodeValue(kv)}, not ${value}`);
      else if (!this.attemptedValues.get(key)!.has(decodeValue(kv)))
        problems.push(`${key} is ${decodeValue(kv)}, which was never written`);
    }
    return problems;
  }
}

/** Records one watcher's events and checks their order. */
export class WatchRecorder {
  readonly problems: string[] = [];
  /** `key=value` by revision. */
  readonly seen = new Map<number, string>();
  #lastRevision = 0;

  recordEvents(events: readonly Event[]): void {
    for (const { kv } of events) {
      const revision = kv!.mod_revision;
      if (revision <= this.#lastRevision) this.problems.push(`revision ${revision} after ${this.#lastRevision}`);
      this.#lastRevision = revision;
      this.seen.set(revision, `${kv!.key}=${decodeValue(kv!)}`);
    }
  }

  get last(): number {
    return this.#lastRevision;
  }

  /** Returns the acknowledged puts that the watcher has not seen. */
  findMissingWrites(ledger: Ledger): string[] {
    return ledger.acknowledged
      .filter(({ key, value, revision }) => this.seen.get(revision) !== `${key}=${value}`)
      .map(({ key, revision }) => `${key} at ${revision}`);
  }
}

function decodeValue(kv: KeyValue): string {
  return Buffer.from(kv.value).toString('utf8');
}
