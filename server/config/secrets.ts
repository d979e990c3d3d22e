/**
 * Redacts passwords from settings that others may see: on screen, in tickets, and at the unauthenticated /debug/vars
 * endpoint.
 */
import type { ArgumentKind } from '../../lib/flags/table.ts';
import { olderFlags } from './older-flags.ts';
import { serveFlags } from './serve-flags.ts';

const HIDDEN = '(hidden)';
const FLAGS: ReadonlyMap<string, ArgumentKind> = new Map(Object.entries({ ...olderFlags, ...serveFlags }));

/** Returns the value of a `roster serve` flag with any password redacted. */
export function shownValue(flag: string, value: string): string {
  if (flag === 'discovery-password' && value !== '') return HIDDEN;
  return flag === 'discovery-user' ? value.replace(/:.*$/s, `:${HIDDEN}`) : value;
}

/**
 * Redacts this process's arguments. The process may be another application that embeds a member, so only `roster serve`
 * flags are known to be safe.
 */
export function shownArguments(args: readonly string[]): string[] {
  /** The flag whose value comes next. */
  let open: string | undefined;
  return args.map((argument, i) => {
    if (open !== undefined) {
      const flag = open;
      open = undefined;
      return shownValue(flag, argument);
    }
    const [, dashes = '', name = '', value] = /^(--?)([a-zA-Z0-9][\w-]*)(?:=([\s\S]*))?$/.exec(argument) ?? [];
    const flag = FLAGS.get(name);
    if (flag === undefined) return i === 0 && argument === 'serve' ? argument : HIDDEN;
    if (value !== undefined) return `${dashes}${name}=${shownValue(name, value)}`;
    if (flag.boolean !== true) open = name;
    return argument;
  });
}
