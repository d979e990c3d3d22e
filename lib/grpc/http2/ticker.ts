/**
 * One coarse timer that drives the timeouts of all connections, avoiding a timer per connection. Runs only while a
 * listener is registered, and never keeps the process alive.
 */

export interface TickListener {
  /** Called about every {@link TICK_MS} with the monotonic time. */
  tick(nowMs: number): void;
}

export const TICK_MS = 500;

const listeners = new Set<TickListener>();
let timer: NodeJS.Timeout | undefined;

export function addTickListener(listener: TickListener): void {
  listeners.add(listener);
  if (timer !== undefined) return;
  timer = setInterval(() => {
    const nowMs = performance.now();
    for (const subscriber of listeners) subscriber.tick(nowMs);
  }, TICK_MS);
  timer.unref();
}

export function removeTickListener(listener: TickListener): void {
  listeners.delete(listener);
  if (listeners.size > 0) return;
  clearInterval(timer);
  timer = undefined;
}
