/**
 * Tracks the blocking query index for each topic. An index may be higher than the topic's last change, but never lower.
 */
import { SetIndex } from '../../../../core/util/set-index.ts';
import type { Topic } from './topics.ts';

/** How far an agent's indexes can plausibly be ahead of the store's revision. */
export const INDEX_DRIFT_MAX = 10_000;

export class TopicIndexes {
  readonly #initialIndex: number;
  readonly #exists: (topic: Topic) => boolean;
  /** Contains only existing topics, so its size is bounded by the catalog's. */
  readonly #indexByTopic = new Map<Topic, number>();
  readonly #waiters = new SetIndex<{ readonly index: number; wake(): void }>();
  /** The index at which a service or node was last removed. Shared by all nonexistent topics. */
  #lastRemovalIndex: number;
  #latestIndex: number;

  /** `revision` must be positive, because clients treat index 0 as an error. */
  constructor(revision: number, exists: (topic: Topic) => boolean) {
    this.#initialIndex = revision;
    this.#lastRemovalIndex = revision;
    this.#latestIndex = revision;
    this.#exists = exists;
  }

  get(topic: Topic): number {
    return this.#indexByTopic.get(topic) ?? (this.#exists(topic) ? this.#initialIndex : this.#lastRemovalIndex);
  }

  advance(topics: Iterable<Topic>, revision: number): void {
    // A hold can change without a new revision, and a restored store restarts from a lower revision. Both must wake
    // readers.
    this.#latestIndex = Math.max(revision, this.#latestIndex + 1);
    for (const topic of topics) {
      if (this.#exists(topic)) this.#indexByTopic.set(topic, this.#latestIndex);
      else {
        this.#indexByTopic.delete(topic);
        this.#lastRemovalIndex = this.#latestIndex;
      }
      for (const { index, wake } of this.#waiters.get(topic)) if (this.#latestIndex > index) wake();
    }
  }

  /** Ensures that the next change exceeds an index that a client obtained from another agent or before a restart. */
  observeClientIndex(index: number, revision: number): void {
    if (index <= revision + INDEX_DRIFT_MAX) this.#latestIndex = Math.max(this.#latestIndex, index);
  }

  /** Resolves when the topic's index exceeds `index`, after `timeoutMs`, or when the wait is canceled. */
  wait(topic: Topic, index: number, timeoutMs: number, onCancel: (cancel: () => void) => void): Promise<void> {
    if (this.get(topic) > index) return Promise.resolve();
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        this.#waiters.delete(topic, waiter);
        resolve();
      };
      const waiter = { index, wake };
      const timer = setTimeout(wake, Math.max(1, Math.ceil(timeoutMs)));
      this.#waiters.add(topic, waiter);
      onCancel(wake);
    });
  }
}
