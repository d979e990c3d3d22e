/**
 * A leased key without a marker is never held, even if its port stays open. Some outputs retain it for a fixed time.
 */
import { check } from '../../cluster/violation.ts';
import { nowMs } from '../platform/scheduler.ts';
import { LEADER_PORT_MIN, LEASED_KEYS } from '../system/leader.ts';
import type { Store } from '../system/store.ts';
import { GUARD_MS, READER_UPDATE_MS, RECONNECT_MS, RESTORED_KEY_TRUST_MS, RETENTION_MS } from './bounds.ts';
import type { View } from './view.ts';

export class LeasedKeyCheck {
  /** When each value was last present in the store, keyed by `<list>:<port>`. */
  readonly #storedMs = new Map<string, number>();
  /** When each `legacy` list last showed the stored key. */
  readonly #currentMs = new Map<View, number>();
  /** When each view had certainly reloaded after the last rollback. Until then, a deleted key looks like a lost one. */
  readonly #reloadedMs = new Map<View, number>();
  #servingMs = 0;
  #rollback = { atMs: -1, lastServingMs: 0 };

  /**
   * Exception: only a rebuild is guaranteed to be detected, because a restore with a small revision bump looks like a
   * compaction.
   */
  noteRollback(isRebuild: boolean): void {
    // Exception: a key that a reader first saw after a rollback is not retained through the next rollback.
    const isCertain = isRebuild && (this.#rollback.atMs < 0 || nowMs() - this.#rollback.atMs > RESTORED_KEY_TRUST_MS);
    this.#rollback = { atMs: nowMs(), lastServingMs: isCertain ? this.#servingMs : Number.POSITIVE_INFINITY };
    this.#reloadedMs.clear();
  }

  /** A deletion or compaction can mask a rebuild. */
  noteGap(): void {
    this.#rollback.lastServingMs = Number.POSITIVE_INFINITY;
  }

  update(store: Store): void {
    if (!store.isServing) return;
    this.#servingMs = nowMs();
    for (const [name, key] of Object.entries(LEASED_KEYS)) {
      this.#storedMs.set(`${name}:${store.get(key)?.split(':')[1]}`, nowMs());
    }
  }

  check(view: View): void {
    if (view.query.service === 'legacy' && view.output.unmarkedPolicy !== undefined) this.#checkKeyRetained(view);
    if (view.connectedMs < RECONNECT_MS) return;
    const { unmarkedPolicy } = view.output;
    const reloadedMs = this.#reloadedMs.get(view) ?? nowMs();
    this.#reloadedMs.set(view, reloadedMs);
    for (const port of view.ports ?? []) {
      if (port < LEADER_PORT_MIN) continue;
      const storedMs = this.#storedMs.get(`${view.query.service}:${port}`) ?? 0;
      const isLost = this.#rollback.atMs >= 0 && storedMs < reloadedMs;
      const isKept = unmarkedPolicy === 'guard' || (unmarkedPolicy === 'retain' && isLost);
      const goneMs = Math.min(view.connectedMs, nowMs() - Math.max(storedMs, this.#rollback.atMs));
      check(
        isKept ? goneMs < RECONNECT_MS + GUARD_MS : nowMs() - storedMs <= READER_UPDATE_MS,
        'leased-keys',
        () => `${view}, although the store no longer has the leased key with port ${port}`,
      );
    }
  }

  #checkKeyRetained(view: View): void {
    const { ports, reader, output } = view;
    if (ports === undefined || reader.denial !== undefined) this.#currentMs.delete(view);
    else if (
      view.connectedMs >= RECONNECT_MS &&
      ports.some((port) => this.#storedMs.get(`legacy:${port}`) === nowMs())
    ) {
      this.#currentMs.set(view, nowMs());
    }
    const currentMs = this.#currentMs.get(view);
    if (currentMs === undefined || ports?.length !== 0) return;
    const { atMs, lastServingMs } = this.#rollback;
    const isLost = currentMs >= lastServingMs && currentMs < atMs && nowMs() - atMs < RETENTION_MS;
    // Exception: a key that exists only because of a restore is not guarded.
    const isGuarded =
      nowMs() - currentMs < GUARD_MS - READER_UPDATE_MS && (atMs < 0 || currentMs - atMs > RESTORED_KEY_TRUST_MS);
    check(
      !(output.unmarkedPolicy === 'guard' ? isGuarded : isLost),
      'leased-keys',
      () => `${view}, although its only instance has just disappeared`,
    );
  }
}
