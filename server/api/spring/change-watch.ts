/**
 * A single watch on a configuration's keys, shared by all requests that depend on them. It exposes no keys or values.
 */
import type { WatchStream } from '../../../core/watch/watch-stream.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { WatchCreateRequest, type WatchResponse } from '../../../core/wire/messages.ts';
import type { RpcContext } from '../rpc/context.ts';
import { buildPrefixRange } from './sources.ts';

/** Changes within this window are coalesced into one response. */
const DEBOUNCE_MS = 100;

export class ChangeWatch {
  /** The keys are known to be unchanged up to this revision. */
  revision: number;
  readonly #stream: WatchStream;
  readonly #waiters = new Set<() => void>();
  #changed = false;
  #debounceTimer: NodeJS.Timeout | undefined;

  /** Starts after the current revision. */
  constructor({ machine }: RpcContext, prefixes: readonly string[]) {
    this.revision = machine.store.revision;
    this.#stream = machine.hub.openStream({ send: (response) => this.#receive(response) });
    for (const prefix of prefixes) {
      const { key, range_end } = buildPrefixRange(prefix);
      this.#stream.create({ ...createDefaultMessage(WatchCreateRequest), key, range_end });
    }
  }

  /**
   * Whether the keys are unchanged as of `revision`, which must be the current revision. A lagging watch counts as
   * changed.
   */
  isUnchangedAt(revision: number): boolean {
    if (!this.#changed) this.#stream.requestProgress();
    if (this.revision < revision) this.#noteChange();
    return !this.#changed;
  }

  /**
   * Waits until the keys change, `waitMs` elapses, or `signal` aborts. Resolves to whether the keys may have changed.
   */
  wait(waitMs: number, signal: AbortSignal): Promise<boolean> {
    return new Promise((resolve) => {
      const wake = () => {
        clearTimeout(timer);
        signal.removeEventListener('abort', wake);
        this.#waiters.delete(wake);
        resolve(this.#changed);
      };
      const timer = setTimeout(wake, waitMs);
      signal.addEventListener('abort', wake);
      this.#waiters.add(wake);
      if (this.#changed) this.#scheduleWake();
    });
  }

  wakeAll(): void {
    clearTimeout(this.#debounceTimer);
    this.#debounceTimer = undefined;
    for (const wake of this.#waiters) wake();
  }

  close(): void {
    this.#stream.close();
    this.wakeAll();
  }

  #receive({ canceled, events, header }: WatchResponse): boolean {
    // A watch that was rejected or compacted cannot rule out a change.
    if (canceled || events.length > 0) this.#noteChange();
    else if (!this.#changed) this.revision = header!.revision;
    return true;
  }

  #noteChange(): void {
    this.#changed = true;
    this.#scheduleWake();
  }

  #scheduleWake(): void {
    if (this.#waiters.size > 0) this.#debounceTimer ??= setTimeout(() => this.wakeAll(), DEBOUNCE_MS);
  }
}
