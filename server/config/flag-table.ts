/**
 * Reads the values of a table of flags from arguments, environment variables and defaults. Accepts Go's flag syntax, as
 * etcd does: `-name v`, `--name=v`, bare booleans. Knows no particular flag.
 */
import { similarNames } from '../../core/util/similar-names.ts';
import { UsageError } from '../../core/util/usage-error.ts';

export { UsageError };

export interface Flag<T> {
  readonly initial: T;
  /** Description of the value, for `--help`. */
  readonly help: string;
  /** A bare `--name` means true. */
  readonly boolean?: boolean;
  /** A bare number in a config file is nanoseconds. */
  readonly duration?: boolean;
  /** Spaces around the value are part of it. */
  readonly literal?: boolean;
  /** Converts text to a value. Throws a UsageError whose text completes "invalid value ... : ". */
  readonly parse: (text: string) => T;
}

// biome-ignore lint/suspicious/noExplicitAny: a table holds flags of every type
export type FlagTable = Readonly<Record<string, Flag<any>>>;
export type FlagValues<Table extends FlagTable> = {
  -readonly [K in keyof Table]: Table[K] extends Flag<infer T> ? T : never;
};

export interface ParsedFlags<Table extends FlagTable> {
  values: FlagValues<Table>;
  /** Names of the flags that were set, by argument or environment variable. */
  given: ReadonlySet<string>;
}

/** `data-dir` -> `ETCD_DATA_DIR` */
export function environmentName(flag: string): string {
  return `ETCD_${flag.toUpperCase().replaceAll('-', '_')}`;
}

/** What is needed to read a flag from a command line. */
export type ArgumentKind = Pick<Flag<unknown>, 'boolean' | 'help'>;

/**
 * Splits arguments into names and texts, in their order. `kind` describes a flag by its name, and throws a UsageError
 * if it does not exist.
 */
export function readArguments(
  args: readonly string[],
  kind: (name: string) => ArgumentKind,
): { name: string; text: string }[] {
  const given: { name: string; text: string }[] = [];
  for (let i = 0; i < args.length; i++) {
    const match = /^--?([a-zA-Z0-9][\w-]*)(?:=([\s\S]*))?$/.exec(args[i]!);
    if (match === null) throw new UsageError(`unexpected argument ${JSON.stringify(args[i])}: flags begin with --`);
    const name = match[1]!;
    const flag = kind(name);
    let text = match[2];
    if (text === undefined) {
      if (flag.boolean) text = 'true';
      else if (i + 1 < args.length) text = args[++i]!;
      else throw new UsageError(`flag --${name} needs a value: ${flag.help}`);
    }
    given.push({ name, text });
  }
  return given;
}

/** Throws a UsageError that contains `source`. */
export function parseValue<T>(flag: Flag<T>, text: string, source: string): T {
  try {
    return flag.parse(flag.literal === true ? text : text.trim());
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    const quotes = /^(["']).*\1$/s.test(text)
      ? " (the quotes are part of the value: docker's --env-file does not remove them)"
      : '';
    throw new UsageError(`invalid value ${JSON.stringify(text)} for ${source}: ${error.message}${quotes}`);
  }
}

/** Returns the default values of all flags. */
export function initialValues<Table extends FlagTable>(table: Table): FlagValues<Table> {
  const values: Record<string, unknown> = Object.create(null);
  for (const [name, flag] of Object.entries(table)) values[name] = flag.initial;
  return values as FlagValues<Table>;
}

/** Flags override environment variables, which override defaults. Ignores variables that match no flag. */
export function parseFlags<Table extends FlagTable>(
  table: Table,
  args: readonly string[],
  environment: Readonly<Record<string, string | undefined>>,
): ParsedFlags<Table> {
  const values: Record<string, unknown> = initialValues(table);
  const given = new Set<string>();
  const set = (name: string, text: string, source: string) => {
    values[name] = parseValue(table[name]!, text, source);
    given.add(name);
  };
  for (const name of Object.keys(table)) {
    const text = environment[environmentName(name)];
    if (text !== undefined && text !== '') set(name, text, `environment variable ${environmentName(name)}`);
  }
  const kind = (name: string) => {
    if (Object.hasOwn(table, name)) return table[name]!;
    throw new UsageError(`unknown flag --${name}${suggestion(name, Object.keys(table))}`);
  };
  for (const { name, text } of readArguments(args, kind)) set(name, text, `flag --${name}`);
  return { values: values as FlagValues<Table>, given };
}

/** Separates the flags and their values from the other arguments. */
export function splitOperands(table: FlagTable, args: readonly string[]): { operands: string[]; flagArgs: string[] } {
  const flagArgs: string[] = [];
  const operands: string[] = [];
  for (let i = 0; i < args.length; i++) {
    const arg = args[i]!;
    const name = /^--?([a-zA-Z0-9][\w-]*)$/.exec(arg)?.[1];
    if (name !== undefined && table[name]?.boolean !== true && i + 1 < args.length) flagArgs.push(arg, args[++i]!);
    else if (arg.startsWith('-')) flagArgs.push(arg);
    else operands.push(arg);
  }
  return { operands, flagArgs };
}

/** Default width of a terminal. */
const LINE_LENGTH = 80;

/** Explains how values are written, for `--help`. */
export const VALUES_HELP = `The value in quotes is the default. Durations look like 300ms, 5s or 1h30m.
`;

/** Describes all flags, for `--help`. */
export function describeFlags(table: FlagTable): string {
  return Object.entries(table)
    .map(([name, flag]) => describeFlag(name, flag))
    .join('\n');
}

/** Describes one flag: its default and its purpose. */
export function describeFlag(name: string, flag: Flag<unknown>): string {
  return `  --${name} '${valueText(flag, flag.initial)}'\n${wrapped(flag.help.split(' '), 8)}`;
}

/** Wraps `words` into lines of at most 80 characters, each indented by `indent`. */
export function wrapped(words: readonly string[], indent: number): string {
  const lines: string[] = [];
  for (const word of words) {
    const line = `${lines.at(-1)} ${word}`;
    if (lines.length > 0 && line.length <= LINE_LENGTH) lines[lines.length - 1] = line;
    else lines.push(' '.repeat(indent) + word);
  }
  return lines.join('\n');
}

/** Formats a value as it would be given on a command line. */
export function valueText({ duration }: Pick<Flag<unknown>, 'duration'>, value: unknown): string {
  if (Array.isArray(value)) return value.join(',');
  if (value instanceof Map) return [...value].map(([name, on]) => `${name}=${on}`).join(',');
  return duration === true && typeof value === 'number' ? durationText(value) : String(value);
}

/** Uses the largest unit that leaves no fraction. */
function durationText(ms: number): string {
  for (const [unit, inMs] of [
    ['h', 3_600_000],
    ['m', 60_000],
    ['s', 1000],
  ] as const) {
    if (ms !== 0 && ms % inMs === 0) return `${ms / inMs}${unit}`;
  }
  return ms === 0 ? '0' : `${ms}ms`;
}

/** Returns `: did you mean --name?`, or a reference to --help. `prefix` is what the user types before such a name. */
export function suggestion(name: string, known: Iterable<string>, prefix = '--'): string {
  const [best] = similarNames(name, known);
  return best === undefined ? ': see --help' : `: did you mean ${prefix}${best}?`;
}
