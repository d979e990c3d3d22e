/**
 * Preloaded into the Roster process with `node --import`. Measures event loop delay at 1 ms resolution between the
 * parent process's "begin" and "end" messages. Adds no overhead at other times.
 */
import { constants, monitorEventLoopDelay, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';

const RESOLUTION_MS = 1;

/** The entries that an observer of 'gc' receives. */
type GcEntry = PerformanceEntry & { readonly detail: { readonly kind: number } };

/** Timer lateness in milliseconds, which equals the duration of the preceding event loop iteration. */
export interface LoopDelay {
  readonly p999Ms: number;
  readonly maxMs: number;
  /** Number of full-heap garbage collections. */
  readonly fullCollections: number;
}

if (process.send !== undefined) {
  const delay = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
  let fullCollections = 0;
  const collections = new PerformanceObserver((list) => {
    for (const entry of list.getEntries() as GcEntry[]) {
      if (entry.detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR) fullCollections++;
    }
  });
  process.on('message', (message) => {
    if (message === 'begin') {
      fullCollections = 0;
      collections.observe({ type: 'gc' });
      delay.reset();
      delay.enable();
    } else if (message === 'end') {
      delay.disable();
      collections.disconnect();
      const toDelayMs = (nanoseconds: number): number => Math.max(0, nanoseconds / 1e6 - RESOLUTION_MS);
      const result: LoopDelay = {
        p999Ms: toDelayMs(delay.percentile(99.9)),
        maxMs: toDelayMs(delay.max),
        fullCollections,
      };
      process.send?.(result);
    }
  });
  // The IPC channel must not keep the server alive.
  process.channel?.unref();
}
