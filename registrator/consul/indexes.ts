/**
 * The indexes of Consul's blocking queries: one for each service, so that a change of one wakes only its own readers.
 * An index can be higher than the last change, but is never lower.
 */
import { isDeepStrictEqual } from 'node:util';
import { onAbort, sleep } from '../../lib/host/wait.ts';
import type { Catalog, Listed } from '../catalog/catalog.ts';

/** What a query reads. Names of services contain no slash. */
export type Topic = `service/${string}` | 'registrations' | 'everything';

export class Indexes {
  readonly #catalog: Catalog;
  /** The last change of each topic since the catalog was first listed. */
  readonly #changed = new Map<Topic, number>();
  /** When a service last lost all its instances. Services that are not there have this index. */
  #lastGone = 0;
  #latest = 0;
  readonly #waiting = new Map<Topic, Set<() => void>>();

  constructor(catalog: Catalog) {
    this.#catalog = catalog;
    catalog.onChange(({ changes }, revision) => {
      if (changes.length === 0) return;
      // A hold changes without a new revision, and a restored store counts from a lower one. Both must wake readers.
      this.#latest = Math.max(revision, this.#latest + 1, catalog.firstRevision + 1);
      for (const [before, after] of changes) this.#note(before, after);
    });
  }

  /** Clients take the index 0 for an error. */
  of(topic: Topic): number {
    const changed = this.#changed.get(topic) ?? (this.#isMissing(topic) ? this.#lastGone : 0);
    return Math.max(1, this.#catalog.firstRevision, changed);
  }

  /** Resolves when the index of the topic is above the given one, after `timeoutMs`, or when `signal` fires. */
  async after(topic: Topic, index: number, timeoutMs: number, signal: AbortSignal): Promise<void> {
    if (this.of(topic) > index) return;
    const limit = new AbortController();
    const wake = (): void => {
      if (this.of(topic) > index) limit.abort();
    };
    const waiting = this.#waiting.get(topic) ?? new Set();
    this.#waiting.set(topic, waiting.add(wake));
    const forget = onAbort(signal, () => limit.abort());
    await sleep(timeoutMs, limit.signal);
    forget();
    waiting.delete(wake);
    if (waiting.size === 0 && this.#waiting.get(topic) === waiting) this.#waiting.delete(topic);
  }

  #note(before: Listed | undefined, after: Listed | undefined): void {
    const { name } = (after ?? before)!;
    const topics: Topic[] = ['everything', `service/${name}`];
    if (!isDeepStrictEqual(registration(before), registration(after))) topics.push('registrations');
    for (const topic of topics) this.#changed.set(topic, this.#latest);
    if (after === undefined && this.#isMissing(`service/${name}`)) {
      this.#lastGone = this.#latest;
      this.#changed.delete(`service/${name}`);
    }
    for (const topic of topics) for (const wake of this.#waiting.get(topic) ?? []) wake();
  }

  /** Whether the topic is a service without instances. */
  #isMissing(topic: Topic): boolean {
    if (!topic.startsWith('service/')) return false;
    const name = topic.slice('service/'.length);
    return !this.#catalog.named(name).some((instance) => instance.name === name);
  }
}

/** What does not change with the health of the service. */
function registration(instance: Listed | undefined): object | undefined {
  if (instance === undefined) return undefined;
  const {
    state: _state,
    weight: _weight,
    host: _host,
    created: _created,
    modified: _modified,
    held: _held,
    ...rest
  } = instance;
  return rest;
}
