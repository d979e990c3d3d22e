/** Settings of V8's garbage collector for a process that is a member of the store and nothing else. */
import { setFlagsFromString } from 'node:v8';

const SETTINGS = [
  // Under a calm load, V8 collects the whole heap whenever it has grown by a tenth: every three seconds at 2,000 puts
  // a second, and each time requests are slow for 50 ms. This is the growth that V8 itself allows under a full load.
  ['heap-growing-percent', '--heap-growing-percent=300'],
  // Few young objects survive, so that waiting for other threads takes longer than doing their work.
  ['parallel-scavenge', '--no-parallel-scavenge'],
] as const;

/** The flags to set, without those that the operator has given to Node.js. */
export function collectorFlags(nodeArguments: readonly string[]): string[] {
  const given = nodeArguments.join(' ').replaceAll('_', '-');
  return SETTINGS.filter(([name]) => !given.includes(name)).map(([, flag]) => flag);
}

/** To be called when the member has started, because V8 refuses cached code once a flag has changed. */
export function tuneCollector(): void {
  for (const flag of collectorFlags(process.execArgv)) setFlagsFromString(flag);
}
