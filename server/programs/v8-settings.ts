/** Settings of V8's garbage collector and compiler, for a process that runs only a member or only a renderer. */
import { performance } from 'node:perf_hooks';
import { setFlagsFromString } from 'node:v8';

/** A flag with its value for a calm load, and for a full one if that differs. */
type Setting = readonly [name: string, calm: number | false, busy?: number];

const MEMBER_SETTINGS: readonly Setting[] = [
  // Under a calm load, V8 collects the whole heap whenever it has grown by a tenth: every three seconds at 2,000 puts
  // a second, and each time requests are slow for 50 ms. This is the growth that V8 itself allows under a full load.
  ['heap-growing-percent', 300],
  // Few young objects survive, so that waiting for other threads takes longer than doing their work.
  ['parallel-scavenge', false],
  // The young generation is collected when this percentage of it is full. With V8's own 80, each collection stops a
  // calm store for 5 to 10 ms, with 15 for one or two. Under a full load, 15 costs a tenth of the throughput.
  ['minor-gc-task-trigger', 15, 80],
  // V8 optimizes a function after some thousand calls, which takes a calm store hours. Version 12 has no such flag.
  ...(Number.parseInt(process.versions.v8, 10) < 12 ? [['interrupt-budget', 6_000, 67_584] as const] : []),
];

// While thousands of templates load, V8 would let the heap grow to several times its live size.
const RENDERER_SETTINGS: readonly Setting[] = [['heap-growing-percent', 80]];
const RENDERER_LOAD_MS = 1_000;

/** The share of time in which the event loop works, from which the load is no longer calm. */
const BUSY_SHARE = 0.7;
const LOAD_INTERVAL_MS = 100;

/** The flags to set, without those that the operator has given to Node.js. */
export function v8Flags(nodeArguments: readonly string[], isBusy: boolean, settings = MEMBER_SETTINGS): string[] {
  const given = nodeArguments.join(' ').replaceAll('_', '-');
  return settings
    .filter(([name]) => !given.includes(name))
    .map(([name, calm, busy = calm]) => (calm === false ? `--no-${name}` : `--${name}=${isBusy ? busy : calm}`));
}

/** Takes effect once the renderer has loaded its modules, because V8 rejects cached code after a flag has changed. */
export function tuneV8ForRenderer(): void {
  setTimeout(() => {
    for (const flag of v8Flags(process.execArgv, false, RENDERER_SETTINGS)) setFlagsFromString(flag);
  }, RENDERER_LOAD_MS).unref();
}

/** To be called when the member has started, because V8 refuses cached code once a flag has changed. */
export function tuneV8(): void {
  const [calm, busy] = [v8Flags(process.execArgv, false), v8Flags(process.execArgv, true)];
  for (const flag of calm) setFlagsFromString(flag);
  let current = calm;
  let before = performance.eventLoopUtilization();
  setInterval(() => {
    const now = performance.eventLoopUtilization();
    const wanted = performance.eventLoopUtilization(now, before).utilization < BUSY_SHARE ? calm : busy;
    for (const [at, flag] of wanted.entries()) if (flag !== current[at]) setFlagsFromString(flag);
    current = wanted;
    before = now;
  }, LOAD_INTERVAL_MS).unref();
}
