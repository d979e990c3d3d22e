/**
 * Generic, table-driven flag parser that reads values from arguments, environment variables and defaults. Like etcd, it
 * accepts Go's flag syntax: `-name v`, `--name=v` and bare booleans.
 */
import { findSimilarNames } from '../../core/util/similar-names.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { type Environment, toEnvVarName } from './environment.ts';

export interface Flag<T> {
  readonly initial: T;
  /** Description of the value, for `--help`. */
  readonly help: string;
  /** Placeholder for the value, such as `DURATION`. */
  readonly takes?: string;
  /** A bare `--name` means true. */
  readonly boolean?: boolean;
  /** The value to use if the flag is the last argument or is followed by another flag. */
  readonly bareValue?: string;
  /** The value is a list, and each occurrence on the command line adds to it. */
  readonly repeatable?: boolean;
  /** The flag that this one is an alias for. */
  readonly aliasOf?: string;
  /** A bare number in a config file is interpreted as nanoseconds. */
  readonly duration?: boolean;
  /** Preserve leading and trailing whitespace. */
  readonly literal?: boolean;
  /** Parses a value. Throws a UsageError whose message is appended to "invalid value ... : ". */
  readonly parse: (text: string) => T;
}

// biome-ignore lint/suspicious/noExplicitAny: a table holds flags of every type
export type FlagTable = Readonly<Record<string, Flag<any>>>;
export type FlagValues<Table extends FlagTable> = {
  -readonly [K in keyof Table]: Table[K] extends Flag<infer T> ? T : never;
};

export interface ParsedFlags<Table extends FlagTable> {
  values: FlagValues<Table>;
  /** The source of each flag that was set. */
  given: ReadonlyMap<string, string>;
}

/** A value from one source. It is parsed on demand, so an overridden value may be invalid. */
export interface LazyFlagValue {
  /** The source to name in error messages, such as `--data-dir` or `ETCD_DATA_DIR`. */
  readonly source: string;
  readonly parse: () => unknown;
}

/** The values from one source, keyed by flag name. */
export type FlagLayer = ReadonlyMap<string, LazyFlagValue>;

/** The flag properties needed to parse a command line. */
export type ArgumentKind = Pick<Flag<unknown>, 'boolean' | 'bareValue' | 'help'>;

/** Returns the flag that a positional argument maps to, or undefined if the argument is not allowed. */
type OperandFlag = (operand: string, previous: readonly { name: string }[]) => string | undefined;

/**
 * Splits arguments into flag names and raw values, preserving their order. `lookupFlag` returns a flag by name and
 * throws a UsageError if there is no such flag.
 */
export function splitArguments(
  args: readonly string[],
  lookupFlag: (name: string) => ArgumentKind,
  operandFlag?: OperandFlag,
): { name: string; text: string }[] {
  const parsed: { name: string; text: string }[] = [];
  for (let i = 0; i < args.length; i++) {
    const arg = args[i]!;
    const [, name = operandFlag?.(arg, parsed), inline] = /^--?([a-zA-Z0-9][\w-]*)(?:=([\s\S]*))?$/.exec(arg) ?? [];
    if (name === undefined)
      throw new UsageError(`unexpected argument ${JSON.stringify(arg)}: flags must start with --`);
    const { boolean, bareValue, help } = lookupFlag(name);
    let text = arg.startsWith('-') ? inline : arg;
    if (boolean) text ??= 'true';
    if ((args[i + 1] ?? '-').startsWith('-')) text ??= bareValue;
    text ??= args[++i];
    if (text === undefined) throw new UsageError(`flag --${name} requires a value: ${help}`);
    parsed.push({ name, text });
  }
  return parsed;
}

/** Throws a UsageError that names `source` if the value is invalid. */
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
export function getDefaultValues<Table extends FlagTable>(table: Table): FlagValues<Table> {
  const values: Record<string, unknown> = Object.create(null);
  for (const [name, flag] of Object.entries(table)) values[name] = flag.initial;
  return values as FlagValues<Table>;
}

/** @throws UsageError for an unknown flag or a missing value */
export function readArgumentLayer(table: FlagTable, args: readonly string[], operandFlag?: OperandFlag): FlagLayer {
  const findFlag = (name: string): Flag<unknown> => {
    if (Object.hasOwn(table, name)) return table[name]!;
    throw new UsageError(`unknown flag --${name}${formatSuggestion(name, Object.keys(table))}`);
  };
  const layer = new Map<string, LazyFlagValue>();
  for (const { name, text } of splitArguments(args, findFlag, operandFlag)) {
    const flag = findFlag(name);
    const previous = flag.repeatable ? layer.get(flag.aliasOf ?? name) : undefined;
    const parse = (): unknown => {
      const value = parseValue(flag, text, `flag --${name}`);
      return previous === undefined ? value : [previous.parse(), value].flat();
    };
    layer.set(flag.aliasOf ?? name, { source: `--${name}`, parse });
  }
  return layer;
}

/** Ignores variables that are empty or match no flag. */
export function readEnvironmentLayer(table: FlagTable, environment: Environment, prefix?: string): FlagLayer {
  const layer = new Map<string, LazyFlagValue>();
  for (const [name, flag] of Object.entries(table)) {
    const source = toEnvVarName(name, prefix);
    const text = environment[source];
    if (!text) continue;
    layer.set(flag.aliasOf ?? name, { source, parse: () => parseValue(flag, text, `environment variable ${source}`) });
  }
  return layer;
}

/**
 * Takes each value from the first layer that sets it, falling back to the default.
 * @throws UsageError for an invalid value
 */
export function mergeLayers<Table extends FlagTable>(table: Table, layers: readonly FlagLayer[]): ParsedFlags<Table> {
  const values: Record<string, unknown> = getDefaultValues(table);
  const given = new Map<string, string>();
  for (const [name, { source, parse }] of layers.flatMap((layer) => [...layer])) {
    if (given.has(name)) continue;
    values[name] = parse();
    given.set(name, source);
  }
  return { values: values as FlagValues<Table>, given };
}

/** Flags override ETCD_* variables, which override defaults. */
export function parseFlags<Table extends FlagTable>(
  table: Table,
  args: readonly string[],
  environment: Environment,
): ParsedFlags<Table> {
  return mergeLayers(table, [readArgumentLayer(table, args), readEnvironmentLayer(table, environment)]);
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

/** Returns `: did you mean --name?`, or a pointer to --help. `prefix` is prepended to the suggested name. */
export function formatSuggestion(name: string, known: Iterable<string>, prefix = '--'): string {
  const [best] = findSimilarNames(name, known);
  return best === undefined ? ': see --help' : `: did you mean ${prefix}${best}?`;
}
