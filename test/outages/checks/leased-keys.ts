/** A leader or lock key is never held, although the port in its value stays open. */
import { check } from '../../sim/violation.ts';
import { nowMs } from '../platform/scheduler.ts';
import { LEADER_PORT_MIN, LEASED_KEYS } from '../system/leader.ts';
import type { Store } from '../system/store.ts';
import { READER_MS, RECONNECT_MS, RETENTION_MS } from './bounds.ts';
import { describeView, type View } from './view.ts';

export class LeasedKeys {
  /** When the store last had each value, by `<list>:<port>`. */
  readonly #storedMs = new Map<string, number>();
  #rollbackMs = -1;

  noteRollback(): void {
    this.#rollbackMs = nowMs();
  }

  update(store: Store): void {
    if (!store.isServing) return;
    for (const [name, key] of Object.entries(LEASED_KEYS)) {
      this.#storedMs.set(`${name}:${store.get(key)?.split(':')[1]}`, nowMs());
    }
  }

  check(view: View): void {
    // Exception: `resolve` keeps its guard for instances without a marker.
    if (view.reader.name === 'resolve' || view.connectedMs < RECONNECT_MS) return;
    for (const port of view.ports ?? []) {
      const storedMs = this.#storedMs.get(`${view.name}:${port}`) ?? 0;
      // Exception: after a restore or rebuild, the renderer gives the owners of all keys some time to return.
      const isLost = view.reader.name === 'renderer' && storedMs <= this.#rollbackMs;
      if (isLost && Math.min(view.connectedMs, nowMs() - this.#rollbackMs) < RECONNECT_MS + RETENTION_MS) continue;
      check(
        port < LEADER_PORT_MIN || nowMs() - storedMs <= READER_MS,
        'leased-keys',
        () => `${describeView(view)}, although the store no longer has the leased key with port ${port}`,
      );
    }
  }
}
