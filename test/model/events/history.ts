/** A store's history in memory, for tests of the timeline. */
import { describeDetail, describeEvent } from '../../../model/events/event-text.ts';
import type { TimelineAuthor, TimelineChange, TimelineEvent } from '../../../model/events/event.ts';
import type { HistoryStore, KeyAtRevision } from '../../../model/events/reader.ts';
import type { SourceRange } from '../../../model/events/sources.ts';
import type { StoreEntry, StoreListOptions } from '../../../model/store.ts';

export const AGENT = { name: 'registrator@a', claimed: true, automated: true };
export const ANN = { name: 'ann' };
export const EXPIRY = { isExpiry: true };

export const describeAll = (events: readonly TimelineEvent[]): string[] =>
  events.map((event) => [describeEvent(event), describeDetail(event)].filter(Boolean).join(': '));

export class MemoryHistory implements HistoryStore {
  readonly changes: TimelineChange[] = [];
  readable = [''];
  revision = 1;
  /** Undefined for etcd, which records no authors. */
  nowMs: number | undefined = 1_000_000;
  valuesRead = 0;

  wait(ms: number): void {
    if (this.nowMs !== undefined) this.nowMs += ms;
  }

  /** Writes one transaction. Undefined deletes a key, and unchanged keys are skipped, as agents do. */
  write(keys: Record<string, string | undefined>, by: Partial<TimelineAuthor> = AGENT): void {
    const blank = { name: '', claimed: false, automated: false, isExpiry: false, reason: '' };
    const author = { ...blank, ...(this.nowMs !== undefined && by), time: this.nowMs };
    const revision = ++this.revision;
    for (const [key, after] of Object.entries(keys)) {
      const before = this.#read({ key, revision });
      const type = after === undefined ? 'delete' : 'put';
      if (before !== after)
        this.changes.push({ type, key, revision, created: before === undefined, author, before, after });
    }
    this.wait(10);
  }

  #read({ key, revision }: KeyAtRevision): string | undefined {
    return this.changes.findLast((change) => change.key === key && change.revision <= revision)?.after;
  }

  async *list(prefix: string, { revision = this.revision }: StoreListOptions = {}): AsyncGenerator<StoreEntry[]> {
    const keys = new Set(this.changes.map(({ key }) => key).filter((key) => key.startsWith(prefix)));
    yield [...keys].flatMap((key) => {
      const value = this.#read({ key, revision });
      return value === undefined ? [] : { key, value, createRevision: 0, modRevision: 0 };
    });
  }

  async *listChanges({ from, to }: SourceRange, first: number, last: number): AsyncGenerator<TimelineChange[]> {
    if (!this.readable.some((prefix) => from.startsWith(prefix))) throw new Error(`permission denied on ${from}`);
    yield this.changes
      .filter(({ key, revision }) => from <= key && key < to && first <= revision && revision <= last)
      .map(({ before: _before, after: _after, ...change }) => change)
      .reverse();
  }

  async readValues(versions: readonly KeyAtRevision[]): Promise<(string | undefined)[]> {
    this.valuesRead += versions.length;
    return versions.map((version) => this.#read(version));
  }
}
