/** Delays some of a stream's watchers, as a member does while they catch up from history. */
import { decode } from '../../../../core/wire/binary.ts';
import { WatchResponse } from '../../../../core/wire/messages.ts';
import { currentProcess, nowMs } from '../platform/scheduler.ts';

export interface WatchLag {
  readonly prefix: string;
  readonly ms: number;
}

/** The watch ID used by stream-wide progress notifications. */
const ALL_WATCHERS = -1n;

export class LaggingWatches {
  /** Per watch ID: when the latest response is due, and how many responses are queued. */
  readonly #backlogs = new Map<bigint, { dueMs: number; count: number }>();

  send(bytes: Uint8Array, lag: WatchLag | undefined, deliver: () => void): void {
    if (lag === undefined && this.#backlogs.size === 0) {
      deliver();
      return;
    }
    const { watch_id: id, events, created } = decode(WatchResponse, bytes);
    // Like etcd, report progress only if no watcher is behind.
    if (id === ALL_WATCHERS && !created && this.#backlogs.size > 0) return;
    const lagMs = lag !== undefined && events[0]?.kv?.key.startsWith(lag.prefix) ? lag.ms : 0;
    if (lagMs === 0 && !this.#backlogs.has(id)) {
      deliver();
      return;
    }
    const backlog = this.#backlogs.get(id) ?? { dueMs: 0, count: 0 };
    backlog.dueMs = Math.max(backlog.dueMs, nowMs() + lagMs);
    backlog.count++;
    this.#backlogs.set(id, backlog);
    currentProcess().schedule(backlog.dueMs - nowMs(), () => {
      if (--backlog.count === 0) this.#backlogs.delete(id);
      deliver();
    });
  }
}
