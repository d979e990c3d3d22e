/**
 * Settings of V8's garbage collector and compiler, for a process that runs only a member or only a renderer. They are set
 * once at startup, because Node.js warns against changing them in a running process.
 */
import { setFlagsFromString } from 'node:v8';

type Setting = readonly [name: string, value: number | false];

const MEMBER_SETTINGS: readonly Setting[] = [
  // Under a calm load, V8 collects the whole heap whenever it has grown by a tenth: every three seconds at 2,000 puts
  // a second, and each time requests are slow for 50 ms. This is the growth that V8 itself allows under a full load.
  ['heap-growing-percent', 300],
  // Few young objects survive, so that waiting for other threads takes longer than doing their work.
  ['parallel-scavenge', false],
  // The young generation is collected when this percentage of it is full. With V8's own 80, each collection stops a
  // calm store for 5 to 10 ms, with 15 for one or two. Under a full load, 15 costs a tenth of the throughput.
  // 40 is a compromise.
  ['minor-gc-task-trigger', 40],
  // V8 optimizes a function after some thousand calls, which takes a calm store hours. Version 12 has no such flag.
  ...(Number.parseInt(process.versions.v8, 10) < 12 ? [['interrupt-budget', 6_000] as const] : []),
];

// While thousands of templates load, V8 would let the heap grow to several times its live size.
const RENDERER_SETTINGS: readonly Setting[] = [['heap-growing-percent', 80]];
const RENDERER_LOAD_MS = 1_000;

/** The flags to set, without those that the operator has given to Node.js. */
export function v8Flags(nodeArguments: readonly string[], settings = MEMBER_SETTINGS): string[] {
  const given = nodeArguments.join(' ').replaceAll('_', '-');
  return settings
    .filter(([name]) => !given.includes(name))
    .map(([name, value]) => (value === false ? `--no-${name}` : `--${name}=${value}`));
}

/** Takes effect once the renderer has loaded its modules, because V8 rejects cached code after a flag has changed. */
export function tuneV8ForRenderer(): void {
  setTimeout(() => {
    for (const flag of v8Flags(process.execArgv, RENDERER_SETTINGS)) setFlagsFromString(flag);
  }, RENDERER_LOAD_MS).unref();
}

/** To be called when the member has started, because V8 refuses cached code once a flag has changed. */
export function tuneV8(): void {
  for (const flag of v8Flags(process.execArgv)) setFlagsFromString(flag);
}
