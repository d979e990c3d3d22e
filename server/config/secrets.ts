/** Hides passwords in settings that other people see: on screens, in tickets, and at /debug/vars without a login. */
import type { ArgumentKind } from '../../lib/flags/table.ts';
import { olderFlags } from './older-flags.ts';
import { serveFlags } from './serve-flags.ts';

const HIDDEN = '(hidden)';
const FLAGS: ReadonlyMap<string, ArgumentKind> = new Map(Object.entries({ ...olderFlags, ...serveFlags }));

/** The value of a flag of `roster serve`, as it may be shown. */
export function shownValue(flag: string, value: string): string {
  if (flag === 'discovery-password' && value !== '') return HIDDEN;
  return flag === 'discovery-user' ? value.replace(/:.*$/s, `:${HIDDEN}`) : value;
}

/**
 * The arguments of this process, as they may be shown. It can also be another program with a member inside, so only the
 * flags of `roster serve` are known to be harmless.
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
