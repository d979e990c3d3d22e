/**
 * Tracks the blocking query index for each topic. An index may be higher than the topic's last change, but never lower.
 */
import { SetIndex } from '../../../../core/util/set-index.ts';
import type { Topic } from './topics.ts';

/** How far an agent's indexes can plausibly be ahead of the store's revision. */
export const DRIFT_MAX = 10_000;

export class Indexes {
  readonly #first: number;
  readonly #exists: (topic: Topic) => boolean;
  /** Contains only existing topics, so its size is bounded by the catalog's. */
  readonly #changed = new Map<Topic, number>();
  readonly #waiting = new SetIndex<{ readonly index: number; wake(): void }>();
  /** The index at which a service or node was last removed. Shared by all nonexistent topics. */
  #lastRemoval: number;
  #latest: number;

  /** `revision` must be positive, because clients treat index 0 as an error. */
  constructor(revision: number, exists: (topic: Topic) => boolean) {
    this.#first = revision;
    this.#lastRemoval = revision;
    this.#latest = revision;
    this.#exists = exists;
  }

  get(topic: Topic): number {
    return this.#changed.get(topic) ?? (this.#exists(topic) ? this.#first : this.#lastRemoval);
  }

  advance(topics: Iterable<Topic>, revision: number): void {
    // A hold can change without a new revision, and a restored store restarts from a lower revision. Both must wake
    // readers.
    this.#latest = Math.max(revision, this.#latest + 1);
    for (const topic of topics) {
      if (this.#exists(topic)) this.#changed.set(topic, this.#latest);
      else {
        this.#changed.delete(topic);
        this.#lastRemoval = this.#latest;
      }
      for (const { index, wake } of this.#waiting.get(topic)) if (this.#latest > index) wake();
    }
  }

  /** Ensures that the next change exceeds an index that a client obtained from another agent or before a restart. */
  observeClientIndex(index: number, revision: number): void {
    if (index <= revision + DRIFT_MAX) this.#latest = Math.max(this.#latest, index);
  }

  /** Resolves when the topic's index exceeds `index`, after `timeoutMs`, or when the wait is canceled. */
  wait(topic: Topic, index: number, timeoutMs: number, onCancel: (cancel: () => void) => void): Promise<void> {
    if (this.get(topic) > index) return Promise.resolve();
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        this.#waiting.delete(topic, waiter);
        resolve();
      };
      const waiter = { index, wake };
      const timer = setTimeout(wake, Math.max(1, Math.ceil(timeoutMs)));
      this.#waiting.add(topic, waiter);
      onCancel(wake);
    });
  }
}
