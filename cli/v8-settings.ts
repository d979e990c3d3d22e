/**
 * V8 garbage collector and compiler settings for a process that runs only a member, an agent or a renderer. They
 * are set once at startup, because Node.js warns against changing them in a running process.
 */
import { setFlagsFromString } from 'node:v8';

type Setting = readonly [name: string, value: number | false];

const MEMBER_SETTINGS: readonly Setting[] = [
  // Under light load, V8 runs a full collection whenever the heap has grown by 10%. At 2,000 puts per second that
  // happens every three seconds, and slows requests for 50 ms each time. This value is the growth that V8 itself allows
  // under full load.
  ['heap-growing-percent', 300],
  // Few young objects survive, so waiting for helper threads takes longer than doing the work on the main thread.
  ['parallel-scavenge', false],
  // The young generation is collected when it is this many percent full. With V8's default of 80, each collection
  // pauses a lightly loaded store for 5 to 10 ms; with 15, for 1 to 2 ms. Under full load, however, 15 costs 10% of
  // throughput, so 40 is a compromise.
  ['minor-gc-task-trigger', 40],
  // A write passes through hundreds of functions, most of them once. By default, V8 compiles each with Maglev only after
  // 400 calls, and waits for another 500 whenever it sees a new type, so the first thousands of writes run unoptimized.
  ['invocation-count-for-maglev', 30],
  ['minimum-invocations-after-ic-update', 30],
];

// With a large catalog or thousands of templates, V8 would let the heap grow to several times its live size. Renders
// leave more garbage, so the agent's limit would cost a renderer a third more CPU time.
const HEAP_GROWTH_PERCENT = { agent: 40, renderer: 80 };
/** Shorter than the first read of a large catalog, during which V8 sets the limit for the heap. */
const READER_LOAD_MS = 200;

/** Returns the flags to set, excluding any that the operator passed to Node.js. */
export function buildV8Flags(nodeArguments: readonly string[], settings = MEMBER_SETTINGS): string[] {
  const given = nodeArguments.join(' ').replaceAll('_', '-');
  return settings
    .filter(([name]) => !given.includes(name))
    .map(([name, value]) => (value === false ? `--no-${name}` : `--${name}=${value}`));
}

/** Takes effect once the process has loaded its modules, because V8 rejects cached code after a flag has changed. */
export function tuneV8ForReader(role: keyof typeof HEAP_GROWTH_PERCENT): void {
  const settings: Setting[] = [['heap-growing-percent', HEAP_GROWTH_PERCENT[role]]];
  setTimeout(() => {
    for (const flag of buildV8Flags(process.execArgv, settings)) setFlagsFromString(flag);
  }, READER_LOAD_MS).unref();
}

/** Call this after the member has started, because V8 rejects cached code once a flag has changed. */
export function tuneV8(): void {
  for (const flag of buildV8Flags(process.execArgv)) setFlagsFromString(flag);
}
