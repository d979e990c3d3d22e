/** Settings of V8's garbage collector and compiler for a process that is a member of the store and nothing else. */
import { performance } from 'node:perf_hooks';
import { setFlagsFromString } from 'node:v8';

const SETTINGS = [
  // Under a calm load, V8 collects the whole heap whenever it has grown by a tenth: every three seconds at 2,000 puts
  // a second, and each time requests are slow for 50 ms. This is the growth that V8 itself allows under a full load.
  ['heap-growing-percent', '--heap-growing-percent=300'],
  // Few young objects survive, so that waiting for other threads takes longer than doing their work.
  ['parallel-scavenge', '--no-parallel-scavenge'],
] as const;

/**
 * V8 optimizes a function after some thousand calls, which takes a calm store hours. From version 12 on it does not have
 * this flag.
 */
const COMPILER =
  Number.parseInt(process.versions.v8, 10) < 12 ? ([['interrupt-budget', '--interrupt-budget=6000']] as const) : [];

/**
 * V8 collects the young generation when this percentage of it is full. With V8's own 80, each collection stops a calm
 * store for 5 to 10 ms, with 15 for about 2. Under a full load, early collections would move pending requests to the
 * old generation.
 */
const YOUNG = { name: 'minor-gc-task-trigger', calm: 15, busy: 80 } as const;
/** The share of time in which the event loop works, from which the load is no longer calm. */
const BUSY_SHARE = 0.75;
const LOAD_INTERVAL_MS = 1_000;

/**
 * The flags for an event loop that works for `busyShare` of the time, without those that the operator has given to
 * Node.js.
 */
export function v8Flags(nodeArguments: readonly string[], busyShare: number): string[] {
  const given = nodeArguments.join(' ').replaceAll('_', '-');
  const young = [YOUNG.name, `--${YOUNG.name}=${busyShare < BUSY_SHARE ? YOUNG.calm : YOUNG.busy}`] as const;
  return [...SETTINGS, ...COMPILER, young].filter(([name]) => !given.includes(name)).map(([, flag]) => flag);
}

/** To be called when the member has started, because V8 refuses cached code once a flag has changed. */
export function tuneV8(): void {
  let current: readonly string[] = [];
  let before = performance.eventLoopUtilization();
  const tune = (busyShare: number) => {
    const flags = v8Flags(process.execArgv, busyShare);
    for (const flag of flags) if (!current.includes(flag)) setFlagsFromString(flag);
    current = flags;
  };
  tune(0);
  setInterval(() => {
    const now = performance.eventLoopUtilization();
    tune(performance.eventLoopUtilization(now, before).utilization);
    before = now;
  }, LOAD_INTERVAL_MS).unref();
}
