/**
 * Redacts passwords from settings that others may see: on screen, in tickets, and at the unauthenticated /debug/vars
 * endpoint.
 */
import type { ArgumentKind } from '../../lib/flags/table.ts';
import { legacyFlags } from './legacy-flags.ts';
import { serveFlags } from './serve-flags.ts';

const REDACTED = '(hidden)';
const FLAGS: ReadonlyMap<string, ArgumentKind> = new Map(Object.entries({ ...legacyFlags, ...serveFlags }));

/** Returns the value of a `roster serve` flag with any password redacted. */
export function redactFlagValue(flag: string, value: string): string {
  if (flag === 'discovery-password' && value !== '') return REDACTED;
  return flag === 'discovery-user' ? value.replace(/:.*$/s, `:${REDACTED}`) : value;
}

/**
 * Redacts this process's arguments. The process may be another application that embeds a member, so only `roster serve`
 * flags are known to be safe.
 */
export function redactArguments(args: readonly string[]): string[] {
  /** The flag whose value comes next. */
  let pendingFlag: string | undefined;
  return args.map((argument, i) => {
    if (pendingFlag !== undefined) {
      const flag = pendingFlag;
      pendingFlag = undefined;
      return redactFlagValue(flag, argument);
    }
    const [, dashes = '', name = '', value] = /^(--?)([a-zA-Z0-9][\w-]*)(?:=([\s\S]*))?$/.exec(argument) ?? [];
    const flag = FLAGS.get(name);
    if (flag === undefined) return i === 0 && argument === 'serve' ? argument : REDACTED;
    if (value !== undefined) return `${dashes}${name}=${redactFlagValue(name, value)}`;
    if (flag.boolean !== true) pendingFlag = name;
    return argument;
  });
}
