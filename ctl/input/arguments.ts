/**
 * Normalizes an etcdctl command line for Commander: expands abbreviated commands and handles `--flag=true|false` and
 * `-f=value`.
 */
import { type Command, Option } from 'commander';
import { parseBoolean } from '../../lib/flags/boolean.ts';
import { CommandError, Exit } from '../context/context.ts';
import { goQuote } from './go-text.ts';

/** Creates a boolean flag that is true unless `--flag=false` is passed. */
export function createDefaultTrueOption(flag: string, description: string): Option {
  return new Option(`${flag} [bool]`, description).default(true).argParser((text) => parseBoolean(text) ?? text);
}

/** Returns the name that matches `word` exactly, or else the only name that starts with it. */
export function resolveAbbreviation(names: readonly string[], word: string): string | undefined {
  if (names.includes(word)) return word;
  const matches = names.filter((name) => name.startsWith(word));
  return word !== '' && matches.length === 1 ? matches[0] : undefined;
}

/** Returns the arguments to pass to `program.parse(..., { from: 'user' })`. */
export function normalizeArgs(program: Command, args: readonly string[]): string[] {
  const result: string[] = [];
  let command = program;
  for (let i = 0; i < args.length; i++) {
    const arg = args[i]!;
    if (arg === '--') return result.concat(args.slice(i));
    const flag = /^(--[A-Za-z][\w-]*|-[A-Za-z])(?:=([\s\S]*))?$/.exec(arg);
    if (flag === null) {
      const found = findSubcommand(command, arg);
      if (found !== undefined) command = found;
      result.push(found === undefined ? arg : found.name());
      continue;
    }
    const [, name, value] = flag;
    const option = findOption(command, name!);
    if (option === undefined) result.push(arg);
    else if (option.isBoolean() || option.negate) result.push(...normalizeBooleanFlag(option, value));
    else if (option.optional) result.push(`${option.long}=${parseBooleanFlag(option, value ?? 'true')}`);
    else if (value !== undefined) result.push((option.long ?? option.short)!, value);
    else if (i + 1 < args.length) result.push(arg, args[++i]!);
    else throw new CommandError(`flag needs an argument: ${name}`);
  }
  return result;
}

function findSubcommand(command: Command, word: string): Command | undefined {
  if (command.commands.length === 0) return undefined;
  const name = resolveAbbreviation(
    command.commands.map((subcommand) => subcommand.name()),
    word,
  );
  return command.commands.find((subcommand) => subcommand.name() === name || subcommand.aliases().includes(word));
}

function findOption(command: Command, name: string): Option | undefined {
  for (let current: Command | null = command; current !== null; current = current.parent) {
    const option = current.options.find(({ long, short }) => long === name || short === name);
    if (option !== undefined) return option;
  }
  return undefined;
}

function normalizeBooleanFlag(option: Option, value: string | undefined): string[] {
  return value === undefined || parseBooleanFlag(option, value) ? [(option.long ?? option.short)!] : [];
}

function parseBooleanFlag(option: Option, value: string): boolean {
  const boolean = parseBoolean(value);
  if (boolean !== undefined) return boolean;
  const quoted = goQuote(value);
  const reason = `strconv.ParseBool: parsing ${quoted}: invalid syntax`;
  throw new CommandError(`invalid argument ${quoted} for "${option.long}" flag: ${reason}`, Exit.ERROR);
}
